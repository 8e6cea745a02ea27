//! The simulated world: a network, the machines of one cluster, and a host for clients.

mod verbs;

use std::{
    fmt, fs,
    net::IpAddr,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use anyhow::{Context, Result};
use client::{Cluster, ClusterOptions, ConnectionOptions, Doors, Endpoint};
use madsim::{rand::random, runtime::Handle};
use protocol::BrokerId;
use tokio::time::{Instant, sleep};

use crate::{
    cast::Cast,
    door::{SeededEntropy, SkewedClock},
    history::History,
    machine::{Machine, configuration},
    net::Network,
    observer::Observer,
    shape::{BROKER_PORT, NodeShape, Shape, address_of},
    trace::Trace,
};

/// The id from which the clients' address is derived. No node uses it.
const CLIENTS: BrokerId = BrokerId(200);

/// How long a client retries. It is longer than any injected fault.
const PATIENCE: Duration = Duration::from_secs(120);

/// The pause between two bootstrap attempts.
const RECONNECT_PAUSE: Duration = Duration::from_millis(100);

/// The whole simulation. Clones share the state.
#[derive(Clone)]
pub struct World {
    /// The network between all machines and clients.
    pub network: Network,
    /// The trace of the run.
    pub trace: Trace,
    /// The current roles of the nodes: leaders, ISRs and the active controller.
    pub cast: Cast,
    /// The checker of the nodes' internal invariants.
    pub observer: Observer,
    /// The history of client operations.
    pub history: History,
    /// Whether only the client history is checked, and the observer's violations are ignored.
    pub is_blind: bool,
    shape: Arc<Shape>,
    machines: Arc<[Machine]>,
    /// The broker that lost data and has not caught up yet. No other broker may lose data
    /// meanwhile.
    loss: Arc<Mutex<Option<BrokerId>>>,
}

impl World {
    /// Creates a world with no node running. The nodes' real RocksDB files are kept in `directory`.
    ///
    /// # Errors
    /// The settings are invalid, or a directory cannot be created.
    pub fn new(directory: &Path, shape: Shape, trace: Trace) -> Result<Self> {
        let carrier = Handle::current().create_node().name("network").build();
        let network = Network::new(carrier);
        let cast = Cast::default();
        let of_all = configuration(&shape, &shape.nodes[0])?;
        let voters = shape.nodes.iter().filter(|node| node.is_controller).count();
        let observer = Observer::new(&trace, of_all.static_overrides, voters);
        let machine = |node| {
            let directory = stores_of(directory, node)?;
            Machine::new(&shape, node, &network, &trace, &directory, (&cast, &observer))
        };
        let machines = shape.nodes.iter().map(machine).collect::<Result<Vec<_>>>()?;
        Ok(Self {
            network,
            trace,
            cast,
            observer,
            history: History::default(),
            is_blind: false,
            shape: Arc::new(shape),
            machines: machines.into(),
            loss: Arc::default(),
        })
    }

    /// Starts all nodes, and waits until they serve.
    ///
    /// # Errors
    /// A node fails to start.
    pub async fn start(&self) -> Result<()> {
        for machine in self.machines() {
            machine.start();
        }
        self.until_all_serve().await
    }

    /// Waits until all nodes serve.
    ///
    /// # Errors
    /// A node exits or times out.
    pub async fn until_all_serve(&self) -> Result<()> {
        for machine in self.machines() {
            let serves = machine.until_it_serves().await;
            serves.with_context(|| format!("node {}", machine.id()))?;
        }
        Ok(())
    }

    /// The spec of the cluster.
    #[must_use]
    pub fn shape(&self) -> &Shape {
        &self.shape
    }

    /// All machines, in the order of their ids.
    #[must_use]
    pub fn machines(&self) -> &[Machine] {
        &self.machines
    }

    /// The machines with the broker role.
    pub fn brokers(&self) -> impl Iterator<Item = &Machine> {
        self.machines().iter().filter(|machine| machine.shape().is_broker)
    }

    /// The machines with the controller role.
    pub fn controllers(&self) -> impl Iterator<Item = &Machine> {
        self.machines().iter().filter(|machine| machine.shape().is_controller)
    }

    /// The machine with this node id.
    ///
    /// # Panics
    /// If there is none.
    #[must_use]
    pub fn machine(&self, id: BrokerId) -> &Machine {
        let found = self.machines().iter().find(|machine| machine.id() == id);
        found.expect("the node id belongs to the cluster")
    }

    /// The machine of a single-node cluster.
    ///
    /// # Panics
    /// If the cluster has several nodes.
    #[must_use]
    pub fn lone(&self) -> &Machine {
        assert!(self.shape.is_single(), "the cluster has more than one machine");
        &self.machines[0]
    }

    /// Connects a client that retries for long enough to outlast any fault.
    ///
    /// # Errors
    /// No broker responds.
    pub async fn client(&self) -> Result<Cluster> {
        self.client_by(self.brokers().map(Machine::address).collect(), PATIENCE).await
    }

    /// Connects a client that never retries, so that the caller sees the outcome of every attempt.
    ///
    /// # Errors
    /// No broker responds.
    pub async fn hasty_client(&self) -> Result<Cluster> {
        let addresses: Vec<_> = self.brokers().map(Machine::address).collect();
        let patience = Instant::now() + PATIENCE;
        loop {
            // Only the bootstrap is retried.
            match self.client_by(addresses.clone(), Duration::ZERO).await {
                Err(_) if Instant::now() < patience => sleep(RECONNECT_PAUSE).await,
                connected => return connected,
            }
        }
    }

    /// Connects a client that bootstraps from one node.
    ///
    /// # Errors
    /// The node does not respond.
    pub async fn client_of(&self, machine: &Machine) -> Result<Cluster> {
        self.client_by(vec![machine.address()], PATIENCE).await
    }

    async fn client_by(&self, addresses: Vec<IpAddr>, retry_for: Duration) -> Result<Cluster> {
        let doors = Doors {
            net: self.network.door(self.clients()),
            clock: Arc::new(SkewedClock::new(Instant::now(), 0)),
            entropy: Arc::new(SeededEntropy::new(random())),
        };
        let options = ClusterOptions {
            connection: ConnectionOptions {
                connect_timeout: Duration::from_secs(2),
                request_timeout: Duration::from_secs(5),
                ..ConnectionOptions::default()
            },
            retry_for,
            ..ClusterOptions::default()
        };
        let bootstrap = addresses.into_iter();
        let bootstrap =
            bootstrap.map(|address| Endpoint { host: address.to_string(), port: BROKER_PORT });
        let connected = Cluster::connect(doors, bootstrap.collect(), options).await;
        connected.context("connecting a client")
    }

    /// The address of the clients' host.
    #[must_use]
    pub fn clients(&self) -> IpAddr {
        address_of(CLIENTS)
    }

    /// The machine's count of power losses at the time when it sent a response that arrives now.
    /// `None` if that is ambiguous, as it always is with several machines.
    #[must_use]
    pub fn power_losses_of_sender(&self) -> Option<u32> {
        match &*self.machines {
            [only] => only.power_losses_of_sender(),
            _ => None,
        }
    }

    /// The broker that lost data and has not caught up yet.
    pub(crate) fn loss(&self) -> MutexGuard<'_, Option<BrokerId>> {
        self.loss.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Creates the real directory for one machine's RocksDB files.
fn stores_of(directory: &Path, node: &NodeShape) -> Result<PathBuf> {
    let own = directory.join(node.id.to_string());
    fs::create_dir(&own).with_context(|| format!("creating {}", own.display()))?;
    Ok(own)
}

impl fmt::Debug for World {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("World")
    }
}

//! The simulated world: a network, the machines of one cluster, and a host for clients.

mod logins;
mod neighbours;
mod operations;
mod voters;

use std::{
    fmt, fs,
    net::IpAddr,
    path::{Path, PathBuf},
    sync::{Arc, MutexGuard},
    time::Duration,
};

use anyhow::{Context, Result};
use client::{Cluster, ClusterOptions, ConnectionOptions, Endpoint, Env, Security};
use madsim::runtime::Handle;
use metadata::config::{Overrides, TopicConfig};
use protocol::{BrokerId, TopicName, TopicPartition, sync::Mutex};
use tokio::time::{Instant, sleep};

use crate::{
    cluster_spec::{BROKER_PORT, ClusterSpec, NodeSpec, address_of},
    cluster_view::ClusterView,
    env::SkewedClock,
    history::History,
    machine::{Machine, configuration},
    net::Network,
    object_store::SimBucket,
    observer::Observer,
    schedule::Scheduler,
    trace::{Trace, now},
};

/// The id from which the clients' address is derived. No node uses it.
const CLIENTS: BrokerId = BrokerId(200);

/// How long a client retries. It is longer than any injected fault.
const CLIENT_RETRY_TIMEOUT: Duration = Duration::from_secs(120);

/// The pause between two bootstrap attempts.
const RECONNECT_PAUSE: Duration = Duration::from_millis(100);

/// The whole simulation. Clones share the state.
#[derive(Clone)]
pub(crate) struct World {
    /// The network between all machines and clients.
    pub(crate) network: Network,
    /// The trace of the run.
    pub(crate) trace: Trace,
    /// The current roles of the nodes: leaders, ISRs and the active controller.
    pub(crate) view: ClusterView,
    /// The checker of the nodes' internal invariants.
    pub(crate) observer: Observer,
    /// The history of client operations.
    pub(crate) history: History,
    /// Whether only the client history is checked, and the observer's violations are ignored.
    pub(crate) is_blind: bool,
    /// The object store of a cluster with tiered storage.
    pub(crate) bucket: Option<SimBucket>,
    pub(crate) scheduler: Scheduler,
    /// The real directory for RocksDB files.
    pub(crate) directory: PathBuf,
    spec: Arc<ClusterSpec>,
    machines: Arc<[Machine]>,
    /// The broker that lost data and has not caught up yet. No other broker may lose data
    /// meanwhile.
    pending_loss: Arc<Mutex<Option<BrokerId>>>,
}

impl World {
    /// Creates a world with no node running. The nodes' real RocksDB files are kept in `directory`.
    ///
    /// # Errors
    /// The settings are invalid, or a directory cannot be created.
    pub(crate) fn new(directory: &Path, spec: ClusterSpec, trace: Trace) -> Result<Self> {
        let carrier = Handle::current().create_node().name("network").build();
        let (static_config, voters) = static_config_and_voters(&spec)?;
        let observer = Observer::new(&trace, static_config, voters);
        Self::on(&Network::new(carrier), directory, spec, &trace, observer)
    }

    fn on(
        network: &Network,
        directory: &Path,
        spec: ClusterSpec,
        trace: &Trace,
        observer: Observer,
    ) -> Result<Self> {
        let view = ClusterView::default();
        let bucket = spec.orphan_grace().map(|_| SimBucket::new(&spec, &observer));
        let machine = |node| {
            let directory = stores_of(directory, node)?;
            Machine::new(
                &spec,
                node,
                network,
                trace,
                &directory,
                (&view, &observer, bucket.as_ref()),
            )
        };
        let machines = spec.nodes.iter().map(machine).collect::<Result<Vec<_>>>()?;

        Ok(Self {
            network: network.clone(),
            trace: trace.clone(),
            view,
            observer,
            history: History::default(),
            is_blind: false,
            bucket,
            scheduler: Scheduler::default(),
            directory: directory.to_owned(),
            spec: Arc::new(spec),
            machines: machines.into(),
            pending_loss: Arc::default(),
        })
    }

    /// Starts all nodes, and waits until they serve.
    ///
    /// # Errors
    /// A node fails to start.
    pub(crate) async fn start(&self) -> Result<()> {
        for machine in self.machines() {
            machine.start();
        }
        self.wait_until_all_serve().await
    }

    /// Waits until all nodes serve.
    ///
    /// # Errors
    /// A node exits or times out.
    pub(crate) async fn wait_until_all_serve(&self) -> Result<()> {
        for machine in self.machines() {
            let serves = machine.wait_until_serving().await;
            serves.with_context(|| format!("node {}", machine.id()))?;
        }
        Ok(())
    }

    /// The spec of the cluster.
    #[must_use]
    pub(crate) fn spec(&self) -> &ClusterSpec {
        &self.spec
    }

    /// All machines, in the order of their ids.
    #[must_use]
    pub(crate) fn machines(&self) -> &[Machine] {
        &self.machines
    }

    /// The machines with the broker role.
    pub(crate) fn brokers(&self) -> impl Iterator<Item = &Machine> {
        self.machines().iter().filter(|machine| machine.spec().is_broker)
    }

    /// The machines with the controller role.
    pub(crate) fn controllers(&self) -> impl Iterator<Item = &Machine> {
        self.machines().iter().filter(|machine| machine.spec().is_controller)
    }

    /// The machine with this node id.
    ///
    /// # Panics
    /// If there is none.
    #[must_use]
    pub(crate) fn machine(&self, id: BrokerId) -> &Machine {
        let found = self.machines().iter().find(|machine| machine.id() == id);
        found.expect("the node id belongs to the cluster")
    }

    /// The machine of a single-node cluster.
    ///
    /// # Panics
    /// If the cluster has several nodes.
    #[must_use]
    pub(crate) fn single_machine(&self) -> &Machine {
        assert!(self.spec.is_single(), "the cluster has more than one machine");
        &self.machines[0]
    }

    /// Connects a client that retries for long enough to outlast any fault.
    ///
    /// # Errors
    /// No broker responds.
    pub(crate) async fn client(&self) -> Result<Cluster> {
        self.connect_client(self.brokers().map(Machine::address).collect(), CLIENT_RETRY_TIMEOUT)
            .await
    }

    /// Connects a client that never retries, so that the caller sees the outcome of every attempt.
    ///
    /// # Errors
    /// No broker responds.
    pub(crate) async fn client_without_retries(&self) -> Result<Cluster> {
        let addresses: Vec<_> = self.brokers().map(Machine::address).collect();
        let deadline = Instant::now() + CLIENT_RETRY_TIMEOUT;
        loop {
            // Only the bootstrap is retried.
            match self.connect_client(addresses.clone(), Duration::ZERO).await {
                Err(_) if Instant::now() < deadline => sleep(RECONNECT_PAUSE).await,
                connected => return connected,
            }
        }
    }

    /// Connects a client that bootstraps from one node.
    ///
    /// # Errors
    /// The node does not respond.
    pub(crate) async fn client_of(&self, machine: &Machine) -> Result<Cluster> {
        self.connect_client(vec![machine.address()], CLIENT_RETRY_TIMEOUT).await
    }

    async fn connect_client(&self, addresses: Vec<IpAddr>, retry_for: Duration) -> Result<Cluster> {
        self.connect_client_with(self.default_security(), addresses, retry_for).await
    }

    async fn connect_client_with(
        &self,
        security: Security,
        addresses: Vec<IpAddr>,
        retry_for: Duration,
    ) -> Result<Cluster> {
        Self::connect_in(self.client_env(security), addresses, retry_for).await
    }

    /// Like [`Self::client`], with the true time. The clock of any other client starts again with that client.
    pub(crate) async fn client_with_true_time(&self) -> Result<Cluster> {
        let clock = SkewedClock::new(Instant::now(), i64::try_from(now().as_millis())?);
        let env = Env { clock: Arc::new(clock), ..self.client_env(self.default_security()) };
        let addresses = self.brokers().map(Machine::address).collect();
        Self::connect_in(env, addresses, CLIENT_RETRY_TIMEOUT).await
    }

    async fn connect_in(env: Env, addresses: Vec<IpAddr>, retry_for: Duration) -> Result<Cluster> {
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
        let connected = Cluster::connect(env, bootstrap.collect(), options).await;
        connected.context("connecting a client")
    }

    /// The address of the clients' host.
    #[must_use]
    pub(crate) fn clients(&self) -> IpAddr {
        address_of(CLIENTS)
    }

    /// The machine's count of power losses at the time when it sent a response that arrives now.
    /// `None` if that is ambiguous, as it always is with several machines.
    #[must_use]
    pub(crate) fn power_losses_of_sender(&self) -> Option<u32> {
        match &*self.machines {
            [only] => only.power_losses_of_sender(),
            _ => None,
        }
    }

    /// A topic's settings, with the cluster's defaults.
    pub(crate) fn topic_config(&self, topic: &TopicName) -> TopicConfig {
        let defaults = &self.machines[0].config().static_overrides;
        TopicConfig::resolve(&self.view.image().configs().layers(topic.as_str(), defaults))
    }

    /// The object store, which the cluster must have.
    pub(crate) fn bucket(&self) -> Result<&SimBucket> {
        self.bucket.as_ref().context("the cluster has no object store")
    }

    /// The partitions of all topics that have a remote log.
    pub(crate) fn tiered_partitions(&self) -> Vec<TopicPartition> {
        let image = self.view.image();
        let topics =
            image.remote_logs().all_active().filter_map(|log| image.topics().by_id(log.topic_id));
        let names = topics.flat_map(|topic| {
            topic
                .partitions()
                .map(|(partition, _)| TopicPartition { topic: topic.name.clone(), partition })
        });
        names.collect()
    }

    /// The broker that lost data and has not caught up yet.
    pub(crate) fn pending_loss(&self) -> MutexGuard<'_, Option<BrokerId>> {
        self.pending_loss.lock()
    }
}

/// The facts about a cluster that its observer starts with.
fn static_config_and_voters(spec: &ClusterSpec) -> Result<(Overrides, usize)> {
    let voters = spec.nodes.iter().filter(|node| node.is_controller).count();
    Ok((configuration(spec, &spec.nodes[0])?.static_overrides, voters))
}

/// Creates the real directory for one machine's RocksDB files.
fn stores_of(directory: &Path, node: &NodeSpec) -> Result<PathBuf> {
    let own = directory.join(node.id.to_string());
    fs::create_dir(&own).with_context(|| format!("creating {}", own.display()))?;
    Ok(own)
}

impl fmt::Debug for World {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("World")
    }
}

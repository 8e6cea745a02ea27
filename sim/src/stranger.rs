//! A node on the simulated network that does not belong to the tested cluster: a second cluster, which
//! its nodes reach through a wrong address, or a spare machine that was set up from a copy of it.

use std::{
    fs,
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
};

use anyhow::{Context, Result, bail};
use broker::{
    Env, FormatMode, InitialControllers, Node,
    config::{BrokerConfig, Sources},
    format_node,
    observer::NoopObserver,
    recover::{self, RecoverOptions},
};
use client::{Connection, ConnectionOptions};
use controller::disaster_recovery::backup::{Backup, MetadataBackupRequest};
use madsim::{rand::RngCore, runtime::Handle};
use protocol::{BrokerId, api::describe_cluster::DescribeClusterRequest};
use simdisk::SimDisk;
use store::RocksStores;
use tokio::{sync::oneshot, time::Instant};

use crate::{
    cluster_spec::{BROKER_PORT, CONTROLLER_PORT, LOG_DIR},
    entity::Stream,
    env::{SeededEntropy, SkewedClock},
    format::{CLUSTER_ID, OTHER_CLUSTER_ID},
    logs::expect_damage,
    net::NetworkPartition,
    property::{PUBLISHED_PREFIX, Violation},
    store::SimStores,
    world::World,
};

/// The relation of a stranger to the tested cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Stranger {
    /// It has another cluster id.
    OtherCluster,
    /// It has the same cluster id, like a controller that was formatted again with `--standalone`.
    OtherQuorum,
    /// It was recovered from a backup while it had no network, so it has a newer generation.
    Recovered,
    /// It was recovered from a backup with `--drill`.
    Drill,
    /// It has the node id and the directory id of a controller, whose initial voters were set at
    /// format time.
    ClonedVoter,
}

/// A stranger that serves.
#[derive(Debug)]
pub(crate) struct RunningStranger {
    kind: Stranger,
    id: BrokerId,
    exit_error: oneshot::Receiver<String>,
}

impl Stranger {
    /// The strangers to which faults misdirect connections.
    pub(crate) const ALL: [Self; 2] = [Self::OtherCluster, Self::OtherQuorum];

    /// Its address, which refuses connections until it starts.
    pub(crate) fn address(self) -> IpAddr {
        IpAddr::V4(Ipv4Addr::new(10, 0, 1, 1 + self as u8))
    }

    /// Starts it under a node id that the tested cluster may use too, and waits until it serves.
    pub(crate) async fn start(self, world: &World, id: BrokerId) -> Result<RunningStranger> {
        world.trace.note(format_args!("a stranger starts as node {id}: {self:?}"));
        let (config, env) = (self.config(world, id)?, self.env(world)?);
        let node = Handle::current().create_node().name(self.address().to_string()).build();

        let format = match self {
            Self::OtherCluster => Some((OTHER_CLUSTER_ID, InitialControllers::Configured)),
            Self::OtherQuorum => Some((CLUSTER_ID, InitialControllers::Configured)),
            Self::ClonedVoter => {
                let directory = world.machine(id).spec().controllers_directory();
                Some((CLUSTER_ID, InitialControllers::Replaced(directory)))
            }
            Self::Recovered | Self::Drill => {
                // Its metadata may assign it logs that it does not have.
                expect_damage(node.id());
                Box::pin(self.restore_backup(world, &config, &env)).await?;
                None
            }
        };

        let starting = node.spawn(async move {
            let env = Env { quorum_runtime: tokio::runtime::Handle::current(), ..env };
            if let Some((cluster_id, initial)) = format {
                format_node(&config, &env, cluster_id, &initial, FormatMode::MissingOnly)?;
            }
            Node::start(config, env).await
        });
        let started = starting.await?.context("starting a stranger")?;
        let (failure, exit_error) = oneshot::channel();
        node.spawn(async move { failure.send(started.failed().await.to_string()) });
        Ok(RunningStranger { kind: self, id, exit_error })
    }

    /// Runs `ottla recover --backup` with a new backup of the tested cluster.
    async fn restore_backup(self, world: &World, config: &BrokerConfig, env: &Env) -> Result<()> {
        let request = MetadataBackupRequest { catch_up: true };
        let response = world.client().await?.any().await?.call(&request).await?;
        let mut options = RecoverOptions::default();
        options.restore = Some(("backup".to_owned(), Backup::decode(&response.file)?));
        options.is_drill = matches!(self, Self::Drill);

        // Only a drill is not refused while the quorum is reachable.
        let blocked = world.machines().iter().filter(|_| !options.is_drill);
        let links = blocked.map(|machine| (self.address(), machine.address())).collect();
        let _isolation = NetworkPartition::of_links(&world.network, links);

        let plan = Box::pin(recover::plan(config, env, options)).await?;
        Box::pin(plan.execute()).await?;
        Ok(())
    }

    fn config(self, world: &World, id: BrokerId) -> Result<BrokerConfig> {
        let host = self.address().to_string();
        let own = format!("{host}:{CONTROLLER_PORT}");
        let (roles, listeners) = match self {
            Self::ClonedVoter => ("controller", format!("CONTROLLER://{own}")),
            _ => (
                "broker,controller",
                format!("PLAINTEXT://{host}:{BROKER_PORT},CONTROLLER://{own}"),
            ),
        };

        // A copied configuration names the controllers of the tested cluster.
        let copied =
            world.controllers().map(|node| format!("{}:{CONTROLLER_PORT}", node.address()));
        let copied = copied.collect::<Vec<_>>().join(",");
        let quorum = match self {
            Self::OtherCluster | Self::OtherQuorum => format!("voters={id}@{own}"),
            Self::Recovered | Self::Drill => format!("bootstrap.servers={own},{copied}"),
            Self::ClonedVoter => format!("bootstrap.servers={copied}"),
        };

        let sets = vec![
            format!("node.id={id}"),
            format!("process.roles={roles}"),
            format!("listeners={listeners}"),
            "controller.listener.names=CONTROLLER".to_owned(),
            format!("controller.quorum.{quorum}"),
            format!("log.dirs={LOG_DIR}"),
        ];
        Ok(BrokerConfig::load(&Sources { sets, hostname: host, ..Sources::default() })?.config)
    }

    fn env(self, world: &World) -> Result<Env> {
        let name = format!("{self:?}");
        let (directory, mut stream) = (world.directory.join(&name), Stream::named(&name));
        fs::create_dir(&directory).with_context(|| format!("creating {}", directory.display()))?;
        Ok(Env {
            net: world.network.for_machine(self.address()),
            connections_max: usize::MAX,
            disk: Arc::new(SimDisk::new(stream.next_u64())),
            stores: SimStores::new(Arc::new(RocksStores::strict()), &directory, stream.next_u64()),
            clock: Arc::new(SkewedClock::new(Instant::now(), 0)),
            entropy: Arc::new(SeededEntropy::new(stream.next_u64())),
            quorum_runtime: tokio::runtime::Handle::current(),
            observer: Arc::new(NoopObserver),
            object_store: None,
        })
    }
}

impl RunningStranger {
    /// Checks that no broker of the tested cluster has joined it, or has stopped it.
    pub(crate) async fn check_runs_alone(mut self, world: &World) -> Result<()> {
        if let Ok(error) = self.exit_error.try_recv() {
            bail!("the second cluster has stopped: {error}");
        }

        let address = self.kind.address();
        let (net, host) = (world.network.for_machine(address), address.to_string());
        let options = ConnectionOptions::default();
        let connection = Connection::open(&*net, &host, BROKER_PORT, &options).await?;

        // The brokers of a backup are registered, and fenced.
        let include_fenced_brokers = !matches!(self.kind, Stranger::Recovered | Stranger::Drill);
        let request = DescribeClusterRequest { include_fenced_brokers, ..Default::default() };
        let brokers = connection.call(&request).await?.brokers;
        if let Some(joined) = brokers.iter().find(|broker| broker.broker_id != self.id) {
            let details = format!("broker {} follows another quorum", joined.broker_id);
            return Err(Violation { property: PUBLISHED_PREFIX, partition: None, details }.into());
        }
        Ok(())
    }
}

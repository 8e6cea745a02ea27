//! A second cluster on the simulated network: one node that is its own quorum, and that the nodes of
//! the tested cluster reach through a wrong address.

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
};
use client::{Connection, ConnectionOptions};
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
}

/// A stranger that serves.
#[derive(Debug)]
pub(crate) struct RunningStranger {
    id: BrokerId,
    address: IpAddr,
    exit_error: oneshot::Receiver<String>,
}

impl Stranger {
    pub(crate) const ALL: [Self; 2] = [Self::OtherCluster, Self::OtherQuorum];

    /// Its address, which refuses connections until it starts.
    pub(crate) fn address(self) -> IpAddr {
        IpAddr::V4(Ipv4Addr::new(10, 0, 1, 1 + self as u8))
    }

    /// Starts it under a node id that the tested cluster may use too, and waits until it serves.
    pub(crate) async fn start(self, world: &World, id: BrokerId) -> Result<RunningStranger> {
        world.trace.note(format_args!("a stranger starts as node {id}: {self:?}"));
        let (config, env) = (self.config(id)?, self.env(world)?);
        let cluster_id = match self {
            Self::OtherCluster => OTHER_CLUSTER_ID,
            Self::OtherQuorum => CLUSTER_ID,
        };
        let node = Handle::current().create_node().name(self.address().to_string()).build();
        let starting = node.spawn(async move {
            let env = Env { quorum_runtime: tokio::runtime::Handle::current(), ..env };
            let initial = InitialControllers::Configured;
            format_node(&config, &env, cluster_id, &initial, FormatMode::MissingOnly)?;
            Node::start(config, env).await
        });
        let started = starting.await?.context("starting a stranger")?;
        let (failure, exit_error) = oneshot::channel();
        node.spawn(async move { failure.send(started.failed().await.to_string()) });
        Ok(RunningStranger { id, address: self.address(), exit_error })
    }

    fn config(self, id: BrokerId) -> Result<BrokerConfig> {
        let host = self.address().to_string();
        let sets = vec![
            format!("node.id={id}"),
            "process.roles=broker,controller".to_owned(),
            format!(
                "listeners=PLAINTEXT://{host}:{BROKER_PORT},CONTROLLER://{host}:{CONTROLLER_PORT}"
            ),
            "controller.listener.names=CONTROLLER".to_owned(),
            format!("controller.quorum.voters={id}@{host}:{CONTROLLER_PORT}"),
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
            witness: Arc::new(NoopObserver),
        })
    }
}

impl RunningStranger {
    /// Checks that no broker of the tested cluster has joined it, or has stopped it.
    pub(crate) async fn check_runs_alone(mut self, world: &World) -> Result<()> {
        if let Ok(error) = self.exit_error.try_recv() {
            bail!("the second cluster has stopped: {error}");
        }
        let (net, host) = (world.network.for_machine(self.address), self.address.to_string());
        let options = ConnectionOptions::default();
        let connection = Connection::open(&*net, &host, BROKER_PORT, &options).await?;
        let request = DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() };
        let brokers = connection.call(&request).await?.brokers;
        if let Some(joined) = brokers.iter().find(|broker| broker.broker_id != self.id) {
            let details = format!("broker {} follows another quorum", joined.broker_id);
            return Err(Violation { property: PUBLISHED_PREFIX, partition: None, details }.into());
        }
        Ok(())
    }
}

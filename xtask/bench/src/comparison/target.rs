//! One side's cluster, which is started once and serves many cells, one topic at a time.

use crate::bench::{Bench, SYNC_CONFIG, Setup, Side, TOPIC};
use crate::cluster::{Cluster, Leaders, NODES};
use crate::connection::Connection;
use crate::control;
use crate::load::leaders::LeaderRequests;
use crate::load::{Volume, retry};
use crate::prepared::Shape;
use crate::secured_node::client_configs;
use crate::share_groups;
use crate::socket::Socket;
use crate::topics::{self, TopicLayout};
use anyhow::{Context, Result, bail, ensure};
use protocol::TopicName;
use rustls::ClientConfig;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;
use std::time::Duration;
use testkit::{DIE_WITH_PARENT, Layout, Node, Port, Signal};
use tls::generate::Authority;

const TURN_TIME: Duration = Duration::from_secs(1);
const TURN_TIME_QUICK: Duration = Duration::from_millis(250);

/// The time for thawed nodes to run their overdue timers.
const THAW_TIME: Duration = Duration::from_millis(100);

/// The interval between checks that a deleted topic's files are gone.
const DELETION_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A deleted topic's memory is free before the next side's turn.
const DELETION_SETTING: &str = "log.segment.delete.delay.ms=100";

const RETENTION_SETTING: &str = "log.retention.check.interval.ms=1000";

const CONNECTIONS_PER_NODE: usize = 2;
const PARTITIONS_PER_REQUEST: usize = 500;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Topology {
    /// Three nodes, with three replicas and `min.insync.replicas=2`.
    Cluster,
    /// Like `Cluster`, but Kafka is never frozen, so that it can detect a failure.
    FailoverCluster,
    /// Like `Cluster`, with a retention check every second.
    RetentionCluster,
    SingleNode,
    /// A single node whose loads use TLS.
    TlsNode,
}

impl Topology {
    fn nodes(self) -> i16 {
        if matches!(self, Self::SingleNode | Self::TlsNode) { 1 } else { NODES }
    }

    fn freezes_kafka(self) -> bool {
        self != Self::FailoverCluster
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Topic {
    pub(crate) name: TopicName,
    pub(crate) partitions: i32,
    pub(crate) leaders: Leaders,
}

impl Topic {
    /// Records of 1 KB with `acks=all`, in batches of up to `batch_bytes`.
    pub(crate) fn shape(&self, batch_bytes: usize) -> Shape {
        let (topic, partitions) = (self.name.clone(), 0..self.partitions);
        Shape { topic, partitions, batch_bytes, acks: -1, ..Shape::default() }
    }

    /// Produces one record to each partition, and waits until all replicas have it.
    pub(crate) fn produce_to_each_partition(&self) -> Result<()> {
        let shape = Shape { batches_per_request: PARTITIONS_PER_REQUEST, ..self.shape(0) };
        LeaderRequests::new(&self.leaders, &shape).send_each()
    }
}

#[derive(Debug)]
pub(crate) struct Target {
    pub(crate) side: Side,
    pub(crate) topology: Topology,
    pub(crate) cluster: Cluster,
    /// The time that a turn's load should take.
    pub(crate) turn_time: Duration,
    directory: PathBuf,
    /// The port of the TLS listener, and its client's settings.
    tls: Option<(Port, Arc<ClientConfig>)>,
    topic: Option<TopicName>,
    topics_created: u32,
}

impl Target {
    /// Starts a cluster. `suffix` distinguishes the directory of a side's second cluster.
    pub(crate) fn start(
        bench: &Bench,
        side: Side,
        topology: Topology,
        suffix: &str,
    ) -> Result<Self> {
        let directory = bench.subdirectory(&format!("{}{suffix}", side.name().to_lowercase()));
        testkit::recreate_dir(&directory)?;
        let key_store = directory.join("key-store.pem");
        let tls = (topology == Topology::TlsNode).then(|| prepare_tls(&key_store)).transpose()?;
        let start = |layout: Layout| {
            let layout =
                layout.with((topology == Topology::RetentionCluster).then_some(RETENTION_SETTING));
            Cluster::start(layout.with([DELETION_SETTING]).with(share_groups::SETTINGS), |node| {
                if node.program.is_kafka() {
                    node.wrapper = DIE_WITH_PARENT.map(Into::into).to_vec();
                }
                tls.iter().for_each(|(port, _)| add_tls_listener(node, port, &key_store));
            })
        };
        let nodes = topology.nodes().unsigned_abs();
        let of = |ottla: &PathBuf| Layout::new(ottla, &directory, nodes);
        let cluster = match side {
            Side::Ottla => start(of(&bench.ottla)),
            Side::Baseline => start(of(bench.baseline.as_ref().context("no baseline")?)),
            Side::Kafka => {
                let kafka = bench.kafka.as_ref().context("no Kafka")?;
                start(kafka.layout(&directory, nodes, topology.freezes_kafka()))
            }
            Side::Ceiling => stub_without_topic(&directory),
            Side::MirrorMaker => bail!("MirrorMaker is no broker"),
        }?;
        let turn_time = if bench.quick { TURN_TIME_QUICK } else { TURN_TIME };
        let target = Self {
            side,
            topology,
            cluster,
            turn_time,
            directory,
            tls,
            topic: None,
            topics_created: 0,
        };
        target.signal_kafka(Signal::STOP)?;
        Ok(target)
    }

    /// Runs `work`. At all other times Kafka is frozen, so that its compilers and timers take no
    /// CPU from another side. Ottla's nodes keep running with their default failure detection.
    pub(crate) fn running<T>(&mut self, work: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if self.side == Side::Kafka {
            self.signal_kafka(Signal::CONT)?;
            thread::sleep(THAW_TIME);
        }
        let result = work(self).context(self.side.name())?;
        self.signal_kafka(Signal::STOP)?;
        Ok(result)
    }

    fn signal_kafka(&self, signal: Signal) -> Result<()> {
        if self.side != Side::Kafka || !self.topology.freezes_kafka() {
            return Ok(());
        }
        self.cluster.nodes().iter().try_for_each(|node| node.signal(signal))
    }

    /// The plaintext address of the first node.
    pub(crate) fn address(&self) -> SocketAddr {
        self.cluster.nodes()[0].address
    }

    /// Connects to a node for a load, over TLS if the topology has it.
    pub(crate) fn connect(&self, node: SocketAddr) -> Result<Connection> {
        let Some((port, config)) = &self.tls else { return Connection::open(node) };
        Connection::over(Socket::connect(port.address(), Some(config))?)
    }

    /// The number of connections of a closed loop of produce requests.
    pub(crate) fn connections(&self) -> usize {
        CONNECTIONS_PER_NODE * self.cluster.nodes().len()
    }

    /// Replaces the current topic with one that has a replica on every node, and one record in each
    /// partition.
    pub(crate) fn create_topic(
        &mut self,
        partitions: i32,
        configs: &[(&str, &str)],
    ) -> Result<Topic> {
        self.delete_topic()?;
        self.topics_created += 1;
        let name = TopicName::from(format!("{TOPIC}-{}", self.topics_created));
        let replicas = self.topology.nodes();
        if self.side == Side::Ceiling {
            let keep_all = configs.iter().all(|(key, _)| *key != "retention.bytes");
            let setup = Setup { partitions, sync: configs.contains(&SYNC_CONFIG), keep_all };
            self.cluster = Cluster::stubs(&self.directory.join(name.as_str()), replicas, setup)?;
        } else {
            topics::create_topic(
                self.address(),
                &name,
                TopicLayout { partitions, replicas },
                configs,
            )?;
        }
        self.topic = Some(name.clone());
        let topic =
            Topic { leaders: self.cluster.leaders(&name, 0..partitions)?, name, partitions };
        topic.produce_to_each_partition()?;
        Ok(topic)
    }

    /// Deletes the current topic, and waits until its files are gone.
    pub(crate) fn delete_topic(&mut self) -> Result<()> {
        let Some(name) = self.topic.take() else { return Ok(()) };
        if self.side == Side::Ceiling {
            self.cluster = stub_without_topic(&self.directory)?;
            return Ok(());
        }
        topics::delete_topic(&mut self.cluster.connect()?, &name)?;
        let prefix = format!("{name}-");
        retry(|| {
            thread::sleep(DELETION_POLL_INTERVAL);
            for node in self.cluster.nodes() {
                for entry in std::fs::read_dir(node.directory())? {
                    let remains = entry?.file_name().to_string_lossy().starts_with(&prefix);
                    ensure!(!remains, "the files of the deleted topic {name} remain");
                }
            }
            Ok(())
        })
    }

    /// Pre-touches the memory for `bytes` on every node.
    pub(crate) fn pretouch_memory(&self, bytes: u64) -> Result<()> {
        let bytes = bytes * u64::try_from(self.cluster.nodes().len())?;
        control::touch_memory(&self.directory, bytes + bytes / 4)?;
        Ok(())
    }

    /// Writes `bytes` of records of `shape` to the partitions of `leaders`.
    pub(crate) fn fill(&self, leaders: &Leaders, shape: &Shape, bytes: u64) -> Result<Volume> {
        let connect = |node| self.connect(node);
        let volume =
            LeaderRequests::new(leaders, shape).saturate(&connect, self.connections(), bytes)?;
        // The kernel would otherwise write them back during a measurement.
        self.sync_file_system()?;
        Ok(volume)
    }

    pub(crate) fn sync_file_system(&self) -> Result<()> {
        let directory = std::fs::File::open(&self.directory).context("opening a directory")?;
        rustix::fs::syncfs(directory).context("syncing the data")
    }
}

/// Stands in for the stubs between two topics: a stub cannot create or delete one.
fn stub_without_topic(directory: &Path) -> Result<Cluster> {
    Cluster::stubs(directory, 1, Setup::partitions(0))
}

/// Writes a node's key store, and returns a free port and the client's settings.
fn prepare_tls(key_store: &Path) -> Result<(Port, Arc<ClientConfig>)> {
    let authority = Authority::new("bench")?;
    let own = authority.issue("CN=node", &["127.0.0.1"])?;
    std::fs::write(key_store, own.keystore_pem()).context("writing a key store")?;
    let [anonymous, _] = client_configs(&authority, &authority.certificate_pem())?;
    Ok((Port::reserve()?, anonymous))
}

fn add_tls_listener(node: &mut Node, port: &Port, key_store: &Path) {
    let others = node.properties.get("listeners").unwrap_or_default();
    node.properties.extend([
        format!("listeners={others},SSL://{}", port.address()),
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL"
            .to_owned(),
        "ssl.keystore.type=PEM".to_owned(),
        format!("ssl.keystore.location={}", key_store.display()),
    ]);
}

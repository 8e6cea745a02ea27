//! One side's cluster, which is started once and serves many cells, one topic at a time.

use crate::bench::{Bench, SYNC_CONFIG, Side, TOPIC};
use crate::cluster::{Cluster, Leaders, NODES};
use crate::connection::Connection;
use crate::control;
use crate::load::leaders::LeaderRequests;
use crate::load::{Volume, retry};
use crate::prepared::Shape;
use crate::server::Server;
use crate::share_groups;
use crate::socket::Socket;
use crate::topics::{self, EndOffsets, TopicLayout};
use crate::{coordinators, kafka};
use anyhow::{Context, Result, ensure};
use protocol::TopicName;
use protocol::api::find_coordinator::{KEY_GROUP, KEY_SHARE, KEY_TRANSACTION};
use rustls::pki_types::{CertificateDer, pem::PemObject};
use rustls::{ClientConfig, RootCertStore};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;
use std::time::Duration;
use testkit::{Layout, Node, Port, Signal};
use tls::generate::Authority;

const TURN_TIME: Duration = Duration::from_secs(1);
const TURN_TIME_QUICK: Duration = Duration::from_millis(250);

/// The time for thawed nodes to run their overdue timers.
const THAW_TIME: Duration = Duration::from_millis(100);

/// The interval between checks that a deleted topic's files are gone.
const DELETION_POLL_INTERVAL: Duration = Duration::from_millis(10);

const SETTINGS: [&str; 6] = [
    // A deleted topic's memory is free before the next side's turn.
    "log.segment.delete.delay.ms=100",
    "ottla.deleted.topic.retention.ms=0",
    // The cells that measure syncs ask for them, so that the stub and Kafka sync too.
    "ottla.log.sync.enable=false",
    "log.retention.check.interval.ms=5000",
    // Kafka's followers visit idle partitions in every fetch, and many clusters lack these topics.
    "transaction.state.log.num.partitions=6",
    "share.coordinator.state.topic.num.partitions=6",
];

/// Valid as a group id, a transactional id and the key of a share-partition.
const COORDINATOR_KEY: &str = "any:b3R0bGEtdGVzdC1raXQtMQ:0";

const CONNECTIONS_PER_NODE: usize = 2;
const PARTITIONS_PER_REQUEST: usize = 500;

/// As much as Kafka's heap. Ottla would otherwise size its buffers for the whole machine.
const SINGLE_NODE_MEMORY: &str = "ottla.memory.bytes=1073741824";

/// The kind of a side's cluster.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(super) enum Hosting {
    #[default]
    ThreeNodes,
    /// One node with limited memory, so that a tenant and a bystander share everything.
    SingleNode,
}

impl Hosting {
    fn layout(self, bench: &Bench, side: Side) -> Result<Layout> {
        let layout = match self {
            Self::ThreeNodes => bench.layout(side, NODES)?.with(share_groups::SETTINGS),
            Self::SingleNode => bench.layout(side, 1)?.with([SINGLE_NODE_MEMORY]),
        };
        Ok(layout.with(SETTINGS))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Topology {
    /// Three replicas, and `min.insync.replicas=2`.
    Replicated,
    /// Every partition has one replica, on the first node.
    Unreplicated,
    /// Like `Unreplicated`, and the loads use TLS.
    Tls,
}

impl Topology {
    fn replicas(self) -> i16 {
        if self == Self::Replicated { NODES } else { 1 }
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Topic {
    pub(crate) name: TopicName,
    pub(crate) partitions: i32,
    pub(crate) leaders: Leaders,
}

impl Topic {
    /// Creates a topic on the first `layout.replicas` nodes, with one record in each partition.
    pub(crate) fn create(
        cluster: &Cluster,
        name: TopicName,
        layout: TopicLayout,
        configs: &[(&str, &str)],
    ) -> Result<Self> {
        if !cluster.is_stub {
            let mut configs = configs.to_vec();
            configs.extend((layout.replicas == 1).then_some(("min.insync.replicas", "1")));
            topics::create_assigned_topic(&mut cluster.connect()?, &name, layout, &configs)?;
        }
        let partitions = layout.partitions;
        let topic = Self { leaders: cluster.leaders(&name, 0..partitions)?, name, partitions };
        if !cluster.is_stub {
            // Kafka names a leader before it has created the log. A retry of a partly accepted
            // request would append a second record.
            retry(|| topic.end_offsets().map(drop))?;
        }
        topic.produce_to_each_partition()?;
        Ok(topic)
    }

    pub(crate) fn end_offsets(&self) -> Result<EndOffsets> {
        topics::end_offsets(&self.leaders, &self.name)
    }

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
    /// Multiplies the time of the current workload's turns.
    pub(super) turn_times: u32,
    pub(super) waits_for_compilers: bool,
    /// The result of a single Kafka node's warm-up, once it has had one.
    pub(super) is_warm: Option<bool>,
    turn_time: Duration,
    directory: PathBuf,
    /// The port of the first node's TLS listener, and its client's settings.
    tls: (Port, Arc<ClientConfig>),
    topic: Option<TopicName>,
    topics_created: u32,
}

impl Target {
    pub(super) fn start(bench: &Bench, side: Side, hosting: Hosting) -> Result<Self> {
        let directory = bench.subdirectory(&side.to_string());
        let key_store = directory.with_extension("pem");
        let (port, tls) = prepare_tls(&key_store)?;

        let cluster = if side == Side::Stub {
            stub_without_topic(&directory)?
        } else {
            let layout = hosting.layout(bench, side)?;
            let cluster = Cluster::start(kafka::for_turns(layout), |node| {
                if node.id == 1 {
                    add_tls_listener(node, &port, &key_store);
                }
            })?;
            // Kafka's warm-up would create the internal topics on its side alone.
            for key_type in [KEY_GROUP, KEY_TRANSACTION, KEY_SHARE] {
                coordinators::find(&cluster, key_type, &[COORDINATOR_KEY.to_owned()])?;
            }
            cluster
        };

        Ok(Self {
            side,
            topology: Topology::Replicated,
            cluster,
            turn_times: 1,
            waits_for_compilers: side == Side::Kafka && !bench.warm_up.is_zero(),
            is_warm: None,
            turn_time: if bench.quick { TURN_TIME_QUICK } else { TURN_TIME },
            directory,
            tls: (port, tls),
            topic: None,
            topics_created: 0,
        })
    }

    /// Undoes a workload's changes. Fails if a node is down.
    pub(crate) fn reset(&mut self) -> Result<()> {
        (self.topology, self.turn_times) = (Topology::Replicated, 1);
        self.cluster
            .nodes()
            .iter()
            .try_for_each(|node| Connection::open(node.address).map(drop))?;
        self.delete_topic()
    }

    /// The time that a turn's load should take.
    pub(crate) fn turn_time(&self) -> Duration {
        self.turn_time * self.turn_times
    }

    /// The nodes that have the topic's replicas.
    pub(crate) fn nodes(&self) -> &[Server] {
        let nodes = self.cluster.nodes();
        if self.topology == Topology::Replicated { nodes } else { &nodes[..1] }
    }

    /// Runs `work`. At all other times Kafka is frozen, so that its compilers and timers take no
    /// CPU from another side. Ottla's nodes keep running with their default failure detection.
    pub(crate) fn running<T>(&mut self, work: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if self.side == Side::Kafka {
            self.signal_kafka(Signal::CONT)?;
            thread::sleep(THAW_TIME);
        }
        let result = work(self);
        self.signal_kafka(Signal::STOP)?;
        result
    }

    fn signal_kafka(&self, signal: Signal) -> Result<()> {
        if self.side != Side::Kafka {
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
        if self.topology != Topology::Tls {
            return Connection::open(node);
        }
        let (port, config) = &self.tls;
        Connection::over(Socket::connect(port.address(), Some(config))?)
    }

    /// The number of connections of a closed loop of produce requests.
    pub(crate) fn connections(&self) -> usize {
        CONNECTIONS_PER_NODE * self.nodes().len()
    }

    /// Replaces the current topic with one that has a record in each partition.
    pub(crate) fn create_topic(
        &mut self,
        partitions: i32,
        configs: &[(&str, &str)],
    ) -> Result<Topic> {
        self.delete_topic()?;
        self.topics_created += 1;
        let name = TopicName::from(format!("{TOPIC}-{}", self.topics_created));
        let replicas = self.topology.replicas();
        if self.side == Side::Stub {
            let (directory, sync) =
                (self.directory.join(name.as_str()), configs.contains(&SYNC_CONFIG));
            self.cluster = Cluster::stubs(&directory, replicas, partitions, sync)?;
        }
        let topic =
            Topic::create(&self.cluster, name, TopicLayout { partitions, replicas }, configs)?;
        self.topic = Some(topic.name.clone());
        Ok(topic)
    }

    /// Deletes the current topic, and waits until its files are gone.
    pub(crate) fn delete_topic(&mut self) -> Result<()> {
        let Some(name) = self.topic.take() else { return Ok(()) };
        if self.side == Side::Stub {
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

    /// Pre-touches the memory for `bytes` on every replica.
    pub(crate) fn pretouch_memory(&self, bytes: u64) -> Result<()> {
        let bytes = bytes * u64::try_from(self.nodes().len())?;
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
        control::sync_file_system(&self.directory)
    }
}

/// Stands in for the stubs between two topics: a stub cannot create or delete one.
fn stub_without_topic(directory: &Path) -> Result<Cluster> {
    Cluster::stubs(directory, 1, 0, false)
}

/// Writes a node's key store, and returns a free port and the client's settings.
fn prepare_tls(key_store: &Path) -> Result<(Port, Arc<ClientConfig>)> {
    let authority = Authority::new("bench")?;
    let own = authority.issue("CN=node", &["127.0.0.1"])?;
    std::fs::write(key_store, own.keystore_pem()).context("writing a key store")?;
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(authority.certificate_pem().as_bytes())?)?;
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok((Port::reserve()?, Arc::new(config)))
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

//! A cluster of Ottla nodes, of Apache Kafka nodes, or of one stub that replicates to the others.

use crate::bench::Setup;
use crate::connection::Connection;
use crate::kafka::Kafka;
use crate::server::{Server, node_options, node_settings};
use crate::topics;
use anyhow::{Context, Result, ensure};
use client::Endpoint;
use protocol::{BrokerId, TopicName};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

/// The usual node count, which is also every topic's replication factor.
pub(crate) const NODES: i16 = 3;

/// An arbitrary cluster id.
pub(crate) const CLUSTER_ID: &str = "b3R0bGEtYmVuY2gtMDAwMA";

/// Below the ephemeral port range, so that a killed node finds its ports free when it restarts.
const PORTS: Range<u16> = 20_000..30_000;

/// A topic's partitions, grouped by the address of their leader.
pub(crate) type Leaders = BTreeMap<SocketAddr, Vec<i32>>;

/// The broker that a cluster's nodes run.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Broker<'a> {
    Ottla(&'a Path),
    Kafka(&'a Kafka),
}

#[derive(Debug)]
pub(crate) struct Cluster {
    is_stub: bool,
    /// The nodes in id order, from 1. For stubs, the leader is first.
    nodes: Vec<Server>,
}

impl Cluster {
    /// Starts `count` combined broker/controller nodes in new subdirectories of `directory`, and
    /// waits until all are ready. `more_settings` gets a node's client and controller ports.
    pub(crate) fn start(
        broker: Broker<'_>,
        directory: &Path,
        count: i16,
        more_settings: impl Fn([u16; 2]) -> Vec<String>,
    ) -> Result<Self> {
        std::fs::create_dir_all(directory).context("creating a directory")?;
        let ports = free_ports(usize::try_from(count)?)?;
        let voters: Vec<String> = (1..)
            .zip(&ports)
            .map(|(id, [_, controller])| format!("{id}@127.0.0.1:{controller}"))
            .collect();
        let mut cluster = Self { is_stub: false, nodes: Vec::new() };
        for (id, ports) in (1..).zip(ports) {
            let directory = directory.join(format!("node-{id}"));
            let settings = [settings(id, &voters.join(","), count), more_settings(ports)].concat();
            cluster.nodes.push(match broker {
                Broker::Ottla(program) => {
                    format(program, &directory, ports, &settings)?;
                    Server::ottla_at(program, &directory, ports, &settings)?
                }
                Broker::Kafka(kafka) => {
                    let own = node_settings(ports[0], ports[1], &directory);
                    kafka.format(&directory, &[&own[..], &settings].concat())?;
                    Server::kafka_at(kafka, &directory, ports[0])?
                }
            });
        }
        for node in &mut cluster.nodes {
            node.wait_until_ready(usize::try_from(count)?)?;
        }
        Ok(cluster)
    }

    /// Starts `count` stubs. The first leads every partition: on one machine, it does not matter
    /// which process does the work.
    pub(crate) fn stubs(directory: &Path, count: i16, setup: Setup) -> Result<Self> {
        let options = setup.stub_options();
        let start = |number: i16, options: &[String]| {
            Server::stub(&directory.join(format!("stub-{number}")), options)
        };
        let followers = (2..=count).map(|number| start(number, &options));
        let followers: Vec<Server> = followers.collect::<Result<_>>()?;
        let addresses: Vec<String> =
            followers.iter().map(|stub| stub.address.to_string()).collect();
        let copying = ["--copy-to".to_owned(), addresses.join(",")];
        let leader = start(1, &[&options[..], &copying[..]].concat())?;
        let nodes = std::iter::once(leader).chain(followers).collect();
        Ok(Self { is_stub: true, nodes })
    }

    pub(crate) fn nodes(&self) -> &[Server] {
        &self.nodes
    }

    /// Connects to the first node that accepts a connection.
    pub(crate) fn connect(&self) -> Result<Connection> {
        let mut attempts = self.nodes.iter().map(|node| Connection::open(node.address));
        attempts.find(Result::is_ok).context("no node accepts connections")?
    }

    pub(crate) fn addresses(&self) -> Vec<(BrokerId, SocketAddr)> {
        (1..).zip(&self.nodes).map(|(id, node)| (BrokerId(id), node.address)).collect()
    }

    /// The bootstrap servers for the client library.
    pub(crate) fn endpoints(&self) -> Vec<Endpoint> {
        let addresses = self.nodes.iter().map(|node| node.address);
        addresses.map(|at| Endpoint { host: at.ip().to_string(), port: at.port() }).collect()
    }

    pub(crate) fn node(&mut self, id: BrokerId) -> Result<&mut Server> {
        let index = usize::try_from(id.0 - 1).context("invalid node id")?;
        self.nodes.get_mut(index).with_context(|| format!("unknown node {id}"))
    }

    pub(crate) fn leaders(&self, topic: &TopicName, partitions: Range<i32>) -> Result<Leaders> {
        if self.is_stub {
            return Ok([(self.nodes[0].address, partitions.collect())].into());
        }
        let addresses: BTreeMap<_, _> = self.addresses().into_iter().collect();
        let mut led = Leaders::new();
        for (partition, leader) in topics::leaders(&mut self.connect()?, topic)? {
            let address =
                addresses.get(&leader).context("the leader is not a node of this cluster")?;
            led.entry(*address).or_default().push(partition);
        }
        Ok(led)
    }

    /// The total CPU time of all nodes.
    pub(crate) fn cpu(&self) -> Result<Duration> {
        self.nodes.iter().map(Server::cpu).sum()
    }

    /// The total heap and stack bytes of all nodes.
    pub(crate) fn anonymous_memory(&self) -> Result<u64> {
        self.nodes.iter().map(|node| Ok(node.memory()?.anonymous)).sum()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // Kill all nodes before any directory is removed, so that the survivors do not start a
        // failover.
        for node in &mut self.nodes {
            // The process may have exited already.
            let _ = node.kill();
        }
    }
}

/// The settings that `ottla dev -n 3` uses. Everything else keeps its default.
fn settings(id: i32, voters: &str, replicas: i16) -> Vec<String> {
    let in_sync = (replicas - 1).max(1);
    vec![
        format!("node.id={id}"),
        "process.roles=broker,controller".to_owned(),
        "controller.listener.names=CONTROLLER".to_owned(),
        format!("controller.quorum.voters={voters}"),
        format!("default.replication.factor={replicas}"),
        format!("min.insync.replicas={in_sync}"),
        format!("offsets.topic.replication.factor={replicas}"),
        format!("transaction.state.log.replication.factor={replicas}"),
        format!("transaction.state.log.min.isr={in_sync}"),
    ]
}

fn format(program: &Path, directory: &Path, ports: [u16; 2], settings: &[String]) -> Result<()> {
    let [port, controller_port] = ports;
    let mut command = Command::new(program);
    command.args(["format", "--cluster-id", CLUSTER_ID]);
    command.args(node_options(port, controller_port, directory));
    for setting in settings {
        command.args(["--set", setting]);
    }
    let output = command.stdin(Stdio::null()).output().context("formatting a node")?;
    ensure!(output.status.success(), "formatting: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

/// Finds two currently free ports for each node.
fn free_ports(nodes: usize) -> Result<Vec<[u16; 2]>> {
    let is_free = |port: &u16| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok();
    let free: Vec<u16> = PORTS.filter(is_free).take(2 * nodes).collect();
    let pairs: Vec<[u16; 2]> = free.chunks_exact(2).map(|pair| [pair[0], pair[1]]).collect();
    ensure!(pairs.len() == nodes, "not enough free ports");
    Ok(pairs)
}

//! A cluster of Ottla nodes, of Apache Kafka nodes, or of one stub that replicates to the others.

use crate::bench::Setup;
use crate::connection::Connection;
use crate::server::Server;
use crate::topics;
use anyhow::{Context, Result};
use client::Endpoint;
use protocol::{BrokerId, TopicName};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;
use testkit::{Layout, Node};

/// The usual node count, which is also every topic's replication factor.
pub(crate) const NODES: i16 = 3;

/// A topic's partitions, grouped by the address of their leader.
pub(crate) type Leaders = BTreeMap<SocketAddr, Vec<i32>>;

#[derive(Debug)]
pub(crate) struct Cluster {
    is_stub: bool,
    /// The nodes in id order, from 1. For stubs, the leader is first.
    nodes: Vec<Server>,
}

impl Cluster {
    /// Starts the nodes, each of which `prepare` may change, and waits until all are ready.
    pub(crate) fn start(layout: Layout, prepare: impl FnMut(&mut Node)) -> Result<Self> {
        let mut nodes = testkit::Cluster::new(layout)?;
        nodes.nodes_mut().for_each(prepare);
        nodes.format()?;
        let nodes: Vec<_> = nodes.into_nodes().map(Server::spawn).collect::<Result<_>>()?;
        let (count, mut cluster) = (nodes.len(), Self { is_stub: false, nodes });
        for node in &mut cluster.nodes {
            node.wait_until_ready(count)?;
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

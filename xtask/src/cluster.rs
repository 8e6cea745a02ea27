//! The clusters that several steps share, and requests to their HTTP ports.

use anyhow::{Context, Result};
use base64::prelude::{BASE64_STANDARD, Engine};
use std::fs::File;
use std::net::SocketAddr;
use std::path::Path;
use testkit::{Cli, Node};

/// The usual number of nodes, which is also the replication factor.
pub(crate) const NODES: u16 = 3;

/// Broker settings for fast group tests. The first rebalance starts at once, because tests decide
/// when further members join. KIP-848 members get the short timeouts that the tests set for classic
/// members.
pub(crate) const FAST_GROUP_SETTINGS: [&str; 5] = [
    "group.initial.rebalance.delay.ms=0",
    "group.consumer.min.session.timeout.ms=6000",
    "group.consumer.session.timeout.ms=6000",
    "group.consumer.min.heartbeat.interval.ms=500",
    "group.consumer.heartbeat.interval.ms=500",
];

/// A single node on an emptied directory, which is not started yet.
pub(crate) fn single_node(binary: &Path, data: &Path, settings: &[&str]) -> Result<Node> {
    testkit::recreate_dir(data)?;
    let node = Node::single(binary, data, settings)?;
    File::create(node.log_file()).context("emptying the node's log")?;
    Ok(node)
}

/// `ottla dev` on an emptied directory, for a client in another language that injects faults. The
/// nodes' output is in `dev.log` there.
pub(crate) fn dev_cluster(
    binary: &Path,
    directory: &Path,
    nodes: u16,
    settings: &[&str],
) -> Result<ottla_fixture::Cluster> {
    dev_cluster_with(binary, directory, nodes, settings, &[])
}

/// Like [`dev_cluster`], with further flags of `ottla dev`.
pub(crate) fn dev_cluster_with(
    binary: &Path,
    directory: &Path,
    nodes: u16,
    settings: &[&str],
    flags: &[&str],
) -> Result<ottla_fixture::Cluster> {
    testkit::recreate_dir(directory)?;
    let log = directory.join("dev.log");
    let mut command = Cli::binary(binary);
    command.args(["dev", "--faults", "--base-port=0", "--nodes", &nodes.to_string(), "--dir"]);
    command.arg(directory).arg("--set=ottla.log.dir.free.bytes.min=0").args(flags);
    command.args(settings.iter().flat_map(|set| ["--set", set])).stderr(File::create(&log)?);
    ottla_fixture::Cluster::from_command(command).with_context(|| format!("see {}", log.display()))
}

/// The body of the response.
pub(crate) fn http_get(address: SocketAddr, path: &str) -> Result<String> {
    testkit::http::get(address, path, "")
}

/// Like [`http_get`], as a user of a secured node.
pub(crate) fn http_get_as(
    address: SocketAddr,
    path: &str,
    user: &str,
    password: &str,
) -> Result<String> {
    let login = BASE64_STANDARD.encode(format!("{user}:{password}"));
    testkit::http::get(address, path, &format!("Authorization: Basic {login}\r\n"))
}

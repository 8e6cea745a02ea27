//! The clusters that several steps share, and requests to their HTTP ports.

use anyhow::{Context, Result};
use base64::prelude::{BASE64_STANDARD, Engine};
use std::fs::File;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::Duration;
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

const HTTP_TIMEOUT: Duration = Duration::from_secs(10);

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
    testkit::recreate_dir(directory)?;
    let log = directory.join("dev.log");
    let mut command = Cli::binary(binary);
    command.args(["dev", "--faults", "--base-port=0", "--nodes", &nodes.to_string(), "--dir"]);
    command.arg(directory).arg("--set=ottla.log.dir.free.bytes.min=0");
    command.args(settings.iter().flat_map(|set| ["--set", set])).stderr(File::create(&log)?);
    ottla_fixture::Cluster::from_command(command).with_context(|| format!("see {}", log.display()))
}

/// The body of the response.
pub(crate) fn http_get(address: SocketAddr, path: &str) -> Result<String> {
    http_get_with(address, path, "")
}

/// Like [`http_get`], as a user of a secured node.
pub(crate) fn http_get_as(
    address: SocketAddr,
    path: &str,
    user: &str,
    password: &str,
) -> Result<String> {
    let login = BASE64_STANDARD.encode(format!("{user}:{password}"));
    http_get_with(address, path, &format!("Authorization: Basic {login}\r\n"))
}

fn http_get_with(address: SocketAddr, path: &str, headers: &str) -> Result<String> {
    let (stream, mut response) = (TcpStream::connect(address), String::new());
    let mut stream = stream.with_context(|| format!("connecting to {address}"))?;
    stream.set_read_timeout(Some(HTTP_TIMEOUT))?;
    stream
        .write_all(format!("GET {path} HTTP/1.0\r\nHost: {address}\r\n{headers}\r\n").as_bytes())?;
    stream.read_to_string(&mut response).with_context(|| format!("GET {path} on {address}"))?;
    Ok(response.split_once("\r\n\r\n").context("the response has no body")?.1.to_owned())
}

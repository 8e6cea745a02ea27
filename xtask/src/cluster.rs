//! A real three-node cluster on loopback, started with `ottla dev`.

mod nodes;

pub(crate) use nodes::Nodes;

use crate::node::{stop, wait_for_brokers};
use anyhow::{Context, Result};
use std::fs::File;
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};

/// The number of nodes, which is also the replication factor.
pub(crate) const NODES: u16 = 3;

/// The range that is searched for consecutive free ports.
const PORTS: std::ops::Range<u16> = 20_000..30_000;
/// The distance from a node's client port to its controller port.
pub(crate) const CONTROLLER_PORT_OFFSET: u16 = 1000;

/// The distance from a node's client port to its metrics port.
pub(crate) const METRICS_PORT_OFFSET: u16 = 2000;

#[derive(Debug)]
pub(crate) struct Cluster {
    /// The parent of the log directories `node-1`, `node-2` and so on.
    data: PathBuf,
    port: u16,
    child: Child,
}

impl Cluster {
    /// Starts the cluster on an empty directory, with the first node at `port`, and waits until all
    /// nodes serve clients. A node that exits is restarted.
    pub(crate) fn start(
        port: u16,
        binary: &Path,
        data: PathBuf,
        settings: &[&str],
    ) -> Result<Self> {
        if data.exists() {
            std::fs::remove_dir_all(&data)
                .with_context(|| format!("emptying {}", data.display()))?;
        }
        std::fs::create_dir_all(&data).with_context(|| format!("creating {}", data.display()))?;
        let log = File::create(data.with_extension("log")).context("creating the cluster's log")?;
        let child = Command::new(binary)
            .args(["dev", "--nodes", &NODES.to_string(), "--base-port", &port.to_string()])
            .arg("--restart")
            .arg("--dir")
            .arg(&data)
            .args(settings.iter().flat_map(|set| ["--set", set]))
            .stdin(Stdio::null())
            .stdout(log.try_clone().context("sharing the cluster's log")?)
            .stderr(log)
            .spawn()
            .with_context(|| format!("starting {}", binary.display()))?;
        let mut cluster = Self { data, port, child };
        for node in 0..NODES {
            wait_for_brokers(&mut cluster.child, port + node, u32::from(NODES))?;
        }
        Ok(cluster)
    }

    /// The addresses of all nodes, so that clients can bootstrap while one is down.
    pub(crate) fn bootstraps(&self) -> String {
        let addresses: Vec<_> =
            (1..=NODES).map(|node| format!("127.0.0.1:{}", self.port_of(node))).collect();
        addresses.join(",")
    }

    /// The client port of a node. Node ids start at 1.
    pub(crate) fn port_of(&self, node: u16) -> u16 {
        self.port + node - 1
    }

    /// The id of the `ottla dev` process, the parent of the nodes.
    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// The log directory of node 1, which holds every fully replicated topic.
    pub(crate) fn node_data(&self) -> PathBuf {
        self.data.join("node-1")
    }

    /// The file with the output of all the cluster's processes.
    pub(crate) fn log(&self) -> PathBuf {
        self.data.with_extension("log")
    }

    /// Sends SIGTERM, and fails unless the cluster exits in time with code zero.
    pub(crate) fn stop(mut self) -> Result<()> {
        stop(&mut self.child)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // The cluster is still running only after a failure. SIGTERM makes it stop its nodes too.
        if self.child.try_wait().is_ok_and(|status| status.is_none()) {
            let _ = stop(&mut self.child);
            let _ = self.child.kill();
            let _ = self.child.wait();
        }
    }
}

/// The number of port blocks already handed out or skipped. A block is never reused: the ports of a
/// killed node look free until it restarts.
static BLOCKS_USED: AtomicUsize = AtomicUsize::new(0);

/// The first of [`NODES`] consecutive ports that are currently free, as are the matching controller
/// and metrics ports. No two calls return the same port.
pub(crate) fn free_ports() -> Result<u16> {
    let is_free = |port: u16| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok();
    let used = BLOCKS_USED.load(Ordering::Relaxed);
    let mut blocks = (used..).zip(PORTS.step_by(usize::from(NODES)).skip(used));
    let all_free = |first: &u16| {
        let above = [0, CONTROLLER_PORT_OFFSET, METRICS_PORT_OFFSET];
        (0..NODES).all(|node| above.iter().all(|above| is_free(first + above + node)))
    };
    let free = blocks.find(|(_, first)| all_free(first));
    let (block, first) = free.context("no block of consecutive ports is free")?;
    BLOCKS_USED.store(block + 1, Ordering::Relaxed);
    Ok(first)
}

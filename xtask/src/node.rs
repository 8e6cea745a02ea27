//! A real single node on free loopback ports, for the tests with real clients.

use crate::step_log::wait;
use anyhow::{Context, Result, bail};
use std::fs::File;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

const STARTUP_TIMEOUT: Duration = Duration::from_secs(60);
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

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

#[derive(Debug)]
pub(crate) struct Node {
    binary: PathBuf,
    /// The log directory. It remains after the node stops, until another node uses the same path.
    pub(crate) data: PathBuf,
    port: u16,
    controller_port: u16,
    settings: Vec<&'static str>,
    child: Child,
}

impl Node {
    /// Starts a node on an empty directory, and waits until it serves clients.
    pub(crate) fn start(binary: &Path, data: PathBuf, settings: &[&'static str]) -> Result<Self> {
        if data.exists() {
            std::fs::remove_dir_all(&data)
                .with_context(|| format!("emptying {}", data.display()))?;
        }
        std::fs::create_dir_all(&data).with_context(|| format!("creating {}", data.display()))?;
        File::create(log_file(&data)).context("creating the node's log")?;
        let (port, controller_port) = free_ports()?;
        let (binary, settings) = (binary.to_owned(), settings.to_vec());
        let child = spawn(&binary, &data, port, controller_port, &settings)?;
        let mut node = Self { binary, data, port, controller_port, settings, child };
        node.wait_until_ready()?;
        Ok(node)
    }

    /// The address of the client listener.
    pub(crate) fn bootstrap(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// The file with the node's output, across restarts.
    pub(crate) fn log(&self) -> PathBuf {
        log_file(&self.data)
    }

    /// Kills the node with SIGKILL, which leaves the page cache intact, and restarts it on the same
    /// data.
    pub(crate) fn kill_and_restart(&mut self) -> Result<()> {
        self.child.kill().context("killing the node")?;
        self.child.wait().context("waiting for the killed node")?;
        let (port, controller_port) = (self.port, self.controller_port);
        self.child = spawn(&self.binary, &self.data, port, controller_port, &self.settings)?;
        self.wait_until_ready()
    }

    /// Sends SIGTERM, and fails unless the node exits in time with code zero.
    pub(crate) fn stop(mut self) -> Result<()> {
        stop(&mut self.child)
    }

    fn wait_until_ready(&mut self) -> Result<()> {
        wait_for_brokers(&mut self.child, self.port, 1)
    }
}

/// Waits until the Metadata response on `port` lists at least `brokers` brokers.
pub(crate) fn wait_for_brokers(child: &mut Child, port: u16, brokers: u32) -> Result<()> {
    let deadline = Instant::now() + STARTUP_TIMEOUT;
    while listed_brokers(port) < brokers {
        if let Some(status) = child.try_wait().context("polling the node")? {
            bail!("the node exited with {status} during startup");
        }
        if Instant::now() > deadline {
            bail!("the node is not ready after {STARTUP_TIMEOUT:?}");
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    Ok(())
}

/// Sends SIGTERM, and fails unless the process exits in time with code zero.
pub(crate) fn stop(child: &mut Child) -> Result<()> {
    let status = Command::new("kill").args(["-TERM", &child.id().to_string()]).status();
    if !status.context("running kill")?.success() {
        bail!("cannot send SIGTERM: the node is not running");
    }
    match wait(child, SHUTDOWN_TIMEOUT)? {
        Some(status) if status.success() => Ok(()),
        Some(status) => bail!("the node exited with {status} after SIGTERM"),
        None => bail!("the node did not stop within {SHUTDOWN_TIMEOUT:?} of SIGTERM"),
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn spawn(
    binary: &Path,
    data: &Path,
    port: u16,
    controller_port: u16,
    settings: &[&str],
) -> Result<Child> {
    let listeners =
        format!("PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}");
    let log =
        File::options().append(true).open(log_file(data)).context("opening the node's log")?;
    Command::new(binary)
        .args(["start", "--set", &format!("listeners={listeners}")])
        .args(["--set", &format!("log.dirs={}", data.display())])
        .args(settings.iter().flat_map(|set| ["--set", set]))
        .stdin(Stdio::null())
        .stdout(log.try_clone().context("sharing the node's log")?)
        .stderr(log)
        .spawn()
        .with_context(|| format!("starting {}", binary.display()))
}

fn log_file(data: &Path) -> PathBuf {
    data.with_extension("log")
}

/// Two ports that are currently free.
fn free_ports() -> Result<(u16, u16)> {
    let listen = || TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).context("finding a free port");
    let (first, second) = (listen()?, listen()?);
    Ok((first.local_addr()?.port(), second.local_addr()?.port()))
}

/// The number of brokers in a Metadata v0 response, or 0 if the request fails.
pub(crate) fn listed_brokers(port: u16) -> u32 {
    const REQUEST: [u8; 18] = [
        0, 0, 0, 14, // length
        0, 3, 0, 0, // Metadata, version 0
        0, 0, 0, 7, // correlation id
        0xff, 0xff, // no client id
        0, 0, 0, 0, // empty topic list: all topics
    ];
    let request = || -> std::io::Result<[u8; 12]> {
        let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
        stream.set_read_timeout(Some(Duration::from_secs(1)))?;
        stream.write_all(&REQUEST)?;
        // Length, correlation id, number of brokers.
        let mut response = [0; 12];
        stream.read_exact(&mut response)?;
        Ok(response)
    };
    match request() {
        Ok([_, _, _, _, correlation_id @ .., a, b, c, d]) if correlation_id == REQUEST[8..12] => {
            u32::from_be_bytes([a, b, c, d])
        }
        _ => 0,
    }
}

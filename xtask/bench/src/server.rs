//! One process under measurement: Ottla, Apache Kafka or the stub, on an empty directory.

use crate::usage::{self, Memory};
use anyhow::{Context, Result, bail};
use std::io::{BufRead, BufReader};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};
use testkit::{DIE_WITH_PARENT, Node, Process, Signal, send_signal};

/// A node may have gigabytes to sync.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// A process is quiet if it uses less than a twentieth of this interval.
const QUIET_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(crate) struct Server {
    kind: Kind,
    pub(crate) address: SocketAddr,
    /// The data directory, which is removed on drop unless `keeps_files` is set.
    directory: PathBuf,
    pub(crate) keeps_files: bool,
}

#[derive(Debug)]
enum Kind {
    Stub(Process),
    Node(Box<Node>),
}

impl Server {
    /// Starts a stub. `options` are the arguments of `bench stub` after `--dir`.
    pub(crate) fn stub(directory: &Path, options: &[String]) -> Result<Self> {
        std::fs::create_dir_all(directory).context("creating a directory")?;
        let mut command = Command::new(std::env::current_exe().context("locating bench")?);
        command.args(["stub", "--dir"]).arg(directory).args(options);
        // The stub exits when its stdin closes.
        let mut process = Process::spawn(command.stdin(Stdio::piped()).stdout(Stdio::piped()))?;
        let mut line = String::new();
        BufReader::new(process.stdout()).read_line(&mut line).context("reading the stub's port")?;
        let port: u16 = line.trim().parse().context("parsing the stub's port")?;
        let address = (Ipv4Addr::LOCALHOST, port).into();
        Ok(Self {
            kind: Kind::Stub(process),
            address,
            directory: directory.to_owned(),
            keeps_files: false,
        })
    }

    /// Starts a node without waiting for it.
    pub(crate) fn spawn(mut node: Node) -> Result<Self> {
        if node.program.is_kafka() {
            node.wrapper = DIE_WITH_PARENT.map(Into::into).to_vec();
        }
        node.spawn()?;
        let (address, directory) = (node.bootstrap(), node.data_dir().to_owned());
        Ok(Self { kind: Kind::Node(Box::new(node)), address, directory, keeps_files: false })
    }

    fn node(&mut self) -> Result<&mut Node> {
        match &mut self.kind {
            Kind::Node(node) => Ok(node),
            Kind::Stub(_) => bail!("a stub is never restarted"),
        }
    }

    pub(crate) fn signal(&self, signal: Signal) -> Result<()> {
        send_signal(self.pid()?, signal)
    }

    pub(crate) fn pid(&self) -> Result<u32> {
        match &self.kind {
            Kind::Stub(process) => Ok(process.id()),
            Kind::Node(node) => node.pid().context("the node is down"),
        }
    }

    pub(crate) fn cpu(&self) -> Result<Duration> {
        usage::cpu(self.pid()?)
    }

    /// Waits until the process uses next to no CPU. After `limit`, it returns all the same.
    pub(crate) fn wait_until_quiet(&self, limit: Duration) -> Result<()> {
        let (pid, started_at) = (self.pid()?, Instant::now());
        let mut before = usage::thread_cpu(pid, |_| true)?;

        while started_at.elapsed() < limit {
            thread::sleep(QUIET_INTERVAL);
            let after = usage::thread_cpu(pid, |_| true)?;
            if usage::thread_cpu_between(&before, &after) < QUIET_INTERVAL / 20 {
                break;
            }
            before = after;
        }
        Ok(())
    }

    pub(crate) fn memory(&self) -> Result<Memory> {
        usage::memory(self.pid()?)
    }

    /// Kills the process with SIGKILL and waits for it to exit.
    pub(crate) fn kill(&mut self) -> Result<()> {
        match &mut self.kind {
            Kind::Stub(process) => process.kill().map(drop),
            Kind::Node(node) => node.kill().map(drop),
        }
    }

    /// Sends SIGTERM and waits for the process to exit.
    pub(crate) fn stop(&mut self) -> Result<()> {
        self.signal(Signal::TERM)?;
        self.node()?.wait_for_exit(STOP_TIMEOUT).map(drop)
    }

    /// Restarts an exited node on its existing directory.
    pub(crate) fn restart(&mut self) -> Result<()> {
        self.node()?.spawn()
    }

    /// The data directory.
    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Waits until a Metadata response lists at least `brokers` brokers.
    pub(crate) fn wait_until_ready(&mut self, brokers: usize) -> Result<()> {
        self.node()?.wait_for_brokers(brokers)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // Best effort: the process may have exited already.
        let _ = self.kill();
        if !self.keeps_files {
            let _ = std::fs::remove_dir_all(&self.directory);
        }
    }
}

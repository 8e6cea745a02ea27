//! One controller on the bridge, and brokers that each have a namespace with a limited link.

use crate::cluster::CLUSTER_ID;
use crate::namespaces::{BRIDGE_ADDRESS, Namespace, guarded};
use anyhow::{Context, Result, ensure};
use client::Endpoint;
use std::fs::File;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

const BROKER_PORT: u16 = 9092;
const CONTROLLER_PORT: u16 = 9093;
const CONTROLLER_ID: u8 = 100;

#[derive(Debug)]
pub(super) struct Nodes {
    program: PathBuf,
    directory: PathBuf,
    link_bytes_per_second: u64,
    /// The settings of every node.
    settings: Vec<String>,
    processes: Vec<Child>,
    /// By broker id, from 1.
    namespaces: Vec<Namespace>,
}

impl Nodes {
    /// Starts the controller, with its data in a new subdirectory of `directory`.
    pub(super) fn start(
        program: &Path,
        directory: &Path,
        link_bytes_per_second: u64,
        mut settings: Vec<String>,
    ) -> Result<Self> {
        std::fs::create_dir_all(directory).context("creating a directory")?;
        let controller = format!("{BRIDGE_ADDRESS}:{CONTROLLER_PORT}");
        settings.push(format!("controller.quorum.voters={CONTROLLER_ID}@{controller}"));
        settings.push("controller.listener.names=CONTROLLER".to_owned());
        let mut nodes = Self {
            program: program.to_owned(),
            directory: directory.to_owned(),
            link_bytes_per_second,
            settings,
            processes: Vec::new(),
            namespaces: Vec::new(),
        };
        let listener = format!("CONTROLLER://{controller}");
        nodes.start_node(guarded(program)?, CONTROLLER_ID, "controller", &listener)?;
        Ok(nodes)
    }

    /// Starts brokers until there are `count`, without waiting for them.
    pub(super) fn grow_to(&mut self, count: u8) -> Result<()> {
        for id in u8::try_from(self.namespaces.len())? + 1..=count {
            let namespace = Namespace::create(id, self.link_bytes_per_second)?;
            let listener = format!("PLAINTEXT://{}:{BROKER_PORT}", namespace.address);
            self.start_node(namespace.command(&self.program)?, id, "broker", &listener)?;
            self.namespaces.push(namespace);
        }
        Ok(())
    }

    pub(super) fn endpoints(&self) -> Vec<Endpoint> {
        let endpoint = |host: Ipv4Addr| Endpoint { host: host.to_string(), port: BROKER_PORT };
        self.namespaces.iter().map(|namespace| endpoint(namespace.address)).collect()
    }

    fn start_node(&mut self, mut start: Command, id: u8, role: &str, listener: &str) -> Result<()> {
        let directory = self.directory.join(format!("node-{id}"));
        let own = [
            format!("node.id={id}"),
            format!("process.roles={role}"),
            format!("listeners={listener}"),
            format!("log.dirs={}", directory.display()),
        ];
        let options: Vec<&str> =
            self.settings.iter().chain(&own).flat_map(|set| ["--set", set.as_str()]).collect();
        let mut format = Command::new(&self.program);
        format.args(["format", "--cluster-id", CLUSTER_ID]).args(&options).stdin(Stdio::null());
        let output = format.output().context("formatting a node")?;
        ensure!(output.status.success(), "formatting: {}", String::from_utf8_lossy(&output.stderr));
        let log = File::create(directory.with_extension("log")).context("creating a node's log")?;
        start.arg("start").args(&options).stdin(Stdio::null());
        start.stdout(log.try_clone().context("cloning the node's log file")?).stderr(log);
        self.processes.push(start.spawn().context("starting a node")?);
        Ok(())
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        for process in &mut self.processes {
            // Best effort: the process may have exited already.
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

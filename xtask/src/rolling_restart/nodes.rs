//! Three nodes that run from the packaged `cluster.properties`, as on three machines.

use super::{Process, WAIT_MAX};
use crate::cluster::{self, CONTROLLER_PORT_OFFSET, METRICS_PORT_OFFSET, NODES};
use crate::step_log::StepLog;
use anyhow::{Context, Result};
use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

const CLUSTER_ID: &str = "4L6g3nShT-eMCtK--X86sw";

#[derive(Debug)]
pub(super) struct Nodes {
    ottla: PathBuf,
    directory: PathBuf,
    first_port: u16,
    running: BTreeMap<u16, Process>,
}

impl Nodes {
    /// Formats and starts the nodes, and waits until all are ready.
    pub(super) fn start(
        log: &mut StepLog,
        ottla: PathBuf,
        template: &Path,
        directory: &Path,
    ) -> Result<Self> {
        let template = std::fs::read_to_string(template)
            .with_context(|| format!("reading {}", template.display()))?;
        let (directory, first_port) = (directory.to_owned(), cluster::free_ports()?);
        let mut nodes = Self { ottla, directory, first_port, running: BTreeMap::new() };
        for id in 1..=NODES {
            let file = nodes.file(id, "properties");
            std::fs::write(&file, nodes.properties(&template, id)).context("writing a file")?;
            let mut format = Command::new(&nodes.ottla);
            log.run(format.args(["format", "-t", CLUSTER_ID, "-c"]).arg(file), WAIT_MAX)?;
            nodes.spawn(id)?;
        }
        for id in 1..=NODES {
            nodes.probe(log, id, &["ready", "--wait"])?;
        }
        Ok(nodes)
    }

    /// The template with this node's id, addresses and directory. The last value of a key applies.
    fn properties(&self, template: &str, id: u16) -> String {
        let controller = |id| self.address(id, CONTROLLER_PORT_OFFSET);
        let voters: Vec<_> = (1..=NODES).map(|id| format!("{id}@{}", controller(id))).collect();
        let listeners =
            format!("PLAINTEXT://{},CONTROLLER://{}", self.address(id, 0), controller(id));
        format!(
            "{template}\n\
             node.id={id}\n\
             listeners={listeners}\n\
             advertised.listeners={listeners}\n\
             controller.quorum.voters={}\n\
             ottla.admin.listener={}\n\
             log.dirs={}\n\
             ottla.log.dir.free.bytes.min=0\n",
            voters.join(","),
            self.admin(id),
            self.file(id, "data").display(),
        )
    }

    fn address(&self, id: u16, offset: u16) -> String {
        format!("127.0.0.1:{}", self.first_port + offset + id - 1)
    }

    pub(super) fn admin(&self, id: u16) -> String {
        self.address(id, METRICS_PORT_OFFSET)
    }

    fn file(&self, id: u16, extension: &str) -> PathBuf {
        self.directory.join(format!("node-{id}.{extension}"))
    }

    /// Starts a node's process, and does not wait for it.
    pub(super) fn spawn(&mut self, id: u16) -> Result<()> {
        let log = File::options().create(true).append(true).open(self.file(id, "log"));
        let log = log.context("opening the node's log")?;
        let child = Command::new(&self.ottla)
            .args(["start", "--config"])
            .arg(self.file(id, "properties"))
            .stdin(Stdio::null())
            .stdout(log.try_clone().context("sharing the node's log")?)
            .stderr(log)
            .spawn()
            .with_context(|| format!("starting {}", self.ottla.display()))?;
        self.running.insert(id, Process(child));
        Ok(())
    }

    /// Sends SIGTERM, and fails unless the node exits in time with code zero.
    pub(super) fn stop(&mut self, id: u16) -> Result<()> {
        let mut process = self.running.remove(&id).context("the node is not running")?;
        crate::node::stop(&mut process.0)
    }

    pub(super) fn kill(&mut self, id: u16) {
        self.running.remove(&id);
    }

    /// Runs `ottla probe` against a node, and fails unless its exit code is zero.
    pub(super) fn probe(&self, log: &mut StepLog, id: u16, words: &[&str]) -> Result<()> {
        let mut probe = Command::new(&self.ottla);
        log.run(probe.arg("probe").args(words).args(["--admin", &self.admin(id)]), WAIT_MAX)
    }

    /// A client command that bootstraps from all nodes.
    pub(super) fn client(&self, words: &[&str]) -> Command {
        let bootstrap: Vec<_> = (1..=NODES).map(|id| self.address(id, 0)).collect();
        let mut command = Command::new(&self.ottla);
        command.args(words).args(["--bootstrap", &bootstrap.join(",")]);
        command
    }
}

//! A rolling upgrade from the released commit to this build, under the workloads of
//! `ottla verify`. No acknowledged record may be lost, duplicated or reordered. Transactions and
//! `metadata.version` 3 and 4 must be refused until the upgrade is finalized, and work afterwards.

mod commands;
mod metadata_version;
mod transactions;

use crate::cluster::{self, CONTROLLER_PORT_OFFSET, NODES, Nodes};
use crate::jepsen::verify::{self, Verify};
use crate::node::{stop, wait_for_brokers};
use crate::step::{Outcome, StepContext};
use crate::{clients, released};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

const CLUSTER_ID: &str = "4L6g3nShT-eMCtK--X86sw";

/// How many records must be acknowledged in each phase of the upgrade, and how soon.
const RECORDS_PER_PHASE: u64 = 2000;
const PHASE_TIMEOUT: Duration = Duration::from_secs(120);

/// The released build has no transactions. The time and the operations are upper bounds.
const WORKLOADS: &str =
    "--workload assign,subscribe,offsets,configs --rate 400 --time 3600 --operations 1500000";

/// The timeout for all replicas to rejoin the ISR.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(120);

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The parameters of the upgrade.
struct Setup {
    /// The binary of this build.
    ottla: PathBuf,
    /// The first node's port.
    port: u16,
    /// The directory for data, logs and the history.
    directory: PathBuf,
}

impl Setup {
    fn file(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    fn empty_directory(&self) -> Result<()> {
        if self.directory.exists() {
            std::fs::remove_dir_all(&self.directory).context("emptying the directory")?;
        }
        std::fs::create_dir_all(&self.directory).context("creating the directory")
    }
}

pub(crate) fn rolling_upgrade(context: &mut StepContext<'_>) -> Result<Outcome> {
    let released = match released::binary(context)? {
        Ok(binary) => binary,
        Err(reason) => return Ok(Outcome::Skipped(reason)),
    };
    let setup = Setup {
        ottla: clients::ottla(context)?,
        port: cluster::free_ports()?,
        directory: context.project.target.join("clusters/upgrade"),
    };
    let hint = format!("data, logs and the history are in {}", setup.directory.display());
    let verdict = upgrade(context, &setup, &released).with_context(|| hint.clone())?;
    ensure!(verdict["verdict"] == "valid", "the history is {}; {hint}", verdict["verdict"]);
    Ok(Outcome::Passed(format!("{NODES} nodes, {} records", verdict["acknowledged"])))
}

fn upgrade(context: &mut StepContext<'_>, setup: &Setup, released: &Path) -> Result<Value> {
    setup.empty_directory()?;
    let mut processes = Vec::new();
    for id in 1..=NODES {
        let config = write_config(setup, id)?;
        let mut format = Command::new(released);
        context
            .build(format.args(["format", "--cluster-id", CLUSTER_ID, "--config"]).arg(config))?;
        processes.push(Process::start(setup, released, id, "released")?);
    }
    for (port, process) in (setup.port..).zip(&mut processes) {
        wait_for_brokers(&mut process.0, port, NODES.into())?;
    }
    let nodes_of = |topic: &str| Nodes::new(&setup.ottla, setup.port, std::process::id(), topic);
    let mut workloads = nodes_of("").command(&["verify"]);
    workloads.args(WORKLOADS.split(' ')).stderr(context.log.output()?);
    let client = verify::third_party_client(context)?;
    let mut clients = Verify::start(workloads, &setup.file("verify"), client.as_deref())?;
    let nodes = nodes_of(clients.topics().first().context("the workloads have no topic")?);
    transactions::create_topic(&nodes)?;
    await_progress(&mut clients).context("before the upgrade")?;

    // The active controller is second: it first leads an upgraded follower, and then a released
    // and an upgraded voter have to elect its successor together.
    let controller = nodes.active_controller().context("no controller is active")?;
    let mut order: Vec<u16> = (1..=NODES).filter(|id| *id != controller).collect();
    order.insert(1, controller);
    for id in order {
        transactions::check_unsupported(&nodes)
            .and_then(|()| metadata_version::check_unsupported(&nodes))
            .with_context(|| format!("before the upgrade of node {id}"))?;
        let process = &mut processes[usize::from(id - 1)];
        stop(&mut process.0).with_context(|| format!("stopping node {id}"))?;
        await_progress(&mut clients).with_context(|| format!("while node {id} is stopped"))?;
        *process = Process::start(setup, &setup.ottla, id, "upgraded")?;
        wait_for_brokers(&mut process.0, setup.port + id - 1, NODES.into())
            .and_then(|()| nodes.wait_until_healthy(RECOVERY_TIMEOUT, || clients.ensure_running()))
            .and_then(|()| await_progress(&mut clients))
            .with_context(|| format!("after the upgrade of node {id}"))?;
        let acknowledged = clients.acknowledged();
        context.log.note(&format!("node {id} upgraded: {acknowledged} records acknowledged"))?;
    }
    transactions::enable_and_check(&nodes).context("after the upgrade")?;
    context.log.note("transactions enabled: one committed, one aborted")?;
    await_progress(&mut clients).context("with transactions enabled")?;
    metadata_version::raise_and_reassign(setup, &nodes, &mut clients).context("at level 3")?;
    context.log.note("metadata.version 3: a replica was removed, copied again and made leader")?;
    metadata_version::raise_and_add_user(&nodes, &mut clients).context("at level 4")?;
    context.log.note("metadata.version 4: a user and a quota were stored")?;
    clients.finish()
}

fn await_progress(clients: &mut Verify) -> Result<()> {
    let goal = clients.acknowledged() + RECORDS_PER_PHASE;
    let deadline = Instant::now() + PHASE_TIMEOUT;
    while clients.acknowledged() < goal {
        clients.ensure_running()?;
        ensure!(
            Instant::now() < deadline,
            "fewer than {RECORDS_PER_PHASE} records were acknowledged in {PHASE_TIMEOUT:?}"
        );
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

fn config_file(setup: &Setup, id: u16) -> PathBuf {
    setup.file(&format!("node-{id}.properties"))
}

/// Writes the configuration that both builds of a node start with.
fn write_config(setup: &Setup, id: u16) -> Result<PathBuf> {
    let broker = |id: u16| format!("127.0.0.1:{}", setup.port + id - 1);
    let controller =
        |id: u16| format!("127.0.0.1:{}", setup.port + CONTROLLER_PORT_OFFSET + id - 1);
    let voters: Vec<_> = (1..=NODES).map(|id| format!("{id}@{}", controller(id))).collect();
    let lines = [
        format!("node.id={id}"),
        "process.roles=broker,controller".to_owned(),
        format!("listeners=PLAINTEXT://{},CONTROLLER://{}", broker(id), controller(id)),
        "controller.listener.names=CONTROLLER".to_owned(),
        format!("controller.quorum.voters={}", voters.join(",")),
        format!("log.dirs={}", setup.file(&format!("node-{id}")).display()),
    ];
    let path = config_file(setup, id);
    std::fs::write(&path, lines.join("\n"))
        .with_context(|| format!("writing {}", path.display()))?;
    Ok(path)
}

/// A child process, killed when it is dropped.
struct Process(Child);

impl Process {
    fn start(setup: &Setup, binary: &Path, id: u16, build: &str) -> Result<Self> {
        let log = File::create(setup.file(&format!("node-{id}-{build}.log")))
            .context("creating the node's log")?;
        let child = Command::new(binary)
            .args(["start", "--config"])
            .arg(config_file(setup, id))
            .stdin(Stdio::null())
            .stdout(log.try_clone().context("sharing the node's log")?)
            .stderr(log)
            .spawn();
        child.map(Self).with_context(|| format!("starting {}", binary.display()))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

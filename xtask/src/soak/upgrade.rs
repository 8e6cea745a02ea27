//! A rolling upgrade from the released commit to this build, under the soak's producers and
//! consumers. No acknowledged record may be lost, duplicated or reordered. Transactions and
//! `metadata.version` 3 and 4 must be refused until the upgrade is finalized, and work afterwards.

mod commands;
mod metadata_version;
mod transactions;

use super::client::Clients;
use super::verdict::Verdict;
use super::{PARTITIONS, RECOVERY_TIMEOUT, Soak, TOPIC, clients_python};
use crate::cluster::{self, CONTROLLER_PORT_OFFSET, NODES, Nodes};
use crate::node::{stop, wait_for_brokers};
use crate::step::{Outcome, StepContext};
use crate::{clients, released};
use anyhow::{Context, Result, ensure};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

const CLUSTER_ID: &str = "4L6g3nShT-eMCtK--X86sw";

/// How many records must be acknowledged in each phase of the upgrade, and how soon.
const RECORDS_PER_PHASE: u64 = 2000;
const PHASE_TIMEOUT: Duration = Duration::from_secs(120);

const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(crate) fn rolling_upgrade(context: &mut StepContext<'_>) -> Result<Outcome> {
    let python = match clients_python(context.project) {
        Ok(python) => python,
        Err(error) => return Outcome::skip_if_missing(error),
    };
    let released = match released::binary(context)? {
        Ok(binary) => binary,
        Err(reason) => return Ok(Outcome::Skipped(reason)),
    };
    let soak = Soak {
        ottla: clients::ottla(context)?,
        port: cluster::free_ports()?,
        python,
        programs: context.project.clients().join("soak"),
        directory: context.project.target.join("clusters/upgrade"),
        // No node is killed at random.
        seed: 0,
        duration: Duration::ZERO,
    };
    let verdict = upgrade(context, &soak, &released).with_context(|| soak.files_hint())?;
    context.log.note(&verdict.to_string())?;
    ensure!(verdict.is_valid(), "the history has anomalies; {}", soak.files_hint());
    Ok(Outcome::Passed(format!("{NODES} nodes, {} records", verdict.acknowledged)))
}

fn upgrade(context: &mut StepContext<'_>, soak: &Soak, released: &Path) -> Result<Verdict> {
    soak.empty_directory()?;
    let mut processes = Vec::new();
    for id in 1..=NODES {
        let config = write_config(soak, id)?;
        let mut format = Command::new(released);
        context
            .build(format.args(["format", "--cluster-id", CLUSTER_ID, "--config"]).arg(config))?;
        processes.push(Process::start(soak, released, id, "released")?);
    }
    for (port, process) in (soak.port..).zip(&mut processes) {
        wait_for_brokers(&mut process.0, port, NODES.into())?;
    }
    let nodes = Nodes::new(&soak.ottla, soak.port, std::process::id(), TOPIC);
    nodes.create_topic(TOPIC, PARTITIONS)?;
    transactions::create_topic(&nodes)?;
    let mut clients = Clients::start(soak, nodes.bootstrap())?;
    clients.wait_for_progress()?;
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
        *process = Process::start(soak, &soak.ottla, id, "upgraded")?;
        wait_for_brokers(&mut process.0, soak.port + id - 1, NODES.into())
            .and_then(|()| nodes.wait_until_healthy(RECOVERY_TIMEOUT, || clients.ensure_running()))
            .and_then(|()| await_progress(&mut clients))
            .with_context(|| format!("after the upgrade of node {id}"))?;
        let acknowledged = clients.acknowledged();
        context.log.note(&format!("node {id} upgraded: {acknowledged} records acknowledged"))?;
    }
    transactions::enable_and_check(&nodes).context("after the upgrade")?;
    context.log.note("transactions enabled: one committed, one aborted")?;
    await_progress(&mut clients).context("with transactions enabled")?;
    metadata_version::raise_and_reassign(soak, &nodes, &mut clients).context("at level 3")?;
    context.log.note("metadata.version 3: a replica was removed, copied again and made leader")?;
    metadata_version::raise_and_add_user(&nodes, &mut clients).context("at level 4")?;
    context.log.note("metadata.version 4: a user and a quota were stored")?;
    Verdict::from_files(&clients.finish()?)
}

fn await_progress(clients: &mut Clients) -> Result<()> {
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

fn config_file(soak: &Soak, id: u16) -> PathBuf {
    soak.file(&format!("node-{id}.properties"))
}

/// Writes the configuration that both builds of a node start with.
fn write_config(soak: &Soak, id: u16) -> Result<PathBuf> {
    let broker = |id: u16| format!("127.0.0.1:{}", soak.port + id - 1);
    let controller = |id: u16| format!("127.0.0.1:{}", soak.port + CONTROLLER_PORT_OFFSET + id - 1);
    let voters: Vec<_> = (1..=NODES).map(|id| format!("{id}@{}", controller(id))).collect();
    let lines = [
        format!("node.id={id}"),
        "process.roles=broker,controller".to_owned(),
        format!("listeners=PLAINTEXT://{},CONTROLLER://{}", broker(id), controller(id)),
        "controller.listener.names=CONTROLLER".to_owned(),
        format!("controller.quorum.voters={}", voters.join(",")),
        format!("log.dirs={}", soak.file(&format!("node-{id}")).display()),
    ];
    let path = config_file(soak, id);
    std::fs::write(&path, lines.join("\n"))
        .with_context(|| format!("writing {}", path.display()))?;
    Ok(path)
}

/// A child process, killed when it is dropped.
struct Process(Child);

impl Process {
    fn start(soak: &Soak, binary: &Path, id: u16, build: &str) -> Result<Self> {
        let log = soak.log(&format!("node-{id}-{build}"))?;
        let child = Command::new(binary)
            .args(["start", "--config"])
            .arg(config_file(soak, id))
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

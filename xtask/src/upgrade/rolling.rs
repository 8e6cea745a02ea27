//! A rolling upgrade from the latest release, its rollback, a second upgrade, and the raise of
//! `metadata.version`, all under the workloads of `ottla verify`. No acknowledged record may be lost,
//! duplicated or reordered, and each build must continue with the state that the other has left.

use super::{
    Builds, SETTINGS, WAIT_MAX, await_level, fail_to_start, groups, mirror, tiering, transactions,
    trash,
};
use crate::clients;
use crate::cluster::NODES;
use crate::kafka::Kafka;
use crate::released::LATEST;
use crate::step::StepContext;
use crate::step_log::StepLog;
use crate::verify::Verify;
use anyhow::{Context, Result, ensure};
use std::path::Path;
use std::time::Instant;
use testkit::{Cli, Cluster, Layout, Process};

const WORKLOADS: &str = "--workload assign,subscribe,offsets,configs,transactions --rate 100";

/// How many records must be acknowledged without each node, and again after its restart.
const RECORDS_PER_PHASE: u64 = 200;

/// The level of this build, which the release does not know.
const NEW_LEVEL: u64 = LATEST.metadata_version + 1;

/// The key that the refusal of a downgrade names.
const AUTO_UPGRADE_KEY: &str = "ottla.metadata.version.auto.upgrade";

pub(super) fn check(
    context: &mut StepContext<'_>,
    builds: &Builds,
    directory: &Path,
) -> Result<String> {
    let kafka = Kafka::with_class_path(clients::java_class_path(context)?);
    let mut run = Run::start(&mut context.log, builds, directory)?;

    tiering::offload(&run.nodes, &run.cli, &run.load)?;
    let source = mirror::start(&run.cli, &builds.released, &directory.join("source"))?;
    run.use_features().context("before the upgrade")?;
    run.check_doctor_names_changes()?;

    trash::plant_stray_log(&run.cli, run.nodes.node(1), &source)?;
    run.roll_forward().context("in the upgrade")?;
    trash::await_stray_log(&run.cli)?;
    run.use_features().context("after the upgrade")?;

    run.roll_back().context("in the rollback")?;
    trash::restore_stray_log(&run.cli).context("after the rollback")?;
    run.use_features().context("after the rollback")?;

    run.roll_forward().context("in the second upgrade")?;
    run.cli.run("cluster upgrade")?;
    await_level(&run.cli, NEW_LEVEL)?;
    run.use_features().context("at the new level")?;

    mirror::promote(&run.cli, &source)?;
    tiering::check_bucket(&run.nodes, &run.cli)?;

    run.check_downgrade_refused(&kafka)?;
    run.check_release_refuses_to_start()?;

    let verdict = run.load.finish_valid()?;
    Ok(format!("{NODES} nodes, {} records", verdict["acknowledged"]))
}

struct Run<'a> {
    // The clients are dropped before the servers.
    load: Verify,
    nodes: Cluster,
    /// The commands of this build, whichever build the nodes run.
    cli: Cli,
    builds: &'a Builds,
    /// How often [`Self::use_features`] has run.
    rounds: u32,
    log: &'a mut StepLog,
    started_at: Instant,
}

impl<'a> Run<'a> {
    fn start(log: &'a mut StepLog, builds: &'a Builds, directory: &Path) -> Result<Self> {
        let started_at = Instant::now();
        let layout = Layout::new(&builds.released, &directory.join("cluster"), NODES);
        let layout = Layout { states_replication: true, ..layout };
        let layout = layout.with(SETTINGS).with(groups::SETTINGS).with([trash::SETTING]);
        let nodes = Cluster::launch(layout.with(tiering::settings(&directory.join("bucket"))?))?;

        let cli = Cli::new(&builds.current, nodes.bootstrap());
        transactions::create_topic(&cli)?;
        groups::create_topic(&cli)?;

        let mut load = Verify::load(&cli, WORKLOADS, &directory.join("verify"), log)?;
        load.await_progress(RECORDS_PER_PHASE).context("before the upgrade")?;
        Ok(Self { load, nodes, cli, builds, rounds: 0, log, started_at })
    }

    /// Continues with the state of the earlier rounds, and leaves new state for the next.
    fn use_features(&mut self) -> Result<()> {
        let round = self.rounds;
        transactions::commit_and_abort(&self.cli, round)?;
        groups::check_continue(&self.cli, round)?;

        if let Some(previous) = round.checked_sub(1) {
            trash::undelete_topic(&self.cli, previous)?;
        }
        trash::delete_topic(&self.cli, round)?;

        self.add_user(round)?;
        self.check_no_damage()?;

        self.rounds += 1;
        self.note("used transactions, groups, the trash and users")
    }

    fn add_user(&self, round: u32) -> Result<()> {
        self.cli.run_with_input(&format!("user set user-{round}"), "password")?;
        self.cli.run(&format!("quota set --user user-{round} producer_byte_rate=1000000"))?;

        let users = self.cli.run("user list")?;
        let has_all = (0..round).all(|earlier| users.contains(&format!("user-{earlier}")));
        ensure!(has_all, "an earlier user is lost: {users}");
        Ok(())
    }

    /// This build's `doctor` must read a cluster of the release. Its other findings depend on the machine.
    fn check_doctor_names_changes(&self) -> Result<()> {
        let mut doctor = Cli::binary(&self.builds.current);
        doctor.args(["doctor", "--config"]).arg(self.nodes.node(1).properties_file());
        let output = Process::output(&mut doctor, b"", WAIT_MAX)?;

        let report = String::from_utf8_lossy(&output.stdout);
        for change in ["from the restart: share groups", "from metadata.version"] {
            ensure!(report.contains(change), "the doctor's report lacks {change:?}: {report}");
        }
        Ok(())
    }

    /// Each build must accept the files and the checksums that the other has written.
    fn check_no_damage(&self) -> Result<()> {
        self.cli.run("cluster scrub")?;

        let events = self.cli.run("cluster events")?;
        ensure!(!events.contains("replica-damaged"), "a replica was taken for damaged: {events}");
        for node in self.nodes.nodes() {
            ensure!(!node.log().contains("damaged"), "node {} has logged damage", node.id);
        }
        Ok(())
    }

    /// The level cannot be raised while any node runs the release, and stays after the last has gone.
    fn roll_forward(&mut self) -> Result<()> {
        let raise = format!("cluster upgrade --feature metadata.version={NEW_LEVEL}");
        for id in self.restart_order()? {
            // The text of the refusal depends on the builds of the broker and the active controller.
            self.cli.expect_refusal(&raise, "", "INVALID_UPDATE_VERSION")?;
            self.restart(id, &self.builds.current)?;
        }
        await_level(&self.cli, LATEST.metadata_version)
    }

    fn roll_back(&mut self) -> Result<()> {
        for id in self.restart_order()? {
            self.restart(id, &self.builds.released)?;
        }
        Ok(())
    }

    /// The active controller is second: it first leads a follower of the other build, and then one
    /// voter of each build have to elect its successor together.
    fn restart_order(&self) -> Result<Vec<u16>> {
        let controller = serde_json::from_value(self.cli.json("cluster quorum")?["leader"].take())?;
        let mut order: Vec<u16> = (1..=NODES).filter(|id| *id != controller).collect();
        order.insert(1, controller);
        Ok(order)
    }

    fn restart(&mut self, id: u16, program: &Path) -> Result<()> {
        self.nodes.node_mut(id).stop()?;
        self.load
            .await_progress(RECORDS_PER_PHASE)
            .with_context(|| format!("without node {id}"))?;
        self.start_node(id, program)
    }

    fn start_node(&mut self, id: u16, program: &Path) -> Result<()> {
        let event = format!("node {id} has started with {}", program.display());
        self.nodes.node_mut(id).program = program.into();
        self.nodes.start()?;

        self.nodes
            .wait_until_healthy(WAIT_MAX, || self.load.ensure_running())
            .and_then(|()| self.load.await_progress(RECORDS_PER_PHASE))
            .with_context(|| format!("after {event}"))?;
        self.note(&event)
    }

    /// Only `kafka-features.sh` can request a downgrade.
    fn check_downgrade_refused(&mut self, kafka: &Kafka) -> Result<()> {
        let bootstrap = self.nodes.node(1).bootstrap().to_string();
        let level = format!("ottla.metadata.version={}", LATEST.metadata_version);
        let arguments = ["--bootstrap-server", &bootstrap, "downgrade", "--feature", &level];

        let downgrade = kafka.tool(self.log, "org.apache.kafka.tools.FeatureCommand", &arguments);
        ensure!(downgrade.is_err(), "the downgrade was accepted");
        ensure!(self.log.text()?.contains(AUTO_UPGRADE_KEY), "no refusal names {AUTO_UPGRADE_KEY}");
        await_level(&self.cli, NEW_LEVEL)
    }

    /// The failed start must leave the node's data as this build needs it.
    fn check_release_refuses_to_start(&mut self) -> Result<()> {
        let node = self.nodes.node_mut(1);
        node.stop()?;
        fail_to_start(node, &self.builds.released, &format!("metadata.version is {NEW_LEVEL}"))?;
        self.start_node(1, &self.builds.current)
    }

    fn note(&mut self, event: &str) -> Result<()> {
        self.log.note(&format!("{:5.1} s  {event}", self.started_at.elapsed().as_secs_f64()))
    }
}

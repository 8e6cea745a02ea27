//! Follows the runbooks of docs/operate/disaster-recovery.md on three combined nodes, under `ottla verify`.

use super::{clusters_directory, ottla};
use crate::cluster::NODES;
use crate::step::{Outcome, StepContext};
use crate::verify::Verify;
use anyhow::{Context, Result, ensure};
use std::fs;
use std::time::Duration;
use testkit::{Cli, Cluster, Layout, Process, wait};

const STEP_TIMEOUT: Duration = Duration::from_secs(120);

/// The records that must be acknowledged before, between and after the recoveries.
const RECORDS_PER_PHASE: u64 = 200;

pub(crate) fn recovery(context: &mut StepContext<'_>) -> Result<Outcome> {
    let directory = clusters_directory(context).join("recovery");
    let mut cluster = Cluster::create(Layout::new(ottla(context)?, &directory, NODES))?;
    for node in cluster.nodes_mut() {
        let data = node.data_dir().to_owned();
        node.properties.set("log.dirs", data.join("logs").display());
        node.properties.set("metadata.log.dir", data.join("metadata").display());
    }
    cluster.format()?;
    cluster.start()?;
    let cli = cluster.cli();
    let mut load =
        Verify::load(&cli, "--workload assign", &directory.join("verify"), &context.log)?;
    let mut site = Site { cluster, cli };
    for runbook in [lose_two_of_three, restore] {
        load.await_progress(RECORDS_PER_PHASE)?;
        runbook(&mut site).with_context(|| format!("see {}", directory.display()))?;
    }
    load.await_progress(RECORDS_PER_PHASE)?;
    Ok(Outcome::Passed(format!("{} records", load.finish_valid()?["acknowledged"])))
}

/// Node 2 is replaced by an empty machine, and node 3 returns with its old store.
fn lose_two_of_three(site: &mut Site) -> Result<()> {
    site.wait_until_in_sync()?;
    site.cluster.kill(&[1])?;
    ensure!(site.recover(1, "").is_err(), "a working quorum was to be recovered");
    site.spawn(1)?;
    site.wait_until_in_sync()?;

    site.cluster.kill(&[2, 3, 1])?;
    site.cluster.node_mut(2).wipe()?;
    let dry_run = site.recover(1, "--lost-brokers 2,3")?;
    ensure!(dry_run.contains("dry run") && dry_run.contains("revoked"), "{dry_run}");
    site.recover(1, "--lost-brokers 2,3 --execute")?;
    site.spawn(1)?;
    site.wait_for_leaders(1)?;

    let cluster_id = &site.cluster.layout().cluster_id;
    site.recover(2, &format!("--rejoin --cluster-id {cluster_id} --execute"))?;
    site.spawn(2)?;
    site.spawn(3)?;
    let old = site.cluster.node_mut(3);
    let status = old.wait_for_exit(STEP_TIMEOUT)?;
    ensure!(!status.success() && old.log().contains("--rejoin"), "node 3 ran on");
    site.recover(3, "--rejoin --execute")?;
    site.spawn(3)?;
    site.complete()
}

/// Every controller's store is lost, and the backup lacks a topic.
fn restore(site: &mut Site) -> Result<()> {
    let backup = site.cluster.layout().dir.join("metadata.backup").display().to_string();
    site.cli.run(&format!("cluster backup {backup}"))?;
    site.cli.run("topic create later --partitions 2 --replication-factor 3")?;
    site.cli.run_with_input("produce later --acks all", "kept\n")?;
    site.wait_until_in_sync()?;

    site.cluster.kill(&[1, 2, 3])?;
    for node in site.cluster.nodes() {
        fs::remove_dir_all(node.data_dir().join("metadata"))?;
    }
    site.recover(2, &format!("--backup {backup} --execute"))?;
    site.spawn(2)?;
    for node in [1, 3] {
        wait::retry("the node rejoins", STEP_TIMEOUT, || site.recover(node, "--rejoin --execute"))?;
        site.spawn(node)?;
    }
    site.wait_for_leaders(2)?;
    site.cli.retry("cluster recovery adopt later", STEP_TIMEOUT)?;
    site.complete()?;
    let read = site.cli.run("consume later --from-beginning --exit")?;
    ensure!(read == "kept\n", "the adopted topic has {read:?}");
    Ok(())
}

struct Site {
    cluster: Cluster,
    cli: Cli,
}

impl Site {
    fn recover(&self, node: u16, flags: &str) -> Result<String> {
        let mut command = Cli::binary(&self.cli.ottla);
        command.args(["recover", "--config"]).arg(self.cluster.node(node).properties_file());
        Process::run(command.args(flags.split_whitespace()), b"", STEP_TIMEOUT)
    }

    fn spawn(&mut self, node: u16) -> Result<()> {
        self.cluster.node_mut(node).spawn()
    }

    fn wait_for_leaders(&self, generation: i32) -> Result<()> {
        wait::retry("every partition has a leader", STEP_TIMEOUT, || {
            let state = self.cli.json("cluster recovery")?;
            let is_done =
                state["generation"] == generation && state["waiting_partition_count"] == 0;
            ensure!(is_done, "{state}");
            Ok(())
        })
    }

    fn wait_until_in_sync(&self) -> Result<()> {
        self.cluster.wait_until_healthy(STEP_TIMEOUT, || Ok(()))
    }

    /// Makes every controller a voter, and finishes the recovery.
    fn complete(&self) -> Result<()> {
        self.wait_until_in_sync()?;
        let quorum = self.cli.json("cluster quorum")?;
        for node in (1..=NODES).filter(|node| quorum["leader"] != *node) {
            self.cli.retry(&format!("cluster quorum add {node}"), STEP_TIMEOUT)?;
        }
        self.cli.run("cluster recovery finish").map(drop)
    }
}

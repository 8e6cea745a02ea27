//! The workloads of `cargo xtask soak`, and its standby.
//!
//! A history must fit in memory, so each period has its own run of `ottla verify`, which deletes its topics.
//! The `pipeline` and the `table` last for the whole run, and a mirror copies them. After each period both
//! clusters must have their records, and the use of `resources` is sampled. Meanwhile an operator takes
//! `backups`, `undeletes` a topic and rehearses losses. The last backup is restored into a new cluster.

mod backups;
mod large_group;
mod pipeline;
mod resources;
mod table;
mod undeletes;

use super::cluster::{Cluster, EXPIRY_SETTINGS, MEMORY_BYTES};
use super::nemesis::Nemesis;
use super::plan::Plan;
use super::tls;
use crate::mirroring::views;
use crate::verify::Verify;
use anyhow::{Context, Result, ensure};
use backups::Backups;
use large_group::LargeGroup;
use pipeline::Pipeline;
use resources::Resources;
use std::path::{Path, PathBuf};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use table::Table;
use testkit::{Cli, Listener, Node, Process};
use undeletes::Undeletes;

/// The time in which the faults of one history start.
pub(super) const PERIOD: Duration = Duration::from_secs(120);

const VERIFY: &str = "verify --workload assign,subscribe,transactions,offsets,configs,share --rate 20 --concurrency 3 \
                      --topic-config remote.storage.enable=true --topic-config segment.ms=20000 \
                      --topic-config local.retention.bytes=1";

/// The flags of consecutive periods. Without syncs, the records bypass the journal.
const VARIANTS: [&str; 4] = [
    "",
    "--group-protocol consumer --topic-config ottla.sync.enable=false",
    "--topic-config ottla.sync.enable=false",
    "--group-protocol consumer",
];

/// The limit for creating the mirror.
const MIRROR_TIMEOUT: Duration = Duration::from_secs(360);

const REHEARSALS_PER_PERIOD: u32 = 4;

/// The exit code of a Rust program that has panicked.
const PANIC_EXIT_CODE: i32 = 101;

#[derive(Debug)]
pub(super) struct Soak<'a> {
    plan: &'a Plan,
    admin: Cli,
    application: Cli,
    standby: Node,
    standby_cli: Cli,
    pipeline: Pipeline,
    table: Table,
    large_group: LargeGroup,
    undeletes: Undeletes,
    backups: Backups,
    /// The threads of the current period.
    threads: Vec<JoinHandle<Result<()>>>,
    resources: Resources,
    periods: usize,
}

impl<'a> Soak<'a> {
    pub(super) fn start(plan: &'a Plan, cluster: &Cluster) -> Result<Self> {
        let admin = Cli::new(&cluster.ottla, cluster.bootstrap());
        for prefix in ["ottla-verify", "soak"] {
            let resources =
                format!("--topic {prefix} --group {prefix} --transactional-id {prefix}");
            admin.run(&format!(
                "acl add --allow CN=application --operation all --pattern prefixed {resources}"
            ))?;
        }
        admin.run("acl add --allow CN=mirror --operation read,describe-configs --topic *")?;
        admin.run(
            "acl add --allow CN=mirror --operation describe,describe-configs --group * --cluster",
        )?;

        let command_config = Some(write_client_config(plan, "application")?);
        let application =
            Cli { bootstrap: cluster.tls_bootstrap(), command_config, ..admin.clone() };
        let pipeline = Pipeline::start(plan, &admin, &application)?;
        let table = Table::create(&admin)?;
        let large_group = LargeGroup::start(plan, &admin, &application)?;
        let undeletes = Undeletes::create(&admin)?;

        let standby = start_single_node(plan, &cluster.ottla, "standby")?;
        let standby_cli = Cli::new(&cluster.ottla, standby.bootstrap());
        let mut create = standby_cli
            .command("mirror create standby --topics soak.*|_schemas --groups soak.* --acls");
        create
            .args(["--source", &application.bootstrap, "--source-config"])
            .arg(write_client_config(plan, "mirror")?);
        Process::run(&mut create, b"", MIRROR_TIMEOUT)?;

        let backups = Backups::create(&plan.scratch())?;
        let resources = Resources::create(&plan.directory.join("resources.csv"))?;
        Ok(Self {
            plan,
            admin,
            application,
            standby,
            standby_cli,
            pipeline,
            table,
            large_group,
            undeletes,
            backups,
            threads: Vec::new(),
            resources,
            periods: 0,
        })
    }

    /// Starts the writers and the operator, which end after about `time`, and `ottla verify`.
    pub(super) fn start_period(&mut self, time: Duration, kills_standby: bool) -> Result<Verify> {
        let (variant, seed) = (
            VARIANTS[self.periods % VARIANTS.len()],
            self.plan.seed.wrapping_add(self.periods as u64),
        );
        self.periods += 1;

        self.threads = vec![
            self.undeletes.start(&self.admin, time)?,
            self.pipeline.write(&self.application, time),
            self.table.write(&self.application, time),
            self.large_group.write(&self.application, time)?,
            self.backups.attempt(&self.admin, time),
            rehearse(&self.admin, time),
        ];

        let command = self.application.command(&format!("{VERIFY} {variant} --seed {seed}"));
        let verify = Verify::start(
            command,
            &self.plan.directory.join(format!("period-{}", self.periods)),
            None,
        )?;

        if kills_standby {
            self.standby.kill()?;
            self.standby.start()?;
        }
        Ok(verify)
    }

    /// Checks the lasting topics in both clusters, and returns a line about the resources.
    pub(super) fn end_period(
        &mut self,
        nemesis: &mut Nemesis<'_>,
        elapsed: Duration,
    ) -> Result<String> {
        for thread in self.threads.drain(..) {
            thread.join().ok().context("a thread of the soak panicked")??;
        }

        for (name, cli) in [("the cluster", &self.application), ("the standby", &self.standby_cli)]
        {
            nemesis.retry_while(&format!("{name} has missing or wrong records"), |_| {
                self.standby.ensure_running()?;
                self.pipeline.keep_running()?;
                Ok(self.pipeline.check(cli)?.and(self.table.check(cli)?))
            })?;
        }
        nemesis.retry_while("the large group is incomplete or behind", |_| {
            self.large_group.ensure_running()?;
            Ok(self.large_group.check(&self.admin))
        })?;
        nemesis
            .retry("the undelete has failed", |_| self.undeletes.finish_undelete(&self.admin))?;
        nemesis.retry("the undeleted topic differs", |_| self.undeletes.check(&self.admin))?;

        nemesis.retry("the mirror has a problem", |_| {
            self.standby_cli.run("mirror status standby --check")
        })?;
        nemesis.retry("the cluster has a problem", |it| {
            it.cluster().admin(&["cluster", "status", "--check"])
        })?;
        // The first scrub may find the damage of a fault, which the brokers then repair.
        nemesis.retry("the replicas differ", |it| it.cluster().admin(&["cluster", "scrub"]))?;
        nemesis.retry("a rehearsed loss has a finding", |_| self.admin.run("cluster rehearse"))?;

        nemesis.retry("the backup has failed", |_| self.backups.take(&self.admin))?;
        self.backups.prune(&self.admin)?;

        let backups = self.backups.directory();
        let sample = self.resources.sample(elapsed, nemesis.cluster(), &self.standby, backups)?;
        Ok(format!("period {} is valid; {sample}\n", self.periods))
    }

    /// Promotes the standby, and restores the last backup. Returns the report on the resources, and those
    /// that have kept growing.
    pub(super) fn finish(mut self, time: Duration) -> Result<(String, Vec<String>)> {
        let restarts = self.pipeline.stop()?;
        self.large_group.stop();

        self.standby_cli.run("mirror promote standby")?;
        self.check_copy(&self.standby).context("the promoted standby")?;

        let restored = start_single_node(self.plan, &self.admin.ottla, "restored")?;
        let restored_cli = Cli::new(&self.admin.ottla, restored.bootstrap());
        self.backups.restore(&restored_cli)?;
        self.check_copy(&restored).context("the restored backup")?;
        self.undeletes.check(&restored_cli).context("the restored backup")?;

        let undeletes = self.undeletes.count();
        ensure!(undeletes > 0, "no undelete has succeeded during the faults");

        let (resources, errors) = self.resources.judge(time);
        let report = format!(
            "the standby is promoted, and the last backup is restored; \
             {undeletes} undeletes during the faults; Streams exited {restarts} times\n{resources}"
        );
        Ok((report, errors))
    }

    /// Fails unless a cluster of one node has the lasting records, offsets and ACLs.
    fn check_copy(&self, node: &Node) -> Result<()> {
        let cli = Cli::new(&self.admin.ottla, node.bootstrap());
        self.pipeline.check(&cli)??;
        self.table.check(&cli)??;
        self.large_group.check_offsets(&cli)?;

        ensure!(!views::acls(&cli)?.is_empty(), "it has no ACLs");
        ensure!(!node.log().contains("panicked"), "it has panicked");
        Ok(())
    }
}

/// Starts a cluster of one node, with a registry and an authorizer.
fn start_single_node(plan: &Plan, ottla: &Path, name: &str) -> Result<Node> {
    let settings = EXPIRY_SETTINGS
        .into_iter()
        .chain(tls::AUTHORIZER)
        .chain(["log.retention.check.interval.ms=5000"]);
    let mut node = Node::single(ottla, &plan.directory.join("logs").join(name), settings)?;
    node.properties.set("ottla.registry.listener", node.address(Listener::Registry));
    node.properties.set("ottla.memory.bytes", MEMORY_BYTES);

    node.start()?;
    Ok(node)
}

/// Rehearses every loss a few times within `time`.
fn rehearse(admin: &Cli, time: Duration) -> JoinHandle<Result<()>> {
    let admin = admin.clone();
    thread::spawn(move || {
        (0..REHEARSALS_PER_PERIOD).try_for_each(|_| {
            thread::sleep(time / (REHEARSALS_PER_PERIOD + 2));
            run_during_faults(&admin, "cluster rehearse --timeout 5").map(drop)
        })
    })
}

/// Runs a command that a fault may make fail. It must neither hang nor crash. Returns whether it
/// has succeeded.
fn run_during_faults(cli: &Cli, line: &str) -> Result<bool> {
    let output = cli.output(line, "")?;

    let has_crashed = matches!(output.status.code(), None | Some(PANIC_EXIT_CODE));
    ensure!(
        !has_crashed,
        "`ottla {line}` has crashed: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(output.status.success())
}

fn write_client_config(plan: &Plan, user: &str) -> Result<PathBuf> {
    let (mut properties, file) =
        (tls::stores(&plan.scratch(), user), plan.scratch().join(format!("{user}.properties")));
    properties.set("security.protocol", "SSL");
    properties.write(&file)?;
    Ok(file)
}

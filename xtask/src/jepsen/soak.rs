//! The workloads of `cargo xtask soak`, and its standby.
//!
//! A history must fit in memory, so each period has its own run of `ottla verify`, which deletes its topics.
//! The `pipeline` and the `table` last for the whole run, and a mirror copies them. After each period both
//! clusters must have their records, and the use of `resources` is sampled.

mod pipeline;
mod resources;
mod table;

use super::cluster::{Cluster, EXPIRY_SETTINGS, MEMORY_BYTES};
use super::nemesis::Nemesis;
use super::plan::Plan;
use super::tls;
use crate::mirroring::views;
use crate::verify::Verify;
use anyhow::{Context, Result, ensure};
use pipeline::Pipeline;
use resources::Resources;
use std::path::PathBuf;
use std::thread::JoinHandle;
use std::time::Duration;
use table::Table;
use testkit::{Cli, Listener, Node, Process};

/// The time in which the faults of one history start.
pub(super) const PERIOD: Duration = Duration::from_secs(120);

const VERIFY: &str = "verify --workload assign,subscribe,transactions,offsets,configs,share --rate 20 --concurrency 3 \
                      --topic-config remote.storage.enable=true --topic-config segment.ms=20000 \
                      --topic-config local.retention.bytes=1";

/// The flags of consecutive periods. With `flush.messages=1` the records go through the journal.
const VARIANTS: [&str; 4] = [
    "",
    "--group-protocol consumer --topic-config flush.messages=1",
    "--topic-config flush.messages=1",
    "--group-protocol consumer",
];

/// The limit for creating the mirror.
const MIRROR_TIMEOUT: Duration = Duration::from_secs(360);

#[derive(Debug)]
pub(super) struct Soak<'a> {
    plan: &'a Plan,
    application: Cli,
    standby: Node,
    standby_cli: Cli,
    pipeline: Pipeline,
    table: Table,
    writers: Vec<JoinHandle<Result<()>>>,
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
        let (pipeline, table) =
            (Pipeline::start(plan, &admin, &application)?, Table::create(&admin)?);

        let settings = EXPIRY_SETTINGS
            .into_iter()
            .chain(tls::AUTHORIZER)
            .chain(["log.retention.check.interval.ms=5000"]);
        let mut standby =
            Node::single(&cluster.ottla, &plan.directory.join("logs/standby"), settings)?;
        standby.properties.set("ottla.registry.listener", standby.address(Listener::Registry));
        standby.properties.set("ottla.memory.bytes", MEMORY_BYTES);
        standby.start()?;
        let standby_cli = Cli::new(&cluster.ottla, standby.bootstrap());
        let mut create = standby_cli
            .command("mirror create standby --topics soak.*|_schemas --groups soak.* --acls");
        create
            .args(["--source", &application.bootstrap, "--source-config"])
            .arg(write_client_config(plan, "mirror")?);
        Process::run(&mut create, b"", MIRROR_TIMEOUT)?;
        let resources = Resources::create(&plan.directory.join("resources.csv"))?;
        Ok(Self {
            plan,
            application,
            standby,
            standby_cli,
            pipeline,
            table,
            writers: Vec::new(),
            resources,
            periods: 0,
        })
    }

    /// Starts the writers, which end after about `time`, and `ottla verify`.
    pub(super) fn start_period(&mut self, time: Duration, kills_standby: bool) -> Result<Verify> {
        let (variant, seed) = (
            VARIANTS[self.periods % VARIANTS.len()],
            self.plan.seed.wrapping_add(self.periods as u64),
        );
        self.periods += 1;
        self.writers = vec![
            self.pipeline.write(&self.application, time),
            self.table.write(&self.application, time),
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
        for writer in self.writers.drain(..) {
            writer.join().ok().context("a writer panicked")??;
        }
        for (name, cli) in [("the cluster", &self.application), ("the standby", &self.standby_cli)]
        {
            nemesis.retry_while(&format!("{name} has missing or wrong records"), |_| {
                self.standby.ensure_running()?;
                self.pipeline.keep_running()?;
                Ok(self.pipeline.check(cli)?.and(self.table.check(cli)?))
            })?;
        }
        nemesis.retry("the mirror has a problem", |_| {
            self.standby_cli.run("mirror status standby --check")
        })?;
        nemesis.retry("the cluster has a problem", |it| {
            it.cluster().admin(&["cluster", "status", "--check"])
        })?;
        // The first scrub may find the damage of a fault, which the brokers then repair.
        nemesis.retry("the replicas differ", |it| it.cluster().admin(&["cluster", "scrub"]))?;
        let sample = self.resources.sample(elapsed, nemesis.cluster(), &self.standby)?;
        Ok(format!("period {} is valid; {sample}\n", self.periods))
    }

    /// Promotes the standby. Returns the report on the resources, and those that have kept growing.
    pub(super) fn finish(mut self, time: Duration) -> Result<(String, Vec<String>)> {
        let restarts = self.pipeline.stop()?;
        self.standby_cli.run("mirror promote standby")?;
        self.pipeline.check(&self.standby_cli)??;
        self.table.check(&self.standby_cli)??;
        ensure!(!views::acls(&self.standby_cli)?.is_empty(), "the standby has no ACLs");
        ensure!(!self.standby.log().contains("panicked"), "the standby has panicked");
        let (report, errors) = self.resources.judge(time);
        Ok((format!("the standby is promoted; Streams exited {restarts} times\n{report}"), errors))
    }
}

fn write_client_config(plan: &Plan, user: &str) -> Result<PathBuf> {
    let (mut properties, file) =
        (tls::stores(&plan.scratch(), user), plan.scratch().join(format!("{user}.properties")));
    properties.set("security.protocol", "SSL");
    properties.write(&file)?;
    Ok(file)
}

//! `kafka-reassign-partitions`, with the file format and the placement of `ottla topic reassign`.
//!
//! Unlike in Kafka, one refused partition keeps all from moving.

mod generate;
mod log_dirs;
mod throttles;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    time::Duration,
};

use clap::{ArgGroup, Args};
use client::{Admin, admin::ReassignmentOptions};
use protocol::{BrokerId, ErrorCode, TopicPartition};

use self::log_dirs::Locations;
use super::{
    connection::AdminConnection,
    text::{join, plural},
};
use crate::{
    Context, Error, printable, reassignments,
    topic::reassign::{
        Targets,
        file::{self, ANY_LOG_DIR, Plan},
        send,
    },
};

/// The actions other than `--execute`.
const NOT_EXECUTE: [&str; 4] = ["generate", "verify", "cancel", "list"];

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("action").required(true))]
// Here `--broker-list` has ids, not addresses.
#[command(mut_arg("bootstrap_server", |flag| flag.alias(None::<&'static str>)))]
pub struct Reassign {
    #[command(flatten)]
    connection: AdminConnection,
    /// Print a plan that spreads topics over brokers.
    #[arg(long, group = "action", requires_all = ["topics_to_move_json_file", "broker_list"])]
    generate: bool,
    /// Start the moves of a plan.
    #[arg(long, group = "action", requires = "reassignment_json_file")]
    execute: bool,
    /// Show the progress of a plan, and remove the throttles once nothing moves.
    #[arg(long, group = "action", requires = "reassignment_json_file")]
    verify: bool,
    /// Cancel the moves of a plan.
    #[arg(long, group = "action", requires = "reassignment_json_file")]
    cancel: bool,
    /// List the reassignments in progress.
    #[arg(long, group = "action")]
    list: bool,
    /// The plan.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["generate", "list"])]
    reassignment_json_file: Option<PathBuf>,
    /// The topics for --generate.
    #[arg(long, value_name = "FILE")]
    topics_to_move_json_file: Option<PathBuf>,
    /// The brokers for --generate, separated by commas.
    #[arg(long, value_name = "IDS", value_delimiter = ',')]
    broker_list: Vec<i32>,
    /// Ignore the brokers' racks in --generate.
    #[arg(long)]
    disable_rack_aware: bool,
    /// Execute although other reassignments are in progress.
    #[arg(long, conflicts_with_all = NOT_EXECUTE)]
    additional: bool,
    /// Refuse a plan that changes a replication factor.
    #[arg(long, conflicts_with_all = NOT_EXECUTE)]
    disallow_replication_factor_change: bool,
    /// Bytes per second for the moves between brokers.
    #[arg(long, default_value_t = -1, allow_negative_numbers = true, conflicts_with_all = NOT_EXECUTE)]
    throttle: i64,
    /// Bytes per second for the moves between log directories.
    #[arg(long, default_value_t = -1, allow_negative_numbers = true, conflicts_with_all = NOT_EXECUTE)]
    replica_alter_log_dirs_throttle: i64,
    /// Milliseconds to wait for the moves between log directories to start.
    #[arg(long, default_value_t = 10_000)]
    timeout: u32,
    /// Do not remove the throttles.
    #[arg(long, conflicts_with_all = ["generate", "execute", "list"])]
    preserve_throttles: bool,
}

impl Reassign {
    /// As in Kafka, an error is on the standard output too.
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let result = Box::pin(self.perform(&mut context)).await;
        if let Err(error) = &result {
            context.line(format_args!("Error: {}", printable(&error.to_string())))?;
        }
        result
    }

    async fn perform(&self, context: &mut Context) -> Result<(), Error> {
        if self.connection.is_to_controllers() && !(self.list || self.cancel) {
            let reason = "--bootstrap-controller works only with --list and --cancel";
            return Err(Error::Usage(reason.to_owned()));
        }

        if !self.generate {
            context.warn_of_ignored(&[
                (
                    "--topics-to-move-json-file without --generate",
                    self.topics_to_move_json_file.is_some(),
                ),
                ("--broker-list without --generate", !self.broker_list.is_empty()),
                ("--disable-rack-aware without --generate", self.disable_rack_aware),
            ]);
        }

        let plan = self.reassignment_json_file.as_deref().map(file::read).transpose()?;
        let admin = Admin::new(self.connection.open(context).await?);
        match (plan, &self.topics_to_move_json_file) {
            (Some(plan), _) if self.execute => Box::pin(self.start(&admin, &plan, context)).await,
            (Some(plan), _) if self.verify => Box::pin(self.check(&admin, &plan, context)).await,
            (Some(plan), _) => Box::pin(self.abort(&admin, &plan, context)).await,
            (None, Some(topics)) if self.generate => {
                Box::pin(self.propose(&admin, topics, context)).await
            }
            (None, _) => list(&admin, context).await,
        }
    }

    async fn propose(
        &self,
        admin: &Admin,
        file: &Path,
        context: &mut Context,
    ) -> Result<(), Error> {
        let topics = generate::read_topics(file)?;
        let mut current = all_replicas(admin).await?;
        current.retain(|at, _| topics.contains(&at.topic));
        let found: BTreeSet<_> = current.keys().map(|at| at.topic.clone()).collect();
        if let Some(topic) = topics.difference(&found).next() {
            return Err(Error::NotFound(format!("Topic {topic} not found.")));
        }

        let live = admin.describe_cluster().await?.brokers;
        let brokers = generate::candidates(&live, &self.broker_list, !self.disable_rack_aware)?;
        let proposed = generate::spread(&current, &brokers)?;
        let locations = Locations::of_replicas(admin, &current).await;
        context.line(format_args!(
            "Current partition replica assignment\n{}\n\n\
             Proposed partition reassignment configuration\n{}",
            plan_json(&current, &locations),
            plan_json(&proposed, &Locations::default())
        ))
    }

    async fn start(&self, admin: &Admin, plan: &Plan, context: &mut Context) -> Result<(), Error> {
        let moving = admin.list_partition_reassignments(None).await?;
        if !self.additional && !moving.is_empty() {
            return Err(Error::Cluster(
                "Cannot execute because there is an existing partition assignment. Use \
                 --additional to add to it, or to change its throttle."
                    .to_owned(),
            ));
        }

        let live = admin.describe_cluster().await?.brokers;
        let mut named = plan.targets.values().flatten();
        if let Some(id) = named.find(|id| live.iter().all(|broker| broker.broker_id != **id)) {
            return Err(Error::NotFound(format!("Unknown broker id {id}")));
        }
        let mut current = all_replicas(admin).await?;
        current.retain(|at, _| plan.targets.contains_key(at));
        if let Some(at) = plan.targets.keys().find(|at| !current.contains_key(*at)) {
            return Err(Error::NotFound(format!("Unable to find partition: {at}")));
        }

        let locations = Locations::of_replicas(admin, &current).await;
        context.line(format_args!(
            "Current partition replica assignment\n\n{}\n\n\
             Save this to use as the --reassignment-json-file option during rollback",
            plan_json(&current, &locations)
        ))?;

        let (rate, log_dir_rate) = (self.throttle, self.replica_alter_log_dirs_throttle);
        if rate >= 0 || log_dir_rate >= 0 {
            context.line(
                "Warning: You must run --verify periodically, until the reassignment completes, to \
                 ensure the throttle is removed.",
            )?;
        }
        if rate >= 0 {
            let moves = throttles::moves(&moving, &current, &plan.targets);
            throttles::limit_replication(admin, &moves, rate).await?;
            context.line(format_args!("The inter-broker throttle limit was set to {rate} B/s"))?;
        }
        if log_dir_rate >= 0 {
            throttles::limit_log_dir_moves(admin, plan, log_dir_rate).await?;
            context.line(format_args!(
                "The replica-alter-dir throttle limit was set to {log_dir_rate} B/s"
            ))?;
        }

        let changes =
            plan.targets.iter().map(|(at, replicas)| (at.clone(), Some(replicas.clone())));
        let options = ReassignmentOptions::default()
            .allow_replication_factor_change(!self.disallow_replication_factor_change);
        send(admin, &changes.collect(), options).await?;
        context.line(format_args!(
            "Successfully started partition reassignment{} for {}",
            plural(plan.targets.len()),
            join(plan.targets.keys(), ",")
        ))?;

        log_dirs::start(admin, plan.log_dirs.clone(), self.move_timeout(), context).await
    }

    async fn check(&self, admin: &Admin, plan: &Plan, context: &mut Context) -> Result<(), Error> {
        let moving = admin.list_partition_reassignments(None).await?;
        let current = all_replicas(admin).await?;

        context.line("Status of partition reassignment:")?;
        for (at, target) in &plan.targets {
            let replicas = current.get(at).cloned().unwrap_or_default();
            context.line(printable(&if moving.contains_key(at) {
                format!("Reassignment of partition {at} is still in progress.")
            } else if replicas == *target {
                format!("Reassignment of partition {at} is completed.")
            } else {
                format!(
                    "There is no active reassignment of partition {at}, but replica set is {} \
                     rather than {}.",
                    join(replicas, ","),
                    join(target, ",")
                )
            }))?;
        }

        let locations = Locations::of_plan(admin, plan).await?;
        context.line(join(locations.progress(plan), "\n"))?;

        // The brokers' rates also apply to the reassignments of other plans.
        if moving.is_empty() && locations.cancellations().is_empty() && !self.preserve_throttles {
            throttles::clear(admin, plan, context).await?;
        }
        Ok(())
    }

    async fn abort(&self, admin: &Admin, plan: &Plan, context: &mut Context) -> Result<(), Error> {
        let mut moving = admin.list_partition_reassignments(None).await?;
        moving.retain(|at, _| plan.targets.contains_key(at));
        if moving.is_empty() {
            context.line("None of the specified partition reassignments are active.")?;
        } else {
            for (at, result) in reassignments::cancel(admin, &moving).await? {
                match result {
                    Err(error) if error.code() == Some(ErrorCode::NoReassignmentInProgress) => {
                        context.warn(format_args!("the reassignment of {at} had already ended"));
                    }
                    result => result?,
                }
            }
            context.line(format_args!(
                "Successfully cancelled partition reassignment{} for: {}",
                plural(moving.len()),
                join(moving.keys(), ",")
            ))?;
        }

        // Only brokers know their log directories.
        let cancellations = match self.connection.is_to_controllers() {
            true => BTreeMap::new(),
            false => Locations::of_plan(admin, plan).await?.cancellations(),
        };
        if cancellations.is_empty() {
            context.line("None of the specified partition moves are active.")?;
        }
        log_dirs::start(admin, cancellations, self.move_timeout(), context).await?;

        if self.preserve_throttles {
            return Ok(());
        }
        if self.connection.is_to_controllers() {
            context.warn("the throttles remain; --verify with --bootstrap-server removes them");
            return Ok(());
        }
        throttles::clear(admin, plan, context).await
    }

    fn move_timeout(&self) -> Duration {
        Duration::from_millis(self.timeout.into())
    }
}

async fn list(admin: &Admin, context: &mut Context) -> Result<(), Error> {
    let moving = admin.list_partition_reassignments(None).await?;
    if moving.is_empty() {
        return context.line("No partition reassignments found.");
    }

    context.line("Current partition reassignments:")?;
    for (at, reassignment) in moving {
        let lists = [
            ("replicas", reassignment.replicas),
            ("adding", reassignment.adding_replicas),
            ("removing", reassignment.removing_replicas),
        ];
        let lists = lists.into_iter().filter(|(_, ids)| !ids.is_empty());
        let lists = lists.map(|(name, ids)| format!("{name}: {}.", join(ids, ",")));
        context.line(format_args!("{at}: {}", join(lists, " ")))?;
    }
    Ok(())
}

async fn all_replicas(admin: &Admin) -> Result<Targets, Error> {
    let mut replicas = Targets::new();
    for topic in admin.list_topics().await? {
        for (index, partition) in &topic.partitions {
            let at = TopicPartition { topic: topic.name.clone(), partition: *index };
            replicas.insert(at, partition.replicas.clone());
        }
    }
    Ok(replicas)
}

/// A plan on one line, with its keys in Kafka's order.
fn plan_json(replicas: &Targets, locations: &Locations) -> String {
    let quoted = |text: &str| serde_json::Value::from(text).to_string();
    let entries = replicas.iter().map(|(at, brokers)| {
        let dir = |broker: &BrokerId| quoted(locations.current(*broker, at).unwrap_or(ANY_LOG_DIR));
        format!(
            r#"{{"topic":{},"partition":{},"replicas":[{}],"log_dirs":[{}]}}"#,
            quoted(at.topic.as_str()),
            at.partition,
            join(brokers, ","),
            join(brokers.iter().map(dir), ",")
        )
    });
    format!(r#"{{"version":1,"partitions":[{}]}}"#, join(entries, ","))
}

//! The part of a plan that moves replicas between a broker's log directories.

use std::{collections::BTreeMap, path::Path, time::Duration};

use client::Admin;
use protocol::{BrokerId, ErrorCode, TopicPartition};
use tokio::time::{Instant, sleep, timeout};

use crate::{
    Context, Error,
    kafka::text::join,
    printable,
    topic::reassign::{Targets, file::Plan},
};

const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// How long a rollback plan waits for one broker's directories.
const DESCRIBE_TIME_MAX: Duration = Duration::from_secs(5);

/// A directory for some replicas of each broker.
pub(super) type Moves = BTreeMap<BrokerId, BTreeMap<TopicPartition, String>>;

/// The directories of some replicas, and of their future replicas.
#[derive(Debug, Default)]
pub(super) struct Locations {
    current: Moves,
    future: Moves,
}

impl Locations {
    /// For a rollback plan. It leaves out a broker that does not respond, since partitions often
    /// move for that reason.
    pub(super) async fn of_replicas(admin: &Admin, replicas: &Targets) -> Self {
        let mut by_broker: BTreeMap<BrokerId, Vec<TopicPartition>> = BTreeMap::new();
        for (at, brokers) in replicas {
            for broker in brokers {
                by_broker.entry(*broker).or_default().push(at.clone());
            }
        }

        let mut locations = Self::default();
        for (broker, partitions) in by_broker {
            let _unknown =
                timeout(DESCRIBE_TIME_MAX, locations.describe(admin, broker, &partitions)).await;
        }
        locations
    }

    /// Of the replicas for which the plan names a directory.
    pub(super) async fn of_plan(admin: &Admin, plan: &Plan) -> Result<Self, Error> {
        let mut locations = Self::default();
        for (broker, named) in &plan.log_dirs {
            locations.describe(admin, *broker, &Vec::from_iter(named.keys().cloned())).await?;
        }
        Ok(locations)
    }

    async fn describe(
        &mut self,
        admin: &Admin,
        broker: BrokerId,
        partitions: &[TopicPartition],
    ) -> Result<(), Error> {
        for dir in admin.describe_log_dirs(broker, Some(partitions)).await? {
            for topic in &dir.topics {
                for replica in &topic.partitions {
                    let partition = replica.partition_index;
                    let at = TopicPartition { topic: topic.name.clone(), partition };
                    let dirs =
                        if replica.is_future_key { &mut self.future } else { &mut self.current };
                    dirs.entry(broker).or_default().insert(at, dir.log_dir.clone());
                }
            }
        }
        Ok(())
    }

    pub(super) fn current(&self, broker: BrokerId, at: &TopicPartition) -> Option<&str> {
        self.current.get(&broker)?.get(at).map(String::as_str)
    }

    /// The moves that cancel those in progress: each names the replica's current directory.
    pub(super) fn cancellations(&self) -> Moves {
        let mut moves = Moves::new();
        for (broker, moving) in &self.future {
            for at in moving.keys() {
                if let Some(dir) = self.current(*broker, at) {
                    moves.entry(*broker).or_default().insert(at.clone(), dir.to_owned());
                }
            }
        }
        moves
    }

    /// A line for each replica for which the plan names a directory.
    pub(super) fn progress(&self, plan: &Plan) -> Vec<String> {
        let mut lines = Vec::new();
        for (broker, named) in &plan.log_dirs {
            for (at, target) in named {
                lines.push(printable(&self.progress_of(*broker, at, target)));
            }
        }
        lines
    }

    fn progress_of(&self, broker: BrokerId, at: &TopicPartition, target: &str) -> String {
        let is_target = |dir: &str| Path::new(dir) == Path::new(target);
        let future = self.future.get(&broker).and_then(|moving| moving.get(at));
        match (self.current(broker, at), future) {
            (None, _) => format!(
                "Partition {at} is not found in any live log dir on broker {broker}. There is \
                 likely an offline log directory on the broker."
            ),
            (Some(_), Some(future)) if is_target(future) => {
                format!("Reassignment of replica {at}-{broker} is still in progress.")
            }
            (Some(_), Some(future)) => format!(
                "Partition {at} on broker {broker} is being moved to log dir {future} instead of \
                 {target}."
            ),
            (Some(current), None) if is_target(current) => {
                format!("Reassignment of replica {at}-{broker} completed successfully.")
            }
            (Some(current), None) => format!(
                "Partition {at} on broker {broker} is not being moved from log dir {current} to \
                 {target}."
            ),
        }
    }
}

/// Starts the moves. A replica that its broker has not created yet is retried until `limit`.
pub(super) async fn start(
    admin: &Admin,
    mut pending: Moves,
    limit: Duration,
    context: &mut Context,
) -> Result<(), Error> {
    let deadline = Instant::now() + limit;
    loop {
        for (broker, targets) in &mut pending {
            for (at, result) in admin.alter_replica_log_dirs(*broker, targets).await? {
                match result {
                    Err(error) if error.code() == Some(ErrorCode::ReplicaNotAvailable) => continue,
                    result => result?,
                }

                let Some(dir) = targets.remove(&at) else { continue };
                context.line(format_args!(
                    "Successfully started moving log directory to {} for replica {at} with broker \
                     {broker} ",
                    printable(&dir)
                ))?;
            }
        }

        pending.retain(|_, targets| !targets.is_empty());
        if pending.is_empty() {
            return Ok(());
        }
        if Instant::now() >= deadline {
            let replicas = pending.iter().flat_map(|(broker, targets)| {
                targets.keys().map(move |at| format!("{at}-{broker}"))
            });
            return Err(Error::Cluster(format!(
                "Timed out before log directory moves could be started for: {}",
                join(replicas, ",")
            )));
        }
        sleep(RETRY_PAUSE).await;
    }
}

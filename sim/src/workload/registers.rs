//! A workload that uses the offsets of groups without members as registers, like consumers with
//! manual assignment. For each group one client commits increasing offsets and another fetches
//! them. Some groups stop committing early, and their offsets must still be there much later.

use std::{sync::Arc, time::Duration};

use anyhow::{Context, Result};
use client::{Admin, Cluster, Error, Offsets};
use protocol::{GroupId, Offset, TopicPartition, sync::Mutex};
use tokio::{
    task::JoinHandle,
    time::{sleep, timeout},
};

use super::StopSignal;
use crate::{
    entity::{self, Rng, task_rng},
    trace::now,
    world::World,
};

/// The number of groups, which exceeds the number of `__consumer_offsets` partitions.
const REGISTERS: usize = 6;

/// The size of each group's own range of offsets.
const OFFSETS_PER_GROUP: usize = 1_000_000;

/// The time limit for the last request once faults have ended.
const SETTLE_TIME_MAX: Duration = Duration::from_secs(30);

/// One request, sent without retries, and its outcome.
#[derive(Clone, Debug)]
pub(crate) struct Attempt {
    /// The group whose offset is committed or fetched.
    pub(crate) group: GroupId,
    /// The time at which the request started.
    pub(crate) began: Duration,
    /// The time at which it completed or failed.
    pub(crate) ended: Duration,
    /// The outcome.
    pub(crate) outcome: Outcome,
}

impl Attempt {
    /// The offset that a commit tried to write, whatever its outcome.
    #[must_use]
    pub(crate) fn tried(&self) -> Option<Offset> {
        match self.outcome {
            Outcome::Committed(offset) | Outcome::Refused(offset) | Outcome::Unanswered(offset) => {
                Some(offset)
            }
            Outcome::Found(_) => None,
        }
    }
}

/// The outcome of an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The offset was committed.
    Committed(Offset),
    /// The commit failed with an error. It takes effect before the next commit, or never.
    Refused(Offset),
    /// No response arrived. The request may still be in flight and overwrite later commits.
    Unanswered(Offset),
    /// OffsetFetch returned this offset.
    Found(Option<Offset>),
}

/// The running workload.
#[derive(Debug)]
pub(crate) struct Registers {
    partition: TopicPartition,
    attempts: Arc<Mutex<Vec<Attempt>>>,
    tasks: Vec<JoinHandle<()>>,
}

/// One client of one group.
struct RegisterClient {
    world: World,
    cluster: Cluster,
    group: GroupId,
    partition: TopicPartition,
    /// The start of this group's range of offsets.
    first: Offset,
    attempts: Arc<Mutex<Vec<Attempt>>>,
    stop: StopSignal,
}

impl Registers {
    /// Starts clients that commit and fetch offsets of `partition` until `stop` is signalled.
    ///
    /// # Errors
    /// A client cannot connect to the cluster.
    pub(crate) async fn start(
        world: &World,
        partition: &TopicPartition,
        stop: &StopSignal,
    ) -> Result<Self> {
        let (attempts, mut tasks) = (Arc::default(), Vec::new());
        for (first, group) in (0..).step_by(OFFSETS_PER_GROUP).map(Offset).zip(groups()) {
            for commits in [true, false] {
                let client = RegisterClient {
                    world: world.clone(),
                    cluster: world.client_without_retries().await?,
                    group: group.clone(),
                    partition: partition.clone(),
                    first,
                    attempts: Arc::clone(&attempts),
                    stop: stop.clone(),
                };
                tasks.push(match commits {
                    true => entity::spawn_as("committer", client.commit_loop()),
                    false => entity::spawn_as("offset reader", client.fetch_loop()),
                });
            }
        }
        Ok(Self { partition: partition.clone(), attempts, tasks })
    }

    /// Waits for the clients to end after the stop signal, then fetches every group's offset once
    /// more.
    ///
    /// # Errors
    /// A request times out, or the final fetch fails.
    pub(crate) async fn finish(self, cluster: &Cluster) -> Result<Vec<Attempt>> {
        for task in self.tasks {
            let ended = timeout(SETTLE_TIME_MAX, task).await;
            ended.context("timed out waiting for an offset request")?.context("cancelled")?;
        }
        let mut attempts = std::mem::take(&mut *self.attempts.lock());
        for group in groups() {
            let started_at = now();
            let request = fetch_offset(cluster, &group, &self.partition);
            let found = timeout(SETTLE_TIME_MAX, request).await;
            let found = found.context("timed out fetching a group's offsets")??;
            attempts.push(Attempt {
                group,
                began: started_at,
                ended: now(),
                outcome: Outcome::Found(found),
            });
        }
        Ok(attempts)
    }
}

impl RegisterClient {
    async fn commit_loop(self) {
        let mut offset = self.first;
        let deadline = now() + Duration::from_secs(task_rng().gen_range(5..200));
        while !self.stop.is_stopped() && now() < deadline {
            // Each offset is sent once, so a fetched offset identifies its commit.
            offset = offset.plus(1);
            let offsets = Offsets::from([(self.partition.clone(), offset.into())]);
            let admin = Admin::new(self.cluster.clone());
            let started_at = now();
            let outcome = match admin.alter_consumer_group_offsets(&self.group, &offsets).await {
                Ok(()) => Outcome::Committed(offset),
                Err(Error::Answer { .. } | Error::Connect { .. }) => Outcome::Refused(offset),
                Err(_) => Outcome::Unanswered(offset),
            };
            self.record(started_at, outcome);
            pause().await;
        }
    }

    async fn fetch_loop(self) {
        while !self.stop.is_stopped() {
            let started_at = now();
            if let Ok(found) = fetch_offset(&self.cluster, &self.group, &self.partition).await {
                self.record(started_at, Outcome::Found(found));
            }
            pause().await;
        }
    }

    fn record(&self, started_at: Duration, outcome: Outcome) {
        self.world.trace.note(format_args!("{}: {outcome:?}", self.group));
        let attempt =
            Attempt { group: self.group.clone(), began: started_at, ended: now(), outcome };
        self.attempts.lock().push(attempt);
    }
}

fn groups() -> impl Iterator<Item = GroupId> {
    (0..REGISTERS).map(|number| GroupId::from(format!("register-{number}").as_str()))
}

/// Fetches a group's committed offset, if it has one.
async fn fetch_offset(
    cluster: &Cluster,
    group: &GroupId,
    partition: &TopicPartition,
) -> Result<Option<Offset>, Error> {
    let offsets = Admin::new(cluster.clone()).list_consumer_group_offsets(group).await?;
    Ok(offsets.get(partition).map(|committed| committed.offset))
}

async fn pause() {
    sleep(Duration::from_millis(task_rng().gen_range(5..400))).await;
}

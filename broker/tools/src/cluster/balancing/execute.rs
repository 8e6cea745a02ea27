//! Executes a plan: starts its moves in batches, waits for them, and elects their leaders.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use client::{
    Admin, Cluster,
    admin::{Election, ReassignmentOptions, ReassignmentTargets},
};
use controller::join::join_all;
use indicatif::HumanBytes;
use metadata::balance::{Move, MoveQueue};
use protocol::{BrokerId, TopicPartition, api::describe_cluster::DescribeClusterBroker};
use tokio::time::{Instant, sleep};

use super::{
    MoveFlags, Survey,
    log_dirs::LogDirs,
    survey::{Reassignments, current_brokers},
};
use crate::{Context, Error, printable::printable, progress::Progress, wait::WaitNotes};

/// The interval between polls. It doubles while nothing changes.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(50);
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(1);

/// How long the cluster may fail to respond, such as during a controller failover, unless
/// `--timeout` is given.
const OUTAGE_MAX: Duration = Duration::from_secs(300);

/// How long a target may take to report the progress of its copies.
const PROGRESS_TIME_MAX: Duration = Duration::from_secs(1);

/// One plan in execution.
pub(in crate::cluster) struct Execution<'a> {
    flags: &'a MoveFlags,
    cluster: Cluster,
    admin: Admin,
    options: ReassignmentOptions,
    queue: MoveQueue,
    /// The batch that is being started. It survives a failed request.
    starting: Vec<Move>,
    running: BTreeMap<TopicPartition, Move>,
    /// Reassignments from before this plan that the command also waits for.
    awaited: BTreeSet<TopicPartition>,
    brokers: Vec<DescribeClusterBroker>,
    /// The number of moves that have ended, of which `skipped` did not reach their target.
    ended: usize,
    skipped: usize,
    ended_bytes: u64,
}

impl<'a> Execution<'a> {
    pub(in crate::cluster) fn new(
        flags: &'a MoveFlags,
        survey: &Survey,
        moves: Vec<Move>,
        awaited: BTreeSet<TopicPartition>,
    ) -> Self {
        Self {
            flags,
            cluster: survey.cluster.clone(),
            admin: Admin::new(survey.cluster.clone()),
            // Kafka before 4.1 cannot forbid the change.
            options: ReassignmentOptions::default().allow_replication_factor_change(
                !survey.is_ottla || !survey.layout.topics_to_grow.is_empty(),
            ),
            queue: MoveQueue::new(moves),
            starting: Vec::new(),
            running: BTreeMap::new(),
            awaited,
            brokers: Vec::new(),
            ended: 0,
            skipped: 0,
            ended_bytes: 0,
        }
    }

    /// Runs until every move has ended. Returns the number of skipped ones.
    pub(in crate::cluster) async fn run(mut self, context: &mut Context) -> Result<usize, Error> {
        let connect = &self.flags.connect;
        let total = self.queue.moves().len();
        let bytes = self.queue.moves().iter().map(Move::bytes_to_copy).fold(0, u64::saturating_add);
        let progress = Progress::of_bytes(Some(bytes), "moving");
        let (mut notes, mut responded_at) = (WaitNotes::default(), Instant::now());
        let mut interval = POLL_INTERVAL_MIN;
        loop {
            let ended = self.ended;
            let obstacles = match Box::pin(connect.within(self.poll())).await {
                Ok(Poll::Done) => return Ok(self.skipped),
                Ok(Poll::Refused(error)) => return Err(error),
                Ok(Poll::Waiting(obstacles)) => {
                    responded_at = Instant::now();
                    obstacles
                }
                Err(error)
                    if connect.timeout.explicit().is_none()
                        && is_transient(&error)
                        && responded_at.elapsed() < OUTAGE_MAX =>
                {
                    vec![error.to_string()]
                }
                Err(error) => return Err(error.with_tip(RERUN_TIP)),
            };
            interval = match self.ended == ended {
                true => POLL_INTERVAL_MAX.min(2 * interval),
                false => POLL_INTERVAL_MIN,
            };
            let mut state = vec![format!("{} of {total} partitions done", self.ended)];
            if !self.awaited.is_empty() {
                state.push(format!("{} from an earlier reassignment left", self.awaited.len()));
            }
            state.extend(obstacles.iter().map(|obstacle| printable(obstacle)));
            if interval == POLL_INTERVAL_MAX {
                progress.advance_to(self.ended_bytes.saturating_add(self.copied_bytes().await));
            }
            progress.advance_to(self.ended_bytes);
            progress.set_message(state.join("; "));
            if progress.is_hidden() {
                state.insert(
                    1,
                    format!("{} of {}", HumanBytes(progress.position()), HumanBytes(bytes)),
                );
                notes.note(context, state);
            }
            sleep(interval).await;
        }
    }

    /// Finishes the moves that have ended, and starts the next ones. It may be cancelled and
    /// repeated at any point.
    async fn poll(&mut self) -> Result<Poll, Error> {
        let listed = self.admin.list_partition_reassignments(None).await?;
        self.brokers = current_brokers(&self.cluster).await?;
        self.finish(&listed).await?;
        if self.starting.is_empty() {
            // A broker that is down copies nothing, and its moves are refused with that reason.
            let copying = listed.values().flat_map(|it| it.adding_replicas.iter().copied());
            let copying: Vec<_> = copying.filter(|id| self.is_up(*id)).collect();
            self.starting = self.queue.next_batch(copying, self.flags.concurrency.into());
        }
        if let Some(refusal) = self.start(&listed).await? {
            return Ok(Poll::Refused(refusal));
        }
        if self.running.is_empty() && self.awaited.is_empty() && self.queue.moves().is_empty() {
            return Ok(Poll::Done);
        }
        let is_awaited =
            |name: &TopicPartition| self.running.contains_key(name) || self.awaited.contains(name);
        let targets = listed.iter().filter(|(name, _)| is_awaited(name));
        let targets: BTreeSet<BrokerId> =
            targets.flat_map(|(_, it)| it.adding_replicas.iter().copied()).collect();
        let down = targets.into_iter().filter(|id| !self.is_up(*id));
        let obstacle = |id| format!("the target broker {id} is down: start or decommission it");
        Ok(Poll::Waiting(down.map(obstacle).collect()))
    }

    fn is_up(&self, id: BrokerId) -> bool {
        self.brokers.iter().any(|broker| broker.broker_id == id && !broker.is_fenced)
    }

    async fn finish(&mut self, listed: &Reassignments) -> Result<(), Error> {
        let watched = self.running.keys().chain(&self.awaited);
        let ended: Vec<_> = watched.filter(|name| !listed.contains_key(name)).cloned().collect();
        if ended.is_empty() {
            return Ok(());
        }
        let replicas = self.replicas_of(&ended).await?;
        // A partition's own error means that it has its preferred leader, or that this replica
        // cannot lead now. The periodic election catches up on that.
        self.admin.elect_leaders(Election::Preferred, Some(&ended)).await?;
        for name in &ended {
            self.awaited.remove(name);
            if let Some(planned) = self.running.remove(name) {
                // A Kafka broker's metadata may still show the removed replicas.
                let is_done = replicas.get(name).is_some_and(|it| it.starts_with(&planned.to));
                self.end(&planned, is_done);
            }
        }
        Ok(())
    }

    fn end(&mut self, planned: &Move, is_done: bool) {
        self.ended += 1;
        self.skipped += usize::from(!is_done);
        self.ended_bytes = self.ended_bytes.saturating_add(planned.bytes_to_copy());
    }

    /// Starts the batch, except for partitions that have changed since the plan. Returns the first
    /// refusal, if any.
    async fn start(&mut self, listed: &Reassignments) -> Result<Option<Error>, Error> {
        if self.starting.is_empty() {
            return Ok(None);
        }
        let names: Vec<_> = self.starting.iter().map(|it| it.partition.clone()).collect();
        let replicas = self.replicas_of(&names).await?;
        let is_unchanged = |it: &&Move| {
            !listed.contains_key(&it.partition) && replicas.get(&it.partition) == Some(&it.from)
        };
        let targets = self.starting.iter().filter(is_unchanged);
        let targets: ReassignmentTargets =
            targets.map(|it| (it.partition.clone(), Some(it.to.clone()))).collect();
        let results = self.admin.alter_partition_reassignments(&targets, self.options).await?;
        for planned in std::mem::take(&mut self.starting) {
            // An earlier attempt of this batch may have started it.
            let has_target =
                replicas.get(&planned.partition).is_some_and(|it| it.starts_with(&planned.to));
            if has_target || targets.contains_key(&planned.partition) {
                self.running.insert(planned.partition.clone(), planned);
            } else {
                self.end(&planned, false);
            }
        }
        // A topic that was just deleted needs no move.
        let is_deleted = |error: &client::Error| {
            error.code() == Some(protocol::ErrorCode::UnknownTopicOrPartition)
        };
        let refusal = results.into_values().filter_map(Result::err).find(|it| !is_deleted(it));
        Ok(refusal.map(|error| Error::from(error).with_tip(RERUN_TIP)))
    }

    /// The current replicas of the partitions that exist.
    async fn replicas_of(
        &self,
        names: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, Vec<BrokerId>>, Error> {
        let topics: BTreeSet<_> = names.iter().map(|name| name.topic.clone()).collect();
        let topics = self.admin.describe_topics(&Vec::from_iter(topics)).await?;
        let replicas = names.iter().filter_map(|name| {
            let topic = topics.get(&name.topic)?.as_ref().ok()?;
            Some((name.clone(), topic.partitions.get(&name.partition)?.replicas.clone()))
        });
        Ok(replicas.collect())
    }

    /// The bytes that the targets of the running moves have so far.
    async fn copied_bytes(&self) -> u64 {
        let copied = self.brokers.iter().filter(|it| !it.is_fenced).map(|broker| async move {
            let is_target = |it: &&Move| it.added().any(|id| id == broker.broker_id);
            let moves: Vec<&Move> = self.running.values().filter(is_target).collect();
            if moves.is_empty() {
                return 0;
            }
            let names = moves.iter().map(|it| it.partition.clone()).collect();
            let dirs = LogDirs::of(self.cluster.env(), broker, Some(names), PROGRESS_TIME_MAX)
                .await
                .unwrap_or_default();
            let size = |it: &&Move| Some(it.bytes.min(*dirs.sizes.get(&it.partition)?));
            moves.iter().filter_map(size).fold(0, u64::saturating_add)
        });
        join_all(copied).await.into_iter().fold(0, u64::saturating_add)
    }
}

const RERUN_TIP: &str = "the moves that have started go on; run the command again to plan the rest";

enum Poll {
    Done,
    /// With the reasons why some moves cannot progress.
    Waiting(Vec<String>),
    Refused(Error),
}

fn is_transient(error: &Error) -> bool {
    match error {
        Error::Advised { error, .. } => is_transient(error),
        Error::Client(error) => error.is_retriable(),
        Error::Cluster(_) => true,
        _ => false,
    }
}

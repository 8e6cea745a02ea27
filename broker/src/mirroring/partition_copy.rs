//! The progress of one partition's copy during one leader epoch, from which its status follows.

use std::{sync::Arc, time::Duration};

use base::cluster::ClusterView;
use client::warnings::Warnings;
use metadata::record::MirrorTopicRecord;
use protocol::{
    LeaderEpoch, Offset, Timestamp, TopicId,
    api::{describe_mirrors::MirrorPartition, fetch::PartitionData},
    sync::Mutex,
};
use replica_manager::partition::{FetchIsolation, MirrorLog, Partition};
use tokio::time::Instant;
use tracing::{debug, info, warn};

use super::{Problem, comparison::outlasts, key_check, problem};

/// A partition that has all records counts as current for this long after the last response. An idle fetch takes
/// `replica.fetch.wait.max.ms`.
const CONTACT_AGE_MAX: Duration = Duration::from_secs(3);

/// When a fetcher sent its last request that succeeded. A response omits the partitions that have not changed.
pub(super) type Link = Arc<Mutex<Instant>>;

#[derive(Debug)]
pub(super) struct PartitionCopy {
    pub(super) partition: Arc<Partition>,
    pub(super) leader_epoch: LeaderEpoch,
    pub(super) source_topic_id: TopicId,
    created_at: Timestamp,
    progress: Mutex<Progress>,
}

#[derive(Debug, Default)]
struct Progress {
    /// The source's high watermark, and since when it has had this value.
    source_end: Option<(Offset, Instant)>,
    source_leader_epoch: LeaderEpoch,
    /// The last time at which `source_end` was current, unless `link` has a later one.
    contact: Option<Instant>,
    link: Option<Link>,
    /// Whether the log reaches `source_end`.
    is_complete: bool,
    /// The last time at which it did, before `contact`.
    complete_at: Option<Instant>,
    /// The source's log when the copy was last complete.
    complete_with: SourceLog,
    /// The timestamp of the last copied batch.
    last_timestamp: Timestamp,

    aborted_transactions: i32,
    problem: Option<Problem>,
    warnings: Warnings,
    /// The cause that was logged last.
    logged: Option<String>,
}

/// The bounds of the source's log in one response.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SourceLog {
    pub(super) start: Offset,
    pub(super) stable_end: Offset,
    pub(super) end: Offset,
}

impl Progress {
    fn contact(&self) -> Option<Instant> {
        self.contact.max(self.link.as_ref().map(|link| *link.lock()))
    }

    fn complete_at(&self) -> Option<Instant> {
        if self.is_complete { self.contact() } else { self.complete_at }
    }

    fn detach(&mut self) {
        (self.complete_at, self.contact) = (self.complete_at(), self.contact());
        self.link = None;
    }

    /// The time since the log last had all records. A new leader knows only that of its last record.
    fn behind(&self, now: Timestamp) -> Option<Duration> {
        let by_record =
            (self.last_timestamp >= Timestamp(0)).then(|| since(self.last_timestamp, now));
        self.complete_at().map(|at| at.elapsed()).into_iter().chain(by_record).min()
    }
}

impl PartitionCopy {
    pub(super) fn new(
        partition: Arc<Partition>,
        leader_epoch: LeaderEpoch,
        record: &MirrorTopicRecord,
    ) -> Self {
        Self {
            partition,
            leader_epoch,
            source_topic_id: record.source_topic_id,
            created_at: record.created_at,
            progress: Mutex::default(),
        }
    }

    /// The log, while this broker leads it in this epoch.
    pub(super) fn log(&self) -> Option<MirrorLog> {
        self.partition.mirror_log().filter(|log| log.leader_epoch == self.leader_epoch)
    }

    /// The last time at which the log had all of the source's records, and the source's log then.
    pub(super) fn last_complete(&self) -> Option<(Instant, SourceLog)> {
        let progress = self.progress.lock();
        Some((progress.complete_at()?, progress.complete_with))
    }

    /// The time since the copy was complete, or has begun. A new leader can only estimate it from its last record.
    pub(super) fn behind(&self, now: Timestamp) -> Duration {
        let (age, progress) = (since(self.created_at, now), self.progress.lock());
        progress
            .complete_at()
            .map(|at| at.elapsed())
            .or_else(|| progress.behind(now))
            .map_or(age, |behind| behind.min(age))
    }

    pub(super) fn is_complete(&self) -> bool {
        let progress = self.progress.lock();
        progress.is_complete && progress.problem.is_none()
    }

    pub(super) fn has_had_contact(&self) -> bool {
        self.progress.lock().source_end.is_some()
    }

    pub(super) fn set_last_timestamp(&self, timestamp: Timestamp) {
        self.progress.lock().last_timestamp = timestamp;
    }

    /// Records a response that was applied. The fetcher's later responses count too, until [`Self::detach`].
    pub(super) fn responded(
        &self,
        (data, source_leader_epoch): (&PartitionData, LeaderEpoch),
        log_end: Offset,
        sent_at: Instant,
        link: &Link,
    ) {
        let (mut progress, source_end) = (self.progress.lock(), data.high_watermark);
        progress.detach();
        if progress.source_end.is_none_or(|(known, _)| known != source_end) {
            progress.source_end = Some((source_end, Instant::now()));
        }
        (progress.contact, progress.link) = (Some(sent_at), Some(Arc::clone(link)));
        (progress.source_leader_epoch, progress.is_complete) =
            (source_leader_epoch, log_end >= source_end);
        if progress.is_complete {
            progress.complete_with = SourceLog {
                start: data.log_start_offset,
                stable_end: data.last_stable_offset,
                end: source_end,
            };
        }
    }

    /// Clears the problem.
    pub(super) fn succeeded(&self) {
        let mut progress = self.progress.lock();
        progress.problem = None;
        progress.warnings.end();
        if progress.logged.take().is_some() {
            info!(partition = %self.partition.name(), "mirror partition has resumed");
        }
    }

    /// Records that a fetcher's responses no longer cover this partition.
    pub(super) fn detach(&self, link: &Link) {
        let mut progress = self.progress.lock();
        if progress.link.as_ref().is_some_and(|own| Arc::ptr_eq(own, link)) {
            progress.detach();
        }
    }

    /// Records a failure. One that lasts is logged, unless `is_shared`: then its fetcher or router logs it once.
    pub(super) fn failed(&self, problem: Problem, is_shared: bool) {
        let mut progress = self.progress.lock();
        if progress.problem.as_ref().is_some_and(|earlier| outlasts(earlier, &problem, is_shared)) {
            return;
        }

        let (partition, Problem { cause, remedy, .. }) = (self.partition.name(), &problem);
        if !is_shared && progress.logged.as_ref() != Some(cause) && progress.warnings.are_due() {
            warn!(%partition, cause, remedy, "mirror partition has failed; retrying");
            progress.logged = Some(cause.clone());
        }
        progress.problem = Some(problem);
    }

    /// Aborts the copied transactions of a stopped partition. After a failure, the manager calls it again.
    pub(super) async fn abort_transactions(self: Arc<Self>, now: Timestamp) {
        loop {
            match self.partition.abort_mirrored_transaction(now).await {
                Ok(true) => self.progress.lock().aborted_transactions += 1,
                Ok(false) => return,
                Err(error) => {
                    return debug!(partition = %self.partition.name(), %error, "cannot abort yet");
                }
            }
        }
    }

    /// The status; `None` unless this broker leads the partition.
    pub(super) fn describe(
        &self,
        cluster: &ClusterView,
        is_stopped: bool,
        now: Timestamp,
    ) -> Option<MirrorPartition> {
        let log = self.log()?;
        // In this order, the findings cover all of that log.
        let findings = self.findings(&cluster.metadata.image());
        let progress = self.progress.lock();
        let (contact, source_end) = (progress.contact(), progress.source_end.map(|(end, _)| end));
        let copied = if is_stopped { log.copied_end } else { log.high_watermark };
        let lag = source_end.zip(copied).map(|(end, copied)| (end.0 - copied.0).max(0));
        let is_current = lag == Some(0) && contact.is_some_and(|it| it.elapsed() < CONTACT_AGE_MAX);
        let behind = if is_current { Some(Duration::ZERO) } else { progress.behind(now) };
        let quiet = contact.zip(progress.source_end);
        let uncommitted = || {
            let is_stuck = !log.has_min_isr && log.high_watermark < Some(log.end_offset);
            is_stuck.then(|| {
                problem(
                    "the copied records cannot be committed: the ISR is smaller than min.insync.replicas",
                    "start the other brokers of this cluster; `ottla topic explain` shows the cause",
                )
            })
        };
        let unmarked = || findings.lacks_marker.then(key_check::missed_marker);
        Some(MirrorPartition {
            partition_index: self.partition.key().1,
            leader_id: cluster.node_id,
            leader_epoch: log.leader_epoch,
            high_watermark: log.high_watermark.unwrap_or(Offset(-1)),
            copied_end_offset: log.copied_end.unwrap_or(Offset(-1)),
            source_end_offset: source_end.unwrap_or(Offset(-1)),
            source_leader_epoch: progress.source_leader_epoch,
            contact_age_ms: contact.map_or(-1, |at| millis(at.elapsed())),
            lag_records: lag.unwrap_or(-1),
            lag_ms: behind.filter(|_| !is_stopped).map_or(-1, millis),
            quiet_ms: quiet
                .map_or(0, |(at, (_, since))| millis(at.saturating_duration_since(since))),
            open_transactions: i32::try_from(log.open_transactions).unwrap_or(i32::MAX),
            aborted_transactions: progress.aborted_transactions,
            skipped_offsets: findings.skipped_offsets,
            problem: progress
                .problem
                .clone()
                .or_else(uncommitted)
                .or_else(unmarked)
                .filter(|_| !is_stopped),
            log_start_offset: self
                .partition
                .readable_offsets(self.leader_epoch, FetchIsolation::ReadUncommitted)
                .map_or(log.start_offset, |it| it.start),
            awaits_key_check: !is_stopped && key_check::is_due(&findings, &log),
            findings,
        })
    }
}

fn since(earlier: Timestamp, now: Timestamp) -> Duration {
    Duration::from_millis(u64::try_from(now.0.saturating_sub(earlier.0)).unwrap_or(0))
}

pub(super) fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

//! A partition of a mirror topic: its leader appends another cluster's batches unchanged, and follows that
//! cluster's log start offset. Once the mirror has stopped, it aborts the copied transactions that are open, and
//! then accepts producers.
//!
//! The batches keep the source's leader epochs. An epoch and an offset identify a record there, and so also here:
//! the replicas find their divergence as in any other partition (KIP-101).

use std::{collections::BTreeMap, ops::RangeInclusive, sync::Arc, time::Duration};

use base::runtime::log::info;
use bytes::Bytes;
use metadata::record::MirrorTopicRecord;
use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, Offset, Timestamp, TransactionProtocol, bug,
    records::{BatchHeader, Batches},
    sometimes,
};
use replica::{Acks, AppendOrigin, TransactionMarker};
use storage::FirstBatch;
use tokio::time::Instant;

use super::{
    FetchOrigin, FetchedBatches, Partition, PartitionState, RefusedBatch, produce::append::Append,
};
use crate::log_dirs::DiskSpaceState;

/// How long a fetch may be delayed. A follower without a fetch session cannot prove that its fetch is recent.
const FETCH_DELAY_MAX: Duration = Duration::from_secs(120);

#[derive(Debug)]
pub(super) struct MirrorState {
    record: Arc<MirrorTopicRecord>,
    /// The source's log start offset, as far as the log reaches, and the leader epoch in which that holds.
    source_start: (LeaderEpoch, Offset),
    /// The fetch offsets that each follower was told to truncate, and when it was told last.
    truncated: BTreeMap<BrokerId, (RangeInclusive<Offset>, Instant)>,
}

/// The log of a mirror topic's leader.
#[derive(Clone, Debug, Default)]
pub struct MirrorLog {
    pub leader_epoch: LeaderEpoch,
    pub first_local_epoch: LeaderEpoch,
    /// The start of the local log.
    pub start_offset: Offset,
    pub end_offset: Offset,
    /// Whether the partition has a record, in either tier.
    pub has_records: bool,
    /// `None` while it may be below that of the previous leader (KIP-207).
    pub high_watermark: Option<Offset>,
    /// The end of the copied records; `None` if retention has deleted the first local record.
    pub copied_end: Option<Offset>,
    /// The leader epoch of the last batch, even if it is deleted; 0 if there was none.
    pub last_epoch: LeaderEpoch,
    /// `delete.retention.ms`, if the topic is compacted.
    pub tombstone_retention_ms: Option<i64>,
    pub open_transactions: usize,
    pub has_min_isr: bool,
}

/// Why fetched batches were not appended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MirrorAppendError {
    /// The leader, the log end offset or the mirror has changed since the fetch.
    Outdated,
    Invalid(String),
    DiskFull,
    Storage,
}

impl MirrorState {
    pub(super) fn new(record: &Arc<MirrorTopicRecord>) -> Box<Self> {
        let (source_start, truncated) = Default::default();
        Box::new(Self { record: Arc::clone(record), source_start, truncated })
    }
}

impl PartitionState {
    pub(super) fn update_mirror(&mut self, record: Option<&Arc<MirrorTopicRecord>>) {
        match (&mut self.mirror, record) {
            (Some(mirror), Some(record)) => mirror.record = Arc::clone(record),
            (mirror, record) => *mirror = record.map(MirrorState::new),
        }
    }

    /// Whether the topic is a mirror that has not stopped. No local leader epoch may then enter the leader epoch
    /// cache: it would make an empty log look newer than a complete one.
    pub(super) fn is_read_only(&self) -> bool {
        self.mirror.as_ref().is_some_and(|mirror| !mirror.record.is_stopped)
    }

    /// The leader epoch that an emptied log continues from, in place of `epoch`. `common` is the leader's epoch
    /// before the log's end. With an earlier one the log would diverge again, and end below the high watermark.
    pub(super) fn epoch_of_emptied_log(
        &self,
        epoch: LeaderEpoch,
        common: LeaderEpoch,
    ) -> LeaderEpoch {
        let is_allowed =
            |it: &LeaderEpoch| !self.is_read_only() || *it < self.log.config().first_local_epoch;
        [epoch, common.max(LeaderEpoch(0))].into_iter().find(is_allowed).unwrap_or(LeaderEpoch(0))
    }

    /// The end of an epoch that is later than any in the cache. The current epoch is missing there until it has a
    /// record, and starts at the log end offset.
    pub(super) fn end_of_later_epoch(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        let is_earlier = (LeaderEpoch(0)..self.replica.leader_epoch()).contains(&epoch);
        (self.mirror.is_some() && is_earlier)
            .then(|| (self.log.latest_epoch().unwrap_or(epoch), self.log.log_end_offset()))
    }

    /// As the leader: notes that a follower was told to truncate from `fetch_offset` to `end`.
    pub(super) fn follower_diverged(
        &mut self,
        origin: FetchOrigin,
        end: Offset,
        fetch_offset: Offset,
    ) {
        let Some(mirror) = &mut self.mirror else { return };
        mirror.truncated.retain(|_, (_, at)| at.elapsed() < FETCH_DELAY_MAX);
        let earlier = mirror.truncated.remove(&origin.follower.broker).map(|(offsets, _)| offsets);
        let (first, last) =
            earlier.map_or((fetch_offset, fetch_offset), RangeInclusive::into_inner);
        let offsets = first.min(end.plus(1))..=last.max(fetch_offset);
        mirror.truncated.insert(origin.follower.broker, (offsets, Instant::now()));
    }

    /// Whether a fetch may precede the follower's truncation, and so must not acknowledge its offset. Unlike any other
    /// leader, a mirror's appends the same offsets in the same epoch again, so a late fetch no longer diverges.
    pub(super) fn may_precede_truncation(&self, origin: FetchOrigin, fetch_offset: Offset) -> bool {
        let truncated =
            self.mirror.as_ref().and_then(|it| it.truncated.get(&origin.follower.broker));
        truncated.is_some_and(|(offsets, at)| {
            offsets.contains(&fetch_offset)
                && origin.sent_after < Some(*at)
                && at.elapsed() < FETCH_DELAY_MAX
        })
    }

    /// Errors: INVALID_TOPIC_EXCEPTION until the mirror has stopped; then NOT_LEADER_OR_FOLLOWER, which clients
    /// retry, until its transactions are aborted. A local producer with the same id would continue them.
    pub(super) fn check_accepts_local_batches(&self) -> Result<(), RefusedBatch> {
        let Some(mirror) = &self.mirror else { return Ok(()) };
        self.replica.leader()?;
        if !mirror.record.is_stopped {
            return Err(RefusedBatch::read_only(&mirror.record));
        }
        let has_open = self.replica.producers().mirrored_transactions().next().is_some();
        match has_open && !bug!(FailoverKeepsTransactionsOpen) {
            true => Err(ErrorCode::NotLeaderOrFollower.into()),
            false => Ok(()),
        }
    }

    /// As the leader: deletes the committed records that the source has deleted. It runs with each move of the high
    /// watermark, so that a consumer gets OFFSET_OUT_OF_RANGE instead of passing a gap batch.
    pub(super) fn follow_source_start(&mut self) {
        let Some(mirror) = self.mirror.as_ref().filter(|_| self.replica.leader().is_ok()) else {
            return;
        };
        let (epoch, start) = mirror.source_start;
        let reported = (epoch == self.replica.leader_epoch()).then_some(start);
        let gap_end = self.replica.producers().unstable_until_deleted().map(|offsets| offsets.end);
        let start = reported.max(gap_end).unwrap_or_default().min(self.replica.high_watermark());
        let is_behind = start > self.log_start_offset().min(self.log.log_start_offset());
        if is_behind && !self.request_log_start(start) {
            // It fails only if the log directory is offline, which takes the replica offline too.
            let _offline = self.advance_log_start_offset(start);
        }
    }

    fn mirror_log(&self) -> Option<MirrorLog> {
        let (record, leader) = (&self.mirror.as_ref()?.record, self.replica.leader().ok()?);
        let (log, high_watermark) = (&self.log, self.replica.high_watermark());
        let first_local_epoch = record.first_local_epoch;
        let copied_end = match log.epoch_end_offset(LeaderEpoch(first_local_epoch.0 - 1)) {
            Some((_, end)) => Some(end).filter(|end| *end > log.log_start_offset() || end.0 == 0),
            None => Some(log.log_end_offset()),
        };
        Some(MirrorLog {
            leader_epoch: self.replica.leader_epoch(),
            first_local_epoch,
            start_offset: log.log_start_offset(),
            end_offset: log.log_end_offset(),
            has_records: self.log_start_offset() < log.log_end_offset(),
            high_watermark: (high_watermark >= leader.epoch_start_offset())
                .then_some(high_watermark),
            copied_end,
            last_epoch: log.last_epoch().unwrap_or(LeaderEpoch(0)),
            tombstone_retention_ms: (self.config.cleanup_policy.compact)
                .then_some(self.config.delete_retention_ms),
            open_transactions: self.replica.producers().mirrored_transactions().count(),
            has_min_isr: leader.has_min_isr(self.config.min_insync_replicas),
        })
    }

    /// Whether this replica still copies in that leader epoch, and ends at `end_offset`.
    fn is_copying_at(&self, leader_epoch: LeaderEpoch, end_offset: Offset) -> bool {
        self.is_read_only()
            && self.replica.leader().is_ok()
            && (self.replica.leader_epoch(), self.log.log_end_offset())
                == (leader_epoch, end_offset)
    }
}

impl RefusedBatch {
    /// Kafka's clients know no error for a read-only topic. They report this one with its message, and do not retry.
    pub fn read_only(record: &MirrorTopicRecord) -> Self {
        let mirror = &record.mirror;
        let message = format!(
            "The topic is read-only: the mirror {mirror} copies it from another cluster. Produce to that \
             cluster, or make the topic writable with `ottla mirror promote {mirror}`."
        );
        Self::new(ErrorCode::InvalidTopicException, message)
    }
}

impl Partition {
    /// `None` unless this broker leads the partition, and its topic is or was a mirror.
    pub fn mirror_log(&self) -> Option<MirrorLog> {
        self.state().mirror_log()
    }

    /// The header of the last batch of `log`, if the local log has it.
    pub async fn last_batch(
        self: &Arc<Self>,
        log: &MirrorLog,
    ) -> Result<Option<BatchHeader>, ErrorCode> {
        if log.end_offset <= log.start_offset {
            return Ok(None);
        }
        let last_offset = log.end_offset.plus(-1);
        let located = self.state().log.locate(last_offset, 1, log.end_offset, FirstBatch::Whole);
        let slice = located.map_err(|error| self.handle_read_error(&error, last_offset))?;
        let bytes = self.read_slice(slice, last_offset).await?;
        Ok(Batches::new(&bytes).next().and_then(Result::ok).map(|(header, _)| header))
    }

    /// Appends batches of the source to `log`, and returns the new log end offset.
    pub async fn append_mirrored(
        self: &Arc<Self>,
        log: &MirrorLog,
        batches: Bytes,
        now: Timestamp,
    ) -> Result<Offset, MirrorAppendError> {
        let (leader_epoch, mut end) = (log.leader_epoch, log.end_offset);
        let fetched = FetchedBatches::check(batches, end, LeaderEpoch(log.first_local_epoch.0 - 1))
            .map_err(|invalid| MirrorAppendError::Invalid(invalid.to_string()))?;
        if !fetched.is_empty() && self.log_dir.disk_space_state() < DiskSpaceState::Normal {
            return Err(MirrorAppendError::DiskFull);
        }
        let bytes_max = usize::try_from(self.state().config.segment_bytes).unwrap_or(usize::MAX);
        for (bytes, headers) in fetched.runs(bytes_max) {
            while !self.try_append_mirrored(leader_epoch, &mut end, bytes, headers, now)? {
                let headers = headers.to_vec();
                let rolled = self.roll(move |state| {
                    let is_current = state.is_copying_at(leader_epoch, end);
                    is_current.then(|| state.begin_roll_for(&headers, now))?
                });
                rolled.await.map_err(|_| MirrorAppendError::Storage)?;
            }
        }
        Ok(end)
    }

    /// Returns false if the log has to roll first.
    fn try_append_mirrored(
        self: &Arc<Self>,
        leader_epoch: LeaderEpoch,
        end: &mut Offset,
        bytes: &[u8],
        headers: &[BatchHeader],
        now: Timestamp,
    ) -> Result<bool, MirrorAppendError> {
        let mut state = self.state();
        if !state.is_copying_at(leader_epoch, *end) {
            return Err(MirrorAppendError::Outdated);
        }
        if !state.log.can_append(headers, now) {
            return Ok(false);
        }
        let _watched = self.log_dir.begin_append(bytes.len());
        state.record_idle_fetches();
        if let Err(error) = state.append_fetched(bytes, headers, now) {
            self.handle_storage_error(&mut state, &error);
            return Err(MirrorAppendError::Storage);
        }
        state.followers.progress_in_turn(bytes.len());
        *end = state.log.log_end_offset();
        headers.iter().for_each(|it| self.count_produced(it.size_in_bytes(), it.record_count));
        self.request_syncs_after_append(&state);
        Ok(true)
    }

    /// Has the log start offset follow the source's.
    pub fn source_start_moved(&self, leader_epoch: LeaderEpoch, start: Offset) {
        let mut state = self.state();
        // The offsets beyond the log end go to local records after a failover.
        let end = state.log.log_end_offset();
        if state.is_copying_at(leader_epoch, end)
            && let Some(mirror) = &mut state.mirror
        {
            mirror.source_start = (leader_epoch, start.min(end));
            state.follow_source_start();
        }
    }

    /// Aborts the oldest copied transaction that is open, if the mirror has stopped. Returns whether there was one.
    /// Its coordinator is in the source, and no marker of it will arrive.
    pub async fn abort_mirrored_transaction(
        self: &Arc<Self>,
        now: Timestamp,
    ) -> Result<bool, ErrorCode> {
        // A later leader that lacks the marker writes it again, so nothing waits for its replication.
        let append = Append::internal(Acks::None, AppendOrigin::Admitted, now);
        loop {
            let header = {
                let mut state = self.state();
                let open = state.replica.producers().mirrored_transactions().next();
                let may_abort = !state.is_read_only() && !bug!(FailoverKeepsTransactionsOpen);
                let Some(open) = open.filter(|_| may_abort) else { return Ok(false) };
                let marker = TransactionMarker {
                    producer_id: open.producer_id,
                    producer_epoch: open.producer_epoch,
                    committed: false,
                    coordinator_epoch: 0,
                    protocol: TransactionProtocol::V1,
                };
                let timestamp_type = state.config.message_timestamp_type;
                let mut batch = super::ProducedBatch::for_marker(&marker, timestamp_type, now);
                if self.try_append(&mut state, &mut batch, append).map_err(|it| it.error)?.is_some()
                {
                    sometimes!("a stopped mirror aborts a transaction");
                    let (producer_id, first_offset) =
                        (open.producer_id, open.transaction_first_offset.unwrap_or_default());
                    info!(partition = %self.name, %producer_id, %first_offset, "aborted a transaction of the mirror's source");
                    return Ok(true);
                }
                batch.header
            };
            self.roll_for_leader(header, now).await?;
        }
    }
}

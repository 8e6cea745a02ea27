//! Reads from a partition for Fetch: its checks, its offsets, and the location of its records.

use std::{ops::Range, sync::Arc};

use base::{
    network::{BatchTurn, LargeBatchMemory},
    runtime::{blocking, observer::Event},
};
use bytes::Bytes;
use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, Offset, Timestamp,
    api::fetch::{AbortedTransaction, RetentionChange},
};
use replica::{
    Acknowledgement, Fetch, FetchIsolation, FetchSender, Follower, Operation, Served, ServedBy,
};
use storage::{EpochEnd, Fetched, FirstBatch, Slice};
use tokio::time::Instant;

use crate::{
    fetch_session::{CachedOffsets, FetchPartition},
    partition::{
        FetchWaiter, LocatedRecords, Partition, PartitionState, PendingRead, ReadShortcuts, Records,
    },
    purgatory::session_watch::{PartitionWatch, Reader},
    stored_batches::StoredBatches,
};

/// Whole batches, and the aborted transactions among them.
type OwnBatches = (Bytes, Vec<AbortedTransaction>);

/// The result of a read for the leader's own use.
pub enum OwnRead {
    /// Whole batches, if there are any, and the aborted transactions among them.
    Batches(Bytes, Vec<AbortedTransaction>),
    /// The batches are being downloaded from the object store.
    Pending(PendingRead),
    /// The first batch has this size, which exceeds the limits.
    TooLarge(usize),
}

/// The follower that sent a Fetch request, and when.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchOrigin {
    pub follower: Follower,
    /// A time after which the follower certainly sent the request.
    pub sent_after: Option<Instant>,
}

/// The parameters of a read from one partition.
#[derive(Clone, Copy, Debug)]
pub struct ReadSpec {
    pub offset: Offset,
    pub bytes_max: usize,
    /// The treatment of a first batch that exceeds `bytes_max`.
    pub first_batch: FirstBatch,
    pub isolation: FetchIsolation,
    pub served_by: ServedBy,
    /// The follower that sent the fetch, whose fetch offset acknowledges the records before it.
    pub follower: Option<FetchOrigin>,
    /// The follower's log start offset.
    pub log_start_offset: Offset,
    pub current_leader_epoch: LeaderEpoch,
    pub last_fetched_epoch: LeaderEpoch,
    pub shortcuts: ReadShortcuts,
}

impl ReadSpec {
    /// The same read for the offsets alone.
    pub fn without_records(self) -> Self {
        Self { bytes_max: 0, first_batch: FirstBatch::Limited, ..self }
    }
}

/// The parameters of a read for the leader's own use.
fn own_read(
    leader_epoch: LeaderEpoch,
    offset: Offset,
    bytes_max: usize,
    first_batch: FirstBatch,
    isolation: FetchIsolation,
) -> ReadSpec {
    ReadSpec {
        offset,
        bytes_max,
        first_batch,
        isolation,
        served_by: ServedBy::Leader,
        follower: None,
        log_start_offset: Offset(-1),
        current_leader_epoch: leader_epoch,
        last_fetched_epoch: LeaderEpoch(-1),
        // The batches' headers are needed, so the bytes cannot stay in their file.
        shortcuts: ReadShortcuts::default(),
    }
}

/// The located records, and the partition's offsets at the time of the read.
#[derive(Debug)]
pub struct LogReadInfo {
    pub offsets: CachedOffsets,
    pub readable_end: Offset,
    /// The diverging epoch and its end offset, if the fetcher's log diverges from this one
    /// (KIP-595).
    pub diverging: Option<EpochEnd>,
    /// Whether the follower may now join the ISR.
    pub may_join_isr: bool,
    /// For a follower: the log's [`storage::Log::tombstones_removed_before`], if it is above the fetch
    /// offset.
    pub tombstones_removed_before: Option<Offset>,
    /// For a follower whose log starts earlier than this one.
    pub start_reason: Option<storage::StartReason>,
    /// For such a follower: the log's [`storage::Log::trashed_offsets`].
    pub trashed: Range<Offset>,
    /// For such a follower: the log's [`storage::Log::deleted_before`].
    pub deleted_before: Offset,
    /// For a follower: the log's [`storage::Log::retention_change`].
    pub retention_change: RetentionChange,
    /// For a follower: when the records arrived at the leader; -1 if that is not recorded.
    pub arrived_at: Timestamp,
    pub records: Option<LocatedRecords>,
}

impl PartitionState {
    fn serve(&mut self, spec: &ReadSpec) -> Result<Served, ErrorCode> {
        let fetch = Fetch {
            offset: spec.offset,
            log_start_offset: spec.log_start_offset,
            current_leader_epoch: spec.current_leader_epoch,
            last_fetched_epoch: spec.last_fetched_epoch,
            isolation: spec.isolation,
            served_by: spec.served_by,
        };
        if spec.isolation != FetchIsolation::LogEnd {
            return self.replica.serve_consumer(
                &fetch,
                self.log.epochs(),
                self.leader_high_watermark,
            );
        }
        let since_open = |at: Instant| at.checked_duration_since(self.opened_at);
        let sender = spec.follower.map(|origin| FetchSender {
            follower: origin.follower,
            sent_after: origin.sent_after.and_then(since_open),
        });
        let skips_tiered = spec.offset <= spec.log_start_offset && self.skips_tiered();
        // A read after the wait of a fetch acknowledges nothing, and needs no clock.
        let now = sender.map_or(std::time::Duration::ZERO, |_| {
            self.record_idle_fetches();
            self.age()
        });
        self.replica.serve_follower(&fetch, sender, skips_tiered, self.log.epochs(), now)
    }
}

impl Partition {
    /// Locates records and takes all offsets under one lock. [`Partition::read_records`] reads the
    /// bytes.
    pub fn read(self: &Arc<Self>, spec: &ReadSpec) -> Result<LogReadInfo, ErrorCode> {
        let mut state = self.state();
        let Served { bounds, diverging, acknowledged } = state.serve(spec)?;

        let is_replica = spec.isolation == FetchIsolation::LogEnd;
        let follower_starts_earlier = is_replica && spec.log_start_offset < bounds.log_start_offset;
        let mut read = LogReadInfo {
            offsets: CachedOffsets::of(&bounds),
            readable_end: bounds.up_to,
            diverging,
            may_join_isr: false,
            tombstones_removed_before: Some(state.log.tombstones_removed_before())
                .filter(|offset| spec.follower.is_some() && *offset > spec.offset),
            start_reason: follower_starts_earlier.then(|| state.log.start_reason()),
            trashed: Range::default(),
            deleted_before: Offset(0),
            retention_change: RetentionChange::default(),
            arrived_at: Timestamp::default(),
            records: None,
        };
        if follower_starts_earlier {
            read.trashed = state.log.trashed_offsets();
            read.deleted_before = state.log.deleted_before();
        }
        if is_replica {
            read.retention_change = state.log.retention_change();
        }

        // A fetcher whose log diverges must truncate before it gets records (KIP-595).
        if diverging.is_some() {
            return Ok(read);
        }

        if let Some(origin) = spec.follower
            && let Some(Acknowledgement { offset: fetch_offset, advance }) = acknowledged
        {
            let Follower { broker: follower, epoch: broker_epoch } = origin.follower;
            state.observer.emit(&Event::FollowerFetched { follower, broker_epoch, fetch_offset });
            state.complete_delayed_requests(advance);
            read.may_join_isr = state.replica.needs_expand_isr(follower);

            // The acknowledgement may have moved these offsets past those in `bounds`.
            read.offsets.high_watermark = state.replica.high_watermark();
            read.offsets.last_stable_offset = state.replica.last_stable_offset();
        } else if !is_replica
            && (spec.served_by != ServedBy::AnyReplica || state.replica.leader().is_ok())
        {
            let up_to = bounds.up_to;
            let leader_epoch = bounds.leader_epoch;
            state.observer.emit(&Event::Served { from: spec.offset, up_to, leader_epoch });
        }

        let wants_records = spec.bytes_max > 0 || spec.first_batch != FirstBatch::Limited;
        if spec.offset < bounds.up_to && wants_records {
            read.records =
                Some(self.locate_records(&mut state, spec, spec.offset..bounds.up_to)?);

            // A read ends with its segment, except that the uncommitted batches may come from memory.
            if is_replica {
                let is_committed = spec.offset < bounds.high_watermark;
                let end = if is_committed { spec.offset.plus(1) } else { bounds.up_to };
                read.arrived_at = state.log.arrival_of(&(spec.offset..end));
            }
        }
        Ok(read)
    }

    /// Reads a located slice: inline if it is in the page cache, otherwise on the blocking pool.
    pub(crate) async fn read_slice(
        self: &Arc<Self>,
        slice: Slice,
        offset: Offset,
    ) -> Result<Bytes, ErrorCode> {
        match slice.read_cached() {
            Ok(Some(bytes)) => return Ok(bytes),
            Ok(None) => {}
            Err(error) => return Err(self.handle_read_error(&error, offset)),
        }
        let read = blocking::spawn(move || slice.read()).await;
        read.expect("reading a slice does not panic")
            .map_err(|error| self.handle_read_error(&error, offset))
    }

    /// Like [`Self::read_slice`], for a log that may have large batches. Such a batch waits for
    /// `memory`, and holds it until the result is dropped.
    pub(crate) async fn read_slice_in_turn(
        &self,
        slice: &Slice,
        offset: Offset,
        memory: &LargeBatchMemory,
    ) -> Result<Bytes, ErrorCode> {
        let mut turn = BatchTurn::default();
        loop {
            let slice = slice.clone().with_first_batch(FirstBatch::UpTo(turn.batch_bytes_max()));
            let fetched = match slice.fetch_cached().transpose() {
                Some(fetched) => fetched,
                None => {
                    let fetching = blocking::spawn(move || slice.fetch());
                    fetching.await.expect("reading a slice does not panic")
                }
            };

            match fetched.map_err(|error| self.handle_read_error(&error, offset))? {
                Fetched::Bytes(batches) => return Ok(turn.attach_to(batches)),
                Fetched::TooLarge(batch_bytes) => memory.take_turn(&mut turn, batch_bytes).await,
                Fetched::File(_) => {
                    unreachable!("only a fetch allows batches to stay in their file")
                }
            }
        }
    }

    /// Maps a read error to an error code. Retention may delete a segment between locating and
    /// reading it, which is OFFSET_OUT_OF_RANGE and not a storage failure.
    pub(crate) fn handle_read_error(&self, error: &storage::Error, offset: Offset) -> ErrorCode {
        let mut state = self.state();
        if error.is_not_found() && offset < state.log.log_start_offset() {
            return ErrorCode::OffsetOutOfRange;
        }
        state.handle_storage_error(error)
    }

    /// The offsets that a consumer can read, if this broker is the leader in `leader_epoch`.
    pub fn readable_offsets(
        &self,
        leader_epoch: LeaderEpoch,
        isolation: FetchIsolation,
    ) -> Result<Range<Offset>, ErrorCode> {
        let state = self.state();
        state.replica.leader()?;
        let bounds = state.replica.read_bounds(isolation);
        match bounds.leader_epoch == leader_epoch {
            true => Ok(bounds.log_start_offset..bounds.up_to),
            false => Err(ErrorCode::NotLeaderOrFollower),
        }
    }

    /// Reads whole batches for the leader's own use: at least one, if there is any. An offset outside of the log gives none.
    /// A large first batch waits for its turn, and keeps it until the result is dropped.
    pub async fn read_batches(
        self: &Arc<Self>,
        leader_epoch: LeaderEpoch,
        offset: Offset,
        bytes_max: usize,
        isolation: FetchIsolation,
    ) -> Result<OwnBatches, ErrorCode> {
        let mut turn = BatchTurn::default();
        loop {
            let first_batch = FirstBatch::UpTo(turn.batch_bytes_max());
            let spec = own_read(leader_epoch, offset, bytes_max, first_batch, isolation);
            match self.read_own(&spec, true).await? {
                OwnRead::Batches(bytes, aborted) => return Ok((turn.attach_to(bytes), aborted)),
                OwnRead::TooLarge(batch_bytes) => {
                    self.log_dir.large_batches.reads.take_turn(&mut turn, batch_bytes).await;
                }
                OwnRead::Pending(_) => unreachable!("the read waits for the store"),
            }
        }
    }

    /// Like [`Self::read_batches`], but it only starts the downloads from the object store, and reads no first
    /// batch above both size limits.
    pub async fn try_read_batches(
        self: &Arc<Self>,
        leader_epoch: LeaderEpoch,
        offset: Offset,
        bytes_max: usize,
        first_bytes_max: usize,
        isolation: FetchIsolation,
    ) -> Result<OwnRead, ErrorCode> {
        let first_batch = FirstBatch::UpTo(first_bytes_max);
        let spec = own_read(leader_epoch, offset, bytes_max, first_batch, isolation);
        self.read_own(&spec, false).await
    }

    async fn read_own(
        self: &Arc<Self>,
        spec: &ReadSpec,
        waits_for_store: bool,
    ) -> Result<OwnRead, ErrorCode> {
        let records = match self.read(spec).map(|read| read.records) {
            Ok(Some(LocatedRecords::Remote(read))) if !waits_for_store => {
                match self.try_read_remote(&read)? {
                    Ok(records) => Ok(records),
                    Err(pending) => return Ok(OwnRead::Pending(pending)),
                }
            }
            Ok(Some(located)) => self.read_records(located).await,
            other => other.map(|_| Records::default()),
        };
        match records {
            Ok(Records { batches: StoredBatches::Buffer(bytes), aborted }) => {
                Ok(OwnRead::Batches(bytes, aborted))
            }
            Ok(Records { batches: StoredBatches::TooLarge(bytes), .. }) => {
                Ok(OwnRead::TooLarge(bytes))
            }
            Ok(_) => unreachable!("a read without shortcuts returns a buffer"),
            Err(ErrorCode::OffsetOutOfRange) => Ok(OwnRead::Batches(Bytes::new(), Vec::new())),
            Err(error) => Err(error),
        }
    }

    /// The local log's start offset, if this broker is the leader.
    pub fn leader_log_start_offset(&self) -> Option<Offset> {
        let state = self.state();
        state.replica.leader().ok().map(|_| state.replica.log().log_start_offset)
    }

    /// See [`storage::Log::retention_change`].
    pub fn retention_change(&self) -> RetentionChange {
        self.state().log.retention_change()
    }

    /// See [`storage::Log::trashed_offsets`].
    pub fn trashed_offsets(&self) -> Range<Offset> {
        self.state().log.trashed_offsets()
    }

    /// As a leader: whether a follower is in the committed ISR.
    pub fn is_follower_in_isr(&self, follower: BrokerId) -> bool {
        self.state().replica.leader().is_ok_and(|leader| leader.isr().contains(&follower))
    }

    /// As a leader: whether the high watermark waits for a follower, or is about to.
    pub fn is_follower_in_sync(&self, follower: BrokerId) -> bool {
        let state = self.state();
        let high_watermark = state.replica.high_watermark();
        state.replica.leader().is_ok_and(|leader| leader.is_in_sync(follower, high_watermark))
    }

    /// As a leader: the follower that a consumer at `offset` should read from, among those for which
    /// `is_eligible` holds (KIP-392).
    pub fn preferred_read_replica(
        &self,
        offset: Offset,
        is_eligible: impl Fn(BrokerId) -> bool,
    ) -> Option<BrokerId> {
        self.state().replica.leader().ok()?.preferred_read_replica(offset, is_eligible)
    }

    /// The low watermark: the smallest log start offset among the replicas on active brokers
    /// (KIP-107).
    pub fn low_watermark(&self) -> Result<Offset, ErrorCode> {
        self.state().replica.low_watermark()
    }

    /// Registers a watch after a read that found no records up to `seen_end`. Returns false if the
    /// session must read the partition again: it has changed since, or the reader is a follower outside
    /// the ISR, whose every fetch may let it join.
    pub fn watch(
        &self,
        watch: &PartitionWatch,
        reader: Reader,
        requested: &FetchPartition,
        (seen_end, seen): (Offset, CachedOffsets),
    ) -> bool {
        let mut state = self.state();
        let bounds = state.replica.read_bounds(reader.isolation);
        let is_unchanged = (bounds.up_to, CachedOffsets::of(&bounds)) == (seen_end, seen)
            && state.replica.check_leader_epoch(requested.current_leader_epoch).is_ok()
            && state.replica.admit(Operation::Read(reader.served_by)).is_ok();
        if !is_unchanged {
            return false;
        }
        if let Some(follower) = reader.follower {
            if !state.replica.is_follower_idle(follower.broker) {
                return false;
            }
            // This also removes the follower's earlier watch.
            state.record_idle_fetches();
            state.idle_followers.push(follower, watch);
        }
        state.fetch_waiters(reader.isolation).watch(watch);
        true
    }

    /// Registers a waiting fetch. Returns true instead if the fetch should read again now, because
    /// the readable end is no longer `seen_end` or this replica no longer serves it.
    ///
    /// A follower is also notified of a high watermark above `known_high_watermark`.
    pub fn register_waiter(
        &self,
        waiter: &Arc<FetchWaiter>,
        isolation: FetchIsolation,
        served_by: ServedBy,
        seen_end: Offset,
        known_high_watermark: Offset,
    ) -> bool {
        let mut state = self.state();
        let bounds = state.replica.read_bounds(isolation);
        if bounds.up_to != seen_end || state.replica.admit(Operation::Read(served_by)).is_err() {
            return true;
        }
        let is_replica = isolation == FetchIsolation::LogEnd;
        if is_replica && bounds.high_watermark > known_high_watermark {
            waiter.notify_high_watermark();
        }
        state.fetch_waiters(isolation).register(waiter);
        false
    }
}

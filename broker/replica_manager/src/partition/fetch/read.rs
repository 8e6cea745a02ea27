//! Reads from a partition for Fetch: its checks, its offsets, and the location of its records.

use std::{ops::Range, sync::Arc};

use base::runtime::{blocking, observer::Event};
use bytes::Bytes;
use protocol::{BrokerId, ErrorCode, LeaderEpoch, Offset, bug};
use replica::{ReadUpTo, Role};
use storage::Slice;
use tiering::{FollowerLog, FollowerStart};

use crate::partition::{
    FetchOrigin, FetchWaiter, LocatedRecords, Partition, PartitionState, ReadShortcuts,
};
use crate::{fetch_session::CachedOffsets, served_by::ServedBy};

impl ServedBy {
    /// Errors: NOT_LEADER_OR_FOLLOWER, KAFKA_STORAGE_ERROR.
    pub(crate) fn check(self, state: &PartitionState) -> Result<(), ErrorCode> {
        match (state.replica.leader(), self) {
            (Err(ErrorCode::NotLeaderOrFollower), Self::AnyReplica) if state.is_in_use() => Ok(()),
            (_, Self::InSyncReplica) if is_in_sync_follower(state) => Ok(()),
            (leader, _) => leader.map(drop),
        }
    }
}

/// Whether the replica follows a leader as a member of the ISR. Any other follower may be far
/// behind, or hold records that an unclean election has lost, so its consumers go to the leader.
fn is_in_sync_follower(state: &PartitionState) -> bool {
    let local = state.observer.replica_id.broker;
    matches!(state.replica.role(), Role::Follower { leader: Some(_) })
        && !state.log.is_truncating()
        && state.assignment.as_ref().is_some_and(|assignment| assignment.isr.contains(&local))
}

/// The offset up to which a fetch may read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FetchIsolation {
    /// The log end offset, for replicas.
    LogEnd,
    ReadUncommitted,
    ReadCommitted,
}

impl FetchIsolation {
    /// The isolation of a request. A negative replica id is a consumer; any other is a replica.
    pub fn for_request(replica: BrokerId, isolation_level: i8) -> Self {
        match (replica >= BrokerId(0), isolation_level) {
            (true, _) => Self::LogEnd,
            (false, 1) => Self::ReadCommitted,
            (false, _) => Self::ReadUncommitted,
        }
    }

    pub(crate) fn up_to(self) -> ReadUpTo {
        match self {
            Self::LogEnd => ReadUpTo::LogEnd,
            Self::ReadUncommitted => ReadUpTo::HighWatermark,
            Self::ReadCommitted => ReadUpTo::LastStableOffset,
        }
    }
}

/// The parameters of a read from one partition.
#[derive(Clone, Copy, Debug)]
pub struct ReadSpec {
    pub offset: Offset,
    pub bytes_max: usize,
    /// Whether the first batch is returned even if it exceeds `bytes_max`.
    pub min_one_batch: bool,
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
        Self { bytes_max: 0, min_one_batch: false, ..self }
    }
}

/// The located records, and the partition's offsets at the time of the read.
#[derive(Debug)]
pub struct LogReadInfo {
    pub offsets: CachedOffsets,
    pub readable_end: Offset,
    /// The diverging epoch and its end offset, if the fetcher's log diverges from this one
    /// (KIP-595).
    pub diverging: Option<(LeaderEpoch, Offset)>,
    /// Whether the follower may now join the ISR.
    pub may_join_isr: bool,
    /// For a follower: the log's [`storage::Log::tombstones_removed_before`], if it is above the fetch
    /// offset.
    pub tombstones_removed_before: Option<Offset>,
    pub records: Option<LocatedRecords>,
}

/// The epoch and its end offset at which the fetcher's log diverges from this one (KIP-595).
fn diverging_epoch(
    state: &PartitionState,
    spec: &ReadSpec,
) -> Result<Option<(LeaderEpoch, Offset)>, ErrorCode> {
    if spec.last_fetched_epoch < LeaderEpoch(0) {
        return Ok(None);
    }
    let (epoch, end) = match spec.isolation {
        FetchIsolation::LogEnd => state.epoch_end_offset(spec.last_fetched_epoch),
        _ => state.epoch_end_offset_for_client(spec.last_fetched_epoch)?,
    };
    if epoch < LeaderEpoch(0) {
        return Err(ErrorCode::OffsetOutOfRange);
    }
    Ok((epoch < spec.last_fetched_epoch || end < spec.offset).then_some((epoch, end)))
}

/// Checks that a follower of a tiered partition can continue from the local log.
///
/// Errors: OFFSET_MOVED_TO_TIERED_STORAGE; REPLICA_NOT_AVAILABLE until the leader knows where to send it.
fn check_follower_start(state: &PartitionState, spec: &ReadSpec) -> Result<(), ErrorCode> {
    let offsets = spec.log_start_offset..spec.offset;
    match state.follower_start(&FollowerLog { offsets, last_epoch: spec.last_fetched_epoch }) {
        FollowerStart::Continue => Ok(()),
        FollowerStart::Restart(_) => Err(ErrorCode::OffsetMovedToTieredStorage),
        FollowerStart::Wait => Err(ErrorCode::ReplicaNotAvailable),
    }
}

impl Partition {
    /// Locates records and takes all offsets under one lock. [`Partition::read_records`] reads the
    /// bytes.
    pub fn read(self: &Arc<Self>, spec: &ReadSpec) -> Result<LogReadInfo, ErrorCode> {
        let mut state = self.state();
        let is_replica = spec.isolation == FetchIsolation::LogEnd;
        let checks_epochs = !(is_replica && bug!(FetchSkipsEpochCheck));
        if checks_epochs {
            state.replica.check_leader_epoch(spec.current_leader_epoch)?;
        }
        spec.served_by.check(&state)?;
        if is_replica {
            check_follower_start(&state, spec)?;
        }
        let mut bounds = state.read_bounds(spec.isolation);
        let is_follower_read =
            spec.served_by == ServedBy::InSyncReplica && state.replica.leader().is_err();
        if is_follower_read {
            bounds.check_on_follower(spec.offset, state.leader_high_watermark)?;
            if bug!(FollowerServesBeyondHighWatermark) {
                bounds.up_to = bounds.log_end_offset;
            }
        }
        let mut read = LogReadInfo {
            offsets: CachedOffsets::of(&bounds),
            readable_end: bounds.up_to,
            diverging: None,
            may_join_isr: false,
            tombstones_removed_before: Some(state.log.tombstones_removed_before())
                .filter(|offset| spec.follower.is_some() && *offset > spec.offset),
            records: None,
        };
        // Only the leader can report a divergence: a follower does not know the epochs without records.
        if checks_epochs && !is_follower_read {
            read.diverging = diverging_epoch(&state, spec)?;
        }
        if let Some((_, end)) = read.diverging {
            spec.follower.iter().for_each(|it| state.follower_diverged(*it, end, spec.offset));
            return Ok(read);
        }
        bounds.check(spec.offset)?;
        if let Some(origin) =
            spec.follower.filter(|it| !state.may_precede_truncation(*it, spec.offset))
        {
            Self::count_follower_fetch(&mut state, spec, origin, &mut read)?;
            if read.diverging.is_some() {
                return Ok(read);
            }
        } else if is_follower_read || (!is_replica && state.replica.leader().is_ok()) {
            let (up_to, leader_epoch) = (bounds.up_to, bounds.leader_epoch);
            state.observer.emit(&Event::Served { from: spec.offset, up_to, leader_epoch });
        }
        if spec.offset < bounds.up_to && (spec.bytes_max > 0 || spec.min_one_batch) {
            read.records =
                Some(self.locate_records(&mut state, spec, spec.offset..bounds.up_to)?);
        }
        Ok(read)
    }

    /// Takes a follower's fetch offset as its log end, unless its first fetch shows that it diverges.
    fn count_follower_fetch(
        state: &mut PartitionState,
        spec: &ReadSpec,
        origin: FetchOrigin,
        read: &mut LogReadInfo,
    ) -> Result<(), ErrorCode> {
        let (broker, log) = (origin.follower.broker, spec.log_start_offset..spec.offset);
        // An empty log of a tiered partition may start at the tiered offset, above this one's start.
        let is_tiered_start = state.tier.is_some() && log.is_empty();
        if !state.electable.contains(&broker)
            && !is_tiered_start
            && let Some(end) = state.replica.check_first_fetch(broker, log)?
        {
            read.diverging = Some((spec.last_fetched_epoch, end));
            return Ok(());
        }
        // Count the fetch offset only now that the follower's log is known not to diverge
        // (KAFKA-8400).
        read.may_join_isr = Self::update_follower_fetch_state(state, origin, spec.offset)?;
        state.replica.update_follower_log_start_offset(broker, spec.log_start_offset);
        read.offsets.high_watermark = state.replica.high_watermark();
        read.offsets.last_stable_offset = state.replica.last_stable_offset();
        Ok(())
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

    /// Maps a read error to an error code. Retention may delete a segment between locating and
    /// reading it, which is OFFSET_OUT_OF_RANGE and not a storage failure.
    pub(crate) fn handle_read_error(&self, error: &storage::Error, offset: Offset) -> ErrorCode {
        let mut state = self.state();
        if error.is_not_found() && offset < state.log.log_start_offset() {
            return ErrorCode::OffsetOutOfRange;
        }
        self.handle_storage_error(&mut state, error)
    }

    /// The offsets that a consumer can read, if this broker is the leader in `leader_epoch`.
    pub fn readable_offsets(
        &self,
        leader_epoch: LeaderEpoch,
        isolation: FetchIsolation,
    ) -> Result<Range<Offset>, ErrorCode> {
        let state = self.state();
        state.replica.leader()?;
        let bounds = state.read_bounds(isolation);
        match bounds.leader_epoch == leader_epoch {
            true => Ok(bounds.log_start_offset..bounds.up_to),
            false => Err(ErrorCode::NotLeaderOrFollower),
        }
    }

    /// The local log's start offset, if this broker is the leader.
    pub fn leader_log_start_offset(&self) -> Option<Offset> {
        let state = self.state();
        state.replica.leader().ok().map(|_| state.replica.log().log_start_offset)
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
        self.state().low_watermark()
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
        let bounds = state.replica.read_bounds(isolation.up_to());
        if bounds.up_to != seen_end || served_by.check(&state).is_err() {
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

//! Reads from a partition: records for Fetch, and offsets for ListOffsets.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use protocol::{BrokerId, ErrorCode, LeaderEpoch, Offset, Timestamp, bug};
use replica::{ReadUpTo, Role};
use storage::Slice;
use tokio::time::{Instant, sleep};

use super::{FetchOrigin, FetchWaiter, LocatedRecords, Partition, PartitionState, ReadShortcuts};
use crate::{
    replica_manager::{fetch_session::CachedOffsets, served_by::ServedBy},
    runtime::{blocking, observer::Event},
};

/// The interval at which ListOffsets checks whether the record that it found is committed yet.
const COMMIT_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The longest that one ListOffsets request waits for that commit, over all its partitions.
const COMMIT_WAIT_MAX: Duration = Duration::from_millis(200);

impl ServedBy {
    /// Errors: NOT_LEADER_OR_FOLLOWER, KAFKA_STORAGE_ERROR.
    pub(super) fn check(self, state: &PartitionState) -> Result<(), ErrorCode> {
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
pub(crate) enum FetchIsolation {
    /// The log end offset, for replicas.
    LogEnd,
    ReadUncommitted,
    ReadCommitted,
}

impl FetchIsolation {
    /// The isolation of a request. A negative replica id is a consumer; any other is a replica.
    pub(crate) fn for_request(replica: BrokerId, isolation_level: i8) -> Self {
        match (replica >= BrokerId(0), isolation_level) {
            (true, _) => Self::LogEnd,
            (false, 1) => Self::ReadCommitted,
            (false, _) => Self::ReadUncommitted,
        }
    }

    pub(super) fn up_to(self) -> ReadUpTo {
        match self {
            Self::LogEnd => ReadUpTo::LogEnd,
            Self::ReadUncommitted => ReadUpTo::HighWatermark,
            Self::ReadCommitted => ReadUpTo::LastStableOffset,
        }
    }
}

/// The parameters of a read from one partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadSpec {
    pub(crate) offset: Offset,
    pub(crate) bytes_max: usize,
    /// Whether the first batch is returned even if it exceeds `bytes_max`.
    pub(crate) min_one_batch: bool,
    pub(crate) isolation: FetchIsolation,
    pub(crate) served_by: ServedBy,
    /// The follower that sent the fetch, whose fetch offset acknowledges the records before it.
    pub(crate) follower: Option<FetchOrigin>,
    /// The follower's log start offset.
    pub(crate) log_start_offset: Offset,
    pub(crate) current_leader_epoch: LeaderEpoch,
    pub(crate) last_fetched_epoch: LeaderEpoch,
    pub(crate) shortcuts: ReadShortcuts,
}

impl ReadSpec {
    /// The same read for the offsets alone.
    pub(crate) fn without_records(self) -> Self {
        Self { bytes_max: 0, min_one_batch: false, ..self }
    }
}

/// The located records, and the partition's offsets at the time of the read.
#[derive(Debug)]
pub(crate) struct LogReadInfo {
    pub(crate) offsets: CachedOffsets,
    pub(crate) readable_end: Offset,
    /// The diverging epoch and its end offset, if the fetcher's log diverges from this one
    /// (KIP-595).
    pub(crate) diverging: Option<(LeaderEpoch, Offset)>,
    /// Whether the follower may now join the ISR.
    pub(crate) may_join_isr: bool,
    /// For a follower: the log's [`storage::Log::tombstones_removed_before`], if it is above the fetch
    /// offset.
    pub(crate) tombstones_removed_before: Option<Offset>,
    pub(crate) records: Option<LocatedRecords>,
}

/// The offset that a ListOffsets request looks up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OffsetSpec {
    Latest,
    Earliest,
    MaxTimestamp,
    /// The first record at or after this timestamp.
    Time(Timestamp),
    /// An offset in tiered storage, which is not supported. The lookup finds nothing.
    Tiered,
}

impl OffsetSpec {
    /// Decodes the timestamp field of a ListOffsets request. Its special values depend on the
    /// version.
    pub(crate) fn from_request(timestamp: Timestamp, version: i16) -> Result<Self, ErrorCode> {
        match (timestamp.0, version) {
            (-1, _) => Ok(Self::Latest),
            (-2, _) | (-4, 8..) => Ok(Self::Earliest),
            (-3, 7..) => Ok(Self::MaxTimestamp),
            (-5, 9..) | (-6, 11..) => Ok(Self::Tiered),
            (0.., _) => Ok(Self::Time(timestamp)),
            _ => Err(ErrorCode::UnsupportedVersion),
        }
    }
}

/// The result of a ListOffsets lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimestampAndOffset {
    pub(crate) timestamp: Timestamp,
    pub(crate) offset: Offset,
    pub(crate) leader_epoch: LeaderEpoch,
}

impl Partition {
    /// Locates records and takes all offsets under one lock. [`Partition::read_records`] reads the
    /// bytes.
    pub(crate) fn read(self: &Arc<Self>, spec: &ReadSpec) -> Result<LogReadInfo, ErrorCode> {
        let mut state = self.state();
        let is_replica = spec.isolation == FetchIsolation::LogEnd;
        let checks_epochs = !(is_replica && bug!(FetchSkipsEpochCheck));
        if checks_epochs {
            state.replica.check_leader_epoch(spec.current_leader_epoch)?;
        }
        spec.served_by.check(&state)?;
        let mut bounds = state.replica.read_bounds(spec.isolation.up_to());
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
        if spec.last_fetched_epoch >= LeaderEpoch(0) && checks_epochs && !is_follower_read {
            let (epoch, end) = state.epoch_end_offset(spec.last_fetched_epoch);
            if epoch < LeaderEpoch(0) {
                return Err(ErrorCode::OffsetOutOfRange);
            }
            if epoch < spec.last_fetched_epoch || end < spec.offset {
                read.diverging = Some((epoch, end));
                return Ok(read);
            }
        }
        bounds.check(spec.offset)?;
        if let Some(origin) = spec.follower {
            let (broker, log) = (origin.follower.broker, spec.log_start_offset..spec.offset);
            if !state.electable.contains(&broker)
                && let Some(end) = state.replica.check_first_fetch(broker, log)?
            {
                read.diverging = Some((spec.last_fetched_epoch, end));
                return Ok(read);
            }
            // Count the fetch offset only now that the follower's log is known not to diverge
            // (KAFKA-8400).
            read.may_join_isr = Self::update_follower_fetch_state(&mut state, origin, spec.offset)?;
            state
                .replica
                .update_follower_log_start_offset(origin.follower.broker, spec.log_start_offset);
            read.offsets.high_watermark = state.replica.high_watermark();
            read.offsets.last_stable_offset = state.replica.last_stable_offset();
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

    /// Reads a located slice: inline if it is in the page cache, otherwise on the blocking pool.
    pub(super) async fn read_slice(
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
    pub(super) fn handle_read_error(&self, error: &storage::Error, offset: Offset) -> ErrorCode {
        let mut state = self.state();
        if error.is_not_found() && offset < state.log.log_start_offset() {
            return ErrorCode::OffsetOutOfRange;
        }
        self.handle_storage_error(&mut state, error)
    }

    /// The log start offset, if this broker is the leader.
    pub(crate) fn leader_log_start_offset(&self) -> Option<Offset> {
        let state = self.state();
        state.replica.leader().ok().map(|_| state.replica.log().log_start_offset)
    }

    /// As a leader: whether a follower is in the committed ISR.
    pub(crate) fn is_follower_in_isr(&self, follower: BrokerId) -> bool {
        self.state().replica.leader().is_ok_and(|leader| leader.isr().contains(&follower))
    }

    /// As a leader: whether the high watermark waits for a follower, or is about to.
    pub(crate) fn is_follower_in_sync(&self, follower: BrokerId) -> bool {
        let state = self.state();
        let high_watermark = state.replica.high_watermark();
        state.replica.leader().is_ok_and(|leader| leader.is_in_sync(follower, high_watermark))
    }

    /// As a leader: the follower that a consumer at `offset` should read from, among those for which
    /// `is_eligible` holds (KIP-392).
    pub(crate) fn preferred_read_replica(
        &self,
        offset: Offset,
        is_eligible: impl Fn(BrokerId) -> bool,
    ) -> Option<BrokerId> {
        self.state().replica.leader().ok()?.preferred_read_replica(offset, is_eligible)
    }

    /// The low watermark: the smallest log start offset among the replicas on active brokers
    /// (KIP-107).
    pub(crate) fn low_watermark(&self) -> Result<Offset, ErrorCode> {
        self.state().replica.low_watermark()
    }

    /// Registers a waiting fetch. Returns true instead if the fetch should read again now, because
    /// the readable end is no longer `seen_end` or this replica no longer serves it.
    ///
    /// A follower is also notified of a high watermark above `known_high_watermark`.
    pub(crate) fn register_waiter(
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

    /// Waits briefly until a record found in leader epoch `found_in` is readable, and returns
    /// whether it is. The record with the maximum timestamp is often the last one, and about to be
    /// committed. The wait is counted from `received_at`, when the request arrived.
    async fn wait_until_readable(
        &self,
        offset: Offset,
        isolation: FetchIsolation,
        served_by: ServedBy,
        found_in: LeaderEpoch,
        received_at: Instant,
    ) -> Result<bool, ErrorCode> {
        loop {
            {
                let state = self.state();
                served_by.check(&state)?;
                let bounds = state.replica.read_bounds(isolation.up_to());
                // After a leader change, the offset may hold a different record.
                if bounds.leader_epoch != found_in {
                    return Err(ErrorCode::NotLeaderOrFollower);
                }
                if bounds.up_to > offset {
                    return Ok(true);
                }
                // The record is committed, but an open transaction hides it, maybe for minutes.
                if bounds.high_watermark > offset {
                    return Ok(false);
                }
            }
            if received_at.elapsed() >= COMMIT_WAIT_MAX {
                return Ok(false);
            }
            sleep(COMMIT_POLL_INTERVAL).await;
        }
    }

    /// Looks up an offset for ListOffsets.
    pub(crate) async fn find_offset(
        self: &Arc<Self>,
        spec: OffsetSpec,
        isolation: FetchIsolation,
        served_by: ServedBy,
        current_leader_epoch: LeaderEpoch,
        received_at: Instant,
    ) -> Result<Option<TimestampAndOffset>, ErrorCode> {
        loop {
            let (bounds, is_behind, search) = {
                let state = self.state();
                state.replica.check_leader_epoch(current_leader_epoch)?;
                served_by.check(&state)?;
                let bounds = state.replica.read_bounds(isolation.up_to());
                let untimed = |offset, leader_epoch| {
                    Some(TimestampAndOffset { timestamp: Timestamp(-1), offset, leader_epoch })
                };
                // Until a new leader's high watermark reaches the start of its epoch, it may be
                // below an offset that the previous leader returned (KIP-207).
                let leader = state.replica.leader();
                let is_behind = isolation != FetchIsolation::LogEnd
                    && leader
                        .is_ok_and(|leader| bounds.high_watermark < leader.epoch_start_offset());
                let search = match spec {
                    OffsetSpec::Latest if is_behind => return Err(ErrorCode::OffsetNotAvailable),
                    OffsetSpec::Latest => return Ok(untimed(bounds.up_to, bounds.leader_epoch)),
                    OffsetSpec::Earliest => {
                        let start = bounds.log_start_offset;
                        let epoch =
                            state.log.epoch_for_offset(start).unwrap_or(bounds.leader_epoch);
                        return Ok(untimed(start, epoch));
                    }
                    OffsetSpec::Tiered => return Ok(None),
                    OffsetSpec::MaxTimestamp => state.log.find_max_timestamp(),
                    OffsetSpec::Time(timestamp) => state.log.find_timestamp(timestamp),
                };
                (bounds, is_behind, search)
            };
            // Finding the record reads and decompresses batches.
            let found = {
                let _permit = self.log_dir.timestamp_lookup_permit().await;
                blocking::spawn(move || search.run()).await
            };
            match found.expect("a timestamp lookup does not panic") {
                Ok(found) => {
                    let is_readable = match &found {
                        Some(found) => {
                            let epoch = bounds.leader_epoch;
                            self.wait_until_readable(
                                found.offset,
                                isolation,
                                served_by,
                                epoch,
                                received_at,
                            )
                            .await?
                        }
                        None => false,
                    };
                    if !is_readable && is_behind {
                        return Err(ErrorCode::OffsetNotAvailable);
                    }
                    return Ok(found.filter(|_| is_readable).map(|found| TimestampAndOffset {
                        timestamp: found.timestamp,
                        offset: found.offset,
                        leader_epoch: found.leader_epoch.unwrap_or(LeaderEpoch(-1)),
                    }));
                }
                Err(error) => match self.handle_read_error(&error, bounds.log_start_offset) {
                    // Retention deleted the segment during the lookup. Search the remaining log.
                    ErrorCode::OffsetOutOfRange => {}
                    error => return Err(error),
                },
            }
        }
    }
}

//! The lookups of ListOffsets: the earliest and the latest offset, and the offset for a timestamp.

use std::{sync::Arc, time::Duration};

use base::runtime::blocking;
use protocol::{ErrorCode, LeaderEpoch, Offset, Timestamp};
use tokio::time::{Instant, sleep};

use crate::partition::{FetchIsolation, Partition};
use crate::served_by::ServedBy;

/// The interval at which ListOffsets checks whether the record that it found is committed yet.
const COMMIT_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The longest that one ListOffsets request waits for that commit, over all its partitions.
const COMMIT_WAIT_MAX: Duration = Duration::from_millis(200);

/// The offset that a ListOffsets request looks up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetSpec {
    Latest,
    Earliest,
    MaxTimestamp,
    /// The first record at or after this timestamp.
    Time(Timestamp),
    /// The first offset that the leader has on its disk.
    EarliestLocal,
    /// The last offset in the bucket.
    LatestTiered,
    /// The first offset that is not in the bucket yet.
    EarliestPendingUpload,
}

impl OffsetSpec {
    /// Decodes the timestamp field of a ListOffsets request. Its special values depend on the
    /// version.
    pub fn from_request(timestamp: Timestamp, version: i16) -> Result<Self, ErrorCode> {
        match (timestamp.0, version) {
            (-1, _) => Ok(Self::Latest),
            (-2, _) => Ok(Self::Earliest),
            (-3, 7..) => Ok(Self::MaxTimestamp),
            (-4, 8..) => Ok(Self::EarliestLocal),
            (-5, 9..) => Ok(Self::LatestTiered),
            (-6, 11..) => Ok(Self::EarliestPendingUpload),
            (0.., _) => Ok(Self::Time(timestamp)),
            _ => Err(ErrorCode::UnsupportedVersion),
        }
    }
}

/// The result of a ListOffsets lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimestampAndOffset {
    pub timestamp: Timestamp,
    pub offset: Offset,
    pub leader_epoch: LeaderEpoch,
}

impl Partition {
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

    /// Looks up an offset for ListOffsets. `remote_timeout` replaces `remote.list.offsets.request.timeout.ms`.
    pub async fn find_offset(
        self: &Arc<Self>,
        spec: OffsetSpec,
        isolation: FetchIsolation,
        served_by: ServedBy,
        current_leader_epoch: LeaderEpoch,
        received_at: Instant,
        remote_timeout: Option<Duration>,
    ) -> Result<Option<TimestampAndOffset>, ErrorCode> {
        loop {
            let (bounds, is_behind, search, remote) = {
                let state = self.state();
                state.replica.check_leader_epoch(current_leader_epoch)?;
                served_by.check(&state)?;
                let bounds = state.replica.read_bounds(isolation.up_to());
                // Until a new leader's high watermark reaches the start of its epoch, it may be
                // below an offset that the previous leader returned (KIP-207).
                let leader = state.replica.leader();
                let is_behind = isolation != FetchIsolation::LogEnd
                    && leader
                        .is_ok_and(|leader| bounds.high_watermark < leader.epoch_start_offset());
                let search = match spec {
                    OffsetSpec::Latest if is_behind => return Err(ErrorCode::OffsetNotAvailable),
                    OffsetSpec::Latest => {
                        let (offset, leader_epoch) = (bounds.up_to, bounds.leader_epoch);
                        return Ok(Some(TimestampAndOffset {
                            timestamp: Timestamp(-1),
                            offset,
                            leader_epoch,
                        }));
                    }
                    OffsetSpec::Earliest
                    | OffsetSpec::EarliestLocal
                    | OffsetSpec::LatestTiered
                    | OffsetSpec::EarliestPendingUpload => return state.tier_boundary(spec),
                    OffsetSpec::MaxTimestamp => state.log.find_max_timestamp(),
                    OffsetSpec::Time(timestamp) => state.log.find_timestamp(timestamp),
                };
                (bounds, is_behind, search, state.remote_search()?)
            };
            // Finding the record reads and decompresses batches.
            let found = {
                let _permit = self.log_dir.timestamp_lookup_permit().await;
                blocking::spawn(move || search.run()).await
            };
            match found.expect("a timestamp lookup does not panic") {
                Ok(mut found) => {
                    if let Some(remote) = &remote {
                        found = Box::pin(self.search_remote(
                            remote,
                            spec,
                            found,
                            received_at,
                            remote_timeout,
                        ))
                        .await?;
                    }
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

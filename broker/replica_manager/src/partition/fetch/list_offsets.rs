//! The lookups of ListOffsets: the earliest and the latest offset, and the offset for a timestamp.

use std::{mem::take, sync::Arc, time::Duration};

use base::{network::BatchTurn, runtime::blocking};
use protocol::{ErrorCode, LeaderEpoch, Offset};
use replica::{OffsetSpec, Operation, ServedBy, TimestampAndOffset};
use storage::{SearchOutcome, TimestampOffset, TimestampSearch};
use tokio::time::{Instant, sleep};

use crate::partition::{FetchIsolation, Partition};

/// The interval at which ListOffsets checks whether the record that it found is committed yet.
const COMMIT_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The longest that one ListOffsets request waits for that commit, over all its partitions.
const COMMIT_WAIT_MAX: Duration = Duration::from_millis(200);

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
                state.replica.admit(Operation::Read(served_by))?;
                let bounds = state.replica.read_bounds(isolation);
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

    /// Runs a search on the blocking pool, since it reads and decompresses batches.
    async fn search_local(
        &self,
        search: TimestampSearch,
        turn: BatchTurn,
    ) -> Result<SearchOutcome, storage::Error> {
        let permit = self.log_dir.timestamp_lookup_permit().await;
        let searching = blocking::spawn(move || {
            // The search outlives a connection that closes, and so must its permit and its turn.
            let outcome = search.run_up_to(turn.batch_bytes_max());
            drop((permit, turn));
            outcome
        });
        searching.await.expect("a timestamp lookup does not panic")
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
        let mut turn = BatchTurn::default();
        loop {
            let (epoch, local_start, is_behind, search, remote) = {
                let state = self.state();
                let (replica, log) = (&state.replica, &state.log);
                replica.check_leader_epoch(current_leader_epoch)?;
                replica.admit(Operation::Read(served_by))?;
                if isolation != FetchIsolation::LogEnd {
                    replica.check_open_to_consumers()?;
                }

                let search = match spec {
                    OffsetSpec::MaxTimestamp => log.find_max_timestamp(),
                    OffsetSpec::Time(timestamp) => log.find_timestamp(timestamp),
                    _ => return replica.boundary(spec, isolation, log.epochs()),
                };
                let is_behind =
                    isolation != FetchIsolation::LogEnd && replica.is_high_watermark_behind();
                let remote = state.remote_search()?;
                (replica.leader_epoch(), log.log_start_offset(), is_behind, search, remote)
            };

            let outcome = self.search_local(search, take(&mut turn)).await;
            let mut found =
                match outcome.map_err(|error| self.handle_read_error(&error, local_start)) {
                    Ok(SearchOutcome::Finished(found)) => found,
                    // The wait holds no permit, so that it delays no lookup among ordinary batches.
                    Ok(SearchOutcome::TooLarge(batch_bytes)) => {
                        self.log_dir.large_batches.lookups.take_turn(&mut turn, batch_bytes).await;
                        continue;
                    }
                    // Retention deleted the segment during the lookup. Search the remaining log.
                    Err(ErrorCode::OffsetOutOfRange) => continue,
                    Err(error) => return Err(error),
                };

            if let Some(remote) = &remote {
                let search = self.search_remote(remote, spec, found, received_at, remote_timeout);
                found = Box::pin(search).await?;
            }
            if let Some(TimestampOffset { timestamp, offset, leader_epoch }) = found
                && self
                    .wait_until_readable(offset, isolation, served_by, epoch, received_at)
                    .await?
            {
                let leader_epoch = leader_epoch.unwrap_or(LeaderEpoch(-1));
                return Ok(Some(TimestampAndOffset { timestamp, offset, leader_epoch }));
            }
            return if is_behind { Err(ErrorCode::OffsetNotAvailable) } else { Ok(None) };
        }
    }
}

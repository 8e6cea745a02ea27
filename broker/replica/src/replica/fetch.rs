//! The checks of a fetch, in their order, and its effect on the leader's view of a follower.

use std::time::Duration;

use protocol::{BrokerEpoch, BrokerId, ErrorCode, LeaderEpoch, Offset, bug};
use storage::{EpochEnd, LeaderEpochCache};
use tiering::{FollowerLog, FollowerStart};

use super::{Advance, Operation, Replica};
use crate::{FetchIsolation, ReadBounds, ServedBy};

/// A follower's broker id and broker epoch, from its Fetch request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Follower {
    pub broker: BrokerId,
    pub epoch: BrokerEpoch,
}

/// The follower that sent a fetch, and when.
#[derive(Clone, Copy, Debug)]
pub struct FetchSender {
    pub follower: Follower,
    /// A time after which the request was certainly sent, if one is known.
    pub sent_after: Option<Duration>,
}

/// One partition of a Fetch request.
#[derive(Clone, Copy, Debug)]
pub struct Fetch {
    pub offset: Offset,
    /// The follower's log start offset, or -1.
    pub log_start_offset: Offset,
    pub current_leader_epoch: LeaderEpoch,
    pub last_fetched_epoch: LeaderEpoch,
    pub isolation: FetchIsolation,
    pub served_by: ServedBy,
}

/// The decision on a fetch.
#[derive(Clone, Copy, Debug)]
pub struct Served {
    pub bounds: ReadBounds,
    /// The epoch and its end offset at which the fetcher's log diverges (KIP-595). It then gets no
    /// records.
    pub diverging: Option<EpochEnd>,
    /// Present if the fetch counts as a follower's acknowledgement.
    pub acknowledged: Option<Acknowledgement>,
}

/// The effect of a follower's fetch on the leader.
#[derive(Clone, Copy, Debug)]
pub struct Acknowledgement {
    /// The offset that now counts as the follower's log end.
    pub offset: Offset,
    /// The advance that this caused.
    pub advance: Option<Advance>,
}

impl Replica {
    /// Checks a consumer's fetch. On a follower, `leader_high_watermark` comes from the leader's
    /// latest fetch response.
    pub fn serve_consumer(
        &self,
        fetch: &Fetch,
        epochs: &LeaderEpochCache,
        leader_high_watermark: Option<Offset>,
    ) -> Result<Served, ErrorCode> {
        self.check_leader_epoch(fetch.current_leader_epoch)?;
        self.admit(Operation::Read(fetch.served_by))?;
        self.check_open_to_consumers()?;
        if self.is_cut_off() {
            return Err(ErrorCode::NotLeaderOrFollower);
        }

        let is_follower_read = fetch.served_by == ServedBy::InSyncReplica && self.leader().is_err();
        if !is_follower_read {
            return self.serve(fetch, |epoch| self.epoch_end_offset_for_client(epoch, epochs));
        }

        // Only the leader can report a divergence: a follower doesn't know epochs without records.
        let mut bounds = self.read_bounds(fetch.isolation);
        bounds.check_on_follower(fetch.offset, leader_high_watermark)?;
        if bug!(FollowerServesBeyondHighWatermark) {
            bounds.up_to = bounds.log_end_offset;
        }
        Ok(Served { bounds, diverging: None, acknowledged: None })
    }

    /// Checks a replica's fetch. With a `sender`, the fetch offset acknowledges the records before
    /// it. `skips_tiered` is as for [`tiering::follower_start`].
    pub fn serve_follower(
        &mut self,
        fetch: &Fetch,
        sender: Option<FetchSender>,
        skips_tiered: bool,
        epochs: &LeaderEpochCache,
        now: Duration,
    ) -> Result<Served, ErrorCode> {
        let checks_epochs = !bug!(FetchSkipsEpochCheck);
        if checks_epochs {
            self.check_leader_epoch(fetch.current_leader_epoch)?;
        }
        self.admit(Operation::Read(fetch.served_by))?;

        // A follower copies only the local log, so it may have to restart after the remote log.
        let log = FollowerLog {
            offsets: fetch.log_start_offset..fetch.offset,
            last_epoch: fetch.last_fetched_epoch,
        };
        match self.follower_start(&log, skips_tiered) {
            FollowerStart::Continue => {}
            FollowerStart::Restart(_) => return Err(ErrorCode::OffsetMovedToTieredStorage),
            FollowerStart::Wait => return Err(ErrorCode::ReplicaNotAvailable),
        }

        let end_of = |epoch| {
            if checks_epochs {
                Ok(self.epoch_end_offset(epoch, epochs))
            } else {
                Ok(EpochEnd { epoch, end_offset: fetch.offset })
            }
        };
        let served = self.serve(fetch, end_of)?;
        let Some(FetchSender { follower, sent_after }) = sender else { return Ok(served) };
        let Follower { broker, epoch } = follower;

        // A diverging fetch acknowledges nothing. A mirror remembers the truncation, because a
        // delayed fetch from before it may no longer diverge, and must not count either.
        if let Some(diverging) = served.diverging {
            if let Some(mirror) = &mut self.mirror {
                mirror.follower_diverged(broker, diverging.end_offset, fetch.offset, now);
            }
            return Ok(served);
        }
        if let Some(mirror) = self.mirror()
            && mirror.may_precede_truncation(broker, fetch.offset, sent_after, now)
        {
            return Ok(served);
        }

        // Leader epochs cannot show a divergence between logs with no record in common. Exempt are
        // electable replicas, whose committed records match, and an empty log of a tiered
        // partition, which may start at the tiered offset, above this log's start.
        let is_tiered_start = self.tier.is_some() && log.offsets.is_empty();
        if !self.electable.contains(&broker)
            && !is_tiered_start
            && let Some(end_offset) = self.check_first_fetch(broker, log.offsets)?
        {
            let diverging = EpochEnd { epoch: log.last_epoch, end_offset };
            return Ok(Served { diverging: Some(diverging), ..served });
        }

        // The fetch offset counts only now that the log is known not to diverge (KAFKA-8400).
        let offset = self.producers.acknowledged_offset(fetch.offset, self.high_watermark);
        let advance = self.follower_fetched(broker, epoch, offset, now)?;
        if let Some(sent_after) = sent_after {
            self.follower_confirmed(broker, sent_after);
        }
        self.update_follower_log_start_offset(broker, fetch.log_start_offset);

        Ok(Served { acknowledged: Some(Acknowledgement { offset, advance }), ..served })
    }

    /// Compares the fetcher's last epoch and its offset with this log.
    fn serve(
        &self,
        fetch: &Fetch,
        end_of: impl FnOnce(LeaderEpoch) -> Result<EpochEnd, ErrorCode>,
    ) -> Result<Served, ErrorCode> {
        let served = Served {
            bounds: self.read_bounds(fetch.isolation),
            diverging: None,
            acknowledged: None,
        };

        if fetch.last_fetched_epoch >= LeaderEpoch(0) {
            let end = end_of(fetch.last_fetched_epoch)?;
            // This log cannot determine where the fetcher's last epoch ends.
            if end.epoch < LeaderEpoch(0) {
                return Err(ErrorCode::OffsetOutOfRange);
            }

            // The fetcher has an epoch that this log lacks, or more records of it (KIP-595).
            if end.epoch < fetch.last_fetched_epoch || end.end_offset < fetch.offset {
                return Ok(Served { diverging: Some(end), ..served });
            }
        }

        served.bounds.check(fetch.offset)?;
        Ok(served)
    }

    /// As the leader: whether a follower with this log can fetch from the local log.
    pub fn follower_start(&self, follower: &FollowerLog, skips_tiered: bool) -> FollowerStart {
        let Some(tier) = self.tier() else { return FollowerStart::Continue };
        tiering::follower_start(follower, self.log.log_start_offset, tier.confirmed(), skips_tiered)
    }
}

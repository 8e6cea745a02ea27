//! A follower that cannot append, usually because its disk is full, reports the stall to its leader. The leader then
//! shrinks the ISR without waiting for `replica.lag.time.max.ms`.

use protocol::{LeaderEpoch, Offset};

use crate::partition::{Follower, Partition};

/// The position that a follower cannot get past.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stall {
    pub leader_epoch: LeaderEpoch,
    /// The follower's next fetch offset, as long as the stall lasts.
    pub offset: Offset,
}

impl Partition {
    /// As a follower: the stall after a fetch response of that leader epoch could not be applied.
    pub(crate) fn append_stall(&self, leader_epoch: LeaderEpoch) -> Stall {
        Stall { leader_epoch, offset: self.state().replica.acknowledged_end() }
    }

    /// As a follower: the stall, if the next fetch waits for a sync that found the disk full.
    pub(crate) fn sync_stall(&self) -> Option<Stall> {
        let state = self.state();
        (state.is_fetch_blocked_on_sync() && state.syncs.has_failed).then(|| Stall {
            leader_epoch: state.replica.leader_epoch(),
            offset: state.replica.acknowledged_end(),
        })
    }

    /// As a leader: records a follower's stall.
    pub fn follower_stalled(&self, follower: Follower, stall: Stall) {
        let mut state = self.state();
        let (Follower { broker, epoch }, Stall { leader_epoch, offset }) = (follower, stall);
        let advance = state.replica.follower_stalled(broker, epoch, leader_epoch, offset);
        // Only a read clears the stall.
        state.followers.mark_changed();
        state.complete_delayed_requests(advance);
    }
}

//! The position from which a follower fetches.

use super::*;

/// The follower's state when it sends a fetch. The response is valid only while the leader, epoch,
/// offset and truncation count still match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchPosition {
    /// The broker to fetch from.
    pub leader: BrokerId,
    /// The current leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// The fetch offset: this replica's log end offset, which acknowledges everything before it.
    pub offset: Offset,
    /// This replica's high watermark.
    pub high_watermark: Offset,
    /// The number of truncations so far. A response from before a truncation could repeat it.
    pub truncations: u64,
}

impl Replica {
    /// The position of a follower's next fetch. `None` without a leader, during a truncation, or if
    /// the log must be synced first because a fetch acknowledges records.
    #[must_use]
    pub fn fetch_position(&self) -> Option<FetchPosition> {
        let Role::Follower { leader: Some(leader) } = self.role else { return None };
        self.admit(Operation::Replicate).ok()?;

        let offset = self.log.log_end_offset;
        if self.acknowledged_end() < offset {
            return None;
        }

        Some(FetchPosition {
            leader,
            leader_epoch: self.leader_epoch,
            offset,
            high_watermark: self.high_watermark,
            truncations: self.truncations,
        })
    }
}

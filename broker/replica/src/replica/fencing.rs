//! Leader epoch fencing of requests and of fetch responses.

use super::*;

impl Replica {
    /// Checks a request's `current_leader_epoch` (KIP-320). -1 skips the check.
    ///
    /// # Errors
    /// FENCED_LEADER_EPOCH if the request's epoch is older than the replica's, UNKNOWN_LEADER_EPOCH
    /// if it is newer.
    pub fn check_leader_epoch(&self, current_leader_epoch: LeaderEpoch) -> Result<(), ErrorCode> {
        if current_leader_epoch < LeaderEpoch(0) || current_leader_epoch == self.leader_epoch {
            Ok(())
        } else if current_leader_epoch < self.leader_epoch {
            Err(ErrorCode::FencedLeaderEpoch)
        } else {
            Err(ErrorCode::UnknownLeaderEpoch)
        }
    }

    /// Whether the response to a fetch from `position` may still be applied. A leader election or a
    /// truncation since the request makes it stale (KAFKA-13266).
    #[must_use]
    pub fn can_apply_fetch_response(&self, position: &FetchPosition) -> bool {
        let Role::Follower { leader } = self.role else { return false };
        let is_same = leader == Some(position.leader)
            && self.leader_epoch == position.leader_epoch
            && self.truncations == position.truncations;

        self.admit(Operation::Replicate).is_ok()
            && (is_same || bug!(AppendStaleFetchResponse))
            && self.log.log_end_offset == position.offset
    }
}

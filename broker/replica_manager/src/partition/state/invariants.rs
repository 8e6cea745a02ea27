//! The relations between a partition's replica, its log and its waiting requests. They hold whenever
//! the state lock is free. Retries and repairs would otherwise hide a broken one.

use super::PartitionState;

impl PartitionState {
    /// # Panics
    /// If the state is inconsistent. That takes the replica offline.
    pub(in crate::partition) fn assert_invariants(&self) {
        if !self.replica.is_online() {
            // Only recovery can tell how much of a failed change the log has.
            debug_assert!(
                self.acks.first_waits().next().is_none(),
                "a produce waits while offline"
            );
            return;
        }
        assert_eq!(
            self.replica.log().log_end_offset,
            self.log.log_end_offset(),
            "the replica and its log end at different offsets"
        );
        if cfg!(debug_assertions) {
            self.log.assert_invariants();
            self.assert_offsets();
            self.assert_role();
        }
    }

    fn assert_offsets(&self) {
        let (replica, log) = (&self.replica, &self.log);
        assert_eq!(replica.log().log_start_offset, log.log_start_offset());
        assert!(replica.log().synced_end >= log.recovery_point(), "the replica has missed a sync");
        assert_eq!(
            (self.observed_high_watermark, self.observed_last_stable_offset),
            (replica.high_watermark(), replica.last_stable_offset()),
            "the waiting fetches have missed an advance"
        );
        // A configuration that came with a pending assignment takes effect with it.
        for wait in self.acks.first_waits().filter(|_| replica.pending().is_none()) {
            assert_eq!(replica.completion(wait), None, "a produce waits although it is complete");
        }
    }

    fn assert_role(&self) {
        let replica = &self.replica;
        let leads_in = replica.leader().ok().map(|_| replica.leader_epoch());
        assert!(self.queued.is_empty() || leads_in.is_some(), "a follower has queued appends");
        self.queued.assert_invariants();
        assert_eq!(replica.has_working_copy(), self.log.is_truncating());
        assert!(
            replica.pending().is_none() || replica.holds().count() > 0,
            "an assignment is pending without a reason"
        );
        assert!(
            !replica.damage().is_unreported() || replica.assignment().is_none(),
            "a log takes a role before the controller knows of its loss"
        );
        let term = leads_in.xor(replica.elected_in());
        assert!(
            replica.tier().is_none_or(|tier| tier.leader_epoch() == term),
            "the tier and the replica have different roles"
        );
    }
}

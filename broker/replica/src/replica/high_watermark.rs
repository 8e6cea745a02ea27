//! High watermark updates: a leader derives it from the ISR, and a follower adopts the leader's.

use super::*;

impl Replica {
    /// On a leader, advances the high watermark as far as the ISR allows. Called after any of its
    /// inputs changed. Returns the visible offsets if they differ from `before`.
    pub(super) fn maybe_increment_high_watermark(&mut self, before: Advance) -> Option<Advance> {
        if let Role::Leader(leader) = &self.role {
            // In a synced topic, the leader's own copy counts only as far as it is synced.
            let local_end = self.acknowledged_end();
            let min_insync_replicas = self.min_insync_replicas();
            if let Some(candidate) = leader.high_watermark_candidate(local_end, min_insync_replicas)
            {
                self.raise_high_watermark(candidate);
            }
        }
        self.assert_invariants();

        let after = self.visible_offsets();
        (after != before).then_some(after)
    }

    /// Applies the leader's high watermark from a fetch response, after its records were appended.
    /// Has no effect unless this replica is a follower.
    pub fn update_high_watermark_from_leader(&mut self, high_watermark: Offset) -> Option<Advance> {
        if !matches!(self.role, Role::Follower { .. }) {
            return None;
        }

        // The leader has compared this log with its own.
        self.is_vouched_for |= matches!(self.role, Role::Follower { leader: Some(_) });

        if let Some(copy) = &mut self.initial_copy {
            copy.update(self.log.log_end_offset, high_watermark);
        }

        // A follower that is catching up doesn't have all committed records yet.
        let before = self.visible_offsets();
        self.raise_high_watermark(high_watermark.min(self.log.log_end_offset));
        self.maybe_increment_high_watermark(before)
    }

    /// The offsets that bound consumers' reads. Captured before a change, they show if it moved
    /// them.
    pub(super) fn visible_offsets(&self) -> Advance {
        Advance {
            high_watermark: self.high_watermark,
            last_stable_offset: self.last_stable_offset(),
        }
    }

    /// Never lowers the high watermark, even if a follower that lost its log fetches from below it.
    fn raise_high_watermark(&mut self, high_watermark: Offset) {
        if high_watermark > self.high_watermark {
            self.high_watermark = high_watermark;
            self.producers.on_high_watermark_updated(high_watermark);
        }
    }
}

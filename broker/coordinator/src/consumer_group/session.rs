//! The timers of a consumer group.

use std::time::Duration;

use super::ConsumerGroup;
use crate::{effects::EffectsBuilder, topics::Topics};

impl ConsumerGroup {
    /// Starts all sessions after the group was loaded.
    pub(crate) fn on_loaded(&mut self, effects: &EffectsBuilder) {
        self.assigned_at = None;
        self.members.start_sessions(effects.now.elapsed, &effects.config);
    }

    /// The group's earliest timeout.
    pub(crate) fn deadline(&self) -> Option<Duration> {
        self.members.deadline()
    }

    /// Removes the members whose session or rebalance timeout has expired.
    pub(crate) fn process_timeouts(&mut self, topics: &dyn Topics, effects: &mut EffectsBuilder) {
        let now = effects.now.elapsed;
        let expired = self.members.expired(&self.id, now);
        if expired.is_empty() {
            return;
        }
        let reason = |member_id: &_| self.members.expiry_reason(member_id, now);
        self.remove(expired, reason, topics, &effects.config, effects.now, &mut effects.events)
            .into_iter()
            .for_each(|record| effects.append(record));
        self.members.postpone_expired(now);
    }
}

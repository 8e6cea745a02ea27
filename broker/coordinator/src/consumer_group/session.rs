//! Session and rebalance timeouts of a consumer group's members.

use std::{collections::BTreeSet, time::Duration};

use protocol::MemberId;

use super::{ConsumerGroup, current_assignment::State, member::Member};
use crate::{Cause, GroupConfig, effects::EffectsBuilder, topics::Topics};

/// The delay before retrying a member's removal, in case the append fails.
const REMOVAL_BACKOFF: Duration = Duration::from_millis(500);

/// The limit on members removed in one write, whose records must fit in one batch.
const REMOVED_AT_ONCE_MAX: usize = 200;

/// A write takes no further member once the ids in its tombstones reach this size, since ids may be
/// long.
const REMOVED_BYTES_MAX: usize = 32 << 10;

/// Member metadata, current assignment and target assignment.
const TOMBSTONES_PER_MEMBER: usize = 3;

impl Member {
    /// Restarts the session timeout.
    pub(super) fn renew_session(&mut self, now: Duration, config: &GroupConfig) {
        let classic = self.classic().map(|classic| classic.session_timeout_ms);
        let timeout = classic.and_then(|timeout_ms| u64::try_from(timeout_ms).ok());
        self.session_deadline =
            now + timeout.map_or(config.consumer_session_timeout, Duration::from_millis);
    }

    /// Starts the rebalance timeout if the member has partitions to revoke, and cancels it
    /// otherwise. Classic members use the join timeout instead.
    pub(super) fn schedule_revocation_timeout(&mut self, now: Duration) {
        if self.classic().is_none() {
            let has_to_revoke = self.current.state == State::UnrevokedPartitions;
            self.rebalance_deadline = has_to_revoke.then(|| now + self.rebalance_timeout());
        }
    }
}

impl ConsumerGroup {
    /// Starts all sessions after the group was loaded.
    pub(crate) fn on_loaded(&mut self, effects: &EffectsBuilder) {
        let now = effects.now.elapsed;
        self.assigned_at = None;
        for member in self.members.values_mut() {
            member.renew_session(now, &effects.config);
            member.schedule_revocation_timeout(now);
        }
    }

    /// The group's earliest timeout.
    pub(crate) fn deadline(&self) -> Option<Duration> {
        self.members.values().map(Member::deadline).min()
    }

    /// Removes the members whose session or rebalance timeout has expired.
    pub(crate) fn process_timeouts(&mut self, topics: &dyn Topics, effects: &mut EffectsBuilder) {
        let now = effects.now.elapsed;
        let is_expired = |(_, member): &(&MemberId, &Member)| member.deadline() <= now;
        let expired = self.members.iter().filter(is_expired).map(|(member_id, _)| member_id);
        let mut bytes = 0;
        let fits = |member_id: &&MemberId| {
            let has_space = bytes < REMOVED_BYTES_MAX;
            bytes += TOMBSTONES_PER_MEMBER * (self.id.as_str().len() + member_id.as_str().len());
            has_space
        };
        let expired: BTreeSet<&MemberId> =
            expired.take(REMOVED_AT_ONCE_MAX).take_while(fits).collect();
        if expired.is_empty() {
            return;
        }
        let reason = |member_id: &MemberId| match self.members.get(member_id) {
            Some(member) if member.session_deadline > now => {
                "a member did not revoke its partitions or rejoin within the rebalance timeout"
            }
            _ => Cause::SESSION_EXPIRED,
        };
        self.remove(expired, reason, topics, &effects.config, effects.now, &mut effects.events)
            .into_iter()
            .for_each(|record| effects.append(record));
        for member in self.members.values_mut().filter(|member| member.deadline() <= now) {
            let next = now + REMOVAL_BACKOFF;
            member.session_deadline = member.session_deadline.max(next);
            member.rebalance_deadline =
                member.rebalance_deadline.map(|deadline| deadline.max(next));
        }
    }
}

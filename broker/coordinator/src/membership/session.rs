//! Session and rebalance timeouts of a group's members.

use std::{collections::BTreeSet, time::Duration};

use protocol::{GroupEpoch, GroupId, MemberId, limit, variation::Limit};

use super::{Member, MemberMetadata, Members, State};
use crate::{
    Cause, GroupConfig, GroupEvent,
    member_table::{IndexEntry, Indexed},
};

/// The delay before retrying a member's removal, in case the append fails.
const REMOVAL_BACKOFF: Duration = Duration::from_millis(500);

/// The limit on members removed in one write, whose records must fit in one batch.
const REMOVED_AT_ONCE_MAX: Limit = limit!(200, 1..=2);

/// A write takes no further member once the ids in its tombstones reach this size, since ids may be
/// long.
const REMOVED_BYTES_MAX: usize = 32 << 10;

/// Member metadata, current assignment and target assignment.
const TOMBSTONES_PER_MEMBER: usize = 3;

impl<M: MemberMetadata> Member<M> {
    /// Restarts the session timeout.
    pub(crate) fn renew_session(&mut self, now: Duration, config: &GroupConfig) {
        self.session_deadline = now + self.metadata.session_timeout(config);
    }

    /// Starts the rebalance timeout if the member has partitions to revoke, and cancels it
    /// otherwise. Classic members use the join timeout instead.
    pub(crate) fn schedule_revocation_timeout(&mut self, now: Duration) {
        if !self.metadata.is_classic() {
            let has_to_revoke = self.current.state == State::UnrevokedPartitions;
            self.rebalance_deadline = has_to_revoke.then(|| now + self.rebalance_timeout());
        }
    }

    /// How long the member may take to revoke partitions.
    pub(crate) fn rebalance_timeout(&self) -> Duration {
        Duration::from_millis(u64::try_from(self.metadata.rebalance_timeout_ms()).unwrap_or(0))
    }

    /// The member's earliest timeout.
    fn deadline(&self) -> Duration {
        self.rebalance_deadline
            .map_or(self.session_deadline, |deadline| deadline.min(self.session_deadline))
    }
}

impl<M: MemberMetadata> Indexed for Member<M> {
    fn index_entry(&self) -> IndexEntry {
        IndexEntry {
            deadline: self.deadline(),
            instance: self.metadata.instance_id().cloned(),
            is_joining: false,
            target_size: self.target.len(),
        }
    }
}

impl<M: MemberMetadata> Members<M> {
    /// Restarts all session and rebalance timeouts.
    pub(crate) fn start_sessions(&mut self, now: Duration, config: &GroupConfig) {
        self.update_all(|_, member| {
            member.renew_session(now, config);
            member.schedule_revocation_timeout(now);
        });
    }

    /// The members whose session or rebalance timeout has expired, as many as one write can remove.
    pub(crate) fn expired(&self, group_id: &GroupId, now: Duration) -> BTreeSet<&MemberId> {
        let mut bytes = 0;
        let fits = |member_id: &&MemberId| {
            let has_space = bytes < REMOVED_BYTES_MAX;
            bytes += TOMBSTONES_PER_MEMBER * (group_id.as_str().len() + member_id.as_str().len());
            has_space
        };
        self.due(now).take(REMOVED_AT_ONCE_MAX.get()).take_while(fits).collect()
    }

    /// The reason for removing an expired member.
    pub(crate) fn expiry_reason(&self, member_id: &MemberId, now: Duration) -> &'static str {
        match self.get(member_id) {
            Some(member) if member.session_deadline > now => {
                "a member did not revoke its partitions or rejoin within the rebalance timeout"
            }
            _ => Cause::SESSION_EXPIRED,
        }
    }

    /// Schedules another attempt to remove the expired members.
    pub(crate) fn postpone_expired(&mut self, now: Duration) {
        self.update_due(now, |member| {
            let next = now + REMOVAL_BACKOFF;
            member.session_deadline = member.session_deadline.max(next);
            member.rebalance_deadline =
                member.rebalance_deadline.map(|deadline| deadline.max(next));
        });
    }
}

/// The events for the removal of members, which ends `epoch`.
pub(crate) fn removal_events(
    group_type: &'static str,
    group_id: &GroupId,
    epoch: GroupEpoch,
    leaving: &BTreeSet<&MemberId>,
    reason: impl Fn(&MemberId) -> &'static str,
) -> Vec<GroupEvent> {
    let causes = || leaving.iter().map(|member_id| Cause::of(member_id, reason(member_id)));
    let removed = |cause| GroupEvent::MemberRemoved { group: group_id.clone(), cause };
    let started = |cause| GroupEvent::RebalanceStarted {
        group_type,
        group: group_id.clone(),
        generation: epoch.0,
        cause,
    };
    causes().map(removed).chain(causes().next().map(started)).collect()
}

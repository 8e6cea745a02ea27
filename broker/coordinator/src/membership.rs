//! The membership rules of KIP-848, which consumer groups and Streams groups share: member epochs,
//! static members, sessions, reconciliation and the fencing of offset commits.
//!
//! The comments say "partition" for the unit of assignment. In a Streams group it is a task in a role.

mod commits;
mod current_assignment;
mod session;

use std::{collections::BTreeSet, fmt::Debug, time::Duration};

use protocol::{ErrorCode, GroupId, GroupInstanceId, MemberEpoch, MemberId};

use crate::{GroupConfig, consumer_group::Rejection, member_table::MemberTable};
pub(crate) use current_assignment::{CurrentAssignment, State};
pub(crate) use session::removal_events;

/// The member epoch in a join request.
pub(crate) const JOIN_GROUP_MEMBER_EPOCH: MemberEpoch = MemberEpoch(0);
/// The member epoch in a leave request.
pub(crate) const LEAVE_GROUP_MEMBER_EPOCH: MemberEpoch = MemberEpoch(-1);
/// The member epoch of a static member that leaves temporarily and will be replaced.
pub(crate) const LEAVE_GROUP_STATIC_MEMBER_EPOCH: MemberEpoch = MemberEpoch(-2);

/// The longest string that a record key can hold.
pub(crate) const NAME_BYTES_MAX: usize = i16::MAX as usize;

/// The metadata record of a member, whose type selects the type of group.
pub(crate) trait MemberMetadata: Clone + Debug + Default {
    /// The unit of assignment.
    type Partition: Clone + Debug + Default + Ord;

    fn instance_id(&self) -> Option<&GroupInstanceId>;

    fn rebalance_timeout_ms(&self) -> i32;

    fn session_timeout(&self, config: &GroupConfig) -> Duration;

    /// Whether the member uses the classic protocol.
    fn is_classic(&self) -> bool {
        false
    }
}

/// One member of a group.
#[derive(Clone, Debug, Default)]
pub(crate) struct Member<M: MemberMetadata> {
    /// The details from the member's requests.
    pub(crate) metadata: M,
    /// The member's target assignment.
    pub(crate) target: BTreeSet<M::Partition>,
    pub(crate) current: CurrentAssignment<M::Partition>,
    /// When the session expires.
    pub(crate) session_deadline: Duration,
    /// The rebalance timeout: the member is removed unless by then it has revoked its partitions
    /// or, for a classic member, rejoined and synced.
    pub(crate) rebalance_deadline: Option<Duration>,
}

/// The member that sent a heartbeat.
pub(crate) struct Sender<M: MemberMetadata> {
    pub(crate) member_id: MemberId,
    /// The member's state before the heartbeat.
    pub(crate) member: Member<M>,
    /// The static member that this one replaces.
    pub(crate) replaces: Option<MemberId>,
}

/// The members of a group.
pub(crate) type Members<M> = MemberTable<Member<M>>;

impl<M: MemberMetadata> Members<M> {
    /// Looks up a member, and checks that no other member has taken over its `group.instance.id`.
    pub(crate) fn member(
        &self,
        group_id: &GroupId,
        member_id: &MemberId,
        instance: Option<&GroupInstanceId>,
    ) -> Result<&Member<M>, Rejection> {
        let has_instance =
            |member: &&Member<M>| instance.is_none() || member.metadata.instance_id() == instance;
        if let Some(member) = self.get(member_id).filter(has_instance) {
            return Ok(member);
        }
        if let Some(instance) = instance
            && let Some(current) = self.static_member(instance)
        {
            let message = format!(
                "Static member with instance id {instance} was fenced by member {current}."
            );
            return Err(Rejection::new(ErrorCode::FencedInstanceId, message));
        }
        let message = format!("{member_id} is not a member of group {group_id}.");
        Err(Rejection::new(ErrorCode::UnknownMemberId, message))
    }

    /// Checks the size limit that `key` sets. Known members and their static replacements always pass.
    pub(crate) fn check_max_size(
        &self,
        group_id: &GroupId,
        member_id: &MemberId,
        instance: Option<&GroupInstanceId>,
        (key, max_size): (&str, usize),
    ) -> Result<(), Rejection> {
        if self.len() < max_size
            || self.contains_key(member_id)
            || instance.is_some_and(|instance| self.static_member(instance).is_some())
        {
            return Ok(());
        }
        let message = format!("Group {group_id} is full: {key} is {max_size}.");
        Err(Rejection::new(ErrorCode::GroupMaxSizeReached, message))
    }

    /// Admits a member. A repeated join after a lost response resolves to the same member, and a
    /// static member's replacement inherits its predecessor's state.
    pub(crate) fn get_or_create(
        &self,
        member_id: MemberId,
        instance: Option<&GroupInstanceId>,
        is_classic: bool,
    ) -> Result<Sender<M>, Rejection> {
        let predecessor = instance.and_then(|instance| self.static_member(instance));
        let predecessor = predecessor.filter(|predecessor| **predecessor != member_id);
        let mut member = self.get(predecessor.unwrap_or(&member_id)).cloned().unwrap_or_default();
        let has_left = member.current.has_left();
        if let Some(predecessor) = predecessor
            && !(has_left || is_classic || member.metadata.is_classic())
        {
            let message = format!(
                "The instance id is still owned by member {predecessor}, which must leave first."
            );
            return Err(Rejection::new(ErrorCode::UnreleasedInstanceId, message));
        }
        if has_left || predecessor.is_some() {
            (member.current.epoch, member.current.previous_epoch) =
                (JOIN_GROUP_MEMBER_EPOCH, JOIN_GROUP_MEMBER_EPOCH);
        }
        Ok(Sender { member_id, member, replaces: predecessor.cloned() })
    }
}

/// Refuses a heartbeat with a blank id. `member_id` is `None` if the coordinator may generate it.
pub(crate) fn check_ids(
    group_id: &GroupId,
    member_id: Option<&MemberId>,
    instance: Option<&GroupInstanceId>,
    rack_id: Option<&str>,
) -> Result<(), Rejection> {
    let ids = [
        ("MemberId", member_id.map(MemberId::as_str)),
        ("GroupId", Some(group_id.as_str())),
        ("InstanceId", instance.map(GroupInstanceId::as_str)),
        ("RackId", rack_id),
    ];
    match ids.iter().find(|(_, id)| id.is_some_and(|id| id.trim().is_empty())) {
        Some((field, _)) => Err(Rejection::invalid(format!("{field} can't be empty."))),
        None => Ok(()),
    }
}

/// Refuses a negative member epoch that is not a valid leave.
pub(crate) fn check_leave_epoch(
    epoch: MemberEpoch,
    instance: Option<&GroupInstanceId>,
) -> Result<(), Rejection> {
    if epoch == LEAVE_GROUP_STATIC_MEMBER_EPOCH && instance.is_none() {
        return Err(Rejection::invalid("InstanceId must be set when MemberEpoch is -2."));
    }
    if epoch < LEAVE_GROUP_STATIC_MEMBER_EPOCH {
        return Err(Rejection::invalid("MemberEpoch can't be below -2."));
    }
    Ok(())
}

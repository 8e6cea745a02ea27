//! Groups whose processes change over to the consumer protocol, or back, one after the other
//! (KIP-848): the group changes its kind with the first of them, or when the last has gone.

use std::{cmp::Reverse, collections::BTreeSet};

use protocol::{
    DecodeError, ErrorCode, GenerationId, GroupEpoch, GroupId, MemberEpoch, MemberId, Versioned,
    consumer_protocol::{ConsumerProtocolAssignment, ConsumerProtocolSubscription},
    group_record::{
        ClassicMemberMetadata, ClassicProtocol, ConsumerGroupMemberMetadataValue, GroupMetadataKey,
        GroupMetadataValue, GroupRecord, MemberMetadata,
    },
};

use super::{
    ConsumerGroup, Rejection,
    assignment::Assignment,
    classic_member::{PROTOCOL_TYPE, classic_assignment, speaks, with_ids},
    current_assignment::{CurrentAssignment, State},
    member::Member,
};
use crate::{GroupConfig, Now, Topics, classic_group::ClassicGroup};

/// A group is written down as a classic one in one batch, which the log has to take (`max.message.bytes`). One that
/// needs more stays as it is, with nobody but classic members.
const DOWNGRADE_BYTES_MAX: usize = 512 << 10;

/// Which groups with members may change their kind: `group.consumer.migration.policy`. Those without
/// any always do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MigrationPolicy {
    /// None.
    Disabled,
    /// Classic groups, to consumer groups.
    Upgrade,
    /// Consumer groups, to classic ones.
    Downgrade,
    /// Both.
    Bidirectional,
}

impl MigrationPolicy {
    /// All there are.
    pub const ALL: &[Self] = &[Self::Disabled, Self::Upgrade, Self::Downgrade, Self::Bidirectional];

    /// Its name in configurations, which may be spelled in any case.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Disabled => "disabled",
            Self::Upgrade => "upgrade",
            Self::Downgrade => "downgrade",
            Self::Bidirectional => "bidirectional",
        }
    }

    fn allows_upgrade(self) -> bool {
        matches!(self, Self::Upgrade | Self::Bidirectional)
    }

    fn allows_downgrade(self) -> bool {
        matches!(self, Self::Downgrade | Self::Bidirectional)
    }
}

/// The records that make a consumer group of a classic one, whose members keep what they have.
pub(crate) fn upgrade(
    group_id: &GroupId,
    group: &ClassicGroup,
    topics: &dyn Topics,
    config: &GroupConfig,
) -> Result<Vec<GroupRecord>, Rejection> {
    let refuse = |reason: &str| {
        let message = format!("Group {group_id} can't become a consumer group: {reason}.");
        Rejection::new(ErrorCode::GroupIdNotFound, message)
    };
    if !config.consumer_migration_policy.allows_upgrade() {
        return Err(refuse("group.consumer.migration.policy doesn't allow it"));
    }
    let value = group.to_upgrade().ok_or_else(|| {
        Rejection::new(ErrorCode::CoordinatorNotAvailable, "The group is just being assigned.")
    })?;
    if value.protocol_type != PROTOCOL_TYPE {
        return Err(refuse("its members aren't consumers"));
    }
    if value.members.len() > config.consumer_max_size {
        let (size, max) = (value.members.len(), config.consumer_max_size);
        return Err(refuse(&format!(
            "it has {size} members, and group.consumer.max.size is {max}"
        )));
    }
    let members = value.members.iter().map(|metadata| Classic::read(metadata, &value, topics));
    let members: Result<Option<Vec<Classic>>, DecodeError> = members.collect();
    let Ok(Some(members)) = members else {
        return Err(refuse("its members assign in a way that would be lost"));
    };
    let new = ConsumerGroup::new(group_id.clone());
    let mut records = vec![group.tombstone()];
    let members = share_out(members).ok_or_else(|| refuse("a partition has two owners"))?;
    for (member_id, member) in &members {
        records.push(new.metadata_record(member_id, &member.metadata));
        records.push(new.target_assignment_record(member_id, &member.target));
        records.push(new.current_assignment_record(member_id, &member.current));
    }
    // The member that joins begins the next epoch.
    let epoch = GroupEpoch(value.generation.0);
    records.push(new.epoch_record(epoch, 0));
    records.push(new.assignment_epoch_record(epoch));
    Ok(records)
}

/// Says what each member has. `None` = a partition is assigned to two of them.
///
/// KIP-429: members may give partitions up one by one, and then join again. Until it does, a member has what
/// it had when it joined last, whatever it was given since.
fn share_out(mut members: Vec<Classic>) -> Option<Vec<(MemberId, Member)>> {
    let mut taken = Assignment::new();
    for partition in members.iter().flat_map(|member| member.assigned.iter().flatten()) {
        if !taken.insert(*partition) {
            return None;
        }
    }
    // KIP-792: of two members that say so, the one that was in a later generation has it.
    members.sort_by_key(|member| Reverse(member.generation_id));
    let to_member = |Classic { member_id, metadata, epoch, assigned, had, .. }| {
        let still_has: Assignment = had.into_iter().filter(|at| taken.insert(*at)).collect();
        let (assigned, pending_revocation) = match assigned {
            Some(assigned) => (assigned, still_has),
            None => (still_has, Assignment::new()),
        };
        let state = match pending_revocation.is_empty() {
            true => State::Stable,
            false => State::UnrevokedPartitions,
        };
        let target = assigned.clone();
        let current = CurrentAssignment {
            state,
            epoch,
            previous_epoch: epoch,
            assigned,
            pending_revocation,
            ..CurrentAssignment::default()
        };
        let current = current.with_new_partitions_at(epoch);
        (member_id, Member { metadata, target, current, ..Member::default() })
    };
    Some(members.into_iter().map(to_member).collect())
}

/// A member as it was in its classic group.
struct Classic {
    member_id: MemberId,
    metadata: ConsumerGroupMemberMetadataValue,
    epoch: MemberEpoch,
    /// What it was given since it joined last, if it was told.
    assigned: Option<Assignment>,
    /// What it said that it had when it joined last, and since which generation.
    had: Assignment,
    generation_id: GenerationId,
}

impl Classic {
    /// Reads it from its group's record. `None` = only its leader understands what it assigned.
    fn read(
        member: &MemberMetadata,
        group: &GroupMetadataValue,
        topics: &dyn Topics,
    ) -> Result<Option<Self>, DecodeError> {
        let subscription = ConsumerProtocolSubscription::from_bytes(member.subscription.clone())?;
        let assignment = match member.assignment.is_empty() {
            true => None,
            false => Some(ConsumerProtocolAssignment::from_bytes(member.assignment.clone())?),
        };
        let user_data = assignment.as_ref().and_then(|assignment| assignment.user_data.as_ref());
        if user_data.is_some_and(|data| !data.is_empty()) {
            return Ok(None);
        }
        let names: BTreeSet<_> = subscription.topics.into_iter().collect();
        let protocol = ClassicProtocol {
            name: group.protocol.clone().unwrap_or_default(),
            metadata: member.subscription.clone(),
        };
        let metadata = ConsumerGroupMemberMetadataValue {
            instance_id: member.group_instance_id.clone(),
            rack_id: subscription.rack_id,
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            subscribed_topic_names: names.into_iter().collect(),
            subscribed_topic_regex: None,
            rebalance_timeout_ms: member.rebalance_timeout,
            server_assignor: None,
            classic_member_metadata: Some(ClassicMemberMetadata {
                session_timeout_ms: member.session_timeout,
                supported_protocols: vec![protocol],
            }),
        };
        Ok(Some(Self {
            member_id: member.member_id.clone(),
            metadata,
            epoch: MemberEpoch(group.generation.0),
            assigned: assignment.map(|given| with_ids(&given.assigned_partitions, topics)),
            had: with_ids(&subscription.owned_partitions, topics),
            generation_id: subscription.generation_id,
        }))
    }
}

impl ConsumerGroup {
    /// The records by which members go. If nobody is left who speaks the consumer protocol, the others
    /// are a classic group from then on, unless they are too many.
    pub(super) fn remove(
        &self,
        leaving: BTreeSet<&MemberId>,
        topics: &dyn Topics,
        config: &GroupConfig,
        now: Now,
    ) -> Vec<GroupRecord> {
        let downgraded = self.downgrade(&leaving, topics, config, now);
        downgraded.unwrap_or_else(|| self.without(&leaving, topics))
    }

    /// The records that downgrade the group if `records` leave it with classic members only: a static
    /// member has restarted with the classic protocol.
    pub(super) fn downgrade_after(
        &self,
        records: &[GroupRecord],
        topics: &dyn Topics,
        config: &GroupConfig,
        now: Now,
    ) -> Vec<GroupRecord> {
        let mut updated = self.clone();
        records.iter().for_each(|record| updated.replay(record, now.elapsed, config));
        updated.downgrade(&BTreeSet::new(), topics, config, now).unwrap_or_default()
    }

    fn downgrade(
        &self,
        leaving: &BTreeSet<&MemberId>,
        topics: &dyn Topics,
        config: &GroupConfig,
        now: Now,
    ) -> Option<Vec<GroupRecord>> {
        let left: Vec<(&MemberId, &Member)> =
            self.members.iter().filter(|(member_id, _)| !leaving.contains(member_id)).collect();
        let (_, first) = left.first()?;
        if !config.consumer_migration_policy.allows_downgrade() || left.len() > config.max_size {
            return None;
        }
        let classic: Option<Vec<&ClassicMemberMetadata>> =
            left.iter().map(|(_, member)| member.classic()).collect();
        let classic = classic?;
        let mut names = first.classic()?.supported_protocols.iter().map(|protocol| &protocol.name);
        let protocol = names.find(|name| classic.iter().all(|member| speaks(member, name)))?;

        let members = left.iter().map(|(member_id, member)| {
            to_classic(member_id, member, protocol, topics).expect("it speaks the classic protocol")
        });
        let value = GroupMetadataValue {
            protocol_type: PROTOCOL_TYPE.to_owned(),
            // The latest, also if nobody who stays has heard of it: those who leave had partitions in it, and the next
            // one mustn't have its number.
            generation: GenerationId(self.epoch.0),
            protocol: Some(protocol.clone()),
            // Whoever loads this has to begin a rebalance: nobody has what those who left had.
            leader: None,
            current_state_timestamp: now.timestamp,
            members: members.collect(),
        };
        let members = self.members.keys();
        let mut records: Vec<GroupRecord> =
            members.flat_map(|member_id| self.member_tombstones(member_id)).collect();
        let patterns = self.regular_expressions.patterns();
        records.extend(patterns.map(|pattern| self.pattern_record(pattern, None)));
        records.extend(self.tombstones());
        let key = GroupMetadataKey { group: self.id.clone() };
        records.push(GroupRecord::GroupMetadata(key, Some(value)));
        let bytes: usize = records.iter().map(size_in_bytes).sum();
        (bytes <= DOWNGRADE_BYTES_MAX).then_some(records)
    }
}

fn size_in_bytes(record: &GroupRecord) -> usize {
    let (key, value) = record.to_bytes();
    key.len() + value.map_or(0, |value| value.len())
}

fn to_classic(
    member_id: &MemberId,
    member: &Member,
    protocol_name: &str,
    topics: &dyn Topics,
) -> Option<MemberMetadata> {
    let classic = member.classic()?;
    let protocol = classic.supported_protocols.iter().find(|known| known.name == protocol_name)?;
    Some(MemberMetadata {
        member_id: member_id.clone(),
        group_instance_id: member.metadata.instance_id.clone(),
        client_id: member.metadata.client_id.clone(),
        client_host: member.metadata.client_host.clone(),
        rebalance_timeout: member.metadata.rebalance_timeout_ms,
        session_timeout: classic.session_timeout_ms,
        subscription: protocol.metadata.clone(),
        assignment: classic_assignment(member, &member.current.assigned, topics),
    })
}

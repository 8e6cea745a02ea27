//! Online migration between the classic and consumer protocols (KIP-848). A group is upgraded when
//! its first consumer protocol member joins, and downgraded when the last one leaves.

use std::{cmp::Reverse, collections::BTreeSet};

use protocol::{
    DecodeError, ErrorCode, GenerationId, GroupEpoch, GroupId, MemberEpoch, MemberId, Versioned,
    consumer_protocol::{ConsumerProtocolAssignment, ConsumerProtocolSubscription},
    group_record::{
        ClassicMemberMetadata, ClassicProtocol, ConsumerGroupMemberMetadataValue,
        CoordinatorRecord, GroupMetadataKey, GroupMetadataValue, MemberMetadata,
    },
};

use super::{
    ConsumerGroup, Rejection,
    assignment::Assignment,
    classic_member::{PROTOCOL_TYPE, classic_assignment, resolve_topic_ids, supports_protocol},
    current_assignment::CurrentAssignment,
    member::Member,
};
use crate::{
    GroupConfig, GroupEvent, Now, Topics,
    classic_group::ClassicGroup,
    membership::{State, removal_events},
};

/// A downgrade is written as one batch, which must fit `max.message.bytes`. A larger group stays a
/// consumer group with only classic members.
const DOWNGRADE_BYTES_MAX: usize = 512 << 10;

/// `group.consumer.migration.policy`: the conversions allowed for non-empty groups. Empty groups
/// can always be converted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MigrationPolicy {
    /// No conversion.
    Disabled,
    /// Only from classic group to consumer group.
    Upgrade,
    /// Only from consumer group to classic group.
    Downgrade,
    /// Both directions.
    Bidirectional,
}

impl MigrationPolicy {
    /// All policies.
    pub const ALL: &[Self] = &[Self::Disabled, Self::Upgrade, Self::Downgrade, Self::Bidirectional];

    /// The configuration value, which is case-insensitive.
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

/// The records that convert a classic group to a consumer group. Members keep their partitions.
pub(crate) fn upgrade(
    group_id: &GroupId,
    group: &ClassicGroup,
    topics: &dyn Topics,
    config: &GroupConfig,
) -> Result<Vec<CoordinatorRecord>, Rejection> {
    let reject = |reason: &str| {
        let message =
            format!("Cannot upgrade classic group {group_id} to a consumer group: {reason}.");
        Rejection::new(ErrorCode::GroupIdNotFound, message)
    };
    if !config.consumer_migration_policy.allows_upgrade() {
        return Err(reject("group.consumer.migration.policy doesn't allow it"));
    }
    let value = group.to_upgrade().ok_or_else(|| {
        Rejection::new(
            ErrorCode::CoordinatorNotAvailable,
            "The group's assignment is being committed. Retry the heartbeat.",
        )
    })?;
    if value.protocol_type != PROTOCOL_TYPE {
        return Err(reject("its protocol type is not consumer"));
    }
    if value.members.len() > config.consumer_max_size {
        let (size, max) = (value.members.len(), config.consumer_max_size);
        return Err(reject(&format!(
            "it has {size} members, and group.consumer.max.size is {max}"
        )));
    }
    let members =
        value.members.iter().map(|metadata| ClassicMember::read(metadata, &value, topics));
    let members: Result<Option<Vec<ClassicMember>>, DecodeError> = members.collect();
    let Ok(Some(members)) = members else {
        return Err(reject("its members use a custom assignor or an unsupported metadata format"));
    };
    let new = ConsumerGroup::new(group_id.clone());
    let mut records = vec![group.tombstone()];
    let members = convert_members(members).ok_or_else(|| reject("a partition has two owners"))?;
    for (member_id, member) in &members {
        records.push(new.metadata_record(member_id, &member.metadata));
        records.push(new.target_assignment_record(member_id, &member.target));
        records.push(new.current_assignment_record(member_id, &member.current));
    }
    // The joining member bumps the epoch.
    let epoch = GroupEpoch(value.generation.0);
    records.push(new.epoch_record(epoch, 0, None));
    records.push(new.assignment_epoch_record(epoch));
    Ok(records)
}

/// Derives each member's current assignment. `None` if a partition is assigned to two members.
///
/// KIP-429: a cooperative member revokes partitions and then rejoins. Until it does, it may still
/// own the partitions reported in its last join, whatever it was assigned since.
fn convert_members(mut members: Vec<ClassicMember>) -> Option<Vec<(MemberId, Member)>> {
    let mut taken = Assignment::new();
    for partition in members.iter().flat_map(|member| member.assigned.iter().flatten()) {
        if !taken.insert(*partition) {
            return None;
        }
    }
    // KIP-792: if two members claim a partition, the one with the later generation owns it.
    members.sort_by_key(|member| Reverse(member.generation_id));
    let to_member = |ClassicMember { member_id, metadata, epoch, assigned, owned, .. }| {
        let still_owned: Assignment = owned.into_iter().filter(|at| taken.insert(*at)).collect();
        let (assigned, pending_revocation) = match assigned {
            Some(assigned) => (assigned, still_owned),
            None => (still_owned, Assignment::new()),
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

/// A member of the classic group being upgraded.
struct ClassicMember {
    member_id: MemberId,
    metadata: ConsumerGroupMemberMetadataValue,
    epoch: MemberEpoch,
    /// The assignment since the member's last join, if there is one.
    assigned: Option<Assignment>,
    /// The owned partitions reported in the last join, as of `generation_id`.
    owned: Assignment,
    generation_id: GenerationId,
}

impl ClassicMember {
    /// Parses a member of the group's record. `None` if its assignment has user data, which only a
    /// custom assignor understands.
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
            assigned: assignment
                .map(|assignment| resolve_topic_ids(&assignment.assigned_partitions, topics)),
            owned: resolve_topic_ids(&subscription.owned_partitions, topics),
            generation_id: subscription.generation_id,
        }))
    }
}

impl ConsumerGroup {
    /// The records that remove members. If only classic members remain, the group is downgraded,
    /// provided that the policy and the size limits allow it.
    pub(super) fn remove(
        &self,
        leaving: BTreeSet<&MemberId>,
        reason: impl Fn(&MemberId) -> &'static str,
        topics: &dyn Topics,
        config: &GroupConfig,
        now: Now,
        events: &mut Vec<GroupEvent>,
    ) -> Vec<CoordinatorRecord> {
        events.extend(removal_events("consumer", &self.id, self.epoch, &leaving, reason));
        let downgraded = self.downgrade(&leaving, topics, config, now);
        downgraded.unwrap_or_else(|| self.removal_records(&leaving, topics, now.timestamp))
    }

    /// The records that downgrade the group if `records` leave it with classic members only: a static
    /// member has restarted with the classic protocol.
    pub(super) fn downgrade_after(
        &self,
        records: &[CoordinatorRecord],
        topics: &dyn Topics,
        config: &GroupConfig,
        now: Now,
    ) -> Vec<CoordinatorRecord> {
        // The records replace one member, so any other with the consumer protocol remains.
        if self.consumer_protocol_members() > 1 {
            return Vec::new();
        }

        let mut updated = self.clone();
        records.iter().for_each(|record| updated.replay(record, now.elapsed, config));
        updated.downgrade(&BTreeSet::new(), topics, config, now).unwrap_or_default()
    }

    fn consumer_protocol_members(&self) -> usize {
        self.members.len() - self.classic_protocols.members()
    }

    fn downgrade(
        &self,
        leaving: &BTreeSet<&MemberId>,
        topics: &dyn Topics,
        config: &GroupConfig,
        now: Now,
    ) -> Option<Vec<CoordinatorRecord>> {
        if self.consumer_protocol_members() > leaving.len() {
            return None;
        }

        let remaining: Vec<(&MemberId, &Member)> =
            self.members.iter().filter(|(member_id, _)| !leaving.contains(member_id)).collect();
        let (_, first) = remaining.first()?;
        if !config.consumer_migration_policy.allows_downgrade() || remaining.len() > config.max_size
        {
            return None;
        }
        let classic: Option<Vec<&ClassicMemberMetadata>> =
            remaining.iter().map(|(_, member)| member.classic()).collect();
        let classic = classic?;
        let mut names = first.classic()?.supported_protocols.iter().map(|protocol| &protocol.name);
        let protocol =
            names.find(|name| classic.iter().all(|member| supports_protocol(member, name)))?;

        // The subscriptions alone may be too large, which shows without encoding them at each leave.
        let protocols = classic.iter().filter_map(|member| {
            member.supported_protocols.iter().find(|known| known.name == *protocol)
        });
        if protocols.map(|known| known.metadata.len()).sum::<usize>() > DOWNGRADE_BYTES_MAX {
            return None;
        }

        let members = remaining.iter().map(|(member_id, member)| {
            to_classic(member_id, member, protocol, topics)
                .expect("all remaining members support the protocol")
        });
        let value = GroupMetadataValue {
            protocol_type: PROTOCOL_TYPE.to_owned(),
            // Use the latest group epoch even if no remaining member has seen it. The leaving
            // members held partitions in it, so the next generation must not reuse its number.
            generation: GenerationId(self.epoch.0),
            protocol: Some(protocol.clone()),
            // No leader forces a rebalance on load, which reassigns the leaving members'
            // partitions.
            leader: None,
            current_state_timestamp: now.timestamp,
            members: members.collect(),
        };
        let members = self.members.keys();
        let mut records: Vec<CoordinatorRecord> =
            members.flat_map(|member_id| self.member_tombstones(member_id)).collect();
        let patterns = self.regular_expressions.patterns();
        records.extend(patterns.map(|pattern| self.pattern_record(pattern, None)));
        records.extend(self.tombstones());
        let key = GroupMetadataKey { group: self.id.clone() };
        records.push(CoordinatorRecord::GroupMetadata(key, Some(value)));
        let bytes: usize = records.iter().map(size_in_bytes).sum();
        (bytes <= DOWNGRADE_BYTES_MAX).then_some(records)
    }
}

fn size_in_bytes(record: &CoordinatorRecord) -> usize {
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

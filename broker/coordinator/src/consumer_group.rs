//! A group of the consumer protocol (KIP-848). The coordinator assigns the partitions, and each
//! member reconciles its assignment through heartbeats, without a group-wide barrier.
//!
//! ```text
//! a member joins, leaves or resubscribes, or a topic changes:  group epoch + 1
//! the next heartbeat of any member:                            target assignment for that epoch
//! each member's heartbeats:   revoke partitions not in its target ──> acquire released partitions
//! ```
//!
//! The group's state is derived from its records. A request only produces records, which take
//! effect once appended. Only the timers are not persisted.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use protocol::{
    ErrorCode, GroupEpoch, GroupId, GroupInstanceId, MemberEpoch, MemberId, TopicName,
    api::{offset_commit::OffsetCommitRequest, txn_offset_commit::TxnOffsetCommitRequest},
    bug,
};

use crate::{classic_group::ClassicGroup, offset_expiry::OffsetExpiry};

pub(crate) mod assignment;
mod assignor;
mod classic_member;
mod current_assignment;
mod describe;
mod heartbeat;
mod leave;
mod member;
mod migration;
mod range_assignor;
mod record;
mod regular_expressions;
mod rejection;
mod session;
mod target_assignment;
#[cfg(test)]
mod tests;
mod uniform_assignor;
mod update;

use assignment::Partition;
pub use assignor::Assignor;
pub(crate) use heartbeat::check_heartbeat;
use member::Member;
pub use migration::MigrationPolicy;
pub(crate) use migration::upgrade;
pub(crate) use record::consumer_group_of;
use regular_expressions::RegularExpressions;
pub(crate) use rejection::Rejection;

/// A group of the consumer protocol.
#[derive(Clone, Debug)]
pub(crate) struct ConsumerGroup {
    id: GroupId,
    epoch: GroupEpoch,
    /// The hash of the subscribed topics' metadata at the start of the epoch.
    metadata_hash: i64,
    /// The latest topics version known to match `metadata_hash`.
    known_topics_version: Option<i64>,
    /// The group epoch of the current target assignment.
    assignment_epoch: GroupEpoch,
    /// When this coordinator computed the target assignment. `None` if an earlier one did.
    assigned_at: Option<Duration>,
    members: BTreeMap<MemberId, Member>,
    /// The member that holds each partition, as assigned or pending revocation.
    owners: BTreeMap<Partition, MemberId>,
    regular_expressions: RegularExpressions,
}

impl ConsumerGroup {
    pub(crate) fn new(id: GroupId) -> Self {
        Self {
            id,
            epoch: GroupEpoch(0),
            metadata_hash: 0,
            known_topics_version: None,
            assignment_epoch: GroupEpoch(0),
            assigned_at: None,
            members: BTreeMap::new(),
            owners: BTreeMap::new(),
            regular_expressions: RegularExpressions::default(),
        }
    }

    /// An empty consumer group that replaces an empty classic group. Epochs continue from its
    /// generation.
    pub(crate) fn replacing(before: &ClassicGroup, id: GroupId) -> Self {
        Self { epoch: GroupEpoch(before.generation_id().0), ..Self::new(id) }
    }

    pub(crate) fn epoch(&self) -> GroupEpoch {
        self.epoch
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// The member id of a static member.
    fn static_member(&self, instance: &GroupInstanceId) -> Option<&MemberId> {
        let has_instance = |member: &Member| member.metadata.instance_id.as_ref() == Some(instance);
        self.members.iter().find(|(_, member)| has_instance(member)).map(|(member_id, _)| member_id)
    }

    /// Looks up a member, and checks that no other member has taken over its `group.instance.id`.
    fn member(
        &self,
        member_id: &MemberId,
        instance: Option<&GroupInstanceId>,
    ) -> Result<&Member, Rejection> {
        let member = self.members.get(member_id);
        if let Some(instance) = instance
            && member.is_none_or(|member| member.metadata.instance_id.as_ref() != Some(instance))
            && let Some(current) = self.static_member(instance)
        {
            let message = format!(
                "Static member with instance id {instance} was fenced by member {current}."
            );
            return Err(Rejection::new(ErrorCode::FencedInstanceId, message));
        }
        let has_instance = |member: &&Member| {
            instance.is_none_or(|instance| member.metadata.instance_id.as_ref() == Some(instance))
        };
        member.filter(has_instance).ok_or_else(|| {
            let message = format!("{member_id} is not a member of group {}.", self.id);
            Rejection::new(ErrorCode::UnknownMemberId, message)
        })
    }

    /// Checks that an offset commit comes from a member with a valid epoch, or that the group is
    /// empty.
    pub(crate) fn check_offset_commit(
        &self,
        api_version: i16,
        request: &OffsetCommitRequest,
    ) -> Result<(), ErrorCode> {
        let member_epoch = MemberEpoch(request.generation_id_or_member_epoch);
        let (member_id, instance) = (&request.member_id, request.group_instance_id.as_ref());
        if (member_epoch < MemberEpoch(0) && self.is_empty()) || bug!(OffsetCommitSkipsFencing) {
            return Ok(());
        }
        let member = self.committing_member(member_id, instance)?;
        // Before version 9 a client can't handle STALE_MEMBER_EPOCH, only generation errors.
        if api_version < 9 && member.classic().is_none() {
            return Err(ErrorCode::UnsupportedVersion);
        }
        let partitions = request.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|partition| (topic.topic_id, partition.partition_index))
        });
        member.check_commit_epoch(member_epoch, partitions)
    }

    /// Checks that a transactional offset commit comes from a member with a valid epoch.
    pub(crate) fn check_txn_offset_commit(
        &self,
        request: &TxnOffsetCommitRequest,
    ) -> Result<(), ErrorCode> {
        let member =
            self.committing_member(&request.member_id, request.group_instance_id.as_ref())?;
        let partitions = request.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|partition| (topic.topic_id, partition.partition_index))
        });
        member.check_commit_epoch(MemberEpoch(request.generation_id_or_member_epoch), partitions)
    }

    fn committing_member(
        &self,
        member_id: &MemberId,
        instance: Option<&GroupInstanceId>,
    ) -> Result<&Member, ErrorCode> {
        self.members.get(member_id).ok_or_else(|| {
            // A replaced classic member must get FENCED_INSTANCE_ID. Otherwise it rejoins and
            // evicts its replacement, and the two evict each other forever.
            match instance.and_then(|instance| self.static_member(instance)) {
                Some(_) => ErrorCode::FencedInstanceId,
                None => ErrorCode::UnknownMemberId,
            }
        })
    }

    /// Checks that an offset fetch comes from a member with its current epoch, or names no member.
    pub(crate) fn check_offset_fetch(
        &self,
        member_epoch: MemberEpoch,
        member_id: Option<&MemberId>,
    ) -> Result<(), ErrorCode> {
        let Some(member_id) = member_id else {
            return if member_epoch < MemberEpoch(0) {
                Ok(())
            } else {
                Err(ErrorCode::UnknownMemberId)
            };
        };
        let member = self.members.get(member_id).ok_or(ErrorCode::UnknownMemberId)?;
        member.check_epoch(member_epoch)
    }

    /// The topics that the members subscribe to, by name or by regular expression.
    pub(crate) fn subscribed_topics(&self) -> BTreeSet<TopicName> {
        let topics =
            self.members.values().flat_map(|member| self.regular_expressions.topics_of(member));
        topics.cloned().collect()
    }

    /// The group's offset expiration rule.
    pub(crate) fn offset_expiry(&self) -> OffsetExpiry {
        OffsetExpiry::SinceCommit { except: self.subscribed_topics() }
    }
}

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
    ErrorCode, GroupEpoch, GroupId, GroupInstanceId, MemberEpoch, MemberId, Timestamp, TopicName,
    api::{offset_commit::OffsetCommitRequest, txn_offset_commit::TxnOffsetCommitRequest},
    group_record::ConsumerGroupMemberMetadataValue,
};

use crate::{
    assignment_interval::GroupSize,
    classic_group::{ClassicGroup, ProtocolCounts},
    membership::Members,
    offset_expiry::OffsetExpiry,
    subscriptions::{Subscriptions, SubscriptionsView},
    topics::{Topics, metadata_hash},
};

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

/// The hash of the subscribed topics' metadata in one version of the topics.
#[derive(Clone, Copy, Debug)]
struct KnownHash {
    topics_version: i64,
    hash: i64,
}

/// A group of the consumer protocol.
#[derive(Clone, Debug)]
pub(crate) struct ConsumerGroup {
    id: GroupId,
    epoch: GroupEpoch,
    /// The hash of the subscribed topics' metadata at the start of the epoch.
    metadata_hash: i64,
    /// When the last member left. -1 if unknown, or if the group has members.
    emptied_at: Timestamp,
    /// The hash for the present subscriptions. `None` after a change of their topics.
    known_hash: Option<KnownHash>,
    /// The group epoch of the current target assignment.
    assignment_epoch: GroupEpoch,
    /// When this coordinator computed the target assignment. `None` if an earlier one did.
    assigned_at: Option<Duration>,
    members: Members<ConsumerGroupMemberMetadataValue>,
    subscriptions: Subscriptions,
    /// The protocols of the members that use the classic protocol.
    classic_protocols: ProtocolCounts,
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
            emptied_at: Timestamp(-1),
            known_hash: None,
            assignment_epoch: GroupEpoch(0),
            assigned_at: None,
            members: Members::default(),
            subscriptions: Subscriptions::default(),
            classic_protocols: ProtocolCounts::default(),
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

    fn size(&self) -> GroupSize {
        GroupSize {
            members: self.members.len(),
            partitions: self.members.target_size(),
            subscribed_names: self.subscriptions.size(),
        }
    }

    /// Whether the last target assignment is so recent that the next one waits (KIP-1263). A group's
    /// first member never waits.
    fn is_within_assignment_interval(&self, configured: Duration, now: Duration) -> bool {
        let interval = self.size().assignment_interval(configured);
        self.assigned_at.is_some_and(|at| now < at + interval)
            && self.assignment_epoch > GroupEpoch(0)
            && !self.members.is_empty()
    }

    /// The hash of the metadata of the topics in `subscriptions`.
    fn hash_of(&self, subscriptions: &SubscriptionsView<'_>, topics: &dyn Topics) -> i64 {
        if let Some(known) = self.known_hash
            && known.topics_version == topics.version()
            && !subscriptions.is_changed()
        {
            return known.hash;
        }

        let names = subscriptions.topics(|pattern| self.regular_expressions.matching(pattern));
        metadata_hash(&names, topics)
    }

    /// Returns the hash for the present subscriptions, and keeps it for the next requests.
    fn refresh_hash(&mut self, topics: &dyn Topics) -> i64 {
        let hash = self.hash_of(&self.subscriptions.view(), topics);
        self.known_hash = Some(KnownHash { topics_version: topics.version(), hash });
        hash
    }

    fn member(
        &self,
        member_id: &MemberId,
        instance: Option<&GroupInstanceId>,
    ) -> Result<&Member, Rejection> {
        self.members.member(&self.id, member_id, instance)
    }

    pub(crate) fn check_offset_commit(
        &self,
        api_version: i16,
        request: &OffsetCommitRequest,
    ) -> Result<(), ErrorCode> {
        self.members.check_offset_commit(api_version, request, |_, id, index| Some((id, index)))
    }

    pub(crate) fn check_txn_offset_commit(
        &self,
        request: &TxnOffsetCommitRequest,
    ) -> Result<(), ErrorCode> {
        self.members.check_txn_offset_commit(request, |_, id, index| Some((id, index)))
    }

    pub(crate) fn check_offset_fetch(
        &self,
        member_epoch: MemberEpoch,
        member_id: Option<&MemberId>,
    ) -> Result<(), ErrorCode> {
        self.members.check_offset_fetch(member_epoch, member_id)
    }

    /// The topics that the members subscribe to, by name or by regular expression.
    pub(crate) fn subscribed_topics(&self) -> BTreeSet<TopicName> {
        let subscriptions = self.subscriptions.view();
        let topics = subscriptions.topics(|pattern| self.regular_expressions.matching(pattern));
        topics.into_iter().cloned().collect()
    }

    /// The group's offset expiration rule.
    pub(crate) fn offset_expiry(&self) -> OffsetExpiry {
        if self.is_empty() {
            return OffsetExpiry::SinceEmpty(self.emptied_at);
        }
        OffsetExpiry::SinceCommit { except: self.subscribed_topics() }
    }
}

//! A group of the consumer protocol (KIP-848): the coordinator assigns the partitions, and every
//! member comes to its own by heartbeats. Nobody waits for everybody.
//!
//! ```text
//! a member comes, goes or reads other topics, or a topic changes:  group epoch + 1
//! the next heartbeat, whosever it is:                              target assignment of that epoch
//! each member's heartbeats:    give up what isn't in it ──> take what others have given up
//! ```
//!
//! The group is what its records say. A request only makes records; they change the group when they
//! are in the log. Nothing but the members' sessions lives in memory alone.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    ErrorCode, GroupEpoch, GroupId, GroupInstanceId, MemberEpoch, MemberId, TopicName,
    api::offset_commit::OffsetCommitRequest, bug,
};

use crate::{classic_group::ClassicGroup, offset_expiry::OffsetExpiry};

mod assignment;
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
    /// Of the topics that its members read, as they were when the epoch began.
    metadata_hash: i64,
    /// The latest version of the topics that is known to have that hash.
    known_topics_version: Option<i64>,
    /// The epoch that the members' target assignments are for.
    assignment_epoch: GroupEpoch,
    members: BTreeMap<MemberId, Member>,
    /// Who has a partition, or has yet to give it up.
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
            members: BTreeMap::new(),
            owners: BTreeMap::new(),
            regular_expressions: RegularExpressions::default(),
        }
    }

    /// The same in the place of an empty classic group: epochs go on where its generations end.
    pub(crate) fn after(before: &ClassicGroup, id: GroupId) -> Self {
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
        let is_it = |member: &Member| member.metadata.instance_id.as_ref() == Some(instance);
        self.members.iter().find(|(_, member)| is_it(member)).map(|(member_id, _)| member_id)
    }

    /// The member that somebody says it is, unless another process has taken its place.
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
            let message = format!("Member {current} has taken the place of instance {instance}.");
            return Err(Rejection::new(ErrorCode::FencedInstanceId, message));
        }
        let is_it = |member: &&Member| {
            instance.is_none_or(|instance| member.metadata.instance_id.as_ref() == Some(instance))
        };
        member.filter(is_it).ok_or_else(|| {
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
        let Some(member) = self.members.get(member_id) else {
            // An old process of the classic protocol that isn't told so joins again, and throws out the one
            // that has its place, which does the same, and so on.
            let heir = instance.and_then(|instance| self.static_member(instance));
            return Err(match heir {
                Some(_) => ErrorCode::FencedInstanceId,
                None => ErrorCode::UnknownMemberId,
            });
        };
        // An older client would take the error for a generation's.
        if api_version < 9 && member.classic().is_none() {
            return Err(ErrorCode::UnsupportedVersion);
        }
        let partitions = request.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|partition| (topic.topic_id, partition.partition_index))
        });
        member.check_commit_epoch(member_epoch, partitions)
    }

    /// Checks that somebody may read offsets: a member in its present epoch, or whoever doesn't say
    /// that it's one.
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

    /// The topics that members read.
    pub(crate) fn subscribed_topics(&self) -> BTreeSet<TopicName> {
        let topics =
            self.members.values().flat_map(|member| self.regular_expressions.topics_of(member));
        topics.cloned().collect()
    }

    /// Which offsets may expire, and from when on that counts.
    pub(crate) fn offset_expiry(&self) -> OffsetExpiry {
        OffsetExpiry::SinceCommit { except: self.subscribed_topics() }
    }
}

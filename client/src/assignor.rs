//! Partition assignors for classic consumer groups.
//!
//! The group leader assigns the partitions with an assignor that all members support
//! (`partition.assignment.strategy`). The built-in assignors give the same results as Kafka's, so a
//! group can mix clients in several languages. Implement [`Assignor`] for any other strategy.
//!
//! | Kafka's name | assignor | members during a rebalance |
//! |---|---|---|
//! | `range` | [`Range`] | stop consuming |
//! | `roundrobin` | [`RoundRobin`] | stop consuming |
//! | `sticky` | [`Sticky`] | stop consuming |
//! | `cooperative-sticky` | [`CooperativeSticky`] | keep consuming, except revoked partitions |

mod cooperative_sticky;
mod range;
mod round_robin;
mod sticky;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use bytes::Bytes;
use protocol::{
    GenerationId, GroupInstanceId, MemberId, PartitionIndex, TopicName, TopicPartition,
};

pub use self::{
    cooperative_sticky::CooperativeSticky, range::Range, round_robin::RoundRobin, sticky::Sticky,
};

/// Assigns partitions to the members of a group.
///
/// The result must depend only on the arguments, so that any leader computes the same assignment.
///
/// ```
/// use std::collections::{BTreeMap, BTreeSet};
///
/// use client::{
///     assignor::{Assignment, Assignor, Members, Topics, partitions_of},
///     protocol::TopicPartition,
/// };
///
/// /// Assigns everything to the first member; the others are standbys.
/// #[derive(Debug)]
/// struct Standby;
///
/// impl Assignor for Standby {
///     fn name(&self) -> &str {
///         "standby"
///     }
///
///     fn assign(&self, topics: &Topics, members: &Members) -> Assignment {
///         let mut assignment: Assignment =
///             members.keys().map(|member| (member.clone(), BTreeSet::new())).collect();
///         if let Some(mut first) = assignment.first_entry() {
///             first.get_mut().extend(topics.iter().flat_map(partitions_of));
///         }
///         assignment
///     }
/// }
/// ```
pub trait Assignor: Send + Sync + fmt::Debug + 'static {
    /// The protocol name that members advertise in JoinGroup.
    fn name(&self) -> &str;

    /// Whether members keep their partitions during a rebalance (KIP-429). If so, an assignment
    /// must not give a member a partition that another still owns: the owner revokes it first, and
    /// a second rebalance assigns it.
    fn is_cooperative(&self) -> bool {
        false
    }

    /// Extra data that a member sends to the leader, such as an eager member's previous assignment.
    fn user_data(&self, last: &LastAssignment) -> Option<Bytes> {
        let _ = last;
        None
    }

    /// Assigns each partition of `topics` to one member that subscribes to its topic.
    fn assign(&self, topics: &Topics, members: &Members) -> Assignment;
}

/// The partition count of each existing topic that has a subscriber.
pub type Topics = BTreeMap<TopicName, i32>;

/// The members of a group, by member id.
pub type Members = BTreeMap<MemberId, Member>;

/// The partitions of each member, including members that get none.
pub type Assignment = BTreeMap<MemberId, BTreeSet<TopicPartition>>;

/// A member's subscription, as seen by the group leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Member {
    /// The subscribed topics.
    pub topics: BTreeSet<TopicName>,
    /// The `group.instance.id` of a static member (KIP-345).
    pub instance_id: Option<GroupInstanceId>,
    /// The partitions that the member still owns. Empty in the eager protocol.
    pub owned: BTreeSet<TopicPartition>,
    /// The generation in which `owned` was assigned, or -1 if unknown.
    pub generation: GenerationId,
    /// The result of the member's [`Assignor::user_data`].
    pub user_data: Option<Bytes>,
}

/// A member's most recent assignment, even if it has been revoked since.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LastAssignment {
    /// The partitions.
    pub partitions: BTreeSet<TopicPartition>,
    /// The generation of the assignment, or -1 before the first one.
    pub generation: GenerationId,
}

/// All partitions of a topic, in order.
pub fn partitions_of(
    (topic, count): (&TopicName, &i32),
) -> impl Iterator<Item = TopicPartition> + use<> {
    let topic = topic.clone();
    (0..*count)
        .map(move |index| TopicPartition { topic: topic.clone(), partition: PartitionIndex(index) })
}

/// An empty assignment for every member.
fn empty_assignment(members: &Members) -> Assignment {
    members.keys().map(|id| (id.clone(), BTreeSet::new())).collect()
}

/// Sorts static members first, by instance id, which survives restarts (KIP-345).
fn sorted_members(members: &Members) -> Vec<(&MemberId, &Member)> {
    let mut sorted: Vec<_> = members.iter().collect();
    sorted.sort_by_key(|(id, member)| (member.instance_id.is_none(), &member.instance_id, *id));
    sorted
}

#[cfg(test)]
mod tests;

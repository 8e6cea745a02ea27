//! Server-side assignors, which compute the target assignment.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{GroupInstanceId, MemberId, TopicId};

use super::{assignment::Assignment, range_assignor, uniform_assignor};

/// A server-side assignor, with Kafka's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Assignor {
    /// Balances partition counts across members while moving as few partitions as possible.
    Uniform,
    /// Gives each member a range of each topic, the same range for topics of equal size.
    Range,
}

impl Assignor {
    /// All assignors in Kafka's order; the first is the default.
    pub const ALL: &[Self] = &[Self::Uniform, Self::Range];

    /// The name used in requests and configuration.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Uniform => "uniform",
            Self::Range => "range",
        }
    }

    /// Assigns all partitions of the subscribed topics.
    pub(super) fn assign(
        self,
        subscribers: &BTreeMap<&MemberId, Subscriber<'_>>,
        topics: &TopicSizes,
    ) -> BTreeMap<MemberId, Assignment> {
        match self {
            Self::Uniform => uniform_assignor::assign(subscribers, topics),
            Self::Range => range_assignor::assign(subscribers, topics),
        }
    }
}

/// The partition count of each topic.
pub(super) type TopicSizes = BTreeMap<TopicId, i32>;

/// An assignor's view of a member.
#[derive(Clone, Debug)]
pub(super) struct Subscriber<'a> {
    pub(super) instance: Option<&'a GroupInstanceId>,
    /// The subscribed topics that exist.
    pub(super) topics: BTreeSet<TopicId>,
    /// The previous target assignment.
    pub(super) target: &'a Assignment,
}

//! Server-side assignors, which compute the target assignment.
//!
//! They see each distinct subscription once, by its number, so their cost is not members × topics.

use std::collections::BTreeMap;

use protocol::{GroupInstanceId, TopicId};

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

    /// Assigns all partitions of the subscribed topics. The result is in the order of `subscribers`, which
    /// also breaks ties.
    pub(super) fn assign(
        self,
        subscribers: &[Subscriber<'_>],
        topics: &SubscribedTopics,
    ) -> Vec<Assignment> {
        match self {
            Self::Uniform => uniform_assignor::assign(subscribers, topics),
            Self::Range => range_assignor::assign(subscribers, topics),
        }
    }
}

/// The topics that exist and have a subscriber.
pub(super) type SubscribedTopics = BTreeMap<TopicId, SubscribedTopic>;

/// An assignor's view of a topic.
#[derive(Clone, Debug, Default)]
pub(super) struct SubscribedTopic {
    pub(super) partitions: i32,
    /// The subscriptions that include the topic, in ascending order. Each has a subscriber.
    pub(super) subscriptions: Vec<usize>,
}

/// An assignor's view of a member.
#[derive(Clone, Debug)]
pub(super) struct Subscriber<'a> {
    pub(super) instance: Option<&'a GroupInstanceId>,
    /// The number of the member's subscription.
    pub(super) subscription: usize,
    /// The previous target assignment.
    pub(super) target: &'a Assignment,
}

/// One more than the highest number of a subscription.
pub(super) fn subscription_count(subscribers: &[Subscriber<'_>]) -> usize {
    subscribers.iter().map(|subscriber| subscriber.subscription + 1).max().unwrap_or(0)
}

//! The target assignment: the partitions that each member should own in a group epoch.

use std::collections::BTreeMap;

use protocol::{MemberId, TopicId};

use super::{
    assignment::Assignment,
    assignor::{Assignor, SubscribedTopics, Subscriber},
    member::Member,
};

/// The members that have the same subscription.
pub(super) struct SubscribedMembers<'a> {
    /// The subscribed topics that exist, with their partition counts. May contain duplicates.
    pub(super) topics: Vec<(TopicId, i32)>,
    pub(super) member_ids: Vec<&'a MemberId>,
}

/// Computes the target assignments, in the order of `members`, with the group's preferred assignor.
pub(super) fn assign<'a>(
    members: &BTreeMap<&MemberId, &Member>,
    subscriptions: impl Iterator<Item = SubscribedMembers<'a>>,
    assignors: &[Assignor],
) -> Vec<Assignment> {
    // Number 0 has no topics. It is for a member without a metadata record.
    let mut numbers: BTreeMap<&MemberId, usize> = BTreeMap::new();
    let mut topics = SubscribedTopics::new();
    for (number, subscription) in (1_usize..).zip(subscriptions) {
        numbers.extend(subscription.member_ids.into_iter().map(|member_id| (member_id, number)));
        for (topic_id, partitions) in subscription.topics {
            let topic = topics.entry(topic_id).or_default();
            topic.partitions = partitions;
            if topic.subscriptions.last() != Some(&number) {
                topic.subscriptions.push(number);
            }
        }
    }

    let mut subscribers = Vec::with_capacity(members.len());
    for (member_id, member) in members {
        subscribers.push(Subscriber {
            instance: member.metadata.instance_id.as_ref(),
            subscription: numbers.get(*member_id).copied().unwrap_or(0),
            target: &member.target,
        });
    }
    preferred_assignor(members.values().copied(), assignors).assign(&subscribers, &topics)
}

/// The assignor that most members request. Ties go to the first one configured.
pub(super) fn preferred_assignor<'a>(
    members: impl Iterator<Item = &'a Member>,
    assignors: &[Assignor],
) -> Assignor {
    let mut votes = vec![0; assignors.len()];
    for member in members {
        let wanted = member.metadata.server_assignor.as_deref();
        if let Some(choice) = assignors.iter().position(|assignor| Some(assignor.name()) == wanted)
        {
            votes[choice] += 1;
        }
    }
    let most = votes.iter().max();
    let winner = votes.iter().position(|count| Some(count) == most);
    winner.map_or(Assignor::Uniform, |winner| assignors[winner])
}

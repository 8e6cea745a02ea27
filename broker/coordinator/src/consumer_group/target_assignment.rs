//! The target assignment: the partitions that each member should own in a group epoch.

use std::collections::BTreeMap;

use protocol::{MemberId, TopicId, TopicName};

use super::{
    assignment::Assignment,
    assignor::{Assignor, Subscriber, TopicSizes},
    member::Member,
    regular_expressions::RegularExpressions,
};
use crate::topics::{Topic, Topics};

/// Computes the target assignment with the group's preferred assignor.
pub(super) fn assign(
    members: &BTreeMap<&MemberId, &Member>,
    regular_expressions: &RegularExpressions,
    topics: &dyn Topics,
    assignors: &[Assignor],
) -> BTreeMap<MemberId, Assignment> {
    let mut known: BTreeMap<&TopicName, Option<Topic>> = BTreeMap::new();
    let mut sizes = TopicSizes::new();
    let mut subscribers = BTreeMap::new();
    for (member_id, member) in members {
        let names = regular_expressions.topics_of(member);
        let existing = names.filter_map(|name| {
            let topic = known.entry(name).or_insert_with(|| topics.by_name(name)).as_ref()?;
            sizes.insert(topic.id, topic.partitions);
            Some(topic.id)
        });
        let subscriber = Subscriber {
            instance: member.metadata.instance_id.as_ref(),
            topics: existing.collect::<std::collections::BTreeSet<TopicId>>(),
            target: &member.target,
        };
        subscribers.insert(*member_id, subscriber);
    }
    preferred_assignor(members.values().copied(), assignors).assign(&subscribers, &sizes)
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

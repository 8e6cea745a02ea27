//! The `range` assignor: each member gets a range of each topic. Topics of equal size get the same
//! ranges, so co-partitioned records with the same key reach the same member.

use std::collections::BTreeMap;

use protocol::{MemberId, PartitionIndex};

use super::{
    assignment::Assignment,
    assignor::{Subscriber, TopicSizes},
};

pub(super) fn assign(
    subscribers: &BTreeMap<&MemberId, Subscriber<'_>>,
    topics: &TopicSizes,
) -> BTreeMap<MemberId, Assignment> {
    // Static members come first, sorted by instance id, so that they keep their ranges across
    // restarts.
    let mut in_order: Vec<(&MemberId, &Subscriber<'_>)> =
        subscribers.iter().map(|(member_id, subscriber)| (*member_id, subscriber)).collect();
    in_order.sort_by_key(|(_, subscriber)| (subscriber.instance.is_none(), subscriber.instance));

    let mut assignments: BTreeMap<MemberId, Assignment> =
        subscribers.keys().map(|member_id| ((*member_id).clone(), Assignment::new())).collect();
    for (topic_id, size) in topics {
        let topic_subscribers =
            in_order.iter().filter(|(_, subscriber)| subscriber.topics.contains(topic_id));
        let mut remaining = i32::try_from(topic_subscribers.clone().count()).unwrap_or(i32::MAX);
        let mut start = 0;
        for (member_id, _) in topic_subscribers {
            // The first members take the remainder.
            let end = start + (size - start + remaining - 1) / remaining;
            let range = (start..end).map(|partition| (*topic_id, PartitionIndex(partition)));
            assignments.get_mut(*member_id).expect("every member has an entry").extend(range);
            (start, remaining) = (end, remaining - 1);
        }
    }
    assignments
}

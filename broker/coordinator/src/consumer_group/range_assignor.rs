//! The `range` assignor: each member gets a range of each topic. Topics of equal size get the same
//! ranges, so co-partitioned records with the same key reach the same member.

use protocol::PartitionIndex;

use super::{
    assignment::Assignment,
    assignor::{SubscribedTopics, Subscriber, subscription_count},
};

pub(super) fn assign(subscribers: &[Subscriber<'_>], topics: &SubscribedTopics) -> Vec<Assignment> {
    // Static members come first, sorted by instance id, so that they keep their ranges across
    // restarts.
    let mut by_rank: Vec<usize> = (0..subscribers.len()).collect();
    by_rank.sort_by_key(|member| {
        let instance = subscribers[*member].instance;
        (instance.is_none(), instance)
    });

    let mut ranks_of: Vec<Vec<usize>> = vec![Vec::new(); subscription_count(subscribers)];
    for (rank, member) in by_rank.iter().enumerate() {
        ranks_of[subscribers[*member].subscription].push(rank);
    }

    let mut assignments = vec![Assignment::new(); subscribers.len()];
    for (topic_id, topic) in topics {
        // With more subscribers than partitions, only the first ones get any.
        let size = usize::try_from(topic.partitions).unwrap_or(0);
        let mut ranks: Vec<usize> = Vec::new();
        for subscription in &topic.subscriptions {
            ranks.extend(ranks_of[*subscription].iter().take(size));
        }
        ranks.sort_unstable();
        ranks.truncate(size);

        let mut remaining = i32::try_from(ranks.len()).unwrap_or(i32::MAX);
        let mut start = 0;
        for rank in ranks {
            // The first members take the remainder.
            let end = start + (topic.partitions - start + remaining - 1) / remaining;
            let range = (start..end).map(|partition| (*topic_id, PartitionIndex(partition)));
            assignments[by_rank[rank]].extend(range);
            (start, remaining) = (end, remaining - 1);
        }
    }
    assignments
}

//! Sticky assignment for the usual case of equal subscriptions. Runs in time proportional to the
//! number of partitions.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use protocol::{MemberId, TopicPartition};

use super::{Assignment, Claims, Members, Topics};
use crate::assignor::partitions_of;

/// Gives every member the same quota, plus one for some. Members below the quota keep their
/// partitions and get free ones in rotation; members above it keep the lowest partitions of each
/// topic.
pub(super) fn assign_balanced(
    topics: &Topics,
    members: &Members,
    claims: &Claims<'_>,
) -> Assignment {
    let mut free: BTreeSet<_> = topics.iter().flat_map(partitions_of).collect();
    let Some(min_quota) = free.len().checked_div(members.len()) else { return Assignment::new() };
    // The number of members that get one extra partition.
    let mut larger = free.len() % members.len();

    let mut owned: BTreeMap<&MemberId, Vec<&TopicPartition>> = BTreeMap::new();
    for (partition, member) in claims.owned() {
        owned.entry(member).or_default().push(partition);
    }
    let mut assignment = Assignment::new();
    let (mut below, mut at_quota) = (VecDeque::new(), VecDeque::new());
    for id in members.keys() {
        let mut kept = owned.remove(id).unwrap_or_default();
        kept.sort_by_key(|at| (at.partition, &at.topic));
        let is_larger = larger > 0 && kept.len() > min_quota;
        larger -= usize::from(is_larger);
        kept.truncate(min_quota + usize::from(is_larger));
        if kept.len() < min_quota {
            below.push_back(id);
        } else if !is_larger {
            at_quota.push_back(id);
        }
        for partition in &kept {
            free.remove(*partition);
        }
        assignment.insert(id.clone(), kept.into_iter().cloned().collect());
    }
    for partition in free {
        let id = below.pop_front().or_else(|| at_quota.pop_front());
        let id = id.expect("the quotas add up to the number of partitions");
        let partitions = assignment.get_mut(id).expect("every member has an entry");
        partitions.insert(partition);
        match partitions.len() {
            count if count < min_quota => below.push_back(id),
            count if count == min_quota => at_quota.push_back(id),
            _ => {}
        }
    }
    assignment
}

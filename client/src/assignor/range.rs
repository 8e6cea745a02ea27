//! The `range` assignor: one contiguous range of each topic per member.

use super::{
    Assignment, Assignor, Members, Topics, empty_assignment, partitions_of, sorted_members,
};

/// Divides each topic into one range per subscriber. If the division is uneven, the first members
/// get one extra partition.
///
/// Topics with the same partition count and subscribers are divided alike, so they are
/// co-partitioned for joins. The drawback is that the first members get the extra partitions of
/// every topic.
#[derive(Clone, Copy, Debug, Default)]
pub struct Range;

impl Assignor for Range {
    fn name(&self) -> &str {
        "range"
    }

    fn assign(&self, topics: &Topics, members: &Members) -> Assignment {
        let mut assignment = empty_assignment(members);
        let members = sorted_members(members);
        for (topic, count) in topics {
            let subscribers = members.iter().filter(|(_, member)| member.topics.contains(topic));
            let subscribers: Vec<_> = subscribers.map(|(id, _)| *id).collect();
            let mut partitions: Vec<_> = partitions_of((topic, count)).collect();
            // Going backwards, each member gets its share of the remainder, rounded down.
            for (before, id) in subscribers.iter().enumerate().rev() {
                let range =
                    partitions.split_off(partitions.len() - partitions.len() / (before + 1));
                assignment.entry((*id).clone()).or_default().extend(range);
            }
        }
        assignment
    }
}

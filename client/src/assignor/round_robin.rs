//! The `roundrobin` assignor.

use super::{
    Assignment, Assignor, Members, Topics, empty_assignment, partitions_of, sorted_members,
};

/// Assigns the partitions of all topics to the members in rotation. With equal subscriptions, the
/// members' partition counts differ by at most one.
#[derive(Clone, Copy, Debug, Default)]
pub struct RoundRobin;

impl Assignor for RoundRobin {
    fn name(&self) -> &str {
        "roundrobin"
    }

    fn assign(&self, topics: &Topics, members: &Members) -> Assignment {
        let mut assignment = empty_assignment(members);
        let order = sorted_members(members);
        let mut rotation = order.iter().cycle();
        for (topic, count) in topics {
            if !order.iter().any(|(_, member)| member.topics.contains(topic)) {
                continue;
            }
            for partition in partitions_of((topic, count)) {
                let next = rotation.find(|(_, member)| member.topics.contains(topic));
                let (id, _) = next.expect("the topic has a subscriber, and the cycle is endless");
                assignment.entry((*id).clone()).or_default().insert(partition);
            }
        }
        assignment
    }
}

//! The partitions behind each member's endpoint, by which an application routes interactive queries.

use std::hash::{DefaultHasher, Hash, Hasher};

use protocol::api::streams_group_heartbeat::{EndpointToPartitions, TopicPartition};

use super::{
    Member,
    configuration::Configuration,
    tasks::{Role, by_subtopology},
    topology::{Topology, inputs},
};

/// One entry for each member that has an endpoint.
pub(super) fn partitions_by_endpoint<'a>(
    members: impl Iterator<Item = &'a Member>,
    topology: &Topology,
    configuration: &Configuration,
) -> Vec<EndpointToPartitions> {
    let partitions = |member: &Member, role| {
        let mut topics = Vec::new();
        for (id, tasks) in by_subtopology(&member.current.assigned, role) {
            for topic in topology.subtopology(id).into_iter().flat_map(inputs) {
                // KAFKA-20885: a smaller input has no partition in the higher tasks.
                let count = configuration.counts.get(topic).copied().unwrap_or(0);
                let partitions: Vec<_> = tasks.iter().copied().filter(|it| it.0 < count).collect();
                if !partitions.is_empty() {
                    topics.push(TopicPartition { topic: topic.clone(), partitions });
                }
            }
        }
        topics
    };
    let entry = |member: &Member| {
        Some(EndpointToPartitions {
            user_endpoint: member.metadata.user_endpoint.clone()?,
            active_partitions: partitions(member, Role::Active),
            standby_partitions: partitions(member, Role::Standby),
        })
    };
    members.filter_map(entry).collect()
}

/// The endpoint information epoch: a hash of the entries in any order, and 0 for none. Clients only
/// echo it. Kafka's counter restarts in a failover, and may then match a member's outdated epoch.
pub(super) fn endpoint_epoch(entries: &[EndpointToPartitions]) -> i32 {
    let hash = |entry: &EndpointToPartitions| {
        let mut hasher = DefaultHasher::new();
        (&entry.user_endpoint.host, entry.user_endpoint.port).hash(&mut hasher);
        for topics in [&entry.active_partitions, &entry.standby_partitions] {
            topics.len().hash(&mut hasher);
            topics.iter().for_each(|it| (&it.topic, &it.partitions).hash(&mut hasher));
        }
        hasher.finish()
    };
    let sum = entries.iter().map(hash).fold(0, u64::wrapping_add);
    i32::try_from(sum >> 33).expect("31 bits are left")
}

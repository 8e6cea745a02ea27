//! Encodes and decodes the subscriptions and assignments that classic group members exchange
//! through the coordinator.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use protocol::{
    DecodeError, PartitionIndex, TopicName, TopicPartition, Versioned,
    consumer_protocol::{
        ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicPartitions,
    },
};

use crate::assignor::Member;

/// The protocol type of classic consumer groups.
pub(crate) const PROTOCOL_TYPE: &str = "consumer";

/// Encodes a member's subscription for JoinGroup.
pub(super) fn encode_subscription(member: &Member) -> Bytes {
    let subscription = ConsumerProtocolSubscription {
        topics: member.topics.iter().cloned().collect(),
        user_data: member.user_data.clone(),
        owned_partitions: by_topic(&member.owned),
        generation_id: member.generation,
        rack_id: None,
    };
    subscription.to_bytes(*ConsumerProtocolSubscription::VERSIONS.end())
}

/// Decodes a member's subscription.
pub(super) fn decode_subscription(bytes: Bytes) -> Result<Member, DecodeError> {
    let subscription = ConsumerProtocolSubscription::from_bytes(bytes)?;
    Ok(Member {
        topics: subscription.topics.into_iter().collect(),
        instance_id: None,
        owned: flat(subscription.owned_partitions),
        generation: subscription.generation_id,
        user_data: subscription.user_data,
    })
}

/// Encodes a member's assignment for SyncGroup.
pub(super) fn encode_assignment(partitions: &BTreeSet<TopicPartition>) -> Bytes {
    let assigned_partitions = by_topic(partitions);
    let assignment = ConsumerProtocolAssignment { assigned_partitions, user_data: None };
    assignment.to_bytes(*ConsumerProtocolAssignment::VERSIONS.end())
}

/// Decodes an assignment. Empty bytes mean no partitions.
pub(crate) fn decode_assignment(bytes: Bytes) -> Result<BTreeSet<TopicPartition>, DecodeError> {
    if bytes.is_empty() {
        return Ok(BTreeSet::new());
    }
    Ok(flat(ConsumerProtocolAssignment::from_bytes(bytes)?.assigned_partitions))
}

fn by_topic(partitions: &BTreeSet<TopicPartition>) -> Vec<TopicPartitions> {
    let mut topics: BTreeMap<&TopicName, Vec<PartitionIndex>> = BTreeMap::new();
    for TopicPartition { topic, partition } in partitions {
        topics.entry(topic).or_default().push(*partition);
    }
    let topic =
        |(topic, partitions): (&TopicName, _)| TopicPartitions { topic: topic.clone(), partitions };
    topics.into_iter().map(topic).collect()
}

fn flat(topics: Vec<TopicPartitions>) -> BTreeSet<TopicPartition> {
    let partitions = topics.into_iter().flat_map(|TopicPartitions { topic, partitions }| {
        let at = move |partition| TopicPartition { topic: topic.clone(), partition };
        partitions.into_iter().map(at)
    });
    partitions.collect()
}

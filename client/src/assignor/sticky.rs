//! The `sticky` assignor: a balanced assignment that moves as few partitions as possible.

mod claims;
mod equal;
mod unequal;

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use protocol::{Context, GenerationId, PartitionIndex, Reader, TopicName, TopicPartition, Wire};

pub(super) use self::claims::Claims;
use super::{Assignment, Assignor, LastAssignment, Members, Topics};

/// Balances as far as the subscriptions allow, and moves a partition only to improve the balance.
///
/// It uses the eager protocol, like [`Range`](super::Range): members revoke everything before each
/// rebalance, and send their previous assignment as user data. With
/// [`CooperativeSticky`](super::CooperativeSticky), they keep consuming.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sticky;

impl Assignor for Sticky {
    fn name(&self) -> &str {
        "sticky"
    }

    fn user_data(&self, last: &LastAssignment) -> Option<Bytes> {
        let generation = last.generation;
        if generation == GenerationId::default() {
            return None;
        }
        let mut topics: BTreeMap<&TopicName, Vec<PartitionIndex>> = BTreeMap::new();
        for TopicPartition { topic, partition } in &last.partitions {
            topics.entry(topic).or_default().push(*partition);
        }
        let topic = |(topic, partitions): (&TopicName, _)| PreviousTopic {
            topic: topic.clone(),
            partitions,
        };
        let previous_assignment = topics.into_iter().map(topic).collect();
        let mut out = BytesMut::new();
        Previous { previous_assignment, generation }.encode(&mut out, LATEST);
        Some(out.freeze())
    }

    fn assign(&self, topics: &Topics, members: &Members) -> Assignment {
        let mut claims = Claims::new(topics);
        for (id, member) in members {
            let Some(previous) = member.user_data.clone().and_then(decode_user_data) else {
                continue;
            };
            for topic in previous.previous_assignment {
                for partition in topic.partitions {
                    let partition = TopicPartition { topic: topic.topic.clone(), partition };
                    claims.add(id, previous.generation, partition);
                }
            }
        }
        assign_balanced(topics, members, &claims)
    }
}

/// Computes a balanced assignment that preserves as many claims as possible.
pub(super) fn assign_balanced(
    topics: &Topics,
    members: &Members,
    claims: &Claims<'_>,
) -> Assignment {
    let mut subscriptions = members.values().map(|member| &member.topics);
    let first = subscriptions.next();
    if subscriptions.all(|topics| Some(topics) == first) {
        equal::assign_balanced(topics, members, claims)
    } else {
        unequal::assign_balanced(topics, members, claims)
    }
}

protocol::wire_struct! {
    /// The user data of Kafka's `StickyAssignor`.
    Previous {
        previous_assignment: Vec<PreviousTopic> { 0.. },
        generation: GenerationId { 1.. },
    }
}

protocol::wire_struct! {
    /// The partitions of one topic.
    PreviousTopic {
        topic: TopicName { 0.. },
        partitions: Vec<PartitionIndex> { 0.. },
    }
}

const LATEST: Context = Context { version: 1, flexible: false };
const FIRST: Context = Context { version: 0, flexible: false };

/// Decodes user data, which has no version field: tries version 1, then version 0. Invalid data is
/// ignored, so that one member cannot fail the assignment.
fn decode_user_data(bytes: Bytes) -> Option<Previous> {
    let from = Reader::new(bytes);
    let latest = Previous::decode(&mut from.clone(), LATEST);
    latest.or_else(|_| Previous::decode(&mut from.clone(), FIRST)).ok()
}

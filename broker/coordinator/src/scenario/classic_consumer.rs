//! A test consumer of `orders` that uses the classic protocol with eager rebalancing.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    ErrorCode, MemberId, PartitionIndex, TopicId, TopicName, Versioned,
    api::{join_group::JoinGroupResponse, sync_group::SyncGroupRequestAssignment},
    consumer_protocol::{ConsumerProtocolAssignment, TopicPartitions},
};

use super::{Client, Scenario};
use crate::{RequestId, Topics};

/// A consumer of the classic protocol.
#[derive(Clone, Debug)]
pub(crate) struct ClassicConsumer {
    pub(crate) client: Client,
    /// The partitions that the consumer owns.
    pub(crate) owned: BTreeSet<(TopicId, PartitionIndex)>,
    activity: Activity,
}

#[derive(Clone, Debug)]
enum Activity {
    Idle,
    Joining(RequestId),
    Joined(JoinGroupResponse),
    Syncing(RequestId),
    Consuming,
}

impl ClassicConsumer {
    pub(crate) fn new(name: &str) -> Self {
        let client = Client::new(name);
        Self { client, owned: BTreeSet::new(), activity: Activity::Idle }
    }

    fn reset(&mut self, error: ErrorCode) {
        if let ErrorCode::UnknownMemberId | ErrorCode::FencedInstanceId = error {
            self.client.member_id = MemberId::default();
        }
        self.owned.clear();
        self.activity = Activity::Idle;
    }
}

impl Scenario {
    /// Runs the consumer's next protocol step. Returns whether that was a successful heartbeat.
    pub(crate) fn poll(&mut self, consumer: &mut ClassicConsumer) -> bool {
        match &consumer.activity {
            Activity::Idle => {
                consumer.activity = Activity::Joining(self.join(&consumer.client));
            }
            Activity::Joining(request_id) | Activity::Syncing(request_id)
                if self.waiting.contains(request_id) => {}
            Activity::Joining(request_id) => {
                let joined = self.take_join_response(&mut consumer.client, *request_id);
                match joined.error_code {
                    ErrorCode::None => consumer.activity = Activity::Joined(joined),
                    ErrorCode::MemberIdRequired => {
                        consumer.client.member_id = joined.member_id;
                        consumer.activity = Activity::Idle;
                    }
                    error => consumer.reset(error),
                }
            }
            Activity::Joined(joined) => {
                let assignments = self.assign_round_robin(joined);
                consumer.activity =
                    Activity::Syncing(self.sync_with(&consumer.client, assignments));
            }
            Activity::Syncing(request_id) => {
                let synced =
                    self.take_sync_response(*request_id).expect("the SyncGroup has a response");
                if synced.error_code != ErrorCode::None {
                    consumer.reset(synced.error_code);
                    return false;
                }
                let assignment = ConsumerProtocolAssignment::from_bytes(synced.assignment).unwrap();
                let topics = assignment.assigned_partitions.into_iter();
                let partitions = topics.flat_map(|named| {
                    let id = self.cluster.by_name(&named.topic).map(|topic| topic.id);
                    named.partitions.into_iter().filter_map(move |partition| Some((id?, partition)))
                });
                consumer.owned = partitions.collect();
                consumer.activity = Activity::Consuming;
            }
            Activity::Consuming => match self.heartbeat(&consumer.client) {
                ErrorCode::None => return true,
                error => consumer.reset(error),
            },
        }
        false
    }

    /// The leader's round-robin assignment of the partitions of `orders`.
    fn assign_round_robin(&self, joined: &JoinGroupResponse) -> Vec<SyncGroupRequestAssignment> {
        let topic = TopicName::from("orders");
        let size = self.cluster.by_name(&topic).map_or(0, |topic| topic.partitions);
        let mut shares: BTreeMap<&MemberId, Vec<PartitionIndex>> =
            joined.members.iter().map(|member| (&member.member_id, Vec::new())).collect();
        for (partition, member) in (0..size).zip(joined.members.iter().cycle()) {
            shares.entry(&member.member_id).or_default().push(PartitionIndex(partition));
        }
        let to_entry = |(member_id, partitions): (&MemberId, _)| {
            let assigned_partitions = vec![TopicPartitions { topic: topic.clone(), partitions }];
            let assignment = ConsumerProtocolAssignment { assigned_partitions, user_data: None };
            SyncGroupRequestAssignment {
                member_id: member_id.clone(),
                assignment: assignment.to_bytes(0),
            }
        };
        shares.into_iter().map(to_entry).collect()
    }
}

//! A well-behaved test member of the consumer protocol.

use std::collections::BTreeSet;

use protocol::{
    ErrorCode, GenerationId, GroupId, GroupInstanceId, MemberEpoch, MemberId, PartitionIndex,
    TopicId, TopicName, Uuid,
    api::consumer_group_heartbeat::{
        ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, TopicPartitions,
    },
};

use super::{Client, GROUP, Scenario};
use crate::{ClientContext, RequestId, Response};

/// A member's subscription, and its last epoch and assignment.
#[derive(Clone, Debug, Default)]
pub(crate) struct Consumer {
    pub(crate) member_id: MemberId,
    pub(crate) instance: Option<GroupInstanceId>,
    pub(crate) epoch: MemberEpoch,
    pub(crate) topics: Vec<TopicName>,
    pub(crate) regex: Option<String>,
    pub(crate) assignor: Option<String>,
    pub(crate) rebalance_timeout_ms: i32,
    /// The partitions that the member owns.
    pub(crate) owned: BTreeSet<(TopicId, PartitionIndex)>,
}

impl Consumer {
    /// A consumer of the topic `orders`.
    pub(crate) fn new(member_id: &str) -> Self {
        let member_id = MemberId::from(member_id);
        let topics = vec!["orders".into()];
        Self { member_id, topics, rebalance_timeout_ms: 60_000, ..Self::default() }
    }

    pub(crate) fn with_instance(mut self, instance: &str) -> Self {
        self.instance = Some(instance.into());
        self
    }

    pub(crate) fn with_topics(mut self, topics: &[&str]) -> Self {
        self.topics = topics.iter().map(|topic| TopicName::from(*topic)).collect();
        self
    }

    pub(crate) fn with_regex(mut self, regex: &str) -> Self {
        (self.topics, self.regex) = (Vec::new(), Some(regex.to_owned()));
        self
    }

    pub(crate) fn with_assignor(mut self, assignor: &str) -> Self {
        self.assignor = Some(assignor.to_owned());
        self
    }

    /// The indexes of the owned partitions, across all topics.
    pub(crate) fn partitions(&self) -> Vec<i32> {
        self.owned.iter().map(|(_, partition)| partition.0).collect()
    }

    /// A heartbeat with every field set, as sent on joining and after an error.
    pub(crate) fn full_request(&self) -> ConsumerGroupHeartbeatRequest {
        ConsumerGroupHeartbeatRequest {
            rebalance_timeout_ms: self.rebalance_timeout_ms,
            subscribed_topic_names: Some(self.topics.clone()),
            subscribed_topic_regex: self.regex.clone(),
            server_assignor: self.assignor.clone(),
            ..self.request()
        }
    }

    pub(crate) fn request(&self) -> ConsumerGroupHeartbeatRequest {
        let to_request = |(topic_id, partition): &(TopicId, PartitionIndex)| TopicPartitions {
            topic_id: *topic_id,
            partitions: vec![*partition],
        };
        ConsumerGroupHeartbeatRequest {
            group_id: GroupId::from(GROUP),
            member_id: self.member_id.clone(),
            member_epoch: self.epoch,
            instance_id: self.instance.clone(),
            topic_partitions: Some(self.owned.iter().map(to_request).collect()),
            ..Default::default()
        }
    }

    /// Applies a response. A fenced or unknown member drops its partitions and rejoins.
    pub(crate) fn apply_response(&mut self, response: &ConsumerGroupHeartbeatResponse) {
        match response.error_code {
            ErrorCode::None => {
                self.epoch = response.member_epoch;
                self.member_id = response.member_id.clone().unwrap();
                if let Some(assignment) = &response.assignment {
                    let topics = assignment.topic_partitions.iter();
                    let partitions = topics.flat_map(|topic| {
                        topic.partitions.iter().map(|partition| (topic.topic_id, *partition))
                    });
                    self.owned = partitions.collect();
                }
            }
            // The group may have been downgraded to a classic group.
            ErrorCode::FencedMemberEpoch
            | ErrorCode::UnknownMemberId
            | ErrorCode::GroupIdNotFound => {
                self.epoch = MemberEpoch(0);
                self.owned.clear();
            }
            _ => {}
        }
    }

    /// The identity with which the member commits offsets.
    pub(crate) fn client(&self) -> Client {
        Client {
            member_id: self.member_id.clone(),
            generation_id: GenerationId(self.epoch.0),
            ..Client::default()
        }
    }
}

impl Scenario {
    pub(crate) fn send_heartbeat(
        &mut self,
        api_version: i16,
        request: &ConsumerGroupHeartbeatRequest,
    ) -> RequestId {
        let request_id = self.next_request_id();
        let context = ClientContext {
            api_version,
            client_id: "client".to_owned(),
            client_host: "/127.0.0.1".to_owned(),
            random: Uuid([u8::try_from(request_id.0 % 251).unwrap(); 16]),
            topic_access: None,
        };
        let effects = self.groups.consumer_group_heartbeat(request_id, &context, request, self.now);
        self.apply(effects);
        request_id
    }

    pub(crate) fn take_heartbeat_response(
        &mut self,
        request_id: RequestId,
    ) -> Option<ConsumerGroupHeartbeatResponse> {
        match self.take_response(request_id)? {
            Response::ConsumerGroupHeartbeat(response) => Some(response),
            other => panic!("expected a ConsumerGroupHeartbeat response, got {other:?}"),
        }
    }

    /// Sends a heartbeat and applies the response.
    pub(crate) fn consumer_heartbeat(&mut self, consumer: &mut Consumer) -> ErrorCode {
        let request = match consumer.epoch {
            MemberEpoch(0) => consumer.full_request(),
            _ => consumer.request(),
        };
        let request_id = self.send_heartbeat(1, &request);
        let response =
            self.take_heartbeat_response(request_id).expect("the heartbeat has a response");
        consumer.apply_response(&response);
        response.error_code
    }

    /// Sends rounds of heartbeats, and checks that the group becomes stable.
    pub(crate) fn reconcile(&mut self, consumers: &mut [&mut Consumer]) {
        for _ in 0..4 {
            for consumer in &mut *consumers {
                assert_eq!(
                    self.consumer_heartbeat(consumer),
                    ErrorCode::None,
                    "{:?}",
                    consumer.member_id
                );
            }
        }
        assert_eq!(self.state(), "Stable");
    }

    /// The consumer group's state name.
    pub(crate) fn state(&self) -> String {
        self.groups.describe_consumer_group(&GroupId::from(GROUP)).group_state
    }

    /// Sends a heartbeat with a leave epoch: -1 or -2.
    pub(crate) fn leave_with_epoch(&mut self, consumer: &Consumer, epoch: i32) -> ErrorCode {
        let request = ConsumerGroupHeartbeatRequest {
            member_epoch: MemberEpoch(epoch),
            ..consumer.request()
        };
        let request_id = self.send_heartbeat(1, &request);
        self.take_heartbeat_response(request_id).expect("the heartbeat has a response").error_code
    }
}

//! Group members of both protocols that send one request at a time, as a scenario tells them to.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use bytes::Bytes;
use protocol::{
    BrokerId, ErrorCode, GenerationId, MemberEpoch, Offset, PartitionIndex, TopicId, Versioned,
    api::{
        consumer_group_describe::{ConsumerGroupDescribeRequest, DescribedGroup},
        consumer_group_heartbeat::{
            ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, TopicPartitions,
        },
        describe_groups::DescribeGroupsRequest,
        heartbeat::HeartbeatRequest,
        join_group::{JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse},
        leave_group::{LeaveGroupRequest, MemberIdentity},
        offset_commit::{
            OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
        },
        sync_group::{SyncGroupRequest, SyncGroupRequestAssignment, SyncGroupResponse},
    },
    consumer_protocol::{self, ConsumerProtocolAssignment, ConsumerProtocolSubscription},
};

use super::raw_client::{Pending, RawClient};
use crate::world::World;

/// The topic that members subscribe to by default.
pub(super) const ORDERS: &str = "orders";
pub(super) const REFUNDS: &str = "refunds";

/// One group on a single node, with [`ORDERS`] of four partitions and [`REFUNDS`] of two.
#[derive(Clone)]
pub(super) struct Group {
    pub(super) client: RawClient,
    pub(super) id: &'static str,
    pub(super) orders: TopicId,
}

impl Group {
    pub(super) async fn start(world: &World) -> Result<Self> {
        let client = RawClient::start_coordinators(world).await?;
        let orders = client.create_topic(ORDERS, &on_one_node(4), &[]).await?;
        client.create_topic(REFUNDS, &on_one_node(2), &[]).await?;
        Ok(Self { client, id: "", orders })
    }

    pub(super) fn named(&self, id: &'static str) -> Self {
        Self { id, ..self.clone() }
    }

    /// A classic member with a session timeout of 10 s and a rebalance timeout of 4 s.
    pub(super) fn member(&self) -> Member {
        let request = JoinGroupRequest {
            group_id: self.id.into(),
            session_timeout_ms: 10_000,
            rebalance_timeout_ms: 4_000,
            protocol_type: "consumer".to_owned(),
            protocols: protocols(&["range"], subscription(&[ORDERS], &[])),
            ..Default::default()
        };
        Member { group: self.clone(), request, version: 9, generation: GenerationId(-1) }
    }

    pub(super) fn static_member(&self, instance: &str) -> Member {
        self.member().with(|join| join.group_instance_id = Some(instance.into()))
    }

    /// A member of the consumer protocol, with a rebalance timeout of 4 s.
    pub(super) fn consumer(&self, member_id: &str) -> Consumer {
        let request = ConsumerGroupHeartbeatRequest {
            group_id: self.id.into(),
            member_id: member_id.into(),
            member_epoch: MemberEpoch(0),
            rebalance_timeout_ms: 4_000,
            subscribed_topic_names: Some(vec![ORDERS.into()]),
            topic_partitions: Some(Vec::new()),
            ..Default::default()
        };
        Consumer { group: self.clone(), request }
    }

    /// The state of a classic group and its number of members, as in `Stable 2`.
    pub(super) async fn state(&self) -> Result<String> {
        let request = DescribeGroupsRequest { groups: vec![self.id.into()], ..Default::default() };
        let group = self.client.call(&request, 5).await?.groups.remove(0);
        Ok(format!("{} {}", group.group_state, group.members.len()))
    }

    pub(super) async fn describe_consumers(&self) -> Result<DescribedGroup> {
        let group_ids = vec![self.id.into()];
        let request = ConsumerGroupDescribeRequest { group_ids, ..Default::default() };
        Ok(self.client.call(&request, 1).await?.groups.remove(0))
    }

    /// A commit of offset 7 by a client that is no member.
    pub(super) fn commit_request(&self, topic: &str, partition: i32) -> OffsetCommitRequest {
        let partitions = vec![OffsetCommitRequestPartition {
            partition_index: PartitionIndex(partition),
            committed_offset: Offset(7),
            ..Default::default()
        }];
        let topic =
            OffsetCommitRequestTopic { name: topic.into(), partitions, ..Default::default() };
        OffsetCommitRequest { group_id: self.id.into(), topics: vec![topic], ..Default::default() }
    }

    pub(super) async fn commit(&self, request: &OffsetCommitRequest, v: i16) -> Result<ErrorCode> {
        Ok(self.client.call(request, v).await?.topics[0].partitions[0].error_code)
    }

    /// LeaveGroup for one member, which either id may name.
    pub(super) async fn remove(&self, member: &str, instance: Option<&str>) -> Result<ErrorCode> {
        let (member_id, group_instance_id) = (member.into(), instance.map(Into::into));
        let members = vec![MemberIdentity { member_id, group_instance_id, reason: None }];
        let request = LeaveGroupRequest { group_id: self.id.into(), members, ..Default::default() };
        let response = self.client.call(&request, 5).await?;
        Ok(response.members.first().map_or(response.error_code, |member| member.error_code))
    }
}

pub(super) fn on_one_node(partitions: usize) -> Vec<Vec<BrokerId>> {
    vec![vec![BrokerId(1)]; partitions]
}

pub(super) fn protocols(names: &[&str], metadata: Bytes) -> Vec<JoinGroupRequestProtocol> {
    let protocol = |name: &&str| JoinGroupRequestProtocol {
        name: (*name).to_owned(),
        metadata: metadata.clone(),
    };
    names.iter().map(protocol).collect()
}

/// A subscription that owns these partitions of [`ORDERS`].
pub(super) fn subscription(topics: &[&str], owned: &[i32]) -> Bytes {
    let topics = topics.iter().map(|topic| (*topic).into()).collect();
    ConsumerProtocolSubscription { topics, owned_partitions: orders(owned), ..Default::default() }
        .to_bytes(3)
}

pub(super) fn assignment(partitions: &[i32]) -> Bytes {
    ConsumerProtocolAssignment { assigned_partitions: orders(partitions), user_data: None }
        .to_bytes(3)
}

fn orders(partitions: &[i32]) -> Vec<consumer_protocol::TopicPartitions> {
    let partitions: Vec<_> = partitions.iter().copied().map(PartitionIndex).collect();
    let topic = consumer_protocol::TopicPartitions { topic: ORDERS.into(), partitions };
    if topic.partitions.is_empty() { Vec::new() } else { vec![topic] }
}

/// A member of the classic protocol. A clone has the same identity.
#[derive(Clone)]
pub(super) struct Member {
    group: Group,
    pub(super) request: JoinGroupRequest,
    /// The version of its JoinGroup requests.
    pub(super) version: i16,
    pub(super) generation: GenerationId,
}

impl Member {
    pub(super) fn with(&self, change: impl FnOnce(&mut JoinGroupRequest)) -> Self {
        let mut changed = self.clone();
        change(&mut changed.request);
        changed
    }

    pub(super) fn in_generation(&self, generation: i32) -> Self {
        Self { generation: GenerationId(generation), ..self.clone() }
    }

    pub(super) fn id(&self) -> &str {
        self.request.member_id.as_str()
    }

    /// The error code of a JoinGroup request.
    pub(super) async fn try_join(&self) -> Result<ErrorCode> {
        Ok(self.group.client.call(&self.request, self.version).await?.error_code)
    }

    /// Gets a member id, as a new dynamic member must (KIP-394).
    pub(super) async fn get_id(&mut self) -> Result<()> {
        let response = self.group.client.call(&self.request, self.version).await?;
        expect!(response.error_code, ErrorCode::MemberIdRequired);
        self.request.member_id = response.member_id;
        Ok(())
    }

    pub(super) async fn start_join(&mut self) -> Result<Pending<JoinGroupResponse>> {
        if self.id().is_empty() && self.request.group_instance_id.is_none() && self.version >= 4 {
            self.get_id().await?;
        }
        Ok(self.group.client.send(self.request.clone(), self.version).await)
    }

    pub(super) async fn finish_join(
        &mut self,
        pending: Pending<JoinGroupResponse>,
    ) -> Result<JoinGroupResponse> {
        let response = pending.response().await?;
        expect!(response.error_code, ErrorCode::None);
        self.request.member_id = response.member_id.clone();
        self.generation = response.generation_id;
        Ok(response)
    }

    pub(super) async fn join(&mut self) -> Result<JoinGroupResponse> {
        let pending = self.start_join().await?;
        self.finish_join(pending).await
    }

    /// A SyncGroup request that gives the nth of `members` partition n.
    pub(super) fn sync_request(&self, members: &[&str]) -> SyncGroupRequest {
        let share = |(member, partition): (&&str, i32)| SyncGroupRequestAssignment {
            member_id: (*member).into(),
            assignment: assignment(&[partition]),
        };
        SyncGroupRequest {
            group_id: self.request.group_id.clone(),
            generation_id: self.generation,
            member_id: self.request.member_id.clone(),
            group_instance_id: self.request.group_instance_id.clone(),
            assignments: members.iter().zip(0..).map(share).collect(),
            ..Default::default()
        }
    }

    pub(super) async fn start_sync(&self, members: &[&str]) -> Pending<SyncGroupResponse> {
        self.group.client.send(self.sync_request(members), 5).await
    }

    /// The member's partitions, or the error.
    pub(super) async fn sync(&self, members: &[&str]) -> Result<Result<Vec<i32>, ErrorCode>> {
        let response = self.group.client.call(&self.sync_request(members), 5).await?;
        if response.error_code != ErrorCode::None {
            return Ok(Err(response.error_code));
        }
        let topics = ConsumerProtocolAssignment::from_bytes(response.assignment)?;
        let partitions = topics.assigned_partitions.into_iter().flat_map(|it| it.partitions);
        Ok(Ok(partitions.map(|partition| partition.0).collect()))
    }

    pub(super) async fn heartbeat(&self) -> Result<ErrorCode> {
        let request = HeartbeatRequest {
            group_id: self.request.group_id.clone(),
            generation_id: self.generation,
            member_id: self.request.member_id.clone(),
            group_instance_id: self.request.group_instance_id.clone(),
        };
        Ok(self.group.client.call(&request, 4).await?.error_code)
    }

    pub(super) async fn commit(&self, topic: &str) -> Result<ErrorCode> {
        let request = OffsetCommitRequest {
            generation_id_or_member_epoch: self.generation.0,
            member_id: self.request.member_id.clone(),
            group_instance_id: self.request.group_instance_id.clone(),
            ..self.group.commit_request(topic, 0)
        };
        self.group.commit(&request, 8).await
    }
}

/// Takes a classic group through a rebalance, in which the nth member gets partition n. The first
/// member must be new or the leader. Returns the leader's JoinGroup response.
pub(super) async fn rebalance(members: &mut [&mut Member]) -> Result<JoinGroupResponse> {
    let (mut joins, mut responses) = (Vec::new(), Vec::new());
    for member in members.iter_mut() {
        joins.push(member.start_join().await?);
    }
    for (member, join) in members.iter_mut().zip(joins) {
        responses.push(member.finish_join(join).await?);
    }
    let leader = responses.iter().position(|it| it.leader == it.member_id).context("no leader")?;
    let ids: Vec<_> = members.iter().map(|member| member.id()).collect();
    members[leader].sync(&ids).await?.ok();
    for ((member, response), partition) in members.iter().zip(&responses).zip(0..) {
        expect!(response.members.is_empty(), response.leader != response.member_id);
        expect!(member.sync(&[]).await?, Ok(vec![partition]));
    }
    Ok(responses.swap_remove(leader))
}

/// A member of the consumer protocol. Its request holds its epoch and the partitions that it owns.
#[derive(Clone)]
pub(super) struct Consumer {
    group: Group,
    pub(super) request: ConsumerGroupHeartbeatRequest,
}

impl Consumer {
    pub(super) fn with(&self, change: impl FnOnce(&mut ConsumerGroupHeartbeatRequest)) -> Self {
        let mut changed = self.clone();
        change(&mut changed.request);
        changed
    }

    pub(super) fn in_epoch(&self, epoch: i32) -> Self {
        self.with(|request| request.member_epoch = MemberEpoch(epoch))
    }

    pub(super) fn epoch(&self) -> i32 {
        self.request.member_epoch.0
    }

    /// The partitions that it owns, by topic.
    pub(super) fn owned(&self) -> BTreeMap<TopicId, Vec<i32>> {
        let indexes = |topic: &TopicPartitions| topic.partitions.iter().map(|it| it.0).collect();
        let topics = self.request.topic_partitions.iter().flatten();
        topics.map(|topic| (topic.topic_id, indexes(topic))).collect()
    }

    /// The partitions of [`ORDERS`] that it owns.
    pub(super) fn orders(&self) -> Vec<i32> {
        self.owned().remove(&self.group.orders).unwrap_or_default()
    }

    /// Sends a heartbeat, and ignores the assignment.
    pub(super) async fn send(&self) -> Result<ConsumerGroupHeartbeatResponse> {
        self.group.client.call(&self.request, 1).await
    }

    pub(super) async fn error(&self) -> Result<ErrorCode> {
        Ok(self.send().await?.error_code)
    }

    /// Sends a heartbeat, and adopts the response. Returns its epoch and its number of partitions.
    pub(super) async fn heartbeat(&mut self) -> Result<(i32, usize)> {
        let response = self.send().await?;
        expect!(response.error_code, ErrorCode::None);
        let assignment = response.assignment.context("a full heartbeat gets no assignment")?;
        self.request.member_epoch = response.member_epoch;
        self.request.topic_partitions = Some(assignment.topic_partitions);
        Ok((self.epoch(), self.owned().values().map(Vec::len).sum()))
    }

    pub(super) async fn commit(&self, partition: i32, version: i16) -> Result<ErrorCode> {
        let request = OffsetCommitRequest {
            generation_id_or_member_epoch: self.epoch(),
            member_id: self.request.member_id.clone(),
            group_instance_id: self.request.instance_id.clone(),
            ..self.group.commit_request(ORDERS, partition)
        };
        self.group.commit(&request, version).await
    }
}

/// Sends heartbeats until every member has its target assignment.
pub(super) async fn reconcile(consumers: &mut [&mut Consumer]) -> Result<()> {
    // One round each to see the target, to revoke, to acquire, and for a member that joins last.
    for _ in 0..4 {
        for consumer in consumers.iter_mut() {
            consumer.heartbeat().await?;
        }
    }
    Ok(())
}

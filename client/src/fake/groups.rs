//! The fake broker's group APIs: the real coordinator on a log that commits every write at once.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use coordinator::{
    ClientContext, CommittedOffsets, Effects, GroupConfig, Groups, Now, PendingOffsets, RequestId,
    Response, Topic, Write,
};
use protocol::{
    ApiKey, BrokerId, GroupId, Offset, Reader, RequestHeader, Timestamp, TopicPartition, Uuid,
    api::{
        consumer_group_describe::{ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse},
        consumer_group_heartbeat::ConsumerGroupHeartbeatRequest,
        delete_groups::DeleteGroupsRequest,
        describe_groups::{DescribeGroupsRequest, DescribeGroupsResponse},
        find_coordinator::{Coordinator, FindCoordinatorRequest, FindCoordinatorResponse},
        heartbeat::HeartbeatRequest,
        join_group::JoinGroupRequest,
        leave_group::LeaveGroupRequest,
        list_groups::{ListGroupsRequest, ListGroupsResponse},
        offset_commit::OffsetCommitRequest,
        offset_delete::OffsetDeleteRequest,
        offset_fetch::{
            OffsetFetchRequest, OffsetFetchResponse, OffsetFetchResponseGroup,
            OffsetFetchResponsePartition, OffsetFetchResponseTopic,
        },
        sync_group::SyncGroupRequest,
    },
    group_record::{CoordinatorRecord, OffsetCommitKey, OffsetCommitValue},
};
use tokio::time::{Instant, sleep};

use super::{FakeBroker, topics::AllTopics, wire::request, wire::respond};

/// The coordinator state machine and its committed offsets.
#[derive(Debug)]
pub(super) struct GroupCoordinator {
    groups: Groups,
    topics: AllTopics,
    offsets: Offsets,
    responses: BTreeMap<RequestId, Response>,
    request_count: u64,
    started_at: Instant,
}

#[derive(Debug, Default)]
struct Offsets {
    committed: BTreeMap<(GroupId, TopicPartition), OffsetCommitValue>,
    /// Always empty: transactional commits do not reach the coordinator.
    pending: PendingOffsets,
}

impl CommittedOffsets for Offsets {
    fn group_offsets(
        &self,
        group_id: &GroupId,
    ) -> impl Iterator<Item = (TopicPartition, OffsetCommitValue)> {
        let of_group = self.committed.iter().filter(move |((group, _), _)| group == group_id);
        of_group.map(|((_, at), value)| (at.clone(), value.clone()))
    }

    fn get(&self, group_id: &GroupId, partition: &TopicPartition) -> Option<OffsetCommitValue> {
        self.committed.get(&(group_id.clone(), partition.clone())).cloned()
    }

    fn pending(&self) -> &PendingOffsets {
        &self.pending
    }
}

impl Default for GroupCoordinator {
    fn default() -> Self {
        let mut groups = Groups::new(config());
        groups.on_loaded(Now::default());
        Self {
            groups,
            topics: AllTopics::default(),
            offsets: Offsets::default(),
            responses: BTreeMap::new(),
            request_count: 0,
            started_at: Instant::now(),
        }
    }
}

/// Short timeouts, to keep the tests fast.
fn config() -> GroupConfig {
    GroupConfig {
        min_session_timeout: Duration::ZERO,
        initial_rebalance_delay: Duration::from_millis(3),
        consumer_session_timeout: Duration::from_millis(500),
        consumer_heartbeat_interval: Duration::from_millis(20),
        ..Default::default()
    }
}

impl GroupCoordinator {
    fn now(&self) -> Now {
        let elapsed = self.started_at.elapsed();
        let timestamp = Timestamp(elapsed.as_millis().try_into().unwrap());
        Now { elapsed, timestamp, expiry_time: timestamp }
    }

    fn submit(&mut self, send: impl FnOnce(&mut Self, RequestId, Now) -> Effects) -> RequestId {
        self.expire_timers();
        self.request_count += 1;
        let (request_id, now) = (RequestId(self.request_count), self.now());
        let effects = send(self, request_id, now);
        self.apply_effects(effects);
        request_id
    }

    fn expire_timers(&mut self) {
        while self.groups.deadline() <= self.now().elapsed {
            let effects = self.groups.process_timeouts(&self.offsets, self.now());
            self.apply_effects(effects);
        }
    }

    fn apply_effects(&mut self, mut effects: Effects) {
        loop {
            self.responses
                .extend(effects.responses.drain(..).map(|it| (it.request_id, it.response)));
            let Some(write) = effects.write else { return };
            effects = self.append(write);
        }
    }

    fn append(&mut self, write: Write) -> Effects {
        for record in &write.records {
            let CoordinatorRecord::OffsetCommit(key, value) = record else { continue };
            let partition = TopicPartition { topic: key.topic.clone(), partition: key.partition };
            let key = (key.group.clone(), partition);
            match value {
                Some(value) => _ = self.offsets.committed.insert(key, value.clone()),
                None => _ = self.offsets.committed.remove(&key),
            }
        }
        self.groups.appended(&write);
        self.groups.committed(write, self.now())
    }

    pub(super) fn add_topic(&mut self, topic: Topic) {
        self.topics.0.push(topic);
        self.groups.topics_changed(Arc::new(self.topics.clone()));
    }

    /// Restarts the coordinator, keeping only the committed offsets.
    fn drop_members(&mut self) {
        let groups = std::mem::replace(&mut self.groups, Groups::new(config()));
        self.responses.extend(groups.resign([]).into_iter().map(|it| (it.request_id, it.response)));
        for ((group, at), value) in &self.offsets.committed {
            let TopicPartition { topic, partition } = at.clone();
            let key = OffsetCommitKey { group: group.clone(), topic, partition };
            self.groups.replay(&CoordinatorRecord::OffsetCommit(key, Some(value.clone())));
        }
        self.groups.topics_changed(Arc::new(self.topics.clone()));
        self.groups.on_loaded(self.now());
    }

    fn fetch_offsets(&self, request: &OffsetFetchRequest) -> OffsetFetchResponse {
        let requested = &request.groups[0];
        let group_id = requested.group_id.clone();
        let partitions: Vec<_> = match &requested.topics {
            None => self.offsets.group_offsets(&group_id).map(|(at, _)| at).collect(),
            Some(topics) => {
                let of_topic = topics.iter().flat_map(|topic| {
                    let at = |partition: &_| TopicPartition {
                        topic: topic.name.clone(),
                        partition: *partition,
                    };
                    topic.partition_indexes.iter().map(at)
                });
                of_topic.collect()
            }
        };
        let topics = partitions.into_iter().map(|at| {
            let committed = self.offsets.committed.get(&(group_id.clone(), at.clone()));
            let partition = OffsetFetchResponsePartition {
                partition_index: at.partition,
                committed_offset: committed.map_or(Offset(-1), |committed| committed.offset),
                ..Default::default()
            };
            let partitions = vec![partition];
            OffsetFetchResponseTopic { name: at.topic, partitions, ..Default::default() }
        });
        let topics = topics.collect();
        let group = OffsetFetchResponseGroup { group_id, topics, ..Default::default() };
        OffsetFetchResponse { groups: vec![group], ..Default::default() }
    }
}

impl FakeBroker {
    /// Drops all members of all groups.
    pub(crate) fn drop_members(&self) {
        self.state().coordinator.drop_members();
    }

    /// The number of members in a group.
    pub(crate) fn members(&self, group: &str) -> usize {
        let coordinator = &mut self.state().coordinator;
        coordinator.expire_timers();
        let group = group.into();
        let classic = coordinator.groups.describe_group(6, &group).members.len();
        classic + coordinator.groups.describe_consumer_group(&group).members.len()
    }

    pub(crate) fn committed(&self, group: &str, at: &TopicPartition) -> Option<i64> {
        let state = self.state();
        Some(state.coordinator.offsets.committed.get(&(group.into(), at.clone()))?.offset.0)
    }

    pub(super) async fn handle_group_request(
        &self,
        api: ApiKey,
        header: &RequestHeader,
        from: Reader,
    ) -> Vec<Bytes> {
        let version = header.api_version;
        match api {
            ApiKey::FindCoordinator => {
                let node_id = BrokerId(if self.state().has_coordinator_moved { 2 } else { 1 });
                respond(header, from, |request| find_coordinator(request, node_id))
            }
            ApiKey::Heartbeat => respond(header, from, |request: HeartbeatRequest| {
                let coordinator = &mut self.state().coordinator;
                coordinator.expire_timers();
                let now = coordinator.now();
                coordinator.groups.heartbeat(&request, now)
            }),
            ApiKey::OffsetFetch => {
                respond(header, from, |r| self.state().coordinator.fetch_offsets(&r))
            }
            ApiKey::ListGroups => respond(header, from, |request: ListGroupsRequest| {
                let groups = self.state().coordinator.groups.list_groups(&request).collect();
                ListGroupsResponse { groups, ..Default::default() }
            }),
            ApiKey::DescribeGroups => respond(header, from, |request: DescribeGroupsRequest| {
                let state = self.state();
                let groups = request.groups.iter();
                let describe = |id| state.coordinator.groups.describe_group(version, id);
                DescribeGroupsResponse {
                    groups: groups.map(describe).collect(),
                    ..Default::default()
                }
            }),
            ApiKey::ConsumerGroupDescribe => {
                respond(header, from, |request: ConsumerGroupDescribeRequest| {
                    let state = self.state();
                    let describe = |id| state.coordinator.groups.describe_consumer_group(id);
                    ConsumerGroupDescribeResponse {
                        groups: request.group_ids.iter().map(describe).collect(),
                        ..Default::default()
                    }
                })
            }
            _ => self.handle_delayed_request(api, header, from).await,
        }
    }

    /// Handles the APIs whose response may wait for other members or for a commit.
    async fn handle_delayed_request(
        &self,
        api: ApiKey,
        header: &RequestHeader,
        from: Reader,
    ) -> Vec<Bytes> {
        let version = header.api_version;
        let body = from.clone();
        let client_context = |request_id: RequestId| ClientContext {
            api_version: version,
            client_id: header.client_id.clone().unwrap_or_default(),
            client_host: "fake".to_owned(),
            random: Uuid(u128::from(request_id.0).to_be_bytes()),
            topic_access: None,
        };
        let request_id = self.state().coordinator.submit(|it, request_id, now| match api {
            ApiKey::JoinGroup => it.groups.join_group(
                request_id,
                &client_context(request_id),
                request(header, body),
                now,
            ),
            ApiKey::ConsumerGroupHeartbeat => {
                let request = request(header, body);
                it.groups.consumer_group_heartbeat(
                    request_id,
                    &client_context(request_id),
                    &request,
                    now,
                )
            }
            ApiKey::SyncGroup => it.groups.sync_group(request_id, request(header, body), now),
            ApiKey::LeaveGroup => {
                it.groups.leave_group(request_id, version, request(header, body), now)
            }
            ApiKey::OffsetCommit => {
                let mut request: OffsetCommitRequest = request(header, body);
                for named in &it.topics.0 {
                    let by_id =
                        request.topics.iter_mut().filter(|topic| topic.topic_id == named.id);
                    by_id.for_each(|topic| topic.name = named.name.clone());
                }
                it.groups.offset_commit(request_id, version, request, &it.offsets, now)
            }
            ApiKey::OffsetDelete => {
                it.groups.offset_delete(request_id, request(header, body), &it.offsets, now)
            }
            ApiKey::DeleteGroups => {
                let groups = request::<DeleteGroupsRequest>(header, body).groups_names;
                it.groups.delete_groups(request_id, groups, &it.offsets, now)
            }
            other => unreachable!("{other:?} is not a group coordinator API"),
        });
        match self.wait_for_response(request_id).await {
            Response::JoinGroup(it) => respond(header, from, |_: JoinGroupRequest| it),
            Response::SyncGroup(it) => respond(header, from, |_: SyncGroupRequest| it),
            Response::LeaveGroup(it) => respond(header, from, |_: LeaveGroupRequest| it),
            Response::OffsetCommit(it) => respond(header, from, |_: OffsetCommitRequest| it),
            Response::OffsetDelete(it) => respond(header, from, |_: OffsetDeleteRequest| it),
            Response::DeleteGroups(it) => respond(header, from, |_: DeleteGroupsRequest| it),
            Response::ConsumerGroupHeartbeat(it) => {
                respond(header, from, |_: ConsumerGroupHeartbeatRequest| it)
            }
            other => unreachable!("{other:?} has no request here"),
        }
    }

    async fn wait_for_response(&self, request_id: RequestId) -> Response {
        loop {
            {
                let coordinator = &mut self.state().coordinator;
                coordinator.expire_timers();
                if let Some(response) = coordinator.responses.remove(&request_id) {
                    return response;
                }
            }
            sleep(Duration::from_millis(1)).await;
        }
    }
}

fn find_coordinator(request: FindCoordinatorRequest, node_id: BrokerId) -> FindCoordinatorResponse {
    let coordinator = |key| Coordinator { key, node_id, ..Default::default() };
    let coordinators = request.coordinator_keys.into_iter().map(coordinator).collect();
    FindCoordinatorResponse { coordinators, ..Default::default() }
}

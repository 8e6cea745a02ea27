//! The fake broker's group APIs: the real coordinator on a log that commits every write at once.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use coordinator::{
    CommittedOffsets, Effects, GroupConfig, Groups, Joiner, Now, Response, Ticket, Topic, Write,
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
    group_record::{GroupRecord, OffsetCommitKey, OffsetCommitValue},
};
use tokio::time::{Instant, sleep};

use super::{FakeBroker, topics::AllTopics, wire::request, wire::respond};

/// The coordinator state machine and its committed offsets.
#[derive(Debug)]
pub(super) struct GroupCoordinator {
    groups: Groups,
    topics: AllTopics,
    offsets: Offsets,
    answers: BTreeMap<Ticket, Response>,
    tickets: u64,
    began: Instant,
}

#[derive(Debug, Default)]
struct Offsets(BTreeMap<(GroupId, TopicPartition), OffsetCommitValue>);

impl CommittedOffsets for Offsets {
    fn of_group(
        &self,
        group_id: &GroupId,
    ) -> impl Iterator<Item = (TopicPartition, OffsetCommitValue)> {
        let of_group = self.0.iter().filter(move |((group, _), _)| group == group_id);
        of_group.map(|((_, at), value)| (at.clone(), value.clone()))
    }

    fn contains(&self, group_id: &GroupId, partition: &TopicPartition) -> bool {
        self.0.contains_key(&(group_id.clone(), partition.clone()))
    }
}

impl Default for GroupCoordinator {
    fn default() -> Self {
        let mut groups = Groups::new(config());
        groups.loaded(Now::default());
        Self {
            groups,
            topics: AllTopics::default(),
            offsets: Offsets::default(),
            answers: BTreeMap::new(),
            tickets: 0,
            began: Instant::now(),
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
        let elapsed = self.began.elapsed();
        Now { elapsed, timestamp: Timestamp(elapsed.as_millis().try_into().unwrap()) }
    }

    fn ask(&mut self, ask: impl FnOnce(&mut Self, Ticket, Now) -> Effects) -> Ticket {
        self.pass_time();
        self.tickets += 1;
        let (ticket, now) = (Ticket(self.tickets), self.now());
        let effects = ask(self, ticket, now);
        self.carry_out(effects);
        ticket
    }

    fn pass_time(&mut self) {
        while self.groups.deadline() <= self.now().elapsed {
            let effects = self.groups.time_passed(&self.offsets, self.now());
            self.carry_out(effects);
        }
    }

    fn carry_out(&mut self, mut effects: Effects) {
        loop {
            self.answers.extend(effects.answers.drain(..).map(|it| (it.ticket, it.response)));
            let Some(write) = effects.write else { return };
            effects = self.append(write);
        }
    }

    fn append(&mut self, write: Write) -> Effects {
        for record in &write.records {
            let GroupRecord::OffsetCommit(key, value) = record else { continue };
            let partition = TopicPartition { topic: key.topic.clone(), partition: key.partition };
            let key = (key.group.clone(), partition);
            match value {
                Some(value) => _ = self.offsets.0.insert(key, value.clone()),
                None => _ = self.offsets.0.remove(&key),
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
    fn forget_members(&mut self) {
        let groups = std::mem::replace(&mut self.groups, Groups::new(config()));
        self.answers.extend(groups.resign([]).into_iter().map(|it| (it.ticket, it.response)));
        for ((group, at), value) in &self.offsets.0 {
            let TopicPartition { topic, partition } = at.clone();
            let key = OffsetCommitKey { group: group.clone(), topic, partition };
            self.groups.replay(&GroupRecord::OffsetCommit(key, Some(value.clone())));
        }
        self.groups.topics_changed(Arc::new(self.topics.clone()));
        self.groups.loaded(self.now());
    }

    fn fetch_offsets(&self, request: &OffsetFetchRequest) -> OffsetFetchResponse {
        let asked = &request.groups[0];
        let group_id = asked.group_id.clone();
        let partitions: Vec<_> = match &asked.topics {
            None => self.offsets.of_group(&group_id).map(|(at, _)| at).collect(),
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
            let committed = self.offsets.0.get(&(group_id.clone(), at.clone()));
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
    pub(crate) fn forget_members(&self) {
        self.state().coordinator.forget_members();
    }

    /// The number of members in a group.
    pub(crate) fn members(&self, group: &str) -> usize {
        let coordinator = &mut self.state().coordinator;
        coordinator.pass_time();
        let group = group.into();
        let classic = coordinator.groups.describe_group(6, &group).members.len();
        classic + coordinator.groups.describe_consumer_group(&group).members.len()
    }

    pub(crate) fn committed(&self, group: &str, at: &TopicPartition) -> Option<i64> {
        let state = self.state();
        Some(state.coordinator.offsets.0.get(&(group.into(), at.clone()))?.offset.0)
    }

    pub(super) async fn coordinate(
        &self,
        api: ApiKey,
        header: &RequestHeader,
        from: Reader,
    ) -> Vec<Bytes> {
        let version = header.api_version;
        match api {
            ApiKey::FindCoordinator => respond(header, from, find_coordinator),
            ApiKey::Heartbeat => respond(header, from, |request: HeartbeatRequest| {
                let coordinator = &mut self.state().coordinator;
                coordinator.pass_time();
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
            _ => self.answer_in_time(api, header, from).await,
        }
    }

    /// Handles the APIs whose response may wait for other members or for a commit.
    async fn answer_in_time(
        &self,
        api: ApiKey,
        header: &RequestHeader,
        from: Reader,
    ) -> Vec<Bytes> {
        let version = header.api_version;
        let asked = from.clone();
        let joiner = |ticket: Ticket| Joiner {
            api_version: version,
            client_id: header.client_id.clone().unwrap_or_default(),
            client_host: "fake".to_owned(),
            random: Uuid(u128::from(ticket.0).to_be_bytes()),
        };
        let ticket = self.state().coordinator.ask(|it, ticket, now| match api {
            ApiKey::JoinGroup => {
                it.groups.join_group(ticket, &joiner(ticket), request(header, asked), now)
            }
            ApiKey::ConsumerGroupHeartbeat => {
                let request = request(header, asked);
                it.groups.consumer_group_heartbeat(ticket, &joiner(ticket), &request, now)
            }
            ApiKey::SyncGroup => it.groups.sync_group(ticket, request(header, asked), now),
            ApiKey::LeaveGroup => {
                it.groups.leave_group(ticket, version, request(header, asked), now)
            }
            ApiKey::OffsetCommit => {
                let mut request: OffsetCommitRequest = request(header, asked);
                for named in &it.topics.0 {
                    let by_id =
                        request.topics.iter_mut().filter(|topic| topic.topic_id == named.id);
                    by_id.for_each(|topic| topic.name = named.name.clone());
                }
                it.groups.offset_commit(ticket, version, request, now)
            }
            ApiKey::OffsetDelete => {
                it.groups.offset_delete(ticket, request(header, asked), &it.offsets, now)
            }
            ApiKey::DeleteGroups => {
                let groups = request::<DeleteGroupsRequest>(header, asked).groups_names;
                it.groups.delete_groups(ticket, groups, &it.offsets, now)
            }
            other => unreachable!("{other:?} is not a group coordinator API"),
        });
        match self.answer(ticket).await {
            Response::JoinGroup(it) => respond(header, from, |_: JoinGroupRequest| it),
            Response::SyncGroup(it) => respond(header, from, |_: SyncGroupRequest| it),
            Response::LeaveGroup(it) => respond(header, from, |_: LeaveGroupRequest| it),
            Response::OffsetCommit(it) => respond(header, from, |_: OffsetCommitRequest| it),
            Response::OffsetDelete(it) => respond(header, from, |_: OffsetDeleteRequest| it),
            Response::DeleteGroups(it) => respond(header, from, |_: DeleteGroupsRequest| it),
            Response::ConsumerGroupHeartbeat(it) => {
                respond(header, from, |_: ConsumerGroupHeartbeatRequest| it)
            }
        }
    }

    async fn answer(&self, ticket: Ticket) -> Response {
        loop {
            {
                let coordinator = &mut self.state().coordinator;
                coordinator.pass_time();
                if let Some(response) = coordinator.answers.remove(&ticket) {
                    return response;
                }
            }
            sleep(Duration::from_millis(1)).await;
        }
    }
}

fn find_coordinator(request: FindCoordinatorRequest) -> FindCoordinatorResponse {
    let coordinator = |key| Coordinator { key, node_id: BrokerId(1), ..Default::default() };
    let coordinators = request.coordinator_keys.into_iter().map(coordinator).collect();
    FindCoordinatorResponse { coordinators, ..Default::default() }
}

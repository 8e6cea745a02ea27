//! The test harness: a coordinator with an in-memory log and scripted clients.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use protocol::{
    ErrorCode, GroupId, MemberId, Offset, PartitionIndex, ProducerId, Timestamp, TopicName,
    TopicPartition, Uuid,
    api::{
        heartbeat::HeartbeatRequest,
        join_group::{JoinGroupRequest, JoinGroupResponse},
        leave_group::{LeaveGroupRequest, LeaveGroupResponse, MemberIdentity},
        offset_commit::{
            OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
        },
        sync_group::{SyncGroupRequest, SyncGroupRequestAssignment, SyncGroupResponse},
        txn_offset_commit::TxnOffsetCommitRequest,
    },
    group_record::{CoordinatorRecord, OffsetCommitValue},
};

use crate::{
    ClientContext, CommittedOffsets, Effects, GroupConfig, Groups, Now, OffsetRecord, OffsetsPage,
    PendingOffsets, RequestId, Response, Write, parked_topic_id,
};

mod classic_consumer;
mod client;
mod cluster;
mod consumer;

pub(crate) use classic_consumer::ClassicConsumer;
pub(crate) use client::{Client, assignment, subscription};
pub(crate) use cluster::Cluster;
pub(crate) use consumer::Consumer;

pub(crate) const GROUP: &str = "readers";

/// An in-memory store of committed offsets.
#[derive(Clone, Debug, Default)]
pub(crate) struct Offsets {
    pub(crate) committed: BTreeMap<(GroupId, TopicPartition), OffsetCommitValue>,
    pending: PendingOffsets,
    /// The position of the latest record.
    position: i64,
}

impl Offsets {
    fn apply(&mut self, record: &CoordinatorRecord, producer_id: Option<ProducerId>) {
        let Some(OffsetRecord { group_id, partition, value }) = OffsetRecord::of(record) else {
            return;
        };
        self.position += 1;
        let (group, position) = (&group_id, Offset(self.position));
        match (value, producer_id) {
            (Some(value), Some(producer_id)) => {
                self.pending.add(producer_id, group, &partition, value, position);
            }
            (Some(value), None) => {
                self.pending.overwrite(group, &partition, position);
                self.committed.insert((group.clone(), partition), value);
            }
            (None, _) => {
                self.pending.delete(group, &partition);
                self.committed.remove(&(group.clone(), partition));
            }
        }
    }
}

impl CommittedOffsets for Offsets {
    fn group_offsets(
        &self,
        group_id: &GroupId,
    ) -> impl Iterator<Item = (TopicPartition, OffsetCommitValue)> {
        let entries = self.committed.iter().filter(move |((group, partition), _)| {
            group == group_id && parked_topic_id(&partition.topic).is_none()
        });
        entries.map(|((_, partition), value)| (partition.clone(), value.clone()))
    }

    fn topic_offsets(
        &self,
        group_id: &GroupId,
        name: &TopicName,
    ) -> impl Iterator<Item = (PartitionIndex, OffsetCommitValue)> {
        let entries = self
            .committed
            .iter()
            .filter(move |((group, partition), _)| group == group_id && partition.topic == *name);
        entries.map(|((_, at), value)| (at.partition, value.clone()))
    }

    fn group_offsets_page(
        &self,
        group_id: &GroupId,
        after: Option<&TopicPartition>,
    ) -> OffsetsPage {
        const PAGE: usize = 3;
        let rest = self.group_offsets(group_id).filter(|(partition, _)| Some(partition) > after);
        let offsets: Vec<_> = rest.take(PAGE).collect();
        let last = offsets.last().map(|(partition, _)| partition.clone());
        OffsetsPage { next_after: last.filter(|_| offsets.len() == PAGE), offsets }
    }

    fn get(&self, group_id: &GroupId, partition: &TopicPartition) -> Option<OffsetCommitValue> {
        self.committed.get(&(group_id.clone(), partition.clone())).cloned()
    }

    fn pending(&self) -> &PendingOffsets {
        &self.pending
    }
}

/// The largest batch that the log accepts.
const BATCH_BYTES_MAX: usize = 1 << 20;

/// A coordinator, its log, and the responses that it has sent.
#[derive(Debug)]
pub(crate) struct Scenario {
    pub(crate) groups: Groups,
    pub(crate) config: GroupConfig,
    pub(crate) cluster: Cluster,
    pub(crate) now: Now,
    pub(crate) log: Vec<CoordinatorRecord>,
    /// The number of committed records.
    high_watermark: usize,
    pub(crate) offsets: Offsets,
    /// Whether followers lag, so that writes stay uncommitted.
    pub(crate) is_lagging: bool,
    /// If set, appends fail with this error.
    pub(crate) append_error: Option<ErrorCode>,
    uncommitted: VecDeque<Write>,
    responses: BTreeMap<RequestId, Response>,
    pub(crate) last_request_id: u64,
    /// The requests without a response yet.
    pub(crate) waiting: BTreeSet<RequestId>,
}

impl Scenario {
    pub(crate) fn new() -> Self {
        Self::with_config(GroupConfig::default())
    }

    pub(crate) fn with_config(config: GroupConfig) -> Self {
        let timestamp = Timestamp(1_000_000);
        let now = Now { elapsed: Duration::from_secs(100), timestamp, expiry_time: timestamp };
        let mut groups = Groups::new(config);
        groups.on_loaded(now);
        Self {
            groups,
            config,
            cluster: Cluster::default(),
            now,
            log: Vec::new(),
            high_watermark: 0,
            offsets: Offsets::default(),
            is_lagging: false,
            append_error: None,
            uncommitted: VecDeque::new(),
            responses: BTreeMap::new(),
            last_request_id: 0,
            waiting: BTreeSet::new(),
        }
    }

    pub(crate) fn next_request_id(&mut self) -> RequestId {
        self.last_request_id += 1;
        self.waiting.insert(RequestId(self.last_request_id));
        RequestId(self.last_request_id)
    }

    /// Performs the coordinator's effects.
    pub(crate) fn apply(&mut self, effects: Effects) {
        self.apply_in_transaction(effects, None);
    }

    /// Performs effects whose records belong to the producer's transaction, if one is given.
    fn apply_in_transaction(&mut self, effects: Effects, producer_id: Option<ProducerId>) {
        for addressed in effects.responses {
            assert!(
                self.waiting.remove(&addressed.request_id),
                "{:?} got a second response",
                addressed.request_id
            );
            self.responses.insert(addressed.request_id, addressed.response);
        }
        let Some(write) = effects.write else { return };
        let size = |record: &CoordinatorRecord| {
            let (key, value) = record.to_bytes();
            key.len() + value.map_or(0, |value| value.len())
        };
        let is_too_large = write.records.iter().map(size).sum::<usize>() > BATCH_BYTES_MAX;
        let too_large = is_too_large.then_some(ErrorCode::MessageTooLarge);
        if let Some(error) = self.append_error.or(too_large).filter(|_| !write.records.is_empty()) {
            let effects = self.groups.append_failed(write, error, self.now);
            return self.apply(effects);
        }
        self.groups.appended(&write);
        let producer_id = producer_id.or(write.moved_transaction);
        write.records.iter().for_each(|record| self.offsets.apply(record, producer_id));
        self.log.extend(write.records.iter().cloned());
        self.uncommitted.push_back(write);
        if !self.is_lagging {
            self.catch_up();
        }
    }

    /// Commits all appended writes.
    pub(crate) fn catch_up(&mut self) {
        while let Some(write) = self.uncommitted.pop_front() {
            let effects = self.groups.committed(write, self.now);
            self.apply(effects);
        }
        self.high_watermark = self.log.len();
    }

    /// Times out all uncommitted writes.
    pub(crate) fn time_out(&mut self) {
        for write in std::mem::take(&mut self.uncommitted) {
            let effects = self.groups.timed_out(write, self.now);
            self.apply(effects);
        }
    }

    /// Advances the clock, firing the timers that become due.
    pub(crate) fn advance_time(&mut self, time: Duration) {
        let end = self.now.elapsed + time;
        while self.groups.deadline() <= end {
            let next = self.groups.deadline().max(self.now.elapsed);
            self.set_clock(next);
            let effects = self.groups.process_timeouts(&self.offsets, self.now);
            self.apply(effects);
        }
        self.set_clock(end);
    }

    fn set_clock(&mut self, elapsed: Duration) {
        let passed = elapsed - self.now.elapsed;
        let passed_ms = i64::try_from(passed.as_millis()).unwrap();

        self.now.elapsed = elapsed;
        self.now.timestamp.0 += passed_ms;
        self.now.expiry_time.0 += passed_ms;
    }

    /// Loads the groups as a new coordinator would, from the latest record of each key.
    pub(crate) fn load(&self) -> Groups {
        let latest: BTreeMap<_, _> = self.log.iter().map(CoordinatorRecord::to_bytes).collect();
        let mut groups = Groups::new(self.config);
        groups.topics_changed(Arc::new(self.cluster.clone()));
        for (key, value) in latest.into_iter().filter(|(_, value)| value.is_some()) {
            groups.replay(&CoordinatorRecord::from_bytes(key, value).unwrap());
        }
        groups.replay_pending(&self.offsets.pending);
        groups.on_loaded(self.now);
        groups
    }

    /// Fails over to a coordinator with the whole log. Returns the number of pending requests that
    /// failed.
    pub(crate) fn fail_over(&mut self) -> usize {
        let groups = self.load();
        let resigned = std::mem::replace(&mut self.groups, groups);
        let responses = resigned.resign(self.uncommitted.drain(..));
        self.high_watermark = self.log.len();
        let failed = responses.len();
        self.apply(Effects { responses, ..Effects::default() });
        failed
    }

    /// Fails over to a coordinator that has only the committed records.
    pub(crate) fn fail_over_with_loss(&mut self) {
        self.log.truncate(self.high_watermark);
        self.offsets = Offsets::default();
        self.log.iter().for_each(|record| self.offsets.apply(record, None));
        self.fail_over();
    }

    /// Takes the response to a request, if it has been sent.
    pub(crate) fn take_response(&mut self, request_id: RequestId) -> Option<Response> {
        self.responses.remove(&request_id)
    }

    pub(crate) fn join(&mut self, client: &Client) -> RequestId {
        let request_id = self.next_request_id();
        let random = Uuid([u8::try_from(request_id.0 % 251).unwrap(); 16]);
        let context = ClientContext {
            api_version: client.api_version,
            client_id: client.name.clone(),
            client_host: "/127.0.0.1".to_owned(),
            random,
            topic_access: None,
        };
        let request = JoinGroupRequest {
            group_id: GroupId::from(GROUP),
            session_timeout_ms: 10_000,
            rebalance_timeout_ms: client.rebalance_timeout_ms,
            member_id: client.member_id.clone(),
            group_instance_id: client.instance.clone(),
            protocol_type: "consumer".to_owned(),
            protocols: client.protocols.clone(),
            reason: None,
        };
        let effects = self.groups.join_group(request_id, &context, request, self.now);
        self.apply(effects);
        request_id
    }

    /// Sends JoinGroup, and again with the assigned id after MEMBER_ID_REQUIRED.
    pub(crate) fn join_with_member_id(&mut self, client: &mut Client) -> RequestId {
        let request_id = self.join(client);
        match self.responses.get(&request_id) {
            Some(Response::JoinGroup(response))
                if response.error_code == ErrorCode::MemberIdRequired =>
            {
                client.member_id = response.member_id.clone();
                self.join(client)
            }
            _ => request_id,
        }
    }

    /// Takes a JoinGroup response, and updates the client's member id and generation from it.
    pub(crate) fn take_join_response(
        &mut self,
        client: &mut Client,
        request_id: RequestId,
    ) -> JoinGroupResponse {
        let Some(Response::JoinGroup(response)) = self.take_response(request_id) else {
            panic!("{} has no JoinGroup response yet", client.name)
        };
        if response.error_code == ErrorCode::None {
            client.member_id = response.member_id.clone();
            client.generation_id = response.generation_id;
        }
        response
    }

    /// Sends SyncGroup. The leader uses each member's id as its assignment.
    pub(crate) fn sync(&mut self, client: &Client, joined: &JoinGroupResponse) -> RequestId {
        let entry = |member_id: &MemberId| SyncGroupRequestAssignment {
            member_id: member_id.clone(),
            assignment: Bytes::copy_from_slice(member_id.as_str().as_bytes()),
        };
        let entries = joined.members.iter().map(|member| entry(&member.member_id));
        self.sync_with(client, entries.collect())
    }

    /// Sends SyncGroup with the given assignments.
    pub(crate) fn sync_with(
        &mut self,
        client: &Client,
        assignments: Vec<SyncGroupRequestAssignment>,
    ) -> RequestId {
        let request_id = self.next_request_id();
        let request = SyncGroupRequest {
            group_id: GroupId::from(GROUP),
            generation_id: client.generation_id,
            member_id: client.member_id.clone(),
            group_instance_id: client.instance.clone(),
            assignments,
            ..Default::default()
        };
        let effects = self.groups.sync_group(request_id, request, self.now);
        self.apply(effects);
        request_id
    }

    pub(crate) fn take_sync_response(
        &mut self,
        request_id: RequestId,
    ) -> Option<SyncGroupResponse> {
        match self.take_response(request_id)? {
            Response::SyncGroup(response) => Some(response),
            other => panic!("expected a SyncGroup response, got {other:?}"),
        }
    }

    /// Joins the clients into a new group and runs it until it is stable.
    pub(crate) fn form_group(&mut self, clients: &mut [&mut Client]) {
        let request_ids: Vec<RequestId> =
            clients.iter_mut().map(|client| self.join_with_member_id(client)).collect();
        self.advance_time(self.config.initial_rebalance_delay);
        self.sync_all(clients, request_ids);
    }

    /// Completes SyncGroup for clients that have their JoinGroup responses.
    pub(crate) fn sync_all(&mut self, clients: &mut [&mut Client], joins: Vec<RequestId>) {
        let mut syncs = Vec::new();
        for (client, request_id) in clients.iter_mut().zip(joins) {
            let joined = self.take_join_response(client, request_id);
            assert_eq!(joined.error_code, ErrorCode::None, "JoinGroup of {} failed", client.name);
            syncs.push(self.sync(client, &joined));
        }
        for (client, request_id) in clients.iter().zip(syncs) {
            let synced = self.take_sync_response(request_id).expect("the leader has synced");
            assert_eq!(synced.error_code, ErrorCode::None, "SyncGroup of {} failed", client.name);
            assert_eq!(
                synced.assignment,
                client.member_id.as_str(),
                "each member gets its own assignment"
            );
        }
    }

    pub(crate) fn heartbeat(&mut self, client: &Client) -> ErrorCode {
        let request = HeartbeatRequest {
            group_id: GroupId::from(GROUP),
            generation_id: client.generation_id,
            member_id: client.member_id.clone(),
            group_instance_id: client.instance.clone(),
        };
        self.groups.heartbeat(&request, self.now).error_code
    }

    pub(crate) fn leave(&mut self, client: &Client) -> LeaveGroupResponse {
        self.leave_together(&[client])
    }

    /// Removes several members with one LeaveGroup, in the first client's API version.
    pub(crate) fn leave_together(&mut self, clients: &[&Client]) -> LeaveGroupResponse {
        let client = clients[0];
        let member = |client: &&Client| MemberIdentity {
            member_id: client.member_id.clone(),
            group_instance_id: client.instance.clone(),
            reason: None,
        };
        let request = LeaveGroupRequest {
            group_id: GroupId::from(GROUP),
            member_id: client.member_id.clone(),
            members: clients.iter().map(member).collect(),
        };
        let request_id = self.next_request_id();
        let effects =
            self.groups.leave_group(request_id, client.api_version.min(5), request, self.now);
        self.apply(effects);
        match self.take_response(request_id) {
            Some(Response::LeaveGroup(response)) => response,
            other => panic!("expected a LeaveGroup response, got {other:?}"),
        }
    }

    /// Commits an offset of the first partition of `topic`.
    pub(crate) fn send_commit(&mut self, client: &Client, topic: &str, offset: i64) -> RequestId {
        let partition = OffsetCommitRequestPartition {
            partition_index: PartitionIndex(0),
            committed_offset: Offset(offset),
            ..Default::default()
        };
        let name = TopicName::from(topic);
        let topic =
            OffsetCommitRequestTopic { name, partitions: vec![partition], ..Default::default() };
        let request = OffsetCommitRequest {
            group_id: GroupId::from(GROUP),
            generation_id_or_member_epoch: client.generation_id.0,
            member_id: client.member_id.clone(),
            group_instance_id: client.instance.clone(),
            topics: vec![topic],
            ..Default::default()
        };
        self.send_commit_request(9, request)
    }

    pub(crate) fn send_commit_request(
        &mut self,
        api_version: i16,
        request: OffsetCommitRequest,
    ) -> RequestId {
        let request_id = self.next_request_id();
        let effects =
            self.groups.offset_commit(request_id, api_version, request, &self.offsets, self.now);
        self.apply(effects);
        request_id
    }

    pub(crate) fn send_txn_commit(
        &mut self,
        api_version: i16,
        request: TxnOffsetCommitRequest,
    ) -> RequestId {
        let (request_id, producer_id) = (self.next_request_id(), request.producer_id);
        let effects = self.groups.txn_offset_commit(
            request_id,
            api_version,
            request,
            &self.offsets,
            self.now,
        );
        self.apply_in_transaction(effects, Some(producer_id));
        request_id
    }

    /// Takes one step towards settling the group's offsets.
    pub(crate) fn take_settling_step(&mut self) {
        let request_id = self.next_request_id();
        let effects =
            self.groups.settle_offsets(request_id, &GROUP.into(), &self.offsets, self.now);
        self.apply(effects);
        assert_eq!(self.take_response(request_id), Some(Response::OffsetsMoved(ErrorCode::None)));
    }

    /// Settles the group's offsets, as the caller does before a request.
    pub(crate) fn settle_offsets(&mut self) {
        while !self.groups.are_offsets_settled(&GROUP.into()) {
            self.take_settling_step();
        }
    }

    /// Applies a marker to the offsets. The log does not keep it.
    pub(crate) fn end_transaction(&mut self, producer_id: ProducerId, committed: bool) {
        for resolved in self.offsets.pending.end_transaction(producer_id, committed) {
            if let Some(value) = resolved.value {
                self.offsets.committed.insert((resolved.group_id, resolved.partition), value);
            }
        }
    }

    /// The error code of a commit's first partition, if the response has been sent.
    pub(crate) fn commit_result(&mut self, request_id: RequestId) -> Option<ErrorCode> {
        match self.take_response(request_id)? {
            Response::OffsetCommit(response) => Some(response.topics[0].partitions[0].error_code),
            other => panic!("expected an OffsetCommit response, got {other:?}"),
        }
    }

    pub(crate) fn commit(&mut self, client: &Client, topic: &str, offset: i64) -> ErrorCode {
        let request_id = self.send_commit(client, topic, offset);
        self.commit_result(request_id).expect("the commit has a response")
    }

    /// The offset that the group has committed for the first partition of `topic`.
    pub(crate) fn committed(&self, topic: &str) -> Option<Offset> {
        let partition =
            TopicPartition { topic: TopicName::from(topic), partition: PartitionIndex(0) };
        self.offsets.committed.get(&(GroupId::from(GROUP), partition)).map(|value| value.offset)
    }
}

//! Tests of Streams groups, and their fixture.

mod assigning;
mod committing;
mod configuring;
mod joining;
mod random_heartbeats;
mod reconciling;

use std::{collections::BTreeSet, time::Duration};

use protocol::{
    ErrorCode, GroupId, MemberEpoch, PartitionIndex, Uuid,
    api::{
        offset_commit::{
            OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
        },
        streams_group_describe::DescribedGroup,
        streams_group_heartbeat::{
            Endpoint, EndpointToPartitions, StreamsGroupHeartbeatRequest,
            StreamsGroupHeartbeatResponse, Subtopology, TopicInfo, Topology,
        },
    },
};

use super::tasks::{Role, Tasks, from_wire, to_wire};
use crate::{
    ClientContext, GroupConfig, RequestId, Response, StreamsGroupConfig, StreamsHeartbeat,
    scenario::{GROUP, Scenario},
};

const SECOND: Duration = Duration::from_secs(1);

fn topic(name: &str) -> TopicInfo {
    TopicInfo { name: name.into(), ..Default::default() }
}

/// A subtopology that reads `sources`.
fn reading(id: &str, sources: &[&str]) -> Subtopology {
    let source_topics = sources.iter().map(|name| (*name).into()).collect();
    Subtopology { subtopology_id: id.to_owned(), source_topics, ..Default::default() }
}

/// One stateful subtopology: it reads `words`, and logs its store to `counts`.
fn counting() -> Vec<Subtopology> {
    vec![Subtopology { state_changelog_topics: vec![topic("counts")], ..reading("0", &["words"]) }]
}

/// A coordinator with the topics of [`counting`].
fn coordinator(partitions: i32, configure: impl FnOnce(&mut StreamsGroupConfig)) -> Scenario {
    let mut config = GroupConfig::default();
    configure(&mut config.streams);
    let mut group = Scenario::with_config(config);
    group.set_topic("words", partitions);
    group.set_topic("counts", partitions);
    group
}

/// A stream thread that behaves as the Java client does.
#[derive(Clone, Debug, Default)]
struct Thread {
    /// The fields of its joins.
    join: StreamsGroupHeartbeatRequest,
    epoch: MemberEpoch,
    owned: Tasks,
    /// The tasks in the last request that had a successful response.
    reported: Option<Tasks>,
    statuses: Vec<i8>,
    endpoints: (i32, Vec<EndpointToPartitions>),
}

impl Thread {
    /// A thread of the process that the first letter of its id names.
    fn new(member_id: &str) -> Self {
        let join = StreamsGroupHeartbeatRequest {
            group_id: GroupId::from(GROUP),
            member_id: member_id.into(),
            rebalance_timeout_ms: 30_000,
            process_id: Some(member_id[..1].to_owned()),
            ..Default::default()
        };
        Self { join, ..Self::default() }.with_topology(counting())
    }

    fn with_topology(mut self, subtopologies: Vec<Subtopology>) -> Self {
        self.join.topology = Some(Topology { epoch: 0, subtopologies });
        self
    }

    fn with_instance(mut self, instance: &str) -> Self {
        self.join.instance_id = Some(instance.into());
        self
    }

    fn with_endpoint(mut self) -> Self {
        let host = self.join.member_id.to_string();
        self.join.user_endpoint = Some(Endpoint { host, port: 80 });
        self
    }

    fn partitions(&self, role: Role) -> Vec<i32> {
        self.owned.iter().filter(|task| task.0 == role).map(|(_, (_, index))| index.0).collect()
    }

    fn request(&self) -> StreamsGroupHeartbeatRequest {
        let is_joining = self.epoch == MemberEpoch(0);
        let owned = Some(&self.owned).filter(|it| is_joining || self.reported.as_ref() != Some(it));
        let ids = StreamsGroupHeartbeatRequest {
            group_id: self.join.group_id.clone(),
            member_id: self.join.member_id.clone(),
            instance_id: self.join.instance_id.clone(),
            shutdown_application: self.join.shutdown_application,
            ..Default::default()
        };
        StreamsGroupHeartbeatRequest {
            member_epoch: self.epoch,
            endpoint_information_epoch: self.endpoints.0,
            active_tasks: owned.map(|owned| to_wire(owned, Role::Active)),
            standby_tasks: owned.map(|owned| to_wire(owned, Role::Standby)),
            warmup_tasks: owned.map(|_| Vec::new()),
            ..if is_joining { self.join.clone() } else { ids }
        }
    }

    fn apply(&mut self, response: &StreamsGroupHeartbeatResponse) {
        self.reported = response.error_code.is_none().then(|| self.owned.clone());
        match response.error_code {
            ErrorCode::None => {}
            ErrorCode::FencedMemberEpoch | ErrorCode::UnknownMemberId => return self.reset(),
            _ => return,
        }
        self.epoch = response.member_epoch;
        self.statuses = response.status.as_ref().unwrap().iter().map(|it| it.status_code).collect();
        self.endpoints.0 = response.endpoint_information_epoch;
        if let Some(endpoints) = &response.partitions_by_user_endpoint {
            self.endpoints.1.clone_from(endpoints);
        }
        if let Some((active, standby)) =
            response.active_tasks.as_ref().zip(response.standby_tasks.as_ref())
        {
            let standby = from_wire(Role::Standby, standby);
            self.owned = from_wire(Role::Active, active).chain(standby).collect();
        }
    }

    fn reset(&mut self) {
        (self.epoch, self.owned, self.reported) = Default::default();
    }
}

impl Scenario {
    fn send_streams(&mut self, version: i16, request: &StreamsGroupHeartbeatRequest) -> RequestId {
        let request_id = self.next_request_id();
        let context = ClientContext {
            api_version: version,
            client_id: "app".to_owned(),
            client_host: "/127.0.0.1".to_owned(),
            random: Uuid::default(),
            topic_access: None,
        };
        let effects = self.groups.streams_group_heartbeat(request_id, &context, request, self.now);
        self.apply(effects);
        request_id
    }

    fn take_streams(&mut self, request_id: RequestId) -> Option<StreamsHeartbeat> {
        match self.take_response(request_id)? {
            Response::StreamsGroupHeartbeat(result) => Some(result),
            other => panic!("expected a StreamsGroupHeartbeat response, got {other:?}"),
        }
    }

    fn call_streams(&mut self, request: &StreamsGroupHeartbeatRequest) -> StreamsHeartbeat {
        let request_id = self.send_streams(1, request);
        self.take_streams(request_id).unwrap()
    }

    /// Sends the thread's next heartbeat, and applies the response.
    fn poll_thread(&mut self, thread: &mut Thread) -> StreamsGroupHeartbeatResponse {
        let response = self.call_streams(&thread.request()).response;
        thread.apply(&response);
        response
    }

    /// Sends the thread's next heartbeat, whose response is lost.
    fn poll_in_vain(&mut self, thread: &mut Thread) {
        assert_eq!(self.call_streams(&thread.request()).response.error_code, ErrorCode::None);
        thread.reported = None;
    }

    fn settle_threads(&mut self, threads: &mut [&mut Thread]) {
        for _ in 0..5 {
            for thread in threads.iter_mut() {
                assert_eq!(self.poll_thread(thread).error_message, None);
            }
        }
        assert_eq!(self.streams_group().group_state, "Stable");
    }

    /// Leaves with `epoch` -1 or -2.
    fn stop_thread(&mut self, thread: &mut Thread, epoch: i32) {
        thread.epoch = MemberEpoch(epoch);
        assert_eq!(self.poll_thread(thread).error_code, ErrorCode::None);
        thread.reset();
    }

    fn streams_group(&self) -> DescribedGroup {
        self.groups.describe_streams_group(&GroupId::from(GROUP), true).unwrap()
    }

    /// Commits one partition of `words`.
    fn commit_task(&mut self, thread: &Thread, epoch: MemberEpoch, partition: i32) -> ErrorCode {
        let partition_index = PartitionIndex(partition);
        let partitions =
            vec![OffsetCommitRequestPartition { partition_index, ..Default::default() }];
        let name = "words".into();
        let request = OffsetCommitRequest {
            group_id: GroupId::from(GROUP),
            generation_id_or_member_epoch: epoch.0,
            member_id: thread.join.member_id.clone(),
            topics: vec![OffsetCommitRequestTopic { name, partitions, ..Default::default() }],
            ..Default::default()
        };
        let request_id = self.send_commit_request(9, request);
        self.commit_result(request_id).unwrap()
    }
}

/// Checks that no task is active twice, and that no process holds a task twice.
fn assert_exclusive<'a>(holders: impl Iterator<Item = (&'a str, &'a Tasks)>) {
    let (mut active, mut held) = (BTreeSet::new(), BTreeSet::new());
    for (process, tasks) in holders {
        for (role, id) in tasks {
            assert!(*role != Role::Active || active.insert(id), "{id:?} is active twice");
            assert!(held.insert((process, id)), "{process} holds {id:?} twice");
        }
    }
}

//! Tests of the membership state machine in the classic protocol.

mod consumer_group;

use protocol::{Offset, PartitionIndex, api::join_group::JoinGroupResponseMember};

use super::*;
use crate::{
    assignor::{Assignor, CooperativeSticky, Range},
    group::{consumer_protocol, offsets},
    metadata_cache::Partition,
};

const AGE_MAX: Duration = Duration::from_secs(300);

fn at(partition: i32) -> TopicPartition {
    TopicPartition { topic: "orders".into(), partition: PartitionIndex(partition) }
}

fn partition_set(partitions: &[i32]) -> BTreeSet<TopicPartition> {
    partitions.iter().copied().map(at).collect()
}

fn topic(name: &str, partitions: i32) -> Arc<Topic> {
    let partition = Partition {
        leader: None,
        leader_epoch: Default::default(),
        replicas: Vec::new(),
        isr: Vec::new(),
        offline_replicas: Vec::new(),
    };
    let partitions = (0..partitions).map(|index| (PartitionIndex(index), partition.clone()));
    let partitions = partitions.collect();
    Arc::new(Topic { name: name.into(), id: None, is_internal: false, partitions })
}

fn error(code: ErrorCode) -> Error {
    Error::from_code(code, "group billing", None)
}

/// A member with a manual clock.
struct Test {
    member: Membership,
    now: Instant,
}

impl Test {
    fn new(options: GroupOptions) -> Self {
        let now = Instant::now();
        let mut member = Membership::new(Arc::new(options), Uuid([7; 16]), now);
        assert_eq!(member.next(now), Step::Wait(None));
        member.subscribe(Subscription::Names(BTreeSet::from(["orders".into()])));
        assert_eq!(
            member.next(now),
            Step::Wait(None),
            "the member must not join before the first poll"
        );
        assert!(member.on_poll(now).unwrap());
        Self { member, now }
    }

    fn eager() -> Self {
        Self::new(GroupOptions { assignors: vec![Arc::new(Range)], ..GroupOptions::new("billing") })
    }

    fn cooperative() -> Self {
        let assignors: Vec<Arc<dyn Assignor>> = vec![Arc::new(CooperativeSticky)];
        Self::new(GroupOptions { assignors, ..GroupOptions::new("billing") })
    }

    fn next(&mut self) -> Step {
        self.member.next(self.now)
    }

    fn after(&mut self, time: Duration) -> Step {
        self.now += time;
        self.next()
    }

    /// Completes JoinGroup. Returns the owned partitions in the request.
    fn join(&mut self, generation: i32) -> BTreeSet<TopicPartition> {
        let Step::Join(request) = self.next() else { panic!("{:?}", self.next()) };
        let response = JoinGroupResponse {
            generation_id: GenerationId(generation),
            protocol_name: Some(request.protocols[0].name.clone()),
            leader: "another".into(),
            member_id: "me".into(),
            ..Default::default()
        };
        self.member.on_join_response(response, self.now).unwrap();
        consumer_protocol::decode_subscription(request.protocols[0].metadata.clone()).unwrap().owned
    }

    fn sync(&mut self, partitions: &[i32]) {
        let Step::Sync(request) = self.next() else { panic!("{:?}", self.next()) };
        assert_eq!(request.generation_id, self.member.metadata().generation_id);
        let assignment = consumer_protocol::encode_assignment(&partition_set(partitions));
        let response = SyncGroupResponse { assignment, ..Default::default() };
        self.member.on_sync_response(response, self.now).unwrap();
    }

    /// Fetches the committed offsets and applies the assignment.
    fn assign(&mut self, partitions: &[i32]) {
        assert_eq!(self.next(), Step::FetchOffsets(partition_set(partitions)));
        let start_offsets: BTreeMap<_, _> =
            partition_set(partitions).into_iter().map(|at| (at, None)).collect();
        self.member.on_committed_offsets(start_offsets.clone());
        self.apply_update(AssignmentUpdate::Assign(start_offsets));
    }

    fn apply_update(&mut self, expected: AssignmentUpdate) {
        let update = self.member.next_update().unwrap();
        assert_eq!(update, expected);
        self.member.on_update_applied(update);
    }

    fn revoke(&mut self, partitions: &[i32], are_lost: bool) {
        self.apply_update(AssignmentUpdate::Revoke {
            partitions: partition_set(partitions),
            are_lost,
        });
    }
}

#[test]
fn new_member_rejoins_with_its_assigned_id() {
    let mut test = Test::eager();
    let Step::Join(first) = test.next() else { panic!() };
    assert_eq!(first.member_id, MemberId::default());
    let error_code = ErrorCode::MemberIdRequired;
    let response = JoinGroupResponse { error_code, member_id: "me".into(), ..Default::default() };
    test.member.on_join_response(response, test.now).unwrap();
    let Step::Join(second) = test.next() else { panic!() };
    assert_eq!(second.member_id, "me".into());
}

#[test]
fn eager_member_heartbeats_until_everything_is_revoked() {
    let mut test = Test::eager();
    test.join(1);
    test.sync(&[0, 1]);
    test.assign(&[0, 1]);
    assert_eq!(test.member.next_update(), None);
    assert!(matches!(test.after(Duration::from_secs(3)), Step::Heartbeat(_)));
    assert!(!test.member.on_error(error(ErrorCode::RebalanceInProgress)));
    assert!(matches!(test.next(), Step::Wait(Some(_))));
    assert!(matches!(test.after(Duration::from_secs(3)), Step::Heartbeat(_)));
    test.revoke(&[0, 1], false);
    assert_eq!(test.join(2), partition_set(&[]));
    test.sync(&[1]);
    test.assign(&[1]);
}

#[test]
fn cooperative_member_revokes_and_rejoins() {
    let mut test = Test::cooperative();
    test.join(1);
    test.sync(&[0, 1, 2]);
    test.assign(&[0, 1, 2]);
    test.member.on_error(error(ErrorCode::RebalanceInProgress));
    assert_eq!(test.member.next_update(), None, "a cooperative member keeps consuming");
    assert_eq!(test.join(2), partition_set(&[0, 1, 2]));
    test.sync(&[0, 3]);
    assert!(!matches!(test.next(), Step::Join(_)), "the member must revoke before it rejoins");
    test.revoke(&[1, 2], false);
    assert_eq!(test.join(3), partition_set(&[0, 3]));
    test.sync(&[0, 3]);
    test.assign(&[3]);
}

#[test]
fn cooperative_member_rejoins_after_losing_an_unstarted_partition() {
    let mut test = Test::cooperative();
    test.join(1);
    test.sync(&[0, 1]);
    test.member.on_error(error(ErrorCode::RebalanceInProgress));
    assert_eq!(test.join(2), partition_set(&[0, 1]));
    test.sync(&[0]);
    assert_eq!(test.member.next_update(), None);
    assert_eq!(test.join(3), partition_set(&[0]));
}

#[test]
fn illegal_generation_keeps_the_member_id_and_unknown_member_clears_it() {
    for (code, id) in [(ErrorCode::IllegalGeneration, "me"), (ErrorCode::UnknownMemberId, "")] {
        let mut test = Test::cooperative();
        test.join(1);
        test.sync(&[0]);
        test.assign(&[0]);
        assert!(!test.member.on_error(error(code)));
        assert_eq!(
            test.next(),
            Step::Wait(None),
            "lost partitions must be handled before rejoining"
        );
        let offsets = Offsets::from([(at(0), Offset(1).into())]);
        assert!(test.member.commit(&offsets).is_err());
        test.revoke(&[0], true);
        let Step::Join(request) = test.next() else { panic!() };
        assert_eq!(request.member_id, id.into());
    }
}

#[test]
fn fenced_static_member_fails_a_poll_before_rejoining() {
    let instance_id = Some("till-1".into());
    let mut test = Test::new(GroupOptions { instance_id, ..GroupOptions::new("billing") });
    test.join(1);
    test.member.on_error(error(ErrorCode::FencedInstanceId));
    assert_eq!(test.next(), Step::Wait(None));
    let failure = test.member.on_poll(test.now).unwrap_err();
    assert_eq!(failure.code(), Some(ErrorCode::FencedInstanceId));
    assert_eq!(test.next(), Step::Wait(None));
    assert!(test.member.on_poll(test.now).unwrap());
    assert!(matches!(test.next(), Step::Join(_)));
}

#[test]
fn static_member_sends_no_leave_group_on_poll_timeout() {
    for instance_id in [None, Some("till-1".into())] {
        let sends_leave_group = instance_id.is_none();
        let mut test = Test::new(GroupOptions { instance_id, ..GroupOptions::new("billing") });
        test.join(1);
        test.sync(&[]);
        let step = test.after(Duration::from_secs(5 * 60));
        assert_eq!(matches!(step, Step::Leave(_)), sends_leave_group);
        assert_eq!(test.after(Duration::from_secs(3)), Step::Wait(None));
    }
}

#[test]
fn leader_rejoins_when_partitions_are_added() {
    let mut test = Test::eager();
    let Step::Join(request) = test.next() else { panic!() };
    let protocol = &request.protocols[0];
    let itself = JoinGroupResponseMember {
        member_id: "me".into(),
        metadata: protocol.metadata.clone(),
        ..Default::default()
    };
    let response = JoinGroupResponse {
        generation_id: GenerationId(1),
        protocol_name: Some(protocol.name.clone()),
        leader: "me".into(),
        member_id: "me".into(),
        members: vec![itself],
        ..Default::default()
    };
    test.member.on_join_response(response, test.now).unwrap();
    let orders = Some(BTreeSet::from([TopicName::from("orders")]));
    assert_eq!(test.next(), Step::FetchMetadata(orders.clone()));
    test.member.on_metadata(&[topic("orders", 2)], AGE_MAX, test.now).unwrap();
    let Step::Sync(request) = test.next() else { panic!() };
    let assignment = request.assignments[0].assignment.clone();
    assert_eq!(consumer_protocol::decode_assignment(assignment), Ok(partition_set(&[0, 1])));
    test.sync(&[0, 1]);
    test.assign(&[0, 1]);

    test.member.on_poll(test.now + AGE_MAX / 2).unwrap();
    assert!(matches!(test.after(AGE_MAX), Step::Heartbeat(_)));
    assert_eq!(test.next(), Step::FetchMetadata(orders));
    test.member.on_metadata(&[topic("orders", 3)], AGE_MAX, test.now).unwrap();
    test.revoke(&[0, 1], false);
    assert!(matches!(test.next(), Step::Join(_)));
}

#[test]
fn partition_reassigned_during_the_listener_is_lost() {
    let mut test = Test::cooperative();
    test.join(1);
    test.sync(&[0]);
    test.member.on_committed_offsets(BTreeMap::from([(at(0), None)]));
    let update = test.member.next_update().unwrap();
    // The group rebalances while the listener runs.
    test.member.on_error(error(ErrorCode::UnknownMemberId));
    test.join(5);
    test.sync(&[1]);
    test.member.on_update_applied(update);
    test.revoke(&[0], true);
}

#[test]
fn async_commit_is_sent_before_rejoining() {
    let mut test = Test::cooperative();
    test.join(1);
    test.sync(&[0, 1]);
    test.assign(&[0, 1]);
    test.member.on_error(error(ErrorCode::RebalanceInProgress));
    test.join(2);
    test.member.commit_async(Offsets::from([(at(1), Offset(5).into())])).unwrap();
    test.sync(&[0]);
    test.revoke(&[1], false);
    assert_eq!(test.next(), Step::Commit);
    assert_eq!(test.join(3), partition_set(&[0]));
}

#[test]
fn eager_member_refetches_committed_offsets() {
    let mut test = Test::eager();
    test.join(1);
    test.sync(&[0]);
    test.member.on_committed_offsets(BTreeMap::from([(at(0), None)]));
    test.member.on_error(error(ErrorCode::RebalanceInProgress));
    test.join(2);
    // Another member may consume the partition in this generation.
    test.member.on_error(error(ErrorCode::RebalanceInProgress));
    test.join(3);
    test.sync(&[0]);
    test.assign(&[0]);
}

/// If the coordinator fails between JoinGroup and SyncGroup, the new generation is never persisted.
#[test]
fn no_partition_starts_between_join_and_sync() {
    let mut test = Test::cooperative();
    test.join(1);
    test.sync(&[0]);
    let start_offsets = BTreeMap::from([(at(0), None)]);
    test.member.on_committed_offsets(start_offsets.clone());
    test.member.on_error(error(ErrorCode::RebalanceInProgress));
    assert_eq!(test.join(2), partition_set(&[0]), "the partition is still claimed");
    assert_eq!(test.member.next_update(), None);
    test.sync(&[0]);
    test.apply_update(AssignmentUpdate::Assign(start_offsets));
    assert_eq!(test.member.metadata().generation_id, GenerationId(2));
}

#[test]
fn sync_commit_supersedes_queued_async_commits() {
    let mut test = Test::cooperative();
    test.join(1);
    test.sync(&[0, 1]);
    test.assign(&[0, 1]);
    let offsets = |partition, offset| Offsets::from([(at(partition), Offset(offset).into())]);
    test.member.commit_async(offsets(0, 5)).unwrap();
    test.member.commit_async(offsets(1, 5)).unwrap();
    test.member.commit(&offsets(0, 6)).unwrap();
    assert_eq!(test.next(), Step::Commit);
    let request = offsets::commit_request(test.member.metadata(), &offsets(1, 5));
    assert_eq!(test.member.pending_commit_request(), Some(request));
    // A synchronous commit can supersede it until it is sent.
    test.member.commit(&offsets(1, 6)).unwrap();
    assert_eq!(test.member.pending_commit_request(), None);
    assert!(test.member.commit_async(offsets(2, 5)).is_err());
}

//! Tests of the membership state machine in the consumer protocol (KIP-848).

use protocol::{MemberEpoch, api::consumer_group_heartbeat};

use super::*;

const ORDERS: Uuid = Uuid([3; 16]);

impl Test {
    fn consumer_protocol() -> Self {
        let protocol = GroupProtocol::Consumer { assignor: Some("range".to_owned()) };
        Self::new(GroupOptions { protocol, ..GroupOptions::new("billing") })
    }

    fn heartbeat(&mut self) -> ConsumerGroupHeartbeatRequest {
        match self.next() {
            Step::ConsumerHeartbeat(request) => request,
            other => panic!("{other:?}"),
        }
    }

    /// Responds to a heartbeat. `None` leaves the assignment unchanged.
    fn respond(&mut self, epoch: i32, partitions: Option<&[i32]>) {
        let assignment = partitions.map(|partitions| consumer_group_heartbeat::Assignment {
            topic_partitions: owned(partitions),
        });
        let response = ConsumerGroupHeartbeatResponse {
            member_epoch: MemberEpoch(epoch),
            heartbeat_interval_ms: 5_000,
            assignment,
            ..Default::default()
        };
        self.member.on_consumer_heartbeat_response(response, self.now).unwrap();
    }

    /// Resolves the assigned topic's name.
    fn resolve_names(&mut self) {
        assert_eq!(self.next(), Step::FetchMetadata(Some(BTreeSet::from(["orders".into()]))));
        let named = Topic { id: Some(ORDERS), ..Topic::clone(&topic("orders", 3)) };
        self.member.on_metadata(&[Arc::new(named)], AGE_MAX, self.now).unwrap();
    }

    /// A member that consumes these partitions.
    fn consuming(partitions: &[i32]) -> Self {
        let mut test = Self::consumer_protocol();
        test.heartbeat();
        test.respond(1, Some(partitions));
        test.resolve_names();
        assert_eq!(test.heartbeat().topic_partitions, Some(owned(partitions)));
        test.respond(1, None);
        test.assign(partitions);
        test
    }
}

fn owned(partitions: &[i32]) -> Vec<consumer_group_heartbeat::TopicPartitions> {
    let partitions = partitions.iter().copied().map(PartitionIndex).collect();
    vec![consumer_group_heartbeat::TopicPartitions { topic_id: ORDERS, partitions }]
}

#[test]
fn heartbeat_sends_all_fields_once_and_then_only_changes() {
    let mut test = Test::consumer_protocol();
    let joining = test.heartbeat();
    assert_eq!(joining.member_epoch, MemberEpoch(0));
    assert_ne!(joining.member_id, MemberId::default());
    assert_eq!(joining.topic_partitions, Some(Vec::new()));
    assert_eq!(joining.subscribed_topic_names, Some(vec!["orders".into()]));
    assert_eq!(joining.server_assignor.as_deref(), Some("range"));
    test.respond(4, None);
    assert_eq!(test.member.metadata().generation_id, GenerationId(4));
    let Step::Wait(Some(until)) = test.next() else { panic!() };
    assert_eq!(
        until,
        test.now + Duration::from_secs(5),
        "the coordinator sets the heartbeat interval"
    );
    test.now = until;
    let unchanged = test.heartbeat();
    assert_eq!(unchanged.member_epoch, MemberEpoch(4));
    assert_eq!((unchanged.subscribed_topic_names, unchanged.topic_partitions), (None, None));
    assert_eq!((unchanged.rebalance_timeout_ms, unchanged.server_assignor), (-1, None));
}

#[test]
fn revocation_is_acknowledged_after_the_application_applies_it() {
    let mut test = Test::consuming(&[0, 1, 2]);
    test.now += Duration::from_secs(5);
    test.heartbeat();
    test.respond(1, Some(&[0]));
    assert!(matches!(test.next(), Step::Wait(_)), "the application still consumes the partitions");
    test.now += Duration::from_secs(5);
    assert_eq!(test.heartbeat().topic_partitions, None);
    test.respond(1, None);
    test.revoke(&[1, 2], false);
    assert_eq!(test.heartbeat().topic_partitions, Some(owned(&[0])));
    test.respond(2, None);
    assert_eq!(test.member.next_update(), None, "the remaining partition stays assigned");
}

#[test]
fn failed_heartbeat_resends_all_fields() {
    let mut test = Test::consuming(&[0]);
    test.now += Duration::from_secs(5);
    test.heartbeat();
    assert!(test.member.on_error(error(ErrorCode::NotCoordinator)));
    let again = test.heartbeat();
    assert_eq!(again.member_epoch, MemberEpoch(1));
    assert_eq!(again.topic_partitions, Some(owned(&[0])));
    assert!(again.subscribed_topic_names.is_some() && again.rebalance_timeout_ms > 0);
}

#[test]
fn revocation_is_acknowledged_until_a_response_arrives() {
    let mut test = Test::consuming(&[0, 1, 2]);
    test.now += Duration::from_secs(5);
    test.heartbeat();
    test.respond(1, Some(&[0, 1]));
    test.revoke(&[2], false);
    for _ in 0..3 {
        let request = test.heartbeat();
        assert_eq!(request.member_epoch, MemberEpoch(1));
        assert_eq!(request.topic_partitions, Some(owned(&[0, 1])));
        test.member.on_error(error(ErrorCode::RequestTimedOut));
        assert_eq!(test.member.next_update(), None, "no partition is lost");
    }
    test.heartbeat();
    test.respond(1, Some(&[0]));
    test.revoke(&[1], false);
    assert_eq!(test.heartbeat().topic_partitions, Some(owned(&[0])));
}

#[test]
fn fenced_member_rejoins_after_handling_lost_partitions() {
    let mut test = Test::consuming(&[0]);
    assert!(!test.member.on_error(error(ErrorCode::FencedMemberEpoch)));
    assert_eq!(test.next(), Step::Wait(None));
    test.revoke(&[0], true);
    let again = test.heartbeat();
    assert_eq!((again.member_epoch, again.topic_partitions), (MemberEpoch(0), Some(Vec::new())));
}

#[test]
fn static_member_leaves_temporarily() {
    for (instance_id, epoch) in [(None, -1), (Some("till-1".into()), -2)] {
        let protocol = GroupProtocol::Consumer { assignor: None };
        let options = GroupOptions { instance_id, protocol, ..GroupOptions::new("billing") };
        let mut test = Test::new(options);
        test.heartbeat();
        test.respond(1, None);
        let Step::Leave(LeaveRequest::Consumer(request)) = test.member.leave("") else { panic!() };
        assert_eq!(request.member_epoch, MemberEpoch(epoch));
    }
}

#[test]
fn partition_reassigned_during_the_listener_restarts_from_the_new_offset() {
    let mut test = Test::consumer_protocol();
    test.heartbeat();
    test.respond(1, Some(&[0]));
    test.resolve_names();
    test.heartbeat();
    test.respond(1, None);
    let committed_at = |offset| BTreeMap::from([(at(0), Some(Offset(offset).into()))]);
    assert_eq!(test.next(), Step::FetchOffsets(partition_set(&[0])));
    test.member.on_committed_offsets(committed_at(100));
    let update = test.member.next_update().unwrap();
    // The partition moves away and back while the listener runs.
    for (epoch, partitions) in [(2, &[][..]), (3, &[0])] {
        test.now += Duration::from_secs(5);
        test.heartbeat();
        test.respond(epoch, Some(partitions));
    }
    test.heartbeat();
    test.respond(3, None);
    assert_eq!(test.next(), Step::FetchOffsets(partition_set(&[0])));
    test.member.on_committed_offsets(committed_at(500));
    test.member.on_update_applied(update);
    test.revoke(&[0], true);
    test.apply_update(AssignmentUpdate::Assign(committed_at(500)));
}

#[test]
fn member_with_a_join_in_flight_sends_a_leave() {
    let mut test = Test::consumer_protocol();
    assert_eq!(test.member.leave(""), Step::Wait(None));
    let mut test = Test::consumer_protocol();
    test.heartbeat();
    assert!(matches!(test.member.leave(""), Step::Leave(_)), "the join is in flight");
}

#[test]
fn incompatible_group_type_fails_the_poll() {
    let mut test = Test::consumer_protocol();
    test.heartbeat();
    assert!(test.member.on_error(error(ErrorCode::GroupIdNotFound)));
    let failure = test.member.on_poll(test.now).unwrap_err();
    assert_eq!(failure.code(), Some(ErrorCode::GroupIdNotFound));
}

#[test]
fn empty_regex_is_resent_until_acknowledged() {
    let mut test = Test::consumer_protocol();
    test.member.subscribe(Subscription::Pattern("o.*".into()));
    assert_eq!(test.heartbeat().subscribed_topic_regex, Some("o.*".into()));
    test.respond(1, None);
    test.member.subscribe(Subscription::Names(BTreeSet::from(["orders".into()])));
    for _ in 0..2 {
        assert_eq!(test.heartbeat().subscribed_topic_regex, Some(String::new()));
        test.member.on_error(error(ErrorCode::NotCoordinator));
    }
}

#[test]
fn async_commit_is_sent_before_acknowledging_a_revocation() {
    let mut test = Test::consuming(&[0, 1]);
    test.after(Duration::from_secs(5));
    test.respond(2, Some(&[0]));
    test.member.commit_async(Offsets::from([(at(1), Offset(5).into())])).unwrap();
    test.revoke(&[1], false);
    let Step::ConsumerHeartbeat(heartbeat) = test.after(Duration::from_secs(5)) else { panic!() };
    assert_eq!(heartbeat.topic_partitions, None, "nothing has changed yet");
    test.member.on_error(error(ErrorCode::NotCoordinator));
    assert_eq!(test.heartbeat().topic_partitions, Some(owned(&[0, 1])));
    test.respond(2, None);
    assert_eq!(test.next(), Step::Commit);
    assert_eq!(test.heartbeat().topic_partitions, Some(owned(&[0])));
}

#[test]
fn recreated_topic_does_not_inherit_offsets() {
    const RECREATED: Uuid = Uuid([4; 16]);
    let mut test = Test::consuming(&[0]);
    let offsets = Offsets::from([(at(0), Offset(5).into())]);
    test.member.commit_async(offsets.clone()).unwrap();
    test.after(Duration::from_secs(5));
    let partitions = vec![PartitionIndex(0)];
    let again = consumer_group_heartbeat::TopicPartitions { topic_id: RECREATED, partitions };
    let response = ConsumerGroupHeartbeatResponse {
        member_epoch: MemberEpoch(2),
        heartbeat_interval_ms: 5_000,
        assignment: Some(consumer_group_heartbeat::Assignment { topic_partitions: vec![again] }),
        ..Default::default()
    };
    test.member.on_consumer_heartbeat_response(response, test.now).unwrap();
    // The name of the new topic id is not known yet.
    let committed = test.member.commit(&offsets).unwrap();
    assert_eq!(committed.topics[0].topic_id, ORDERS);
    test.member.commit_async(offsets).unwrap();

    assert!(matches!(test.next(), Step::FetchMetadata(_)));
    let named = Topic { id: Some(RECREATED), ..Topic::clone(&topic("orders", 1)) };
    test.member.on_metadata(&[Arc::new(named)], AGE_MAX, test.now).unwrap();
    test.revoke(&[0], true);
    test.heartbeat();
    test.respond(2, None);
    test.assign(&[0]);
}

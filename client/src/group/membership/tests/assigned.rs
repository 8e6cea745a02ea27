//! Tests of the membership state machine in the consumer protocol (KIP-848).

use protocol::{MemberEpoch, api::consumer_group_heartbeat};

use super::*;

const ORDERS: Uuid = Uuid([3; 16]);

impl Test {
    fn assigned() -> Self {
        let protocol = GroupProtocol::Consumer { assignor: Some("range".to_owned()) };
        Self::new(GroupOptions { protocol, ..GroupOptions::new("billing") })
    }

    fn report(&mut self) -> ConsumerGroupHeartbeatRequest {
        match self.next() {
            Step::Report(request) => request,
            other => panic!("{other:?}"),
        }
    }

    /// Responds to a heartbeat. `None` leaves the assignment unchanged.
    fn hear(&mut self, epoch: i32, partitions: Option<&[i32]>) {
        let assignment = partitions.map(|partitions| consumer_group_heartbeat::Assignment {
            topic_partitions: owned(partitions),
        });
        let response = ConsumerGroupHeartbeatResponse {
            member_epoch: MemberEpoch(epoch),
            heartbeat_interval_ms: 5_000,
            assignment,
            ..Default::default()
        };
        self.member.heard(response, self.now).unwrap();
    }

    /// Resolves the assigned topic's name.
    fn learn_names(&mut self) {
        assert_eq!(self.next(), Step::LookUp(Some(BTreeSet::from(["orders".into()]))));
        let named = Topic { id: Some(ORDERS), ..Topic::clone(&topic("orders", 3)) };
        self.member.looked(&[Arc::new(named)], AGE_MAX, self.now).unwrap();
    }

    /// A member that consumes these partitions.
    fn reading(partitions: &[i32]) -> Self {
        let mut test = Self::assigned();
        test.report();
        test.hear(1, Some(partitions));
        test.learn_names();
        assert_eq!(test.report().topic_partitions, Some(owned(partitions)));
        test.hear(1, None);
        test.take(partitions);
        test
    }
}

fn owned(partitions: &[i32]) -> Vec<consumer_group_heartbeat::TopicPartitions> {
    let partitions = partitions.iter().copied().map(PartitionIndex).collect();
    vec![consumer_group_heartbeat::TopicPartitions { topic_id: ORDERS, partitions }]
}

#[test]
fn heartbeat_sends_all_fields_once_and_then_only_changes() {
    let mut test = Test::assigned();
    let joining = test.report();
    assert_eq!(joining.member_epoch, MemberEpoch(0));
    assert_ne!(joining.member_id, MemberId::default());
    assert_eq!(joining.topic_partitions, Some(Vec::new()));
    assert_eq!(joining.subscribed_topic_names, Some(vec!["orders".into()]));
    assert_eq!(joining.server_assignor.as_deref(), Some("range"));
    test.hear(4, None);
    assert_eq!(test.member.metadata().generation_id, GenerationId(4));
    let Step::Wait(Some(until)) = test.next() else { panic!() };
    assert_eq!(
        until,
        test.now + Duration::from_secs(5),
        "the coordinator sets the heartbeat interval"
    );
    test.now = until;
    let silent = test.report();
    assert_eq!(silent.member_epoch, MemberEpoch(4));
    assert_eq!((silent.subscribed_topic_names, silent.topic_partitions), (None, None));
    assert_eq!((silent.rebalance_timeout_ms, silent.server_assignor), (-1, None));
}

#[test]
fn revocation_is_acknowledged_after_the_application_applies_it() {
    let mut test = Test::reading(&[0, 1, 2]);
    test.now += Duration::from_secs(5);
    test.report();
    test.hear(1, Some(&[0]));
    assert!(matches!(test.next(), Step::Wait(_)), "the application still consumes the partitions");
    test.now += Duration::from_secs(5);
    assert_eq!(test.report().topic_partitions, None);
    test.hear(1, None);
    test.give_up(&[1, 2], false);
    assert_eq!(test.report().topic_partitions, Some(owned(&[0])));
    test.hear(2, None);
    assert_eq!(test.member.order(), None, "the remaining partition stays assigned");
}

#[test]
fn failed_heartbeat_resends_all_fields() {
    let mut test = Test::reading(&[0]);
    test.now += Duration::from_secs(5);
    test.report();
    assert!(test.member.refused(error(ErrorCode::NotCoordinator)));
    let again = test.report();
    assert_eq!(again.member_epoch, MemberEpoch(1));
    assert_eq!(again.topic_partitions, Some(owned(&[0])));
    assert!(again.subscribed_topic_names.is_some() && again.rebalance_timeout_ms > 0);
}

#[test]
fn revocation_is_acknowledged_until_a_response_arrives() {
    let mut test = Test::reading(&[0, 1, 2]);
    test.now += Duration::from_secs(5);
    test.report();
    test.hear(1, Some(&[0, 1]));
    test.give_up(&[2], false);
    for _ in 0..3 {
        let request = test.report();
        assert_eq!(request.member_epoch, MemberEpoch(1));
        assert_eq!(request.topic_partitions, Some(owned(&[0, 1])));
        test.member.refused(error(ErrorCode::RequestTimedOut));
        assert_eq!(test.member.order(), None, "no partition is lost");
    }
    test.report();
    test.hear(1, Some(&[0]));
    test.give_up(&[1], false);
    assert_eq!(test.report().topic_partitions, Some(owned(&[0])));
}

#[test]
fn fenced_member_rejoins_after_handling_lost_partitions() {
    let mut test = Test::reading(&[0]);
    assert!(!test.member.refused(error(ErrorCode::FencedMemberEpoch)));
    assert_eq!(test.next(), Step::Wait(None));
    test.give_up(&[0], true);
    let again = test.report();
    assert_eq!((again.member_epoch, again.topic_partitions), (MemberEpoch(0), Some(Vec::new())));
}

#[test]
fn static_member_leaves_temporarily() {
    for (instance_id, epoch) in [(None, -1), (Some("till-1".into()), -2)] {
        let protocol = GroupProtocol::Consumer { assignor: None };
        let options = GroupOptions { instance_id, protocol, ..GroupOptions::new("billing") };
        let mut test = Test::new(options);
        test.report();
        test.hear(1, None);
        let Step::Leave(Farewell::Consumer(request)) = test.member.leave("") else { panic!() };
        assert_eq!(request.member_epoch, MemberEpoch(epoch));
    }
}

#[test]
fn partition_reassigned_during_the_listener_restarts_from_the_new_offset() {
    let mut test = Test::assigned();
    test.report();
    test.hear(1, Some(&[0]));
    test.learn_names();
    test.report();
    test.hear(1, None);
    let begins_at = |offset| BTreeMap::from([(at(0), Some(Offset(offset).into()))]);
    assert_eq!(test.next(), Step::FetchOffsets(several(&[0])));
    test.member.fetched(begins_at(100));
    let order = test.member.order().unwrap();
    // The partition moves away and back while the listener runs.
    for (epoch, partitions) in [(2, &[][..]), (3, &[0])] {
        test.now += Duration::from_secs(5);
        test.report();
        test.hear(epoch, Some(partitions));
    }
    test.report();
    test.hear(3, None);
    assert_eq!(test.next(), Step::FetchOffsets(several(&[0])));
    test.member.fetched(begins_at(500));
    test.member.obeyed(order);
    test.give_up(&[0], true);
    test.obey(Order::Take(begins_at(500)));
}

#[test]
fn member_with_a_join_in_flight_sends_a_leave() {
    let mut test = Test::assigned();
    assert_eq!(test.member.leave(""), Step::Wait(None));
    let mut test = Test::assigned();
    test.report();
    assert!(matches!(test.member.leave(""), Step::Leave(_)), "the join is in flight");
}

#[test]
fn incompatible_group_type_fails_the_poll() {
    let mut test = Test::assigned();
    test.report();
    assert!(test.member.refused(error(ErrorCode::GroupIdNotFound)));
    let told = test.member.polled(test.now).unwrap_err();
    assert_eq!(told.code(), Some(ErrorCode::GroupIdNotFound));
}

#[test]
fn empty_regex_is_resent_until_acknowledged() {
    let mut test = Test::assigned();
    test.member.subscribe(Subscription::Pattern("o.*".into()));
    assert_eq!(test.report().subscribed_topic_regex, Some("o.*".into()));
    test.hear(1, None);
    test.member.subscribe(Subscription::Names(BTreeSet::from(["orders".into()])));
    for _ in 0..2 {
        assert_eq!(test.report().subscribed_topic_regex, Some(String::new()));
        test.member.refused(error(ErrorCode::NotCoordinator));
    }
}

#[test]
fn async_commit_is_sent_before_acknowledging_a_revocation() {
    let mut test = Test::reading(&[0, 1]);
    test.after(Duration::from_secs(5));
    test.hear(2, Some(&[0]));
    test.member.commit_later(Offsets::from([(at(1), Offset(5).into())])).unwrap();
    test.give_up(&[1], false);
    let Step::Report(heartbeat) = test.after(Duration::from_secs(5)) else { panic!() };
    assert_eq!(heartbeat.topic_partitions, None, "nothing has changed yet");
    test.member.refused(error(ErrorCode::NotCoordinator));
    assert_eq!(test.report().topic_partitions, Some(owned(&[0, 1])));
    test.hear(2, None);
    assert_eq!(test.next(), Step::Commit);
    assert_eq!(test.report().topic_partitions, Some(owned(&[0])));
}

#[test]
fn recreated_topic_does_not_inherit_offsets() {
    const AGAIN: Uuid = Uuid([4; 16]);
    let mut test = Test::reading(&[0]);
    let offsets = Offsets::from([(at(0), Offset(5).into())]);
    test.member.commit_later(offsets.clone()).unwrap();
    test.after(Duration::from_secs(5));
    let partitions = vec![PartitionIndex(0)];
    let again = consumer_group_heartbeat::TopicPartitions { topic_id: AGAIN, partitions };
    let response = ConsumerGroupHeartbeatResponse {
        member_epoch: MemberEpoch(2),
        heartbeat_interval_ms: 5_000,
        assignment: Some(consumer_group_heartbeat::Assignment { topic_partitions: vec![again] }),
        ..Default::default()
    };
    test.member.heard(response, test.now).unwrap();
    // The name of the new topic id is not known yet.
    let committed = test.member.commit(&offsets).unwrap();
    assert_eq!(committed.topics[0].topic_id, ORDERS);
    test.member.commit_later(offsets).unwrap();

    assert!(matches!(test.next(), Step::LookUp(_)));
    let named = Topic { id: Some(AGAIN), ..Topic::clone(&topic("orders", 1)) };
    test.member.looked(&[Arc::new(named)], AGE_MAX, test.now).unwrap();
    test.give_up(&[0], true);
    test.report();
    test.hear(2, None);
    test.take(&[0]);
}

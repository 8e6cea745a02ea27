//! Joins, leaves, static members, shutdown, and changes of a group's type.

use std::sync::Arc;

use protocol::api::streams_group_heartbeat::{
    KeyValue, STATUS_ASSIGNMENT_DELAYED, STATUS_MISSING_CLIENT_TAGS, STATUS_SHUTDOWN_APPLICATION,
    STATUS_STALE_TOPOLOGY, TaskIds,
};

use super::*;
use crate::{
    GroupConfigs,
    scenario::{Client, Consumer},
};

#[test]
fn malformed_heartbeats_are_invalid_requests() {
    fn owning(partition: i32) -> Option<Vec<TaskIds>> {
        let partitions = vec![PartitionIndex(partition)];
        Some(vec![TaskIds { subtopology_id: "0".to_owned(), partitions }])
    }
    let faults: [fn(&mut StreamsGroupHeartbeatRequest); 10] = [
        |it| it.member_id = "".into(),
        |it| it.group_id = "g".repeat(40_000).as_str().into(),
        |it| it.rack_id = Some(String::new()),
        |it| it.rebalance_timeout_ms = -1,
        |it| it.topology = None,
        |it| it.warmup_tasks = None,
        |it| it.active_tasks = owning(0),
        |it| it.member_epoch = MemberEpoch(1),
        |it| (it.member_epoch, it.topology) = (MemberEpoch(-2), None),
        |it| it.client_tags = Some(vec![KeyValue::default(); 50_000]),
    ];
    let mut group = coordinator(1, |_| {});
    let mut a = Thread::new("a1");
    for (index, fault) in faults.into_iter().enumerate() {
        let mut request = a.request();
        fault(&mut request);
        let error = group.call_streams(&request).response.error_code;
        assert_eq!(error, ErrorCode::InvalidRequest, "fault {index}");
    }
    assert_eq!(group.log, []);
    group.poll_thread(&mut a);
    let request = StreamsGroupHeartbeatRequest { active_tasks: owning(1), ..a.request() };
    assert_eq!(group.call_streams(&request).response.error_code, ErrorCode::InvalidRequest);
}

/// KAFKA-20442.
#[test]
fn assignments_wait_for_the_initial_delay_and_the_interval() {
    let mut group = coordinator(2, |config| {
        (config.initial_rebalance_delay, config.assignment_interval) = (3 * SECOND, SECOND);
    });
    let [mut a, mut b] = ["a1", "b1"].map(Thread::new);
    group.poll_thread(&mut a);
    assert_eq!((a.epoch, &a.statuses[..]), (MemberEpoch(1), &[STATUS_ASSIGNMENT_DELAYED][..]));
    group.advance_time(3 * SECOND);
    group.settle_threads(&mut [&mut a]);
    group.poll_thread(&mut b);
    assert_eq!(b.statuses, [STATUS_ASSIGNMENT_DELAYED]);
    assert_eq!(group.streams_group().group_state, "Assigning");
    group.advance_time(SECOND);
    group.settle_threads(&mut [&mut a, &mut b]);

    group.advance_time(45 * SECOND);
    let empty = group.streams_group();
    assert_eq!((&*empty.group_state, empty.assignment_epoch), ("Empty", empty.group_epoch));
    a.reset();
    group.poll_thread(&mut a);
    assert_eq!(a.statuses, [STATUS_ASSIGNMENT_DELAYED]);
}

/// KAFKA-19233.
#[test]
fn fenced_member_rejoins_under_its_id() {
    let mut group = coordinator(2, |config| config.max_size = 1);
    let mut a = Thread::new("a1");
    group.settle_threads(&mut [&mut a]);
    a.epoch = MemberEpoch(9);
    assert_eq!(group.poll_thread(&mut a).error_code, ErrorCode::FencedMemberEpoch);
    group.poll_thread(&mut a);
    assert_eq!(a.partitions(Role::Active), [0, 1]);
    assert_eq!(
        group.poll_thread(&mut Thread::new("b1")).error_code,
        ErrorCode::GroupMaxSizeReached
    );
}

#[test]
fn static_member_hands_its_tasks_over_without_a_rebalance() {
    let mut group = coordinator(2, |config| config.max_size = 2);
    let (mut a, mut b) = (Thread::new("a1").with_instance("one"), Thread::new("b1"));
    group.settle_threads(&mut [&mut a, &mut b]);
    let (mut zombie, mut next) = (a.clone(), Thread::new("a2").with_instance("one"));
    assert_eq!(group.poll_thread(&mut next).error_code, ErrorCode::UnreleasedInstanceId);
    group.stop_thread(&mut a, -2);
    group.poll_thread(&mut next);
    assert_eq!((next.epoch, &next.owned), (zombie.epoch, &zombie.owned));
    assert_eq!(group.poll_thread(&mut zombie).error_code, ErrorCode::FencedInstanceId);
    assert_eq!(group.load().describe_streams_group(&GROUP.into(), true), Ok(group.streams_group()));
}

/// KAFKA-20747.
#[test]
fn changed_instance_id_frees_the_old_one() {
    let mut group = coordinator(2, |_| {});
    group.poll_thread(&mut Thread::new("a1").with_instance("one"));
    let mut a = Thread::new("a1").with_instance("two");
    group.settle_threads(&mut [&mut a, &mut Thread::new("b1").with_instance("one")]);
    assert_eq!(group.streams_group().members.len(), 2);
}

/// KAFKA-19190.
#[test]
fn shutdown_request_reaches_all_members_until_they_have_left() {
    let mut group = coordinator(2, |_| {});
    let (mut a, mut b) = (Thread::new("a1"), Thread::new("b1").with_instance("two"));
    group.settle_threads(&mut [&mut a, &mut b]);
    a.join.shutdown_application = true;
    group.stop_thread(&mut a, -1);
    group.poll_thread(&mut b);
    assert_eq!(b.statuses, [STATUS_SHUTDOWN_APPLICATION]);
    group.stop_thread(&mut b, -2);
    group.settle_threads(&mut [&mut b]);
    assert!(b.statuses.is_empty());
}

#[test]
fn stale_topology_and_missing_tags_are_statuses() {
    #[derive(Debug)]
    struct Zones;
    impl GroupConfigs for Zones {
        fn of(&self, _: &GroupId, broker: GroupConfig) -> GroupConfig {
            broker
        }

        fn required_client_tags(&self, _: &GroupId) -> Vec<String> {
            vec!["zone".to_owned()]
        }
    }
    let mut group = coordinator(2, |_| {});
    group.groups.configs_changed(Arc::new(Zones));
    let [mut a, mut b] = ["a1", "b1"].map(Thread::new);
    a.join.topology.as_mut().unwrap().epoch = 1;
    group.settle_threads(&mut [&mut a, &mut b]);
    assert_eq!(b.statuses, [STATUS_STALE_TOPOLOGY, STATUS_MISSING_CLIENT_TAGS]);
    let in_version_0 = group.send_streams(0, &a.request());
    assert_eq!(group.take_streams(in_version_0).unwrap().response.status, Some(vec![]));
}

/// KAFKA-20254.
#[test]
fn empty_group_changes_between_classic_and_streams_and_keeps_its_offsets() {
    let mut group = coordinator(1, |_| {});
    let group_type = |group: &Scenario| {
        group.load().list_groups(&Default::default()).next().unwrap().group_type.to_string()
    };
    let (mut classic, mut a) = (Client::new("classic"), Thread::new("a1"));
    group.form_group(&mut [&mut classic]);
    assert_eq!(group.commit(&classic, "words", 7), ErrorCode::None);
    assert_eq!(group.poll_thread(&mut a).error_code, ErrorCode::GroupIdNotFound);
    group.leave(&classic);
    group.settle_threads(&mut [&mut a]);
    assert!(a.epoch.0 > classic.generation_id.0);
    assert_eq!(group_type(&group), "streams");

    let (mut classic, epoch) = (Client::new("classic"), a.epoch);
    let refused = group.join(&classic);
    let error = group.take_join_response(&mut classic, refused).error_code;
    assert_eq!(error, ErrorCode::InconsistentGroupProtocol);
    group.stop_thread(&mut a, -1);
    let error = group.consumer_heartbeat(&mut Consumer::new("consumer"));
    assert_eq!(error, ErrorCode::GroupIdNotFound);
    group.form_group(&mut [&mut classic]);
    assert!(classic.generation_id.0 > epoch.0);
    assert_eq!(group_type(&group), "classic");
    assert_eq!(group.committed("words").unwrap().0, 7);
}

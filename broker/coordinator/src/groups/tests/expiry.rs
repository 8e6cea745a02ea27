//! Tests of offset expiration (KIP-211), mostly with Kafka's retention of one week.

use std::{sync::Arc, time::Duration};

use protocol::{
    ErrorCode, GenerationId, GroupId, Offset, PartitionIndex, TopicName,
    api::offset_commit::{
        OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
    },
    group_record::CoordinatorRecord,
};

use crate::{
    GroupConfig, GroupConfigs, TopicRetention,
    scenario::{Client, GROUP, Scenario},
};

const DAY: Duration = Duration::from_hours(24);

/// Heartbeats for a member every few seconds, for the given time.
fn stay_alive(group: &mut Scenario, member: &Client, time: Duration) {
    let end = group.now.elapsed + time;
    while group.now.elapsed < end {
        assert_eq!(group.heartbeat(member), ErrorCode::None);
        group.advance_time(Duration::from_secs(9));
    }
}

fn is_deleted(group: &Scenario) -> bool {
    matches!(group.log.last(), Some(CoordinatorRecord::GroupMetadata(_, None)))
}

#[test]
fn offsets_expire_a_week_after_the_group_became_empty() {
    let (mut group, mut a) = (Scenario::new(), Client::new("a"));
    group.form_group(&mut [&mut a]);
    assert_eq!(group.commit(&a, "orders", 1), ErrorCode::None);
    stay_alive(&mut group, &a, DAY);
    group.leave(&a);
    group.advance_time(7 * DAY - Duration::from_hours(1));
    assert_eq!(group.committed("orders"), Some(Offset(1)));
    group.advance_time(Duration::from_hours(2));
    assert_eq!(group.committed("orders"), None);
    assert!(is_deleted(&group), "the group must be deleted");
}

/// Gives every topic this retention.
#[derive(Debug)]
struct Retaining(TopicRetention);

impl GroupConfigs for Retaining {
    fn of(&self, _: &GroupId, broker: GroupConfig) -> GroupConfig {
        broker
    }

    fn topic_retention(&self, _: &TopicName) -> TopicRetention {
        self.0
    }
}

#[test]
fn topic_extends_the_retention_of_its_offsets_unless_the_key_is_set() {
    for (extends_offsets_retention, topic, days) in [
        (true, TopicRetention::Records(7 * DAY), 37),
        (true, TopicRetention::Records(Duration::MAX), 365),
        (true, TopicRetention::Tombstones(35 * DAY), 30),
        (true, TopicRetention::Tombstones(90 * DAY), 85),
        (true, TopicRetention::Tombstones(Duration::ZERO), 30),
        (false, TopicRetention::Records(Duration::MAX), 30),
    ] {
        let mut group = Scenario::with_config(GroupConfig {
            offsets_retention: 30 * DAY,
            extends_offsets_retention,
            offsets_retention_check_interval: DAY / 2,
            ..GroupConfig::default()
        });
        group.groups.configs_changed(Arc::new(Retaining(topic)));
        let non_member = Client { generation_id: GenerationId(-1), ..Client::new("stranger") };
        group.commit(&non_member, "orders", 1);

        group.advance_time((days - 1) * DAY);
        assert_eq!(group.committed("orders"), Some(Offset(1)), "{topic:?}");
        group.advance_time(2 * DAY);
        assert!(is_deleted(&group), "{topic:?}");
    }
}

#[test]
fn offsets_do_not_expire_by_a_clock_that_is_ahead() {
    let mut group = Scenario::new();
    let mut member = Client::new("a");
    group.form_group(&mut [&mut member]);
    group.commit(&member, "orders", 1);
    group.leave(&member);

    group.now.timestamp.0 += i64::try_from((30 * DAY).as_millis()).unwrap();
    group.advance_time(DAY);
    assert_eq!(group.committed("orders"), Some(Offset(1)));

    group.advance_time(7 * DAY);
    assert_eq!(group.committed("orders"), None);
}

#[test]
fn commit_to_an_empty_group_expires_a_week_after_the_commit() {
    let (mut group, mut a) = (Scenario::new(), Client::new("a"));
    group.form_group(&mut [&mut a]);
    group.commit(&a, "orders", 1);
    group.commit(&a, "payments", 1);
    group.leave(&a);
    group.advance_time(6 * DAY);
    // An operator resets the group's offsets.
    let non_member = Client { generation_id: GenerationId(-1), ..Client::new("stranger") };
    assert_eq!(group.commit(&non_member, "orders", 0), ErrorCode::None);
    group.advance_time(6 * DAY);
    assert_eq!((group.committed("orders"), group.committed("payments")), (Some(Offset(0)), None));
    group.advance_time(2 * DAY);
    assert_eq!(group.committed("orders"), None);
}

#[test]
fn active_group_expires_offsets_of_unsubscribed_topics() {
    let (mut group, mut a) = (Scenario::new(), Client::new("a"));
    group.form_group(&mut [&mut a]);
    group.commit(&a, "orders", 1);
    group.commit(&a, "payments", 1);
    stay_alive(&mut group, &a, 8 * DAY);
    assert_eq!((group.committed("orders"), group.committed("payments")), (Some(Offset(1)), None));
}

#[test]
fn standalone_offsets_expire_a_week_after_the_commit() {
    let mut group = Scenario::new();
    let non_member = Client { generation_id: GenerationId(-1), ..Client::new("stranger") };
    group.commit(&non_member, "orders", 1);
    group.advance_time(6 * DAY);
    group.commit(&non_member, "payments", 1);
    group.advance_time(2 * DAY);
    assert_eq!((group.committed("orders"), group.committed("payments")), (None, Some(Offset(1))));
    group.advance_time(6 * DAY);
    assert!(is_deleted(&group));
}

/// Before version 5, OffsetCommit carries its own retention time.
#[test]
fn retention_time_in_the_request_overrides_the_default() {
    let mut group = Scenario::new();
    let partition =
        OffsetCommitRequestPartition { committed_offset: Offset(1), ..Default::default() };
    let topic = OffsetCommitRequestTopic {
        name: "orders".into(),
        partitions: vec![partition],
        ..Default::default()
    };
    let request = OffsetCommitRequest {
        group_id: GroupId::from(GROUP),
        generation_id_or_member_epoch: -1,
        retention_time_ms: i64::try_from(DAY.as_millis()).unwrap(),
        topics: vec![topic],
        ..Default::default()
    };
    group.send_commit_request(4, request);
    group.advance_time(DAY - Duration::from_hours(1));
    assert_eq!(group.committed("orders"), Some(Offset(1)));
    group.advance_time(Duration::from_hours(2));
    assert_eq!(group.committed("orders"), None);
}

#[test]
fn failed_expiration_is_retried_after_the_check_interval() {
    let mut group = Scenario::new();
    let non_member = Client { generation_id: GenerationId(-1), ..Client::new("stranger") };
    group.commit(&non_member, "orders", 1);
    group.append_error = Some(ErrorCode::NotEnoughReplicas);
    group.advance_time(8 * DAY);
    assert_eq!(group.committed("orders"), Some(Offset(1)));
    group.append_error = None;
    group.advance_time(Duration::from_mins(10));
    assert_eq!(group.committed("orders"), None);
}

#[test]
fn failed_commits_do_not_postpone_expiration() {
    let mut group = Scenario::new();
    let non_member = Client { generation_id: GenerationId(-1), ..Client::new("stranger") };
    group.commit(&non_member, "orders", 1);
    group.advance_time(7 * DAY - Duration::from_mins(5));
    for _ in 0..10 {
        group.append_error = Some(ErrorCode::MessageTooLarge);
        assert_ne!(group.commit(&non_member, "payments", 1), ErrorCode::None);
        group.append_error = None;
        group.advance_time(Duration::from_mins(5));
    }
    assert_eq!(group.committed("orders"), None);
}

#[test]
fn long_group_id_does_not_block_expiration() {
    let mut group = Scenario::new();
    let non_member = Client { generation_id: GenerationId(-1), ..Client::new("stranger") };
    group.commit(&non_member, "orders", 1);
    // This group id sorts first, so it is scanned before the other group.
    let long = GroupId::from("a".repeat(30_000).as_str());
    for partition_index in (0..40).map(PartitionIndex) {
        let partition = OffsetCommitRequestPartition { partition_index, ..Default::default() };
        let topic = OffsetCommitRequestTopic {
            name: "orders".into(),
            partitions: vec![partition],
            ..Default::default()
        };
        let request = OffsetCommitRequest {
            group_id: long.clone(),
            generation_id_or_member_epoch: -1,
            topics: vec![topic],
            ..Default::default()
        };
        group.send_commit_request(9, request);
    }
    assert_eq!(group.offsets.committed.len(), 41);
    group.advance_time(8 * DAY);
    assert!(group.offsets.committed.is_empty(), "{} are left", group.offsets.committed.len());
}

/// The group's only member has just joined, and then pauses for longer than its session.
#[test]
fn topic_deletion_does_not_delete_an_unrelated_empty_group() {
    let (mut group, mut a) = (Scenario::new(), Client::new("a"));
    group.form_group(&mut [&mut a]);
    group.advance_time(Duration::from_mins(1));
    group.set_topic("payments", 1);
    group.delete_topic("payments");
    group.advance_time(Duration::ZERO);
    assert!(!is_deleted(&group));
    assert_eq!(
        group.commit(&a, "orders", 1),
        ErrorCode::UnknownMemberId,
        "this error makes the member rejoin"
    );
    group.advance_time(Duration::from_mins(20));
    assert!(is_deleted(&group));
}

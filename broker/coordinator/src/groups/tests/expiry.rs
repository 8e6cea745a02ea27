//! How long offsets are kept (KIP-211): a week, when nothing else is said.

use std::time::Duration;

use protocol::{
    ErrorCode, GenerationId, GroupId, Offset, PartitionIndex, Uuid,
    api::offset_commit::{
        OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
    },
    group_record::GroupRecord,
};

use crate::scenario::{Client, GROUP, Scenario};

const DAY: Duration = Duration::from_hours(24);

/// Lets a member be heard of for a while, every few seconds of it.
fn stay_alive(group: &mut Scenario, member: &Client, time: Duration) {
    let end = group.now.elapsed + time;
    while group.now.elapsed < end {
        assert_eq!(group.heartbeat(member), ErrorCode::None);
        group.after(Duration::from_secs(9));
    }
}

fn is_deleted(group: &Scenario) -> bool {
    matches!(group.log.last(), Some(GroupRecord::GroupMetadata(_, None)))
}

#[test]
fn an_empty_group_keeps_its_offsets_for_a_week_from_when_it_became_empty() {
    let (mut group, mut a) = (Scenario::new(), Client::new("a"));
    group.form_group(&mut [&mut a]);
    assert_eq!(group.commit(&a, "orders", 1), ErrorCode::None);
    stay_alive(&mut group, &a, DAY);
    group.leave(&a);
    group.after(7 * DAY - Duration::from_hours(1));
    assert_eq!(group.committed("orders"), Some(Offset(1)));
    group.after(Duration::from_hours(2));
    assert_eq!(group.committed("orders"), None);
    assert!(is_deleted(&group), "nothing is left of the group");
}

#[test]
fn what_is_committed_to_an_empty_group_is_kept_for_a_week_from_then_on() {
    let (mut group, mut a) = (Scenario::new(), Client::new("a"));
    group.form_group(&mut [&mut a]);
    group.commit(&a, "orders", 1);
    group.commit(&a, "payments", 1);
    group.leave(&a);
    group.after(6 * DAY);
    // As an operator does who sends the group back.
    let stranger = Client { generation_id: GenerationId(-1), ..Client::new("stranger") };
    assert_eq!(group.commit(&stranger, "orders", 0), ErrorCode::None);
    group.after(6 * DAY);
    assert_eq!((group.committed("orders"), group.committed("payments")), (Some(Offset(0)), None));
    group.after(2 * DAY);
    assert_eq!(group.committed("orders"), None);
}

#[test]
fn a_group_at_work_forgets_the_topics_that_it_reads_no_longer() {
    let (mut group, mut a) = (Scenario::new(), Client::new("a"));
    group.form_group(&mut [&mut a]);
    group.commit(&a, "orders", 1);
    group.commit(&a, "payments", 1);
    stay_alive(&mut group, &a, 8 * DAY);
    assert_eq!((group.committed("orders"), group.committed("payments")), (Some(Offset(1)), None));
}

#[test]
fn offsets_without_a_group_are_kept_for_a_week_from_their_commit() {
    let mut group = Scenario::new();
    let stranger = Client { generation_id: GenerationId(-1), ..Client::new("stranger") };
    group.commit(&stranger, "orders", 1);
    group.after(6 * DAY);
    group.commit(&stranger, "payments", 1);
    group.after(2 * DAY);
    assert_eq!((group.committed("orders"), group.committed("payments")), (None, Some(Offset(1))));
    group.after(6 * DAY);
    assert!(is_deleted(&group));
}

/// Before version 5 of OffsetCommit a client said itself how long.
#[test]
fn offsets_are_kept_for_as_long_as_an_old_client_said() {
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
    group.after(DAY - Duration::from_hours(1));
    assert_eq!(group.committed("orders"), Some(Offset(1)));
    group.after(Duration::from_hours(2));
    assert_eq!(group.committed("orders"), None);
}

#[test]
fn a_log_that_takes_nothing_is_asked_again_later() {
    let mut group = Scenario::new();
    let stranger = Client { generation_id: GenerationId(-1), ..Client::new("stranger") };
    group.commit(&stranger, "orders", 1);
    group.refuses = Some(ErrorCode::NotEnoughReplicas);
    group.after(8 * DAY);
    assert_eq!(group.committed("orders"), Some(Offset(1)));
    group.refuses = None;
    group.after(Duration::from_mins(10));
    assert_eq!(group.committed("orders"), None);
}

#[test]
fn whoever_commits_what_the_log_refuses_does_not_keep_the_others_offsets() {
    let mut group = Scenario::new();
    let stranger = Client { generation_id: GenerationId(-1), ..Client::new("stranger") };
    group.commit(&stranger, "orders", 1);
    group.after(7 * DAY - Duration::from_mins(5));
    for _ in 0..10 {
        group.refuses = Some(ErrorCode::MessageTooLarge);
        assert_ne!(group.commit(&stranger, "payments", 1), ErrorCode::None);
        group.refuses = None;
        group.after(Duration::from_mins(5));
    }
    assert_eq!(group.committed("orders"), None);
}

#[test]
fn offsets_of_a_long_name_expire_too_and_hold_up_no_others() {
    let mut group = Scenario::new();
    let stranger = Client { generation_id: GenerationId(-1), ..Client::new("stranger") };
    group.commit(&stranger, "orders", 1);
    // It's asked before the other one.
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
    assert_eq!(group.offsets.0.len(), 41);
    group.after(8 * DAY);
    assert!(group.offsets.0.is_empty(), "{} are left", group.offsets.0.len());
}

/// Its only member has just joined, and its process stands still for a moment.
#[test]
fn a_group_without_offsets_does_not_go_with_somebody_elses_topic() {
    let (mut group, mut a) = (Scenario::new(), Client::new("a"));
    group.form_group(&mut [&mut a]);
    group.after(Duration::from_mins(1));
    group.groups.topics_deleted(["payments".into()], group.now);
    group.after(Duration::ZERO);
    assert!(!is_deleted(&group));
    assert_eq!(group.commit(&a, "orders", 1), ErrorCode::UnknownMemberId, "so it joins again");
    group.after(Duration::from_mins(20));
    assert!(is_deleted(&group));
}

#[test]
fn offsets_go_with_their_topic_and_not_with_the_next_one_of_its_name() {
    let (mut group, mut a) = (Scenario::new(), Client::new("a"));
    group.form_group(&mut [&mut a]);
    group.commit(&a, "orders", 1);
    group.commit(&a, "payments", 1);
    group.after(Duration::from_secs(1));
    group.groups.topics_deleted(["orders".into(), "payments".into()], group.now);
    group.now.timestamp.0 += 1;
    group.commit(&a, "orders", 2);
    group.after(Duration::ZERO);
    assert_eq!((group.committed("orders"), group.committed("payments")), (Some(Offset(2)), None));
}

#[test]
fn offsets_of_a_topic_that_was_created_again_stay_though_the_clock_went_back() {
    let mut group = Scenario::with_topics(&[("orders", 1)]);
    group.groups.topics_deleted(["orders".into()], group.now);
    let commit = |group: &mut Scenario, topic_id| {
        let topic = OffsetCommitRequestTopic {
            name: "orders".into(),
            topic_id,
            partitions: vec![OffsetCommitRequestPartition::default()],
        };
        let request = OffsetCommitRequest {
            group_id: GROUP.into(),
            generation_id_or_member_epoch: -1,
            topics: vec![topic],
            ..Default::default()
        };
        group.send_commit_request(9, request);
        group.after(Duration::ZERO);
        group.committed("orders").is_some()
    };
    group.now.timestamp.0 -= 1;
    let id = group.cluster.topics().next().unwrap().id;
    assert!(commit(&mut group, id));
    group.groups.topics_deleted(["orders".into()], group.now);
    assert!(!commit(&mut group, Uuid([0xff; 16])));
}

//! Tests of OffsetCommit validation and durability.

use std::time::Duration;

use protocol::{
    ErrorCode, GenerationId, GroupId, GroupInstanceId, MemberId, Offset, Timestamp, TopicName,
    api::offset_commit::{
        OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
    },
    group_record::{CoordinatorRecord, OffsetCommitValue},
};

use crate::scenario::{Client, GROUP, Scenario};

fn one_member() -> (Scenario, Client) {
    let (mut group, mut a) = (Scenario::new(), Client::new("a"));
    group.form_group(&mut [&mut a]);
    (group, a)
}

/// A client that is not a member of any group.
fn non_member() -> Client {
    Client { generation_id: GenerationId(-1), ..Client::new("stranger") }
}

#[test]
fn commit_requires_a_member_of_the_current_generation() {
    let (mut group, a) = one_member();
    let unknown = Client { member_id: "nobody".into(), ..a.clone() };
    let stale = Client { generation_id: GenerationId(0), ..a.clone() };
    let instance = Some(GroupInstanceId::from("one"));
    let wrong_instance = Client { instance, ..a.clone() };
    assert_eq!(group.commit(&a, "orders", 1), ErrorCode::None);
    assert_eq!(group.commit(&unknown, "orders", 2), ErrorCode::UnknownMemberId);
    assert_eq!(group.commit(&stale, "orders", 2), ErrorCode::IllegalGeneration);
    assert_eq!(group.commit(&wrong_instance, "orders", 2), ErrorCode::UnknownMemberId);
    assert_eq!(group.commit(&non_member(), "orders", 2), ErrorCode::UnknownMemberId);
    assert_eq!(group.committed("orders"), Some(Offset(1)));

    group.leave(&a);
    assert_eq!(group.commit(&a, "orders", 2), ErrorCode::UnknownMemberId);
    assert_eq!(group.commit(&non_member(), "orders", 2), ErrorCode::None, "the group is empty");
}

#[test]
fn commit_is_allowed_in_preparing_but_not_in_completing_rebalance() {
    let (mut group, mut a) = one_member();
    let mut b = Client::new("b");
    let b_joins = group.join_with_member_id(&mut b);
    assert_eq!(group.heartbeat(&a), ErrorCode::RebalanceInProgress);
    assert_eq!(group.commit(&a, "orders", 1), ErrorCode::None);
    let a_joins = group.join(&a);
    group.take_join_response(&mut a, a_joins);
    group.take_join_response(&mut b, b_joins);
    assert_eq!(group.commit(&a, "orders", 2), ErrorCode::RebalanceInProgress);
}

#[test]
fn non_member_can_commit_to_a_new_group() {
    let mut group = Scenario::new();
    assert_eq!(group.commit(&non_member(), "orders", 1), ErrorCode::None);
    group.fail_over();
    assert_eq!(group.commit(&non_member(), "orders", 2), ErrorCode::None);
    let request = |generation_id_or_member_epoch| OffsetCommitRequest {
        group_id: GroupId::from("unknown"),
        generation_id_or_member_epoch,
        member_id: MemberId::from("a"),
        topics: vec![OffsetCommitRequestTopic {
            partitions: vec![OffsetCommitRequestPartition::default()],
            ..Default::default()
        }],
        ..Default::default()
    };
    for (version, expected) in [(8, ErrorCode::IllegalGeneration), (9, ErrorCode::GroupIdNotFound)]
    {
        let request_id = group.send_commit_request(version, request(1));
        assert_eq!(group.commit_result(request_id), Some(expected), "version {version}");
    }
}

#[test]
fn commit_response_waits_for_replication() {
    let (mut group, a) = one_member();
    group.is_lagging = true;
    let request_id = group.send_commit(&a, "orders", 1);
    assert_eq!(group.commit_result(request_id), None);
    group.catch_up();
    assert_eq!(group.commit_result(request_id), Some(ErrorCode::None));
    let request_id = group.send_commit(&a, "orders", 1);
    group.time_out();
    assert_eq!(group.commit_result(request_id), Some(ErrorCode::CoordinatorNotAvailable));
    group.catch_up();
    group.append_error = Some(ErrorCode::NotEnoughReplicas);
    assert_eq!(group.commit(&a, "orders", 2), ErrorCode::CoordinatorNotAvailable);
    assert_eq!(group.committed("orders"), Some(Offset(1)));
}

#[test]
fn oversized_metadata_fails_only_its_partition() {
    let mut group = Scenario::new();
    let partition = |text: String| OffsetCommitRequestPartition {
        committed_offset: Offset(7),
        committed_metadata: Some(text),
        ..Default::default()
    };
    let name = TopicName::from("orders");
    // The limit counts UTF-16 code units, not UTF-8 bytes.
    let partitions = vec![partition("ä".repeat(4096)), partition("a".repeat(4097))];
    let request = OffsetCommitRequest {
        group_id: GroupId::from(GROUP),
        retention_time_ms: 5000,
        topics: vec![OffsetCommitRequestTopic { name, partitions, ..Default::default() }],
        ..Default::default()
    };
    let request_id = group.send_commit_request(4, request);
    let Some(crate::Response::OffsetCommit(response)) = group.take_response(request_id) else {
        panic!("expected an OffsetCommit response")
    };
    let results = response.topics[0].partitions.iter().map(|partition| partition.error_code);
    assert_eq!(results.collect::<Vec<_>>(), [ErrorCode::None, ErrorCode::OffsetMetadataTooLarge]);
    let [CoordinatorRecord::OffsetCommit(_, Some(value))] = group.log.as_slice() else {
        panic!("expected exactly one offset record: {:?}", group.log)
    };
    let expected = OffsetCommitValue {
        offset: Offset(7),
        metadata: "ä".repeat(4096),
        commit_timestamp: Timestamp(1_000_000),
        expire_timestamp: Timestamp(1_005_000),
        ..Default::default()
    };
    assert_eq!(*value, expected);
}

#[test]
fn commit_renews_the_session() {
    let (mut group, a) = one_member();
    group.advance_time(Duration::from_secs(9));
    assert_eq!(group.commit(&a, "orders", 1), ErrorCode::None);
    group.advance_time(Duration::from_secs(9));
    assert_eq!(group.heartbeat(&a), ErrorCode::None);
}

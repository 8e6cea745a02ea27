//! Tests of TxnOffsetCommit, and of what deletion and expiration do to pending offsets.

use std::time::Duration;

use protocol::{
    ErrorCode, GenerationId, GroupId, MemberEpoch, Offset, PartitionIndex, ProducerId,
    api::{
        offset_delete::{
            OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
        },
        txn_offset_commit::{
            TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
        },
    },
};

use crate::{
    RequestId, Response, Topics,
    scenario::{Client, Consumer, GROUP, Scenario},
};

const DAY: Duration = Duration::from_hours(24);
const PRODUCER: ProducerId = ProducerId(7);

/// A commit for the first partition of `topic`, which names no member.
fn request(topic: &str, offset: i64) -> TxnOffsetCommitRequest {
    let partition =
        TxnOffsetCommitRequestPartition { committed_offset: Offset(offset), ..Default::default() };
    let topic = TxnOffsetCommitRequestTopic {
        name: topic.into(),
        partitions: vec![partition],
        ..Default::default()
    };
    TxnOffsetCommitRequest {
        group_id: GROUP.into(),
        producer_id: PRODUCER,
        topics: vec![topic],
        ..Default::default()
    }
}

fn request_of(member: &Client) -> TxnOffsetCommitRequest {
    TxnOffsetCommitRequest {
        generation_id_or_member_epoch: member.generation_id.0,
        member_id: member.member_id.clone(),
        group_instance_id: member.instance.clone(),
        ..request("orders", 1)
    }
}

fn results(group: &mut Scenario, request_id: RequestId) -> Option<Vec<ErrorCode>> {
    match group.take_response(request_id)? {
        Response::TxnOffsetCommit(response) => {
            Some(response.topics[0].partitions.iter().map(|result| result.error_code).collect())
        }
        other => panic!("expected a TxnOffsetCommit response, got {other:?}"),
    }
}

fn commit(group: &mut Scenario, version: i16, request: TxnOffsetCommitRequest) -> ErrorCode {
    let request_id = group.send_txn_commit(version, request);
    results(group, request_id).expect("the commit has a response")[0]
}

fn add_pending(group: &mut Scenario, topic: &str, offset: i64) {
    assert_eq!(commit(group, 5, request(topic, offset)), ErrorCode::None);
}

fn commit_plain(group: &mut Scenario, topic: &str, offset: i64) {
    let non_member = Client { generation_id: GenerationId(-1), ..Client::new("stranger") };
    assert_eq!(group.commit(&non_member, topic, offset), ErrorCode::None);
}

fn exists(group: &Scenario) -> bool {
    group.groups.describe_group(6, &GroupId::from(GROUP)).error_code.is_none()
}

#[test]
fn offset_takes_effect_at_a_commit_marker_only() {
    let mut group = Scenario::new();
    for (offset, committed, expected) in [(1, true, 1), (2, false, 1), (3, true, 3)] {
        let before = group.committed("orders");
        add_pending(&mut group, "orders", offset);
        assert_eq!(group.committed("orders"), before);
        group.end_transaction(PRODUCER, committed);
        assert_eq!(group.committed("orders"), Some(Offset(expected)));
    }
}

#[test]
fn marker_does_not_replace_an_offset_that_is_later_in_the_log() {
    let mut group = Scenario::new();
    add_pending(&mut group, "orders", 1);
    commit_plain(&mut group, "orders", 2);
    group.end_transaction(PRODUCER, true);
    assert_eq!(group.committed("orders"), Some(Offset(2)));

    add_pending(&mut group, "orders", 3);
    let other = ProducerId(8);
    commit(&mut group, 5, TxnOffsetCommitRequest { producer_id: other, ..request("orders", 4) });
    group.end_transaction(other, true);
    group.end_transaction(PRODUCER, true);
    assert_eq!(group.committed("orders"), Some(Offset(4)));
}

#[test]
fn classic_group_checks_the_member_only_if_one_is_named() {
    let (mut group, mut a) = (Scenario::new(), Client::new("a").with_instance("one"));
    group.form_group(&mut [&mut a]);
    for (member, expected) in [
        (a.clone(), ErrorCode::None),
        (Client { generation_id: GenerationId(0), ..a.clone() }, ErrorCode::IllegalGeneration),
        (Client { generation_id: GenerationId(-1), ..a.clone() }, ErrorCode::IllegalGeneration),
        (Client { member_id: "zombie".into(), ..a.clone() }, ErrorCode::FencedInstanceId),
        (Client { member_id: "".into(), instance: None, ..a.clone() }, ErrorCode::UnknownMemberId),
    ] {
        assert_eq!(commit(&mut group, 3, request_of(&member)), expected, "{member:?}");
    }
    assert_eq!(commit(&mut group, 2, request("orders", 1)), ErrorCode::None);
}

#[test]
fn commit_is_allowed_while_a_rebalance_completes() {
    let (mut group, mut a) = (Scenario::new(), Client::new("a"));
    let joins = group.join_with_member_id(&mut a);
    group.advance_time(group.config.initial_rebalance_delay);
    group.take_join_response(&mut a, joins);
    assert_eq!(group.commit(&a, "orders", 1), ErrorCode::RebalanceInProgress);
    assert_eq!(commit(&mut group, 3, request_of(&a)), ErrorCode::None);
}

#[test]
fn consumer_group_accepts_any_epoch_since_the_partition_was_assigned() {
    let (mut group, mut a) = (Scenario::with_topics(&[("orders", 1)]), Consumer::new("a"));
    group.consumer_heartbeat(&mut a);
    group.set_topic("orders", 2);
    group.consumer_heartbeat(&mut a);
    assert_eq!((a.epoch, a.partitions()), (MemberEpoch(2), vec![0, 1]));
    for (version, epoch, partition, expected) in [
        (3, 2, 1, ErrorCode::None),
        (3, 1, 0, ErrorCode::None),
        (5, 1, 1, ErrorCode::IllegalGeneration),
        (6, 1, 1, ErrorCode::StaleMemberEpoch),
        (6, 3, 0, ErrorCode::StaleMemberEpoch),
    ] {
        let mut request = request("orders", 1);
        (request.member_id, request.generation_id_or_member_epoch) = (a.member_id.clone(), epoch);
        request.topics[0].topic_id = group.cluster.by_name(&"orders".into()).unwrap().id;
        request.topics[0].partitions[0].partition_index = PartitionIndex(partition);
        assert_eq!(commit(&mut group, version, request), expected, "v{version}, epoch {epoch}");
    }
    let zombie = TxnOffsetCommitRequest { member_id: "zombie".into(), ..request("orders", 1) };
    assert_eq!(commit(&mut group, 5, zombie), ErrorCode::UnknownMemberId);
    assert_eq!(commit(&mut group, 5, request("orders", 1)), ErrorCode::None);
}

#[test]
fn missing_group_and_empty_group_id_are_refused() {
    let (mut group, member) = (Scenario::new(), Client::new("a"));
    let member = request_of(&Client { generation_id: GenerationId(1), ..member });
    assert_eq!(commit(&mut group, 5, member.clone()), ErrorCode::IllegalGeneration);
    assert_eq!(commit(&mut group, 6, member), ErrorCode::GroupIdNotFound);
    let unnamed = TxnOffsetCommitRequest { group_id: "".into(), ..request("orders", 1) };
    assert_eq!(commit(&mut group, 5, unnamed), ErrorCode::InvalidGroupId);
    assert!(group.log.is_empty());
}

#[test]
fn large_metadata_fails_only_its_partition() {
    let (mut group, mut request) = (Scenario::new(), request("orders", 1));
    request.topics[0].partitions.push(TxnOffsetCommitRequestPartition {
        partition_index: PartitionIndex(1),
        committed_metadata: Some("x".repeat(group.config.offset_metadata_max + 1)),
        ..Default::default()
    });
    let request_id = group.send_txn_commit(5, request);
    let expected = vec![ErrorCode::None, ErrorCode::OffsetMetadataTooLarge];
    assert_eq!(results(&mut group, request_id), Some(expected));
    assert_eq!(group.log.len(), 1);
}

#[test]
fn failed_write_gets_a_coordinator_error() {
    let mut group = Scenario::new();
    for (error, expected) in [
        (ErrorCode::NotEnoughReplicas, ErrorCode::CoordinatorNotAvailable),
        (ErrorCode::NotLeaderOrFollower, ErrorCode::NotCoordinator),
        (ErrorCode::MessageTooLarge, ErrorCode::UnknownServerError),
        (ErrorCode::InvalidProducerEpoch, ErrorCode::InvalidProducerEpoch),
        (ErrorCode::InvalidTxnState, ErrorCode::InvalidTxnState),
    ] {
        group.append_error = Some(error);
        assert_eq!(commit(&mut group, 5, request("orders", 1)), expected);
    }
    assert!(!exists(&group));
    (group.append_error, group.is_lagging) = (None, true);
    let request_id = group.send_txn_commit(5, request("orders", 1));
    assert_eq!(results(&mut group, request_id), None);
    group.time_out();
    assert_eq!(results(&mut group, request_id), Some(vec![ErrorCode::CoordinatorNotAvailable]));
}

/// KAFKA-19163.
#[test]
fn group_with_only_pending_offsets_does_not_expire() {
    let mut group = Scenario::new();
    add_pending(&mut group, "orders", 1);
    group.advance_time(8 * DAY);
    assert!(exists(&group));
    group.end_transaction(PRODUCER, false);
    group.advance_time(DAY);
    assert!(!exists(&group));
}

#[test]
fn offset_does_not_expire_while_another_is_pending() {
    let mut group = Scenario::new();
    commit_plain(&mut group, "orders", 1);
    commit_plain(&mut group, "payments", 1);
    add_pending(&mut group, "orders", 2);
    group.advance_time(8 * DAY);
    assert_eq!((group.committed("orders"), group.committed("payments")), (Some(Offset(1)), None));
    group.end_transaction(PRODUCER, true);
    assert_eq!(group.committed("orders"), Some(Offset(2)));
}

#[test]
fn group_deletion_deletes_pending_offsets() {
    let mut group = Scenario::new();
    commit_plain(&mut group, "orders", 1);
    add_pending(&mut group, "orders", 2);
    add_pending(&mut group, "payments", 2);
    let (request_id, records) = (group.next_request_id(), group.log.len());
    let effects =
        group.groups.delete_groups(request_id, vec![GROUP.into()], &group.offsets, group.now);
    group.apply(effects);
    assert_eq!(group.log.len() - records, 3, "one tombstone per partition, and the group's");
    group.end_transaction(PRODUCER, true);
    assert!(group.offsets.committed.is_empty() && !exists(&group));
}

#[test]
fn offset_deletion_deletes_a_pending_offset() {
    let mut group = Scenario::new();
    add_pending(&mut group, "orders", 1);
    add_pending(&mut group, "payments", 1);
    let partitions = vec![OffsetDeleteRequestPartition::default()];
    let topics = vec![OffsetDeleteRequestTopic { name: "orders".into(), partitions }];
    let (request_id, request) =
        (group.next_request_id(), OffsetDeleteRequest { group_id: GROUP.into(), topics });
    let effects = group.groups.offset_delete(request_id, request, &group.offsets, group.now);
    group.apply(effects);
    group.end_transaction(PRODUCER, true);
    assert_eq!((group.committed("orders"), group.committed("payments")), (None, Some(Offset(1))));
}

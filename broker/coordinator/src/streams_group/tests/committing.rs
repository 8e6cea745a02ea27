//! The offsets of a Streams group, and its deletion.

use protocol::api::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};

use super::*;

fn commit_in_transaction(group: &mut Scenario, epoch: MemberEpoch, partition: i32) -> ErrorCode {
    let partition_index = PartitionIndex(partition);
    let partitions =
        vec![TxnOffsetCommitRequestPartition { partition_index, ..Default::default() }];
    let name = "words".into();
    let request = TxnOffsetCommitRequest {
        group_id: GroupId::from(GROUP),
        generation_id_or_member_epoch: epoch.0,
        member_id: "a1".into(),
        topics: vec![TxnOffsetCommitRequestTopic { name, partitions, ..Default::default() }],
        ..Default::default()
    };
    let request_id = group.send_txn_commit(5, request);
    match group.take_response(request_id) {
        Some(Response::TxnOffsetCommit(response)) => response.topics[0].partitions[0].error_code,
        other => panic!("expected a TxnOffsetCommit response, got {other:?}"),
    }
}

/// KAFKA-19779.
#[test]
fn older_epoch_commits_only_the_tasks_that_the_member_has_held_since() {
    let mut group = coordinator(2, |config| config.standby_replicas = 1);
    let [mut a, mut b] = ["a1", "b1"].map(Thread::new);
    group.settle_threads(&mut [&mut a]);
    let old = a.epoch;
    group.settle_threads(&mut [&mut a, &mut b]);
    group.fail_over();
    let (kept, moved) = (a.partitions(Role::Active)[0], b.partitions(Role::Active)[0]);
    assert_eq!(group.commit_task(&a, old, kept), ErrorCode::None);
    assert_eq!(group.commit_task(&a, old, moved), ErrorCode::StaleMemberEpoch);
    assert_eq!(commit_in_transaction(&mut group, old, kept), ErrorCode::None);
    assert_eq!(commit_in_transaction(&mut group, old, moved), ErrorCode::IllegalGeneration);
    let newer = MemberEpoch(a.epoch.0 + 1);
    assert_eq!(group.commit_task(&a, newer, kept), ErrorCode::StaleMemberEpoch);
    let fetch = |epoch| group.groups.check_offset_fetch(&GROUP.into(), Some(&"a1".into()), epoch);
    assert_eq!((fetch(a.epoch), fetch(old)), (Ok(()), Err(ErrorCode::StaleMemberEpoch)));

    group.stop_thread(&mut b, -1);
    group.settle_threads(&mut [&mut a]);
    assert_eq!(group.commit_task(&a, old, moved), ErrorCode::StaleMemberEpoch);
    assert_eq!(group.commit_task(&b, old, moved), ErrorCode::UnknownMemberId);
}

/// KAFKA-19372.
#[test]
fn offsets_and_then_the_group_expire_only_once_it_is_empty() {
    let mut group = coordinator(1, |config| config.session_timeout = Duration::from_hours(1000));
    let mut a = Thread::new("a1");
    group.settle_threads(&mut [&mut a]);
    assert_eq!(group.commit_task(&a, a.epoch, 0), ErrorCode::None);
    group.advance_time(group.config.offsets_retention * 2);
    assert!(group.committed("words").is_some());
    group.stop_thread(&mut a, -1);
    group.fail_over();
    group.advance_time(group.config.offsets_retention / 2);
    assert!(group.committed("words").is_some(), "the retention starts when the last member leaves");
    group.advance_time(group.config.offsets_retention);
    assert_eq!(group.committed("words"), None);
    assert_eq!(group.load().list_groups(&Default::default()).count(), 0);
}

#[test]
fn only_an_empty_group_is_deleted() {
    let mut group = coordinator(1, |_| {});
    let delete = |group: &mut Scenario| {
        let (id, ids) = (group.next_request_id(), vec![GroupId::from(GROUP); 2]);
        let effects = group.groups.delete_groups(id, ids, &group.offsets, group.now);
        group.apply(effects);
        match group.take_response(id) {
            Some(Response::DeleteGroups(response)) => response.results[0].error_code,
            other => panic!("expected a DeleteGroups response, got {other:?}"),
        }
    };
    let mut a = Thread::new("a1");
    group.settle_threads(&mut [&mut a]);
    let mut zombie = a.clone();
    assert_eq!(delete(&mut group), ErrorCode::NonEmptyGroup);
    group.stop_thread(&mut a, -1);
    assert_eq!(delete(&mut group), ErrorCode::None);
    assert_eq!(delete(&mut group), ErrorCode::GroupIdNotFound);
    assert_eq!(group.load().list_groups(&Default::default()).count(), 0);
    assert_eq!(group.poll_thread(&mut zombie).error_code, ErrorCode::UnknownMemberId);
}

//! Offset commits with an earlier member epoch (KIP-1251).

use protocol::{
    ErrorCode, MemberEpoch, PartitionIndex,
    api::offset_commit::{
        OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
    },
    group_record::CoordinatorRecord,
};

use crate::{
    Topics,
    scenario::{Consumer, GROUP, Scenario},
};

fn commit(group: &mut Scenario, member: &Consumer, epoch: i32, partitions: &[i32]) -> ErrorCode {
    let orders = group.cluster.by_name(&"orders".into()).unwrap();
    let partitions = partitions.iter().map(|index| OffsetCommitRequestPartition {
        partition_index: PartitionIndex(*index),
        ..Default::default()
    });
    let topic = OffsetCommitRequestTopic {
        name: orders.name,
        topic_id: orders.id,
        partitions: partitions.collect(),
    };
    let request = OffsetCommitRequest {
        group_id: GROUP.into(),
        generation_id_or_member_epoch: epoch,
        member_id: member.member_id.clone(),
        topics: vec![topic],
        ..Default::default()
    };
    let request_id = group.send_commit_request(9, request);
    group.commit_result(request_id).unwrap()
}

/// A member in epoch 2 that got partition 0 in epoch 1, and partition 1 in epoch 2.
fn member_of_two_epochs() -> (Scenario, Consumer) {
    let mut group = Scenario::with_topics(&[("orders", 1)]);
    let mut a = Consumer::new("a").with_instance("one");
    group.consumer_heartbeat(&mut a);
    group.set_topic("orders", 2);
    group.consumer_heartbeat(&mut a);
    assert_eq!((a.epoch, a.partitions()), (MemberEpoch(2), vec![0, 1]));
    (group, a)
}

#[test]
fn an_earlier_epoch_commits_only_partitions_held_since_then() {
    let (mut group, a) = member_of_two_epochs();
    for _ in 0..2 {
        let records = group.log.len();
        for (epoch, partitions) in [(1, &[0, 1][..]), (1, &[7]), (0, &[0]), (-1, &[0]), (3, &[0])] {
            assert_eq!(commit(&mut group, &a, epoch, partitions), ErrorCode::StaleMemberEpoch);
        }
        assert_eq!(group.log.len(), records, "a refused commit writes no offset");
        assert_eq!(commit(&mut group, &a, 1, &[0]), ErrorCode::None);
        assert_eq!(commit(&mut group, &a, 2, &[0, 1]), ErrorCode::None);
        group.fail_over();
    }
}

#[test]
fn a_partition_keeps_its_epoch_until_it_is_revoked() {
    let mut group = Scenario::with_topics(&[("orders", 2), ("payments", 1)]);
    let mut a = Consumer::new("a");
    group.consumer_heartbeat(&mut a);
    group.set_topic("orders", 3);
    group.consumer_heartbeat(&mut a);
    let mut resubscribe = |group: &mut Scenario, topic| {
        a = a.clone().with_topics(&[topic]);
        let request_id = group.send_heartbeat(1, &a.full_request());
        a.apply_response(&group.take_heartbeat_response(request_id).unwrap());
        a.clone()
    };

    let revoking = resubscribe(&mut group, "payments");
    assert_eq!((revoking.epoch, revoking.owned.len()), (MemberEpoch(2), 0));
    assert_eq!(commit(&mut group, &revoking, 1, &[0]), ErrorCode::None);

    let again = resubscribe(&mut group, "orders");
    assert_eq!((again.epoch, again.owned.len()), (MemberEpoch(4), 3));
    assert_eq!(commit(&mut group, &again, 2, &[0]), ErrorCode::StaleMemberEpoch);
}

#[test]
fn a_record_without_assignment_epochs_allows_only_its_member_epoch() {
    let (mut group, mut a) = member_of_two_epochs();
    for record in &mut group.log {
        if let CoordinatorRecord::ConsumerGroupCurrentMemberAssignment(_, Some(value)) = record {
            value.assigned_partitions.iter_mut().for_each(|topic| topic.assignment_epochs = None);
        }
    }
    group.fail_over();
    assert_eq!(commit(&mut group, &a, 1, &[0]), ErrorCode::StaleMemberEpoch);
    group.set_topic("orders", 3);
    group.consumer_heartbeat(&mut a);
    assert_eq!(a.epoch, MemberEpoch(3));
    assert_eq!(commit(&mut group, &a, 2, &[0, 1]), ErrorCode::None);
}

#[test]
fn a_static_replacement_holds_its_partitions_since_epoch_0() {
    let (mut group, a) = member_of_two_epochs();
    group.leave_with_epoch(&a, -2);
    assert_eq!(commit(&mut group, &a, 2, &[0]), ErrorCode::StaleMemberEpoch);
    let mut next = Consumer::new("next").with_instance("one");
    group.consumer_heartbeat(&mut next);
    assert_eq!(commit(&mut group, &next, 0, &[0, 1]), ErrorCode::None);
    assert_eq!(commit(&mut group, &a, 1, &[0]), ErrorCode::UnknownMemberId);
}

//! The movement of tasks between members and roles, also with lost responses.

use std::{collections::BTreeMap, sync::Arc};

use super::*;
use crate::{Groups, membership::CurrentAssignment, streams_group::reconciliation::reconcile};

#[test]
fn lost_response_is_repeated_with_its_tasks() {
    let mut group = coordinator(2, |_| {});
    let [mut a, mut b] = ["a1", "b1"].map(Thread::new);
    group.settle_threads(&mut [&mut a]);
    group.poll_thread(&mut b);
    group.poll_in_vain(&mut a);
    group.poll_thread(&mut a);
    assert_eq!(a.owned.len(), 1, "the revocation is repeated");
    group.poll_thread(&mut a);
    // This grant does not change the member's epoch.
    group.poll_in_vain(&mut b);
    group.poll_thread(&mut b);
    assert_eq!(b.owned.len(), 1);

    group.stop_thread(&mut a, -1);
    group.poll_in_vain(&mut b);
    group.poll_in_vain(&mut b);
    group.poll_thread(&mut b);
    assert_eq!(b.partitions(Role::Active), [0, 1]);
}

#[test]
fn role_changes_in_one_response() {
    let mut group = coordinator(2, |config| config.standby_replicas = 1);
    let [mut a, mut b] = ["a1", "b1"].map(Thread::new);
    group.settle_threads(&mut [&mut a]);
    group.poll_thread(&mut b);
    group.poll_thread(&mut a);
    assert_eq!((a.partitions(Role::Active), a.partitions(Role::Standby)), (vec![0], vec![1]));
    group.poll_thread(&mut b);
    assert!(b.partitions(Role::Active).is_empty(), "the demotion is not acknowledged yet");
    group.settle_threads(&mut [&mut a, &mut b]);

    // The retry claims a standby that is already promoted.
    group.stop_thread(&mut a, -1);
    group.poll_in_vain(&mut b);
    assert_eq!(group.poll_thread(&mut b).error_code, ErrorCode::None);
    assert_eq!((b.partitions(Role::Active), b.partitions(Role::Standby)), (vec![0, 1], vec![]));
}

#[test]
fn standby_stays_until_its_active_task_is_released() {
    let stored = |role| Tasks::from([(role, ("0".into(), PartitionIndex(0)))]);
    let current = CurrentAssignment { assigned: stored(Role::Standby), ..Default::default() };
    let step = |is_free| {
        let (target, owned) = (stored(Role::Active), Some(&current.assigned));
        reconcile(&current, MemberEpoch(9), &target, owned, move |_: &_| is_free).assigned
    };
    assert_eq!((step(false), step(true)), (stored(Role::Standby), stored(Role::Active)));
}

#[test]
fn member_that_does_not_revoke_in_time_is_removed() {
    let mut group = coordinator(2, |_| {});
    let [mut a, mut b] = ["a1", "b1"].map(Thread::new);
    group.settle_threads(&mut [&mut a]);
    group.poll_thread(&mut b);
    group.poll_in_vain(&mut a);
    group.advance_time(30 * SECOND);
    group.settle_threads(&mut [&mut b]);
    assert_eq!(b.partitions(Role::Active), [0, 1]);
    assert_eq!(group.poll_thread(&mut a).error_code, ErrorCode::UnknownMemberId);
}

/// KAFKA-19862.
#[test]
fn group_loads_from_its_latest_records_in_any_order() {
    let mut group = coordinator(4, |config| config.standby_replicas = 1);
    let [mut a, mut b, mut c] = ["a1", "a2", "b1"].map(Thread::new);
    group.settle_threads(&mut [&mut c, &mut b]);
    group.poll_thread(&mut a);
    group.poll_thread(&mut b);
    let latest: BTreeMap<_, _> =
        group.log.iter().map(|record| (record.to_bytes().0, record)).collect();
    let mut loaded = Groups::new(group.config);
    loaded.topics_changed(Arc::new(group.cluster.clone()));
    latest.into_values().rev().for_each(|record| loaded.replay(record));
    assert_eq!(loaded.describe_streams_group(&GROUP.into(), true), Ok(group.streams_group()));
}

//! The sticky assignor.

use std::collections::BTreeMap;

use proptest::prelude::*;
use protocol::{MemberId, Offset, api::streams_group_heartbeat::TaskOffset};

use super::*;
use crate::streams_group::assignor::{Candidate, assign};

type Targets = BTreeMap<MemberId, Tasks>;

/// Assigns a stateful subtopology 0 and a stateless 1, each with `count` tasks.
fn reassign(members: &[String], before: &Targets, count: i32, standbys: usize) -> Targets {
    let (ids, none): (Vec<MemberId>, _) =
        (members.iter().map(|id| id.as_str().into()).collect(), Tasks::new());
    let candidates = ids.iter().map(|member_id| Candidate {
        member_id,
        process_id: &member_id.as_str()[..1],
        target: before.get(member_id).unwrap_or(&none),
        offsets: &[],
    });
    let tasks = ["0", "1"].into_iter().flat_map(|id| {
        (0..count).map(move |index| ((id.into(), PartitionIndex(index)), id == "0"))
    });
    let targets = assign(candidates.collect(), tasks, standbys);
    targets.into_iter().map(|(member_id, tasks)| (member_id.clone(), tasks)).collect()
}

fn count(tasks: &Tasks, role: Role, subtopology: &str) -> usize {
    tasks.iter().filter(|(it, (id, _))| *it == role && &**id == subtopology).count()
}

proptest! {
    #[test]
    fn targets_are_complete_balanced_and_stable(
        memberships in prop::collection::vec(prop::collection::btree_set("[a-d][1-3]", 1..8), 1..4),
        partitions in 1..12_usize,
        standbys in 0..3_usize,
    ) {
        let mut targets = Targets::new();
        for members in memberships {
            let members: Vec<String> = members.into_iter().collect();
            let next = |before: &_| reassign(&members, before, partitions.try_into().unwrap(), standbys);
            targets = next(&targets);
            assert_exclusive(targets.iter().map(|(id, tasks)| (&id.as_str()[..1], tasks)));
            let processes: BTreeSet<&str> = members.iter().map(|id| &id[..1]).collect();
            let total = |role, id| targets.values().map(|it| count(it, role, id)).sum::<usize>();
            assert_eq!((total(Role::Active, "0"), total(Role::Active, "1")), (partitions, partitions));
            assert_eq!(total(Role::Standby, "0"), partitions * standbys.min(processes.len() - 1));
            assert_eq!(total(Role::Standby, "1"), 0);
            // The rebalance after a failover evens it out.
            if standbys > 0 {
                targets = next(&targets);
            }
            let stateful: BTreeSet<usize> = targets.values().map(|it| count(it, Role::Active, "0")).collect();
            assert!(stateful.last().unwrap() - stateful.first().unwrap() <= 1);
            let active = |it| count(it, Role::Active, "0") + count(it, Role::Active, "1");
            let loads: BTreeSet<usize> = targets.values().map(active).collect();
            assert!(loads.last().unwrap() - loads.first().unwrap() <= 1);
            assert_eq!(next(&targets), targets);
        }
    }
}

#[test]
fn new_member_gets_a_part_of_each_subtopology_and_nothing_else_moves() {
    let members = ["a1", "b1"].map(String::from);
    let before = reassign(&members[..1], &Targets::new(), 4, 0);
    for tasks in reassign(&members, &before, 4, 0).values() {
        assert_eq!((count(tasks, Role::Active, "0"), count(tasks, Role::Active, "1")), (2, 2));
    }
}

#[test]
fn task_of_a_lost_member_goes_to_its_standby() {
    let mut group = coordinator(3, |config| config.standby_replicas = 1);
    let [mut a, mut b, mut c] = ["a1", "b1", "c1"].map(Thread::new);
    group.settle_threads(&mut [&mut a, &mut b, &mut c]);
    let lost = c.partitions(Role::Active)[0];
    let is_on_a = a.partitions(Role::Standby).contains(&lost);
    group.stop_thread(&mut c, -1);
    group.settle_threads(&mut [&mut a, &mut b]);
    assert_eq!(a.partitions(Role::Active).contains(&lost), is_on_a);
}

/// KAFKA-20899.
#[test]
fn standby_stays_with_a_later_holder_if_the_first_is_promoted() {
    let task = |role| Tasks::from([(role, ("0".into(), PartitionIndex(0)))]);
    let before = ["c1", "d1"].map(|id| (MemberId::from(id), task(Role::Standby)));
    let after = reassign(&["a1", "b1", "c1", "d1"].map(String::from), &before.into(), 1, 1);
    assert_eq!(after[&MemberId::from("c1")], task(Role::Active));
    assert_eq!(after[&MemberId::from("d1")], task(Role::Standby));
}

/// KAFKA-20719.
#[test]
fn tasks_return_to_the_state_on_disk_after_a_full_restart() {
    let mut group = coordinator(2, |config| config.initial_rebalance_delay = SECOND);
    let [mut a, mut b] = ["a1", "b1"].map(Thread::new);
    let stored = |partition, offset| TaskOffset {
        subtopology_id: "0".to_owned(),
        partition: PartitionIndex(partition),
        offset: Offset(offset),
    };
    a.join.task_offsets = Some(vec![stored(0, 10), stored(1, 90)]);
    b.join.task_offsets = Some(vec![stored(0, 90), stored(1, 10)]);
    group.poll_thread(&mut a);
    group.poll_thread(&mut b);
    group.advance_time(SECOND);
    group.settle_threads(&mut [&mut a, &mut b]);
    assert_eq!((a.partitions(Role::Active), b.partitions(Role::Active)), (vec![1], vec![0]));
    assert_eq!(Some(group.streams_group().members.remove(0).task_offsets), a.join.task_offsets);
}

/// KAFKA-19765.
#[test]
fn changed_standby_count_starts_a_rebalance() {
    let mut group = coordinator(2, |_| {});
    let [mut a, mut b] = ["a1", "b1"].map(Thread::new);
    group.settle_threads(&mut [&mut a, &mut b]);
    assert!(a.partitions(Role::Standby).is_empty());
    group.config.streams.standby_replicas = 2;
    group.fail_over();
    group.settle_threads(&mut [&mut a, &mut b]);
    assert_eq!(a.partitions(Role::Standby), b.partitions(Role::Active));
}

#[test]
fn failover_restores_no_state_and_spreads_the_load() {
    let members = ["a1", "b1", "c1", "d1", "e1"].map(String::from);
    for (size, partitions) in
        (2..=5).flat_map(|size| (size..30).map(move |partitions| (size, partitions)))
    {
        let next =
            |members, before: &_| reassign(members, before, partitions.try_into().unwrap(), 1);
        let before =
            (1..=size).fold(Targets::new(), |before, size| next(&members[..size], &before));
        for (member, tasks) in next(&members[1..size], &before) {
            assert!(count(&tasks, Role::Active, "0") <= partitions.div_ceil(size - 1) + 1);
            for (_, task) in
                tasks.iter().filter(|(role, (id, _))| *role == Role::Active && &**id == "0")
            {
                assert!(
                    before[&member].iter().any(|(_, held)| held == task),
                    "{size} {partitions}"
                );
            }
        }
    }
}

#[test]
fn stateful_tasks_spread_over_processes_with_more_threads_than_tasks() {
    let members = ["a1", "a2", "a3", "a4", "b1", "b2", "b3", "b4"].map(String::from);
    let after = reassign(&members, &reassign(&members[..4], &Targets::new(), 4, 0), 4, 0);
    assert_eq!(after.values().skip(4).map(|it| count(it, Role::Active, "0")).sum::<usize>(), 2);
}

//! Tests of the partition assignors.

use proptest::prelude::*;

use super::*;

const ALL: [&dyn Assignor; 4] = [&Range, &RoundRobin, &Sticky, &CooperativeSticky];

fn topics(counts: &[(&str, i32)]) -> Topics {
    counts.iter().map(|(topic, count)| ((*topic).into(), *count)).collect()
}

fn members(subscriptions: &[(&str, &[&str])]) -> Members {
    let member = |(id, topics): &(&str, &[&str])| {
        let topics = topics.iter().map(|topic| TopicName::from(*topic)).collect();
        ((*id).into(), Member { topics, ..Default::default() })
    };
    subscriptions.iter().map(member).collect()
}

/// Formats each member's partitions as `topic-partition`, in member order.
fn show(assignment: &Assignment) -> Vec<String> {
    let show = |partitions: &BTreeSet<TopicPartition>| {
        partitions.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
    };
    assignment.values().map(show).collect()
}

/// Applies an assignment to the members, as input for the next rebalance.
fn apply_assignment(
    assignor: &dyn Assignor,
    members: &mut Members,
    assignment: &Assignment,
    generation: i32,
) {
    for (id, member) in members {
        let Some(partitions) = assignment.get(id) else { continue };
        let last = LastAssignment { partitions: partitions.clone(), generation: generation.into() };
        member.user_data = assignor.user_data(&last);
        if assignor.is_cooperative() {
            member.generation = generation.into();
            member.owned.clone_from(partitions);
        }
    }
}

// The examples come from the documentation of Kafka's assignors.

#[test]
fn range_divides_each_topic_separately() {
    let members = members(&[("C0", &["t0", "t1"]), ("C1", &["t0", "t1"])]);
    let assignment = Range.assign(&topics(&[("t0", 3), ("t1", 3)]), &members);
    assert_eq!(show(&assignment), ["t0-0 t0-1 t1-0 t1-1", "t0-2 t1-2"]);
}

#[test]
fn round_robin_alternates_between_members() {
    let both = members(&[("C0", &["t0", "t1"]), ("C1", &["t0", "t1"])]);
    let assignment = RoundRobin.assign(&topics(&[("t0", 3), ("t1", 3)]), &both);
    assert_eq!(show(&assignment), ["t0-0 t0-2 t1-1", "t0-1 t1-0 t1-2"]);

    let unequal = members(&[("C0", &["t0"]), ("C1", &["t0", "t1"]), ("C2", &["t0", "t1", "t2"])]);
    let assignment = RoundRobin.assign(&topics(&[("t0", 1), ("t1", 2), ("t2", 3)]), &unequal);
    assert_eq!(show(&assignment), ["t0-0", "t1-0", "t1-1 t2-0 t2-1 t2-2"]);
}

#[test]
fn sticky_keeps_partitions_when_a_member_leaves() {
    let names = ["t0", "t1", "t2", "t3"];
    let topics = topics(&names.map(|name| (name, 2)));
    let mut members = members(&[("C0", &names), ("C1", &names), ("C2", &names)]);
    let first = Sticky.assign(&topics, &members);
    assert_eq!(show(&first), ["t0-0 t1-1 t3-0", "t0-1 t2-0 t3-1", "t1-0 t2-1"]);
    apply_assignment(&Sticky, &mut members, &first, 1);
    members.remove("C1");
    let second = Sticky.assign(&topics, &members);
    assert_eq!(show(&second), ["t0-0 t0-1 t1-1 t3-0", "t1-0 t2-0 t2-1 t3-1"]);
}

#[test]
fn sticky_balances_unequal_subscriptions() {
    let topics = topics(&[("t0", 1), ("t1", 2), ("t2", 3)]);
    let mut members =
        members(&[("C0", &["t0"]), ("C1", &["t0", "t1"]), ("C2", &["t0", "t1", "t2"])]);
    let first = Sticky.assign(&topics, &members);
    assert_eq!(show(&first), ["t0-0", "t1-0 t1-1", "t2-0 t2-1 t2-2"]);
    apply_assignment(&Sticky, &mut members, &first, 1);
    members.remove("C0");
    let second = Sticky.assign(&topics, &members);
    assert_eq!(show(&second), ["t0-0 t1-0 t1-1", "t2-0 t2-1 t2-2"]);
}

#[test]
fn static_members_are_ordered_by_instance_id() {
    let topics = topics(&[("t0", 2)]);
    let mut members = members(&[("a", &["t0"]), ("b", &["t0"])]);
    members.get_mut("a").unwrap().instance_id = Some("2".into());
    members.get_mut("b").unwrap().instance_id = Some("1".into());
    for assignor in [&Range as &dyn Assignor, &RoundRobin] {
        assert_eq!(show(&assignor.assign(&topics, &members)), ["t0-1", "t0-0"]);
    }
}

#[test]
fn claims_from_an_older_generation_are_ignored() {
    let topics = topics(&[("t0", 4)]);
    let mut members = members(&[("away", &["t0"]), ("here", &["t0"])]);
    let all: BTreeSet<_> = topics.iter().flat_map(partitions_of).collect();
    for (id, generation) in [("away", 3), ("here", 4)] {
        let member = members.get_mut(id).unwrap();
        (member.owned, member.generation) = (all.clone(), GenerationId(generation));
    }
    // Two partitions must move, but `here` has to revoke them first.
    assert_eq!(show(&CooperativeSticky.assign(&topics, &members)), ["", "t0-0 t0-1"]);
    // With equal generations the owner is ambiguous, so both members revoke.
    members.get_mut("away").unwrap().generation = GenerationId(4);
    assert_eq!(show(&CooperativeSticky.assign(&topics, &members)), ["", ""]);
}

#[test]
fn sticky_reads_version_0_user_data() {
    let topics = topics(&[("t0", 2)]);
    let mut members = members(&[("a", &["t0"]), ("b", &["t0"])]);
    // Version 0 has no generation: one topic, "t0", one partition, 1.
    let user_data = [0, 0, 0, 1, 0, 2, b't', b'0', 0, 0, 0, 1, 0, 0, 0, 1];
    members.get_mut("a").unwrap().user_data = Some(Bytes::copy_from_slice(&user_data));
    members.get_mut("b").unwrap().user_data = Some(Bytes::from_static(b"?"));
    assert_eq!(show(&Sticky.assign(&topics, &members)), ["t0-1", "t0-0"]);
}

/// Arbitrary members, each subscribed to some of five topics.
fn any_members(are_equal: bool) -> impl Strategy<Value = Members> {
    let subscription = proptest::collection::btree_set(0..5, 1..5);
    proptest::collection::btree_map("[a-f]", subscription, 1..6).prop_map(move |members| {
        let first = members.values().next().cloned().unwrap_or_default();
        let member = |(id, topics): (String, BTreeSet<i32>)| {
            let topics = if are_equal { first.clone() } else { topics };
            let topics = topics.into_iter().map(|topic| format!("t{topic}").into()).collect();
            (id.into(), Member { topics, ..Default::default() })
        };
        members.into_iter().map(member).collect()
    })
}

fn any_counts() -> impl Strategy<Value = Vec<i32>> {
    proptest::collection::vec(0..9, 5)
}

/// The topics that have at least one subscriber.
fn subscribed(counts: &[i32], members: &Members) -> Topics {
    let topics = (0..).zip(counts).map(|(n, count)| (format!("t{n}").into(), *count));
    topics.filter(|(topic, _)| members.values().any(|m| m.topics.contains(topic))).collect()
}

/// Checks that each partition has exactly one owner, which subscribes to its topic.
fn check_complete(topics: &Topics, members: &Members, assignment: &Assignment) {
    assert!(assignment.keys().eq(members.keys()));
    for (id, partitions) in assignment {
        assert!(partitions.iter().all(|at| members[id].topics.contains(&at.topic)));
    }
    let mut assigned: Vec<_> = assignment.values().flatten().cloned().collect();
    assigned.sort();
    assert_eq!(assigned, topics.iter().flat_map(partitions_of).collect::<Vec<_>>());
}

/// Checks that no single move would improve the balance.
fn check_balanced(members: &Members, assignment: &Assignment) {
    for partitions in assignment.values() {
        for partition in partitions {
            let others = members.iter().filter(|(_, m)| m.topics.contains(&partition.topic));
            let least = others.map(|(id, _)| assignment[id].len()).min().unwrap();
            assert!(partitions.len() <= least + 1, "{partition} can move: {assignment:?}");
        }
    }
}

proptest! {
    #[test]
    fn every_partition_has_one_owner(counts in any_counts(), members in any_members(false)) {
        let topics = subscribed(&counts, &members);
        for assignor in ALL {
            check_complete(&topics, &members, &assignor.assign(&topics, &members));
        }
    }

    #[test]
    fn equal_subscriptions_are_balanced(counts in any_counts(), members in any_members(true)) {
        let topics = subscribed(&counts, &members);
        for assignor in [&RoundRobin as &dyn Assignor, &Sticky, &CooperativeSticky] {
            check_balanced(&members, &assignor.assign(&topics, &members));
        }
    }

    #[test]
    fn sticky_is_balanced_with_minimal_movement(
        counts in any_counts(),
        before in any_members(true),
        joining in proptest::collection::btree_set("[g-k]", 0..3),
        leaving in proptest::collection::btree_set("[a-f]", 0..3),
    ) {
        let topics = subscribed(&counts, &before);
        let first = Sticky.assign(&topics, &before);
        let mut members = before;
        apply_assignment(&Sticky, &mut members, &first, 1);
        let newcomer = Member { topics: topics.keys().cloned().collect(), ..Default::default() };
        members.extend(joining.into_iter().map(|id| (id.into(), newcomer.clone())));
        // Keep at least one member.
        let stays = members.keys().next().cloned();
        members.retain(|id, _| !leaving.contains(id.as_str()) || Some(id) == stays.as_ref());

        let second = Sticky.assign(&topics, &members);
        check_complete(&topics, &members, &second);
        check_balanced(&members, &second);
        let most = second.values().map(BTreeSet::len).max().unwrap_or(0);
        for (id, now) in &second {
            let Some(had) = first.get(id) else { continue };
            // A member that loses partitions keeps a full quota and gains none.
            let kept = had.intersection(now).count();
            prop_assert!(kept == had.len() || kept == now.len() && kept + 1 >= most, "{id}: {had:?} {now:?}");
        }
    }

    #[test]
    fn unequal_subscriptions_stay_balanced_as_they_change(
        counts in any_counts(),
        groups in proptest::collection::vec(any_members(false), 1..4),
    ) {
        let mut last: Members = Members::new();
        for (generation, mut members) in (1..).zip(groups) {
            for (id, member) in &mut members {
                member.user_data = last.get(id).and_then(|last| last.user_data.clone());
            }
            let topics = subscribed(&counts, &members);
            let assignment = Sticky.assign(&topics, &members);
            check_complete(&topics, &members, &assignment);
            check_balanced(&members, &assignment);
            apply_assignment(&Sticky, &mut members, &assignment, generation);
            // Absent members keep their user data for when they rejoin.
            last.extend(members);
        }
    }

    /// No member is assigned a partition that another still owns, and the rebalance converges after
    /// two rounds of revocation.
    #[test]
    fn cooperative_revokes_before_reassigning(
        counts in any_counts(),
        groups in proptest::collection::vec(any_members(false), 1..4),
    ) {
        let mut generation = 0;
        let mut last = Members::new();
        for mut members in groups {
            for (id, member) in &mut members {
                let Some(last) = last.get(id) else { continue };
                member.owned.clone_from(&last.owned);
                member.generation = last.generation;
            }
            let topics = subscribed(&counts, &members);
            for round in 0.. {
                let assignment = CooperativeSticky.assign(&topics, &members);
                for (id, partitions) in &assignment {
                    let others = members.iter().filter(|(other, _)| *other != id);
                    let mut owned_by_others = others.flat_map(|(_, member)| &member.owned);
                    prop_assert!(!owned_by_others.any(|at| partitions.contains(at)));
                }
                let has_converged = members.iter().all(|(id, m)| m.owned.is_subset(&assignment[id]));
                generation += 1;
                apply_assignment(&CooperativeSticky, &mut members, &assignment, generation);
                if has_converged {
                    check_complete(&topics, &members, &assignment);
                    check_balanced(&members, &assignment);
                    break;
                }
                prop_assert!(round < 2, "the rebalance did not converge: {assignment:?}");
            }
            last = members;
        }
    }
}

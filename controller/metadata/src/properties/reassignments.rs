//! The properties of reassignments, and a run that concentrates on one partition's.

use proptest::prelude::*;
use protocol::BrokerId;

use super::{BROKERS, Event, FIRST, History, TOPICS, check_directories, check_elections};
use crate::{
    ClusterImage, Partition,
    test_cluster::{TestCluster, brokers},
};

/// Sends a request, and checks that it has its effect or none.
pub(super) fn reassign(cluster: &mut TestCluster, topic: &str, target: Option<&[i32]>) {
    let before = cluster.image.clone();
    if cluster.reassign(topic, target).is_err() {
        return assert_eq!(cluster.image, before, "a refused request changed the image");
    }
    let after = cluster.partition(topic, FIRST.0);
    let before = before.topics().get(topic).and_then(|it| it.partition(FIRST)).unwrap();
    let expected = target.map_or_else(|| before.previous_replicas.clone(), brokers);
    assert_eq!(after.target_replicas().collect::<Vec<_>>(), expected, "{before:?} {after:?}");
    assert_eq!(before.leader.is_some(), after.leader.is_some(), "{before:?} {after:?}");
    assert!(target.is_some() || !after.is_reassigning(), "{before:?} {after:?}");

    // No request takes away a copy of the committed records that the partition needs.
    let topic = cluster.image.topics().get(topic).unwrap();
    let config = cluster.image.topic_config(topic, &cluster.settings);
    let needed = after.effective_min_insync_replicas(&config);
    let counted = |id: &&BrokerId| target.is_none() || !before.adding_replicas.contains(id);
    let copies = before.isr.iter().chain(&before.elr).filter(counted).count();
    assert!(after.isr.len() + after.elr.len() >= copies.min(needed), "{before:?} {after:?}");
    if before.isr.len() >= before.effective_min_insync_replicas(&config) {
        assert!(after.isr.len() >= needed, "writes stop: {before:?} {after:?}");
    }
}

/// Whether a reassignment started, changed or ended between two states.
pub(super) fn takes_a_step(before: &Partition, after: &Partition) -> bool {
    before.replicas != after.replicas
        || before.adding_replicas != after.adding_replicas
        || before.removing_replicas != after.removing_replicas
}

/// Checks the partitions after any event.
pub(super) fn check(older: &ClusterImage, cluster: &TestCluster) {
    for topic in cluster.image.topics().iter() {
        let config = cluster.image.topic_config(topic, &cluster.settings);
        for (index, after) in topic.partitions() {
            let Some(before) = older.topics().partition(topic.id, index) else { continue };
            let context = format!("{before:?} {after:?}");
            if before.replicas.iter().any(|id| !after.replicas.contains(id)) {
                assert!(after.leader_epoch > before.leader_epoch, "no epoch bump: {context}");
            }
            let is_added =
                |id: &BrokerId| !before.original_replicas().any(|original| original == *id);
            let mut added = after.original_replicas().filter(is_added);
            assert!(added.all(|id| after.isr.contains(&id)), "completed early: {context}");
            let has_min_isr = after.isr.len() >= after.effective_min_insync_replicas(&config);
            assert!(!has_min_isr || after.elr.is_empty(), "commits without the ELR: {context}");
            assert!(after.last_known_elr.iter().all(|id| after.replicas.contains(id)), "{context}");
            assert_eq!(after.is_reassigning(), !after.previous_replicas.is_empty(), "{context}");
            let is_due = after.target_replicas().all(|id| after.isr.contains(&id))
                && after.replica_to_verify().is_none();
            assert!(!(after.is_reassigning() && is_due), "not completed: {context}");
        }
    }
}

/// The events that matter to a reassignment of the first topic.
fn event() -> impl Strategy<Value = Event> {
    let (topic, broker) = (0, || 1..=BROKERS);
    let target = prop::sample::subsequence(Vec::from_iter(1..=BROKERS), 1..=3).prop_shuffle();
    prop_oneof![
        5 => prop::option::weighted(0.7, target)
            .prop_map(move |target| Event::Reassign { topic, target }),
        8 => any::<u8>()
            .prop_map(move |members| Event::Alter { topic, members, stale: false, recovered: true }),
        3 => broker().prop_map(Event::Fence),
        6 => broker().prop_map(|broker| Event::Heartbeat {
            broker, want_fence: false, want_shut_down: false, stale: false,
        }),
        1 => (broker(), any::<bool>())
            .prop_map(|(broker, clean)| Event::Restart { broker, clean, directories: vec![1] }),
        2 => (1..4_i32).prop_map(move |min| Event::MinInsync { topic, min }),
        1 => any::<bool>().prop_map(move |unclean| Event::Elect { topic, unclean }),
    ]
}

#[test]
fn reassignment_completes_when_the_only_original_replica_restarts_empty() {
    let mut cluster = TestCluster::with_brokers(BROKERS);
    cluster.create_with(TOPICS[0], &[&[1]], &[]);
    let mut history = History::default();
    for event in [
        Event::Restart { broker: 1, clean: false, directories: vec![3] },
        Event::Reassign { topic: 0, target: Some(vec![2]) },
    ] {
        history.apply(&mut cluster, event);
    }
    assert_eq!(cluster.partition(TOPICS[0], FIRST.0).leader, None);
    history.apply(&mut cluster, Event::Assign { broker: 1, topic: 0, directory: 3 });
    cluster.elect_uncleanly();
    let after = cluster.partition(TOPICS[0], FIRST.0);
    assert_eq!((after.leader, &after.replicas), (Some(BrokerId(2)), &brokers(&[2])));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn reassignments_keep_their_invariants(events in prop::collection::vec(event(), 1..60)) {
        let mut cluster = TestCluster::with_brokers(BROKERS);
        cluster.create_with(TOPICS[0], &[&[1, 2]], &[("min.insync.replicas", "2")]);
        let mut history = History::default();
        for event in events {
            let before = cluster.image.clone();
            history.apply(&mut cluster, event.clone());
            cluster.check();
            check_directories(&cluster.image);
            check_elections(&before, &cluster.image, &event);
            check(&before, &cluster);
        }
    }
}

use std::{sync::Arc, time::Duration};

use protocol::{
    ErrorCode,
    api::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic},
};

use super::*;
use crate::{
    DiskUsage, FullLogDirs,
    balance::{Growth, Move},
    test_cluster::{TestCluster, brokers, topic},
};

const OFFSETS: &str = "__consumer_offsets";

fn create(cluster: &mut TestCluster, name: &str, factor: i16) -> i16 {
    let result = cluster.create(topic(name, 1, factor, &[]));
    assert_eq!(result.error_code, ErrorCode::None, "{:?}", result.error_message);
    result.replication_factor
}

fn to_grow(cluster: &TestCluster) -> Vec<String> {
    let topics = cluster.image.topics_to_grow();
    topics.iter().map(|(name, factor)| format!("{name}={factor}")).collect()
}

fn min_isr(cluster: &TestCluster, name: &str) -> usize {
    let topic = cluster.image.topics().get(name).unwrap();
    let config = cluster.image.topic_config(topic, &cluster.settings);
    cluster.partition(name, 0).effective_min_insync_replicas(&config)
}

fn usage(cluster: &TestCluster) -> DiskUsage {
    let free_bytes = cluster.image.brokers().iter().map(|broker| (broker.id, 1 << 30)).collect();
    DiskUsage { free_bytes, ..DiskUsage::default() }
}

fn plan(cluster: &TestCluster) -> Vec<Move> {
    Growth::default().step(&Arc::new(cluster.image.clone()), &usage(cluster), 2, Duration::ZERO)
}

fn start(cluster: &mut TestCluster, moves: Vec<Move>) -> usize {
    let (usage, full) = (usage(cluster), FullLogDirs::new());
    cluster
        .decide(|image, context| image.start_growth(moves, &usage, &full, context.settings))
        .count
}

fn grow(cluster: &mut TestCluster) -> usize {
    let moves = plan(cluster);
    start(cluster, moves)
}

#[test]
fn default_factor_and_minimum_follow_the_number_of_brokers() {
    for (brokers, expected) in [(1, (1, 1)), (2, (2, 1)), (3, (3, 2)), (5, (3, 2))] {
        let mut cluster = TestCluster::with_brokers(brokers);
        assert_eq!((create(&mut cluster, "t", -1), min_isr(&cluster, "t")), expected);
    }
}

#[test]
fn set_minimum_is_only_capped() {
    let minimums =
        [(1, 3), (2, 2), (3, 2)].map(|(set, factor)| min_insync_replicas(Some(set), factor));
    assert_eq!(minimums, [1, 2, 2]);
}

#[test]
fn fenced_brokers_count() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.fence(2);
    cluster.fence(3);
    assert_eq!((create(&mut cluster, "t", -1), min_isr(&cluster, "t")), (3, 2));
}

#[test]
fn topic_grows_step_by_step_and_its_minimum_rises_only_at_the_end() {
    let mut cluster = TestCluster::with_brokers(1);
    create(&mut cluster, "t", -1);
    create(&mut cluster, "stated", 1);
    assert_eq!(grow(&mut cluster), 0);

    cluster.join(2);
    assert_eq!(grow(&mut cluster), 1);
    cluster.propose_isr("t", &[1, 2]);
    assert_eq!((cluster.partition("t", 0).replication_factor(), min_isr(&cluster, "t")), (2, 1));

    cluster.join(3);
    cluster.join(4);
    assert_eq!(grow(&mut cluster), 1);
    assert_eq!((cluster.partition("t", 0).replicas.len(), min_isr(&cluster, "t")), (3, 1));
    cluster.propose_isr("t", &[1, 2, 3]);
    assert_eq!(min_isr(&cluster, "t"), 2);

    assert_eq!(grow(&mut cluster), 0);
    assert_eq!(cluster.partition("stated", 0).replicas, brokers(&[1]));
    cluster.check();
    cluster.check_snapshot();
}

#[test]
fn broker_copies_a_bounded_number_of_partitions() {
    let mut cluster = TestCluster::with_brokers(1);
    cluster.create(topic("t", 5, -1, &[]));
    cluster.join(2);
    assert_eq!([grow(&mut cluster), grow(&mut cluster)], [2, 0]);
}

#[test]
fn lowered_factor_stays_even_if_growth_was_planned() {
    for name in ["t", OFFSETS] {
        let mut cluster = TestCluster::with_brokers(2);
        cluster.create(topic(name, 2, -1, &[]));
        cluster.join(3);
        let planned = plan(&cluster);
        assert_eq!(planned.len(), 2);

        cluster.reassign(name, Some(&[1])).unwrap();
        assert_eq!((start(&mut cluster, planned), grow(&mut cluster)), (0, 0));
        cluster.check_snapshot();
    }
}

#[test]
fn move_or_cancellation_does_not_end_growth() {
    let mut cluster = TestCluster::with_brokers(1);
    create(&mut cluster, "t", -1);
    cluster.join(2);
    cluster.reassign("t", Some(&[2])).unwrap();
    cluster.reassign("t", None).unwrap();
    assert_eq!(to_grow(&cluster), ["t=2"]);
}

#[test]
fn dropped_adding_replica_ends_growth_only_if_its_broker_could_take_it() {
    for (is_lost, expected) in [(true, 1), (false, 0)] {
        let mut cluster = TestCluster::with_brokers(1);
        create(&mut cluster, "t", -1);
        cluster.join(2);
        assert_eq!(grow(&mut cluster), 1);
        if is_lost {
            cluster.fence(2);
        }

        cluster.reassign("t", Some(&[1])).unwrap();
        cluster.join(3);
        assert_eq!(grow(&mut cluster), expected);
    }
}

#[test]
fn configured_factor_is_stated_and_only_internal_topics_follow_its_change() {
    let pins = [("default.replication.factor", "1"), ("offsets.topic.replication.factor", "1")];
    let mut cluster = TestCluster::empty();
    for id in 1..=3 {
        cluster.join_with(id, &pins);
    }
    assert_eq!([create(&mut cluster, "t", -1), create(&mut cluster, OFFSETS, -1)], [1, 1]);
    assert_eq!(to_grow(&cluster), [""; 0]);

    for id in 1..=3 {
        cluster.join_with(id, &[]);
    }
    assert_eq!(to_grow(&cluster), ["__consumer_offsets=3"]);
}

#[test]
fn only_internal_topics_of_the_previous_level_grow() {
    let mut cluster = TestCluster::with_brokers(1);
    cluster.set_level(7);
    create(&mut cluster, "t", -1);
    create(&mut cluster, OFFSETS, 1);
    cluster.join(2);
    assert_eq!(to_grow(&cluster), ["__consumer_offsets=2"]);
    assert_eq!(grow(&mut cluster), 0);

    cluster.set_level(8);
    assert_eq!(grow(&mut cluster), 1);
    assert_eq!(cluster.partition("t", 0).replicas, brokers(&[1]));
}

#[test]
fn undeleted_topic_still_grows() {
    let mut cluster = TestCluster::with_brokers(1);
    let id = cluster.create(topic("t", 1, -1, &[])).topic_id;
    cluster.delete("t");
    cluster.join(2);
    assert_eq!(cluster.undelete(id, Some("u")), ErrorCode::None);
    assert_eq!(to_grow(&cluster), ["u=2"]);

    cluster.settings.static_config.insert("ottla.deleted.topic.retention.ms".into(), "0".into());
    cluster.delete("u");
    assert!(cluster.image.growth.is_empty());
}

#[test]
fn added_partition_of_a_growing_topic_gets_all_its_replicas_at_once() {
    let mut cluster = TestCluster::with_brokers(1);
    create(&mut cluster, "t", -1);
    create(&mut cluster, "stated", 1);
    cluster.join(2);
    cluster.join(3);

    let two = |name: &str| CreatePartitionsTopic { name: name.into(), count: 2, assignments: None };
    let request =
        CreatePartitionsRequest { topics: vec![two("t"), two("stated")], ..Default::default() };
    cluster.decide(|image, _| image.create_partitions(&request));
    assert_eq!(["t", "stated"].map(|name| cluster.partition(name, 1).replicas.len()), [3, 1]);
}

#[test]
fn creation_describes_the_effective_minimum_as_a_default() {
    let mut cluster = TestCluster::with_brokers(3);
    for (name, factor, expected) in [("a", 2, "1"), ("b", 3, "2")] {
        let configs = cluster.create(topic(name, 1, factor, &[])).configs.unwrap();
        let entry = configs.iter().find(|entry| entry.name == MIN_INSYNC_REPLICAS).unwrap();
        assert_eq!(entry.value.as_deref(), Some(expected));
        assert_eq!(entry.config_source, ConfigSource::Default.id());
    }
}

fn join_in_rack(cluster: &mut TestCluster, id: i32, rack: &str) {
    cluster.join(id);
    let mut record = cluster.image.brokers().get(BrokerId(id)).unwrap().to_record();
    record.rack = Some(rack.to_owned());
    cluster.commit(vec![record.into()]);
}

#[test]
fn topic_spreads_into_a_later_rack_until_an_operator_takes_it_out() {
    let mut cluster = TestCluster::with_brokers(0);
    (1..=3).for_each(|id| join_in_rack(&mut cluster, id, "a"));
    create(&mut cluster, "t", -1);
    create(&mut cluster, "stated", 3);
    assert_eq!(grow(&mut cluster), 0);

    join_in_rack(&mut cluster, 4, "b");
    assert_eq!(grow(&mut cluster), 1);
    cluster.propose_isr("t", &[1, 2, 3, 4]);
    let replicas = &cluster.partition("t", 0).replicas;
    assert!(replicas.len() == 3 && replicas.contains(&BrokerId(4)), "{replicas:?}");
    assert!(to_grow(&cluster).is_empty());

    let spread = cluster.image.clone();
    cluster.reassign("t", Some(&[1, 2, 3])).unwrap();
    assert!(to_grow(&cluster).is_empty());

    // The evacuation of a broker that is down is no such choice.
    cluster.image = spread;
    cluster.fence(4);
    cluster.reassign("t", Some(&[1, 2, 3])).unwrap();
    assert_eq!(cluster.image.growth_target(cluster.image.topics().get("t").unwrap()), Some(3));
}

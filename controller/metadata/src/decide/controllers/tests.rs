use protocol::ErrorCode;

use super::*;
use crate::{
    ConfigResource,
    config::MIN_INSYNC_REPLICAS,
    record::ConfigRecord,
    test_cluster::{TestCluster, brokers, topic},
};

const COMBINED: (&str, &str) = ("process.roles", "broker,controller");

fn settings(file: &[(&str, &str)]) -> Settings {
    let static_config = file.iter().map(|&(key, value)| (key.into(), value.into())).collect();
    Settings { static_config, ..Settings::default() }
}

fn running(id: i32, file: &[(&str, &str)]) -> (BrokerId, FoundController) {
    (BrokerId(id), FoundController::Running(settings(file).controller_record(BrokerId(id))))
}

fn silent(id: i32) -> (BrokerId, FoundController) {
    (BrokerId(id), FoundController::SilentVoter)
}

/// The active controller `node` records itself and the other members.
fn survey(cluster: &mut TestCluster, node: i32, others: &[(BrokerId, FoundController)]) {
    let (node, found) = (BrokerId(node), others.iter().cloned().collect());
    cluster.commit(cluster.image.record_own_settings(node, &cluster.settings));
    cluster.decide(|image, context| image.record_controllers(node, &found, context.settings));

    assert_eq!(cluster.image.record_own_settings(node, &cluster.settings), []);
    assert_eq!(cluster.image.record_controllers(node, &found, &cluster.settings).records, []);
    cluster.check_snapshot();
}

/// The value that a node with an empty file finds for topic `t`.
fn min_isr(cluster: &TestCluster) -> Option<usize> {
    let topic = cluster.image.topics().get("t").unwrap();
    cluster.image.topic_config(topic, &Settings::default()).min_insync_replicas
}

fn set_cluster_min_isr(cluster: &mut TestCluster, value: &str) {
    let record = ConfigRecord {
        resource_type: ConfigResource::every_broker().kind.code(),
        resource_name: String::new(),
        name: MIN_INSYNC_REPLICAS.to_owned(),
        value: Some(value.to_owned()),
    };
    cluster.commit(vec![record.into()]);
}

#[test]
fn first_topic_has_replicas_on_voters_that_are_still_starting() {
    let mut cluster = TestCluster::empty();
    cluster.settings = settings(&[COMBINED]);
    survey(&mut cluster, 1, &[running(2, &[COMBINED]), silent(3)]);
    cluster.join(1);
    cluster.create(topic("t", 1, -1, &[]));

    let partition = cluster.partition("t", 0);
    assert_eq!((&partition.replicas, &partition.isr), (&brokers(&[1, 2, 3]), &brokers(&[1])));
    cluster.join(2);
    assert_eq!(cluster.propose_isr("t", &[1, 2]).error_code, ErrorCode::None);
    assert_eq!(Vec::from_iter(cluster.image.starting_brokers()), brokers(&[3]));
    cluster.check();
}

#[test]
fn voter_that_turns_out_to_be_no_broker_loses_its_replicas() {
    // It responds, leaves the quorum, or becomes the active controller.
    for (active, others) in [(1, vec![running(3, &[])]), (1, Vec::new()), (3, Vec::new())] {
        let mut cluster = TestCluster::empty();
        cluster.settings = settings(&[COMBINED]);
        survey(&mut cluster, 1, &[running(2, &[COMBINED]), silent(3)]);
        cluster.join(1);
        cluster.join(2);
        for (name, factor) in [("t", -1), ("__consumer_offsets", -1), ("stated", 3)] {
            assert_eq!(cluster.create(topic(name, 1, factor, &[])).replication_factor, 3);
        }
        cluster.fence(2);

        cluster.settings = settings(&[]);
        survey(&mut cluster, active, &others);
        for name in ["t", "__consumer_offsets"] {
            let partition = cluster.partition(name, 0);
            assert!(!partition.replicas.contains(&BrokerId(3)) && !partition.is_reassigning());
            assert_eq!((&partition.isr, &partition.elr), (&brokers(&[1]), &brokers(&[])));
        }
        assert_eq!(cluster.partition("stated", 0).replicas.len(), 3);
        cluster.check();
    }
}

#[test]
fn silent_voter_is_no_broker_beside_dedicated_controllers_or_once_unregistered() {
    let mut mixed = TestCluster::empty();
    mixed.settings = settings(&[COMBINED]);
    survey(&mut mixed, 1, &[running(2, &[]), silent(3)]);
    assert_eq!(mixed.image.usable_brokers(), 1);

    let mut shrunk = TestCluster::with_brokers(3);
    shrunk.settings = settings(&[COMBINED]);
    shrunk.unregister(3);
    survey(&mut shrunk, 1, &[silent(3)]);
    assert_eq!(shrunk.image.usable_brokers(), 2);
}

#[test]
fn highest_minimum_of_any_file_applies_until_a_dynamic_one_is_set() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_on("t", &[&[1, 2, 3]]);
    assert_eq!(min_isr(&cluster), None);

    let before = cluster.image.clone();
    cluster.join_with(1, &[(MIN_INSYNC_REPLICAS, "1")]);
    assert_eq!(min_isr(&cluster), Some(1));
    assert!(before.delta(&cluster.image).configs.contains_key(&ConfigResource::every_broker()));

    cluster.settings = settings(&[(MIN_INSYNC_REPLICAS, "2")]);
    survey(&mut cluster, 101, &[running(102, &[(MIN_INSYNC_REPLICAS, "3")])]);
    assert_eq!(min_isr(&cluster), Some(3));
    survey(&mut cluster, 101, &[silent(102)]);
    assert_eq!(min_isr(&cluster), Some(3));
    survey(&mut cluster, 101, &[]);
    assert_eq!(min_isr(&cluster), Some(2));

    set_cluster_min_isr(&mut cluster, "1");
    assert_eq!(min_isr(&cluster), Some(1));
}

#[test]
fn restart_with_a_lower_minimum_clears_the_elr() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.join_with(4, &[(MIN_INSYNC_REPLICAS, "3")]);
    cluster.create_on("t", &[&[1, 2, 3]]);
    cluster.fence(3);
    assert_eq!(cluster.partition("t", 0).elr, brokers(&[3]));

    cluster.join_with(4, &[]);
    assert_eq!(cluster.partition("t", 0).elr, brokers(&[]));
    cluster.check();
}

#[test]
fn stored_minimum_of_1_gives_way_once_at_level_8() {
    let files: [(&[(&str, &str)], _); 3] = [
        (&[], None),
        (&[(MIN_INSYNC_REPLICAS, "1")], Some(1)),
        (&[(MIN_INSYNC_REPLICAS, "3")], Some(3)),
    ];
    for (file, expected) in files {
        let mut cluster = TestCluster::with_brokers(2);
        cluster.set_level(7);
        survey(&mut cluster, 101, &[]);
        cluster.join_with(3, file);
        cluster.create_on("t", &[&[1, 2, 3]]);
        assert_eq!(min_isr(&cluster), Some(1));

        cluster.set_level(8);
        assert_eq!(min_isr(&cluster), expected);

        set_cluster_min_isr(&mut cluster, "1");
        cluster.set_level(8);
        survey(&mut cluster, 101, &[]);
        assert_eq!(min_isr(&cluster), Some(1));
    }
}

#[test]
fn brokers_files_count_beside_a_dedicated_controller() {
    let mut cluster = TestCluster::with_brokers(1);
    cluster.join_with(2, &[("num.partitions", "4"), ("delete.topic.enable", " FALSE")]);
    cluster.join_with(3, &[("num.partitions", "12"), ("default.replication.factor", "2")]);
    cluster.join_with(4, &[("delete.topic.enable", "true")]);

    let created = cluster.create(topic("t", -1, -1, &[]));
    assert_eq!((created.num_partitions, created.replication_factor), (12, 2));
    assert!(!cluster.image.allows_topic_deletion(&cluster.settings));
}

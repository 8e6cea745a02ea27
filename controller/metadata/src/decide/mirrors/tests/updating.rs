//! The changes that a mirror's coordinator requests.

use protocol::{
    ErrorCode::{
        InvalidConfig, InvalidRequest, InvalidTopicException, InvalidUpdateVersion,
        TopicAlreadyExists,
    },
    api::{
        create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic},
        describe_mirrors::MirrorDifference,
    },
};

use super::*;
use crate::ConfigResource;

fn epochs(cluster: &TestCluster, name: &str) -> Vec<i32> {
    let partitions = cluster.image.topics().get(name).unwrap().partitions();
    partitions.map(|(_, partition)| partition.leader_epoch.0).collect()
}

#[test]
fn update_needs_the_current_running_mirror() {
    let mut cluster = mirroring(&[]);
    let topics = vec![source("a", 1, 0)];
    let stale = UpdateMirrorRequest { topics: topics.clone(), ..cluster.update_of("m") };
    cluster.succeed(&action(PAUSE, None));
    let paused = UpdateMirrorRequest { topics, ..cluster.update_of("m") };
    assert_eq!(cluster.update(&paused).error_code, InvalidUpdateVersion);
    cluster.succeed(&action(RESUME, None));
    assert_eq!(cluster.update(&stale).error_code, InvalidUpdateVersion);
    cluster.succeed(&action(DELETE, None));
    cluster.succeed(&creation(&[]));
    assert_eq!(cluster.update(&stale).error_code, InvalidUpdateVersion, "it has another id");
    assert!(cluster.image.topics().is_empty());
}

#[test]
fn new_topic_has_its_own_id_and_epochs_above_the_source() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.succeed(&creation(&[("mirror.replication.factor", "2")]));
    let configs = entries(&[("retention.ms", "9"), ("segment.ms", "null")]);
    let epoch = cluster.mirror().epoch;
    assert_eq!(cluster.copy(vec![SourceTopic { configs, ..source("a", 2, 5) }]), []);
    assert_eq!((epochs(&cluster, "a"), cluster.mirror().epoch), (vec![1_000_005; 2], epoch));
    assert_eq!(cluster.partition("a", 1).replicas.len(), 2);
    let state = cluster.mirror_topic("a").clone();
    assert_eq!((state.source_topic_id, state.created_at), (Uuid([222; 16]), Timestamp(77)));
    assert!(cluster.image.mirrors().is_read_only(state.topic_id));
    assert_eq!(cluster.image.configs().of(&ConfigResource::topic("a")).len(), 1);
    cluster.delete_topic("a");
    assert_eq!(cluster.image.mirrors().topic(state.topic_id), None);
    assert_eq!(cluster.copy(vec![source("a", 1, -1)]), []);
    assert_ne!(cluster.mirror_topic("a").topic_id, state.topic_id);
    assert_eq!(epochs(&cluster, "a"), [1_000_000]);
}

#[test]
fn each_topic_is_refused_on_its_own() {
    let mut cluster = mirroring(&["a.b"]);
    cluster.create_on("local", &[&[1]]);
    let with_id = |id| SourceTopic { source_topic_id: Uuid([id; 16]), ..source("a.b", 3, 5) };
    let configs = entries(&[("retention.ms", "long")]);
    for (number, (topic, error)) in (1..).zip([
        (source("local", 2, 0), TopicAlreadyExists),
        (with_id(1), TopicAlreadyExists),
        (source("a.b", 1, 5), TopicAlreadyExists),
        (source("a_b", 1, 0), InvalidTopicException),
        (source("a/b", 1, 0), InvalidTopicException),
        (source("__consumer_offsets", 1, 0), InvalidRequest),
        (source("c", -1, 0), InvalidRequest),
        (source("c", 1, i32::MAX), InvalidRequest),
        (SourceTopic { configs, ..source("c", 1, 0) }, InvalidConfig),
    ]) {
        assert_eq!(cluster.copy(vec![topic, source(&format!("new{number}"), 1, 0)]), [error]);
        assert_eq!(cluster.image.topics().len(), 2 + number);
    }
    assert_eq!((epochs(&cluster, "a.b").len(), epochs(&cluster, "local").len()), (2, 1));
    assert_eq!(cluster.copy(vec![with_id(0)]), [], "an unknown id is no other id");
    assert_eq!(cluster.mirror_topic("a.b").source_topic_id, Uuid([222; 16]));
}

#[test]
fn epochs_rise_together_when_the_source_comes_close() {
    let mut cluster = mirroring(&["a"]);
    cluster.fence(cluster.partition("a", 0).leader.unwrap().0);
    let leaders = |cluster: &TestCluster| [0, 1].map(|index| cluster.partition("a", index).leader);
    let (before, leaders_before) = (cluster.image.clone(), leaders(&cluster));
    assert_eq!(cluster.copy(vec![source("a", 2, 999_004)]), []);
    assert!(cluster.image == before);
    assert_eq!(cluster.copy(vec![source("a", 3, 999_005)]), []);
    assert_eq!(epochs(&cluster, "a"), [1_999_005; 3]);
    assert_eq!(cluster.mirror_topic("a").first_local_epoch.0, 1_999_005);
    assert_eq!((leaders(&cluster), leaders_before[0]), (leaders_before, None));
    let (delta, id) = (before.delta(&cluster.image), cluster.mirror_topic("a").topic_id);
    assert!(delta.mirror_topics.contains(&id) && delta.topics[&id].partitions.len() == 3);
}

#[test]
fn configs_follow_and_a_refused_one_blocks_no_partition() {
    let mut cluster = mirroring(&["a"]);
    cluster.enable_tiering();
    let mut set = |partitions, configs: &[(&str, &str)]| {
        let topic = SourceTopic { configs: entries(configs), ..source("a", partitions, 5) };
        let errors = cluster.copy(vec![topic]);
        let keys = cluster.image.configs().of(&ConfigResource::topic("a")).len();
        (errors, keys, cluster.image.remote_logs().all_active().count())
    };
    assert_eq!(set(2, &[("flush.ms", "1"), ("remote.storage.enable", "true")]), (vec![], 2, 1));
    assert_eq!(set(2, &[("flush.ms", "null")]), (vec![], 1, 1));
    assert_eq!(set(4, &[("cleanup.policy", "compact")]), (vec![InvalidConfig], 1, 1));
    assert_eq!(epochs(&cluster, "a"), [1_000_005; 4]);
}

#[test]
fn topic_beyond_the_limit_of_a_request_grows_in_steps() {
    let mut cluster = mirroring(&[]);
    let topics = vec![source("large", 10_001, 0), source("small", 1, 0)];
    let request = UpdateMirrorRequest { topics, ..cluster.update_of("m") };
    for (partitions, refused) in [(10_000, 1), (10_001, 0)] {
        let response = cluster.decide(|image, cx| image.update_mirror(&request, Timestamp(0), cx));
        assert_eq!(
            (epochs(&cluster, "large").len(), response.refused.len()),
            (partitions, refused)
        );
    }
}

#[test]
fn administrator_adds_partitions_only_after_the_stop() {
    let mut cluster = mirroring(&["a"]);
    let topics = vec![CreatePartitionsTopic { name: "a".into(), count: 3, assignments: None }];
    let request = CreatePartitionsRequest { topics, ..Default::default() };
    let refused = cluster.decide(|image, _| image.create_partitions(&request)).results.remove(0);
    assert!(refused.error_message.unwrap().contains("read-only topic of mirror 'm'"));
    cluster.succeed(&action(FAIL_OVER, None));
    cluster.decide(|image, _| image.create_partitions(&request));
    assert_eq!(epochs(&cluster, "a"), [1_000_005; 3]);
}

#[test]
fn stored_differences_keep_the_epoch_outlast_a_failover_and_end_with_the_mirror() {
    let mut cluster = mirroring(&["a"]);
    let (id, epoch) = (cluster.mirror().id, cluster.mirror().epoch);
    let absent = MirrorDifference { name: "topic:b".to_owned(), ..Default::default() };
    let store = |cluster: &mut TestCluster, count| {
        let differences = Some(vec![absent.clone(); count]);
        cluster.update(&UpdateMirrorRequest { differences, ..cluster.update_of("m") }).error_code
    };
    let stored = |cluster: &TestCluster| cluster.image.mirrors().differences(id).map(<[_]>::len);

    assert_eq!(stored(&cluster), None);
    assert_eq!((store(&mut cluster, 0), stored(&cluster)), (ErrorCode::None, Some(0)));
    assert_eq!((store(&mut cluster, 1), stored(&cluster)), (ErrorCode::None, Some(1)));
    assert_eq!(store(&mut cluster, 501), InvalidRequest);
    assert_eq!(cluster.mirror().epoch, epoch);

    cluster.succeed(&action(FAIL_OVER, None));
    assert_eq!(stored(&cluster), Some(1));
    cluster.succeed(&action(DELETE, None));
    assert_eq!(stored(&cluster), None);
}

#[test]
fn new_topic_keeps_the_factor_of_its_source_unless_the_mirror_states_one() {
    // A source factor of 0 is unknown.
    for (stated, of_source, expected) in [
        ("null", 1, 1),
        ("null", 2, 2),
        ("null", 4, 4),
        ("null", 5, 4),
        ("2", 3, 2),
        ("-1", 4, 3),
        ("null", 0, 3),
    ] {
        let mut cluster = TestCluster::with_brokers(4);
        cluster.fence(4);
        cluster.succeed(&creation(&[("mirror.replication.factor", stated)]));

        let topic = SourceTopic { replication_factor: of_source, ..source("a", 1, 5) };
        assert_eq!(cluster.copy(vec![topic]), []);
        assert_eq!(cluster.partition("a", 0).replicas.len(), expected, "{stated}, {of_source}");
    }
}

#[test]
fn copy_that_is_short_of_brokers_grows_with_the_cluster() {
    let mut cluster = TestCluster::with_brokers(1);
    cluster.succeed(&creation(&[]));
    let with_factor =
        |name, replication_factor| SourceTopic { replication_factor, ..source(name, 1, 5) };
    assert_eq!(cluster.copy(vec![with_factor("one", 1), with_factor("three", 3)]), []);

    let target = |name| cluster.image.growth_target(cluster.image.topics().get(name).unwrap());
    assert_eq!((target("one"), target("three")), (None, Some(3)));
}

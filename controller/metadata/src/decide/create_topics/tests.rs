use protocol::BrokerEpoch;

use super::*;
use crate::test_cluster::{TestCluster, assigned, brokers, topic};

/// Returns the error from creating a topic on a two-broker cluster that already has topic `a.b`.
fn creation_error(requested: CreatableTopic) -> (ErrorCode, String) {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.create_on("a.b", &[&[1]]);
    let before = cluster.image.clone();
    let result = cluster.create(requested);
    assert_eq!(cluster.image, before, "a rejected request must not change the image");
    assert_eq!((result.topic_id, result.num_partitions), (Uuid::ZERO, -1));
    (result.error_code, result.error_message.expect("an error has a message"))
}

#[test]
#[rustfmt::skip]
fn invalid_topics_are_rejected_with_kafka_messages() {
    use ErrorCode::{
        InvalidConfig, InvalidPartitions, InvalidReplicaAssignment,
        InvalidReplicationFactor, InvalidRequest, InvalidTopicException,
        PolicyViolation, TopicAlreadyExists,
    };
    let on = |name, replicas: &[&[i32]]| assigned(name, replicas, &[]);
    let factor_with_assignment = CreatableTopic { replication_factor: 1, ..on("t", &[&[1]]) };
    let partitions_with_assignment = CreatableTopic { num_partitions: 1, ..on("t", &[&[1]]) };
    let mut gap = on("t", &[&[1], &[1]]);
    gap.assignments[1].partition_index = PartitionIndex(2);
    let mut twice = on("t", &[&[1], &[1]]);
    twice.assignments[1].partition_index = PartitionIndex(0);
    let mut null_config = topic("t", 1, 1, &[("retention.ms", "1")]);
    null_config.configs[0].value = None;
    let cases = [
        (topic("", 1, 1, &[]), InvalidTopicException,
            "Topic name is invalid: the empty string is not allowed"),
        (topic("..", 1, 1, &[]), InvalidTopicException, "Topic name is invalid: '..' is not allowed"),
        (topic("a.b", 1, 1, &[]), TopicAlreadyExists, "Topic 'a.b' already exists."),
        (topic("a_b", 1, 1, &[]), InvalidTopicException,
            "Topic 'a_b' collides with existing topic: a.b"),
        (topic("__cluster_metadata", 1, 1, &[]), InvalidRequest,
            "Creation of internal topic __cluster_metadata is prohibited."),
        (topic("t", 0, 1, &[]), InvalidPartitions,
            "Number of partitions was set to an invalid non-positive value."),
        (topic("t", -2, 1, &[]), InvalidPartitions,
            "Number of partitions was set to an invalid non-positive value."),
        (topic("t", 1, 0, &[]), InvalidReplicationFactor,
            "Replication factor must be larger than 0, or -1 to use the default value."),
        (topic("t", 1, 3, &[]), InvalidReplicationFactor,
            "Unable to replicate the partition 3 time(s): The target replication factor of 3 cannot \
             be reached because only 2 broker(s) are registered."),
        (topic("t", 10_001, 1, &[]), PolicyViolation,
            "Excessively large number of partitions per request: 10001 exceeds the limit of 10000."),
        (topic("t", 1, 1, &[("no.such.key", "1")]), InvalidConfig,
            "Unknown topic config name: no.such.key"),
        (topic("t", 1, 1, &[("retention.ms", "soon")]), InvalidConfig,
            "Invalid value soon for configuration retention.ms: Not a number of type LONG"),
        (null_config, InvalidConfig, "Null value not supported for topic configs: retention.ms"),
        (factor_with_assignment, InvalidRequest,
            "A manual partition assignment was specified, but replication factor was not set to -1."),
        (partitions_with_assignment, InvalidRequest,
            "A manual partition assignment was specified, but numPartitions was not set to -1."),
        (on("t", &[&[]]), InvalidReplicaAssignment,
            "The manual partition assignment includes an empty replica list."),
        (on("t", &[&[1, 1]]), InvalidReplicaAssignment,
            "The manual partition assignment includes the broker 1 more than once."),
        (on("t", &[&[9]]), InvalidReplicaAssignment,
            "The manual partition assignment includes broker 9, but no such broker is registered."),
        (on("t", &[&[1, 2], &[1]]), InvalidReplicaAssignment,
            "The manual partition assignment includes a partition with 1 replica(s), but this is not \
             consistent with previous partitions, which have 2 replica(s)."),
        (gap, InvalidReplicaAssignment,
            "partitions should be a consecutive 0-based integer sequence"),
        (twice, InvalidReplicaAssignment,
            "Found multiple manual partition assignments for partition 0"),
    ];
    for (requested, error, message) in cases {
        assert_eq!(creation_error(requested), (error, message.to_owned()));
    }
}

#[test]
fn minus_one_selects_the_defaults() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.settings.static_config.insert("num.partitions".into(), "4".into());
    cluster.settings.static_config.insert("default.replication.factor".into(), "2".into());
    let result = cluster.create(topic("t", -1, -1, &[]));
    assert_eq!((result.num_partitions, result.replication_factor), (4, 2));
    assert_eq!(cluster.image.topics().get("t").unwrap().partition_count(), 4);
}

#[test]
fn new_topic_has_an_id_leaders_and_a_full_isr() {
    let mut cluster = TestCluster::with_brokers(3);
    let result = cluster.create(topic("t", 6, 2, &[]));
    assert_eq!(cluster.image.topics().by_id(result.topic_id).unwrap().name.as_str(), "t");
    let leaders: Vec<_> =
        (0..6).map(|index| cluster.partition("t", index).leader.unwrap().0).collect();
    assert_eq!(leaders, [1, 2, 3, 1, 2, 3]);
    let first = cluster.partition("t", 0);
    assert_eq!((&first.isr, first.leader_epoch.0), (&brokers(&[1, 2]), 0));
    cluster.check();
}

#[test]
fn placement_continues_across_topics() {
    let mut cluster = TestCluster::with_brokers(3);
    let request = CreateTopicsRequest {
        topics: vec![topic("t", 2, 1, &[]), topic("u", 2, 1, &[])],
        ..CreateTopicsRequest::default()
    };
    cluster.decide(|image, context| image.create_topics(&request, context));
    cluster.create(topic("v", 2, 1, &[]));
    let leaders = ["t", "u", "v"].map(|name| [0, 1].map(|i| cluster.partition(name, i).leader));
    let expected = [[1, 2], [3, 1], [2, 3]].map(|ids| ids.map(|id| Some(BrokerId(id))));
    assert_eq!(leaders, expected);
}

#[test]
fn manual_assignment_is_used_unchanged() {
    let mut cluster = TestCluster::with_brokers(3);
    let result = cluster.create(assigned("t", &[&[3, 1], &[2, 3]], &[]));
    assert_eq!((result.num_partitions, result.replication_factor), (2, 2));
    assert_eq!(cluster.partition("t", 0).replicas, brokers(&[3, 1]));
    assert_eq!(cluster.partition("t", 1).leader, Some(BrokerId(2)));
}

#[test]
fn fenced_replica_starts_outside_the_isr_and_all_fenced_is_rejected() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.fence(1);
    cluster.create_on("t", &[&[1, 2]]);
    assert_eq!(cluster.partition("t", 0).isr, brokers(&[2]));
    let result = cluster.create(assigned("u", &[&[1]], &[]));
    assert_eq!(
        result.error_message.as_deref(),
        Some(
            "All brokers specified in the manual partition assignment for partition 0 are fenced \
             or in controlled shutdown."
        )
    );
    cluster.check();
}

/// Topic creation must keep working during a rolling restart.
#[test]
fn cleanly_stopped_broker_is_assigned_replicas() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_on("led", &[&[3, 1]]);
    // The first heartbeat starts the controlled shutdown, and the second fences the broker.
    for is_fenced in [false, true] {
        let name = format!("fenced-{is_fenced}");
        let response = cluster.heartbeat(3, |request| request.want_shut_down = true);
        assert_eq!(response.is_fenced, is_fenced);
        let created = cluster.create(topic(&name, 1, 3, &[]));
        assert_eq!(created.error_code, ErrorCode::None, "{:?}", created.error_message);
        assert_eq!(cluster.partition(&name, 0).replicas.len(), 3);
        assert!(!cluster.partition(&name, 0).isr.contains(&BrokerId(3)));
    }
}

#[test]
fn placement_prefers_crashed_brokers_to_cleanly_stopped_ones() {
    let mut cluster = TestCluster::with_brokers(4);
    cluster.create_on("led", &[&[4, 1]]);
    for _ in 0..2 {
        cluster.heartbeat(4, |request| request.want_shut_down = true);
    }
    cluster.fence(3);
    cluster.create(topic("t", 6, 3, &[]));
    for index in 0..6 {
        assert!(!cluster.partition("t", index).replicas.contains(&BrokerId(4)));
    }
}

#[test]
fn creation_fails_without_an_unfenced_broker() {
    let mut cluster = TestCluster::empty();
    let result = cluster.create(topic("t", 1, 1, &[]));
    assert_eq!(result.error_code, ErrorCode::InvalidReplicationFactor);
    cluster.register(1, BrokerEpoch(-1)).unwrap();
    let result = cluster.create(topic("t", 1, 1, &[]));
    assert_eq!(result.error_code, ErrorCode::InvalidReplicationFactor);
}

#[test]
fn topics_of_one_request_succeed_or_fail_individually() {
    let mut cluster = TestCluster::with_brokers(1);
    let request = CreateTopicsRequest {
        topics: vec![
            topic("good", 1, 1, &[]),
            topic("twice", 1, 1, &[]),
            topic("x.y", 1, 1, &[]),
            topic("x_y", 1, 1, &[]),
            topic("twice", 1, 1, &[]),
        ],
        ..CreateTopicsRequest::default()
    };
    let response = cluster.decide(|image, context| image.create_topics(&request, context));
    let responses: Vec<_> =
        response.topics.iter().map(|topic| (topic.name.as_str(), topic.error_code)).collect();
    assert_eq!(
        responses,
        [
            ("good", ErrorCode::None),
            ("twice", ErrorCode::InvalidRequest),
            ("x.y", ErrorCode::None),
            ("x_y", ErrorCode::InvalidTopicException),
        ]
    );
    assert_eq!(cluster.image.topics().len(), 2);
}

#[test]
fn partition_limit_applies_to_the_whole_request() {
    let mut cluster = TestCluster::with_brokers(1);
    let request = CreateTopicsRequest {
        topics: vec![topic("a", 9_999, 1, &[]), topic("b", 2, 1, &[]), topic("c", 1, 1, &[])],
        ..CreateTopicsRequest::default()
    };
    let response = cluster.decide(|image, context| image.create_topics(&request, context));
    let errors: Vec<_> = response.topics.iter().map(|topic| topic.error_code).collect();
    assert_eq!(errors, [ErrorCode::None, ErrorCode::PolicyViolation, ErrorCode::None]);
}

#[test]
fn validate_only_returns_the_same_result_without_changes() {
    let mut cluster = TestCluster::with_brokers(2);
    let before = cluster.image.clone();
    let requested = topic("t", 3, 2, &[("retention.ms", "1000")]);
    let request = CreateTopicsRequest {
        topics: vec![requested.clone()],
        validate_only: true,
        ..CreateTopicsRequest::default()
    };
    let validated = cluster.decide(|image, context| image.create_topics(&request, context));
    assert_eq!(cluster.image, before);
    let mut created = cluster.create(requested);
    created.topic_id = validated.topics[0].topic_id;
    assert_eq!(validated.topics, [created]);
}

#[test]
fn response_has_the_effective_configuration() {
    let mut cluster = TestCluster::with_brokers(1);
    cluster.settings.static_config.insert("log.retention.hours".to_owned(), "1".to_owned());
    let result = cluster.create(topic("t", 1, 1, &[("segment.bytes", "1048576")]));
    let configs = result.configs.unwrap();
    let value_and_source = |key: &str| {
        let config = configs.iter().find(|config| config.name == key).unwrap();
        (config.value.clone().unwrap(), config.config_source)
    };
    assert_eq!(value_and_source("segment.bytes"), ("1048576".to_owned(), 1));
    // Kafka reports the broker as the source only if `log.retention.ms` itself is set.
    assert_eq!(value_and_source("retention.ms"), ("3600000".to_owned(), 5));
    assert_eq!(value_and_source("cleanup.policy"), ("delete".to_owned(), 5));
    let set = cluster.image.configs().of(&ConfigResource::topic("t"));
    assert_eq!(set.len(), 1);
}

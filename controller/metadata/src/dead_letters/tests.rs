//! The name, the settings and the access of a dead-letter topic.

use protocol::{
    acl::Operation::{ClusterAction, Describe, Read, Write},
    api::{
        alter_configs::{AlterConfigsRequest, AlterConfigsResource},
        delete_topics::DeleteTopicsRequest,
        describe_configs::RESOURCE_TOPIC,
    },
};

use super::*;
use crate::{
    config::{MirrorConfig, TOPICS_EXCLUDE},
    record::MirrorConfigEntry,
    test_cluster::{TestCluster, topic},
};

const PLAIN_NAME: &str = "__jobs.dead-letters";

fn create(cluster: &mut TestCluster, topic: CreatableTopic) {
    let result = cluster.create(topic);
    assert_eq!(result.error_code, ErrorCode::None, "{:?}", result.error_message);
}

/// Creates the dead-letter topic as a broker does, and returns its name.
fn create_for(cluster: &mut TestCluster, source: &str) -> String {
    let image = &cluster.image;
    let layers = image.configs().layers(source, &cluster.settings.static_config);
    let new = image.new_dead_letter_topic(image.topics().get(source).unwrap(), &layers).unwrap();

    create(cluster, new);
    cluster.image.dead_letter_topic(source).unwrap().name.to_string()
}

fn config_of(cluster: &TestCluster, name: &str) -> TopicConfig {
    TopicConfig::resolve(&cluster.image.configs().layers(name, &cluster.settings.static_config))
}

#[test]
fn topic_is_as_durable_as_its_source_and_keeps_every_letter() {
    let mut cluster = TestCluster::with_brokers(3);
    for (key, value) in [("log.cleanup.policy", "compact"), ("log.retention.bytes", "1000")] {
        cluster.settings.static_config.insert(key.to_owned(), value.to_owned());
    }
    let configs = [("retention.ms", "1000"), ("min.insync.replicas", "2")];
    create(&mut cluster, topic("jobs", 4, 2, &configs));
    assert!(cluster.image.dead_letter_topic("jobs").is_none());

    assert_eq!(create_for(&mut cluster, "jobs"), PLAIN_NAME);
    let config = config_of(&cluster, PLAIN_NAME);
    assert_eq!(cluster.partition(PLAIN_NAME, 0).replicas.len(), 2);
    assert_eq!(config.retention_bytes, None);
    assert_eq!((config.min_insync_replicas, config.cleanup_policy.compact), (Some(2), false));
}

#[test]
fn topic_grows_to_the_factor_of_its_source() {
    let mut cluster = TestCluster::with_brokers(3);
    create(&mut cluster, topic("jobs", 1, 1, &[]));
    create_for(&mut cluster, "jobs");
    assert!(cluster.image.topics_to_grow().is_empty());

    cluster.reassign("jobs", Some(&[1, 2, 3])).unwrap();
    assert_eq!(cluster.propose_isr("jobs", &[1, 2, 3]).error_code, ErrorCode::None);
    assert_eq!(cluster.image.topics_to_grow().get(PLAIN_NAME), Some(&3));
}

#[test]
fn access_is_that_of_the_source_even_for_the_longest_name() {
    let mut cluster = TestCluster::with_brokers(1);
    let source = "x".repeat(249);
    create(&mut cluster, topic(&source, 1, 1, &[]));
    let name = create_for(&mut cluster, &source);

    let image = &cluster.image;
    assert_eq!(image.dead_letter_access(Read, &name), Some((Read, ResourceType::Topic, &*source)));
    assert_eq!(
        image.dead_letter_access(Write, &name),
        Some((ClusterAction, ResourceType::Cluster, CLUSTER_NAME))
    );
    assert_eq!(image.dead_letter_access(Read, &source), None);
    assert_eq!(
        image.dead_letter_access(Describe, PLAIN_NAME),
        Some((Describe, ResourceType::Topic, "jobs"))
    );
}

#[test]
fn users_topic_with_the_name_gets_no_letters_and_keeps_its_acls() {
    // The second name collides with the first. The third topic claims a source that is not its name's.
    let claim = [(DEAD_LETTER_SOURCE, "other")];
    for (taken, configs) in
        [(PLAIN_NAME, &[][..]), ("__jobs_dead-letters", &[][..]), (PLAIN_NAME, &claim[..])]
    {
        let mut cluster = TestCluster::with_brokers(1);
        create(&mut cluster, topic("jobs", 1, 1, &[]));
        create(&mut cluster, topic(taken, 1, 1, configs));

        let name = create_for(&mut cluster, "jobs");
        assert!(name.starts_with("__jobs.dead-letters-"), "{name}");
        assert_eq!(cluster.image.dead_letter_access(Read, taken), None);
        assert_eq!(cluster.image.dead_letter_source(&name), Some("jobs"));
    }
}

#[test]
fn topic_outlives_its_source_and_serves_the_next_one() {
    let mut cluster = TestCluster::with_brokers(1);
    create(&mut cluster, topic("jobs", 1, 1, &[]));
    create_for(&mut cluster, "jobs");

    let request = DeleteTopicsRequest { topic_names: vec!["jobs".into()], ..Default::default() };
    cluster.decide(|image, context| image.delete_topics(&request, context));
    assert_eq!(cluster.image.dead_letter_source(PLAIN_NAME), Some("jobs"));

    create(&mut cluster, topic("jobs", 1, 1, &[]));
    assert_eq!(cluster.image.dead_letter_topic("jobs").unwrap().name.as_str(), PLAIN_NAME);
}

#[test]
fn replacing_all_configs_cannot_detach_a_topic_from_its_source() {
    let mut cluster = TestCluster::with_brokers(1);
    create(&mut cluster, topic("jobs", 1, 1, &[]));
    create_for(&mut cluster, "jobs");

    let resource = AlterConfigsResource {
        resource_type: RESOURCE_TOPIC,
        resource_name: PLAIN_NAME.to_owned(),
        configs: Vec::new(),
    };
    let request = AlterConfigsRequest { resources: vec![resource], validate_only: false };
    let response = cluster.decide(|image, context| image.alter_configs(&request, context.settings));

    assert_eq!(response.responses[0].error_code, ErrorCode::InvalidConfig);
    assert_eq!(cluster.image.dead_letter_source(PLAIN_NAME), Some("jobs"));
}

#[test]
fn mirror_copies_dead_letters_with_their_source() {
    let is_selected = |key: &str, pattern: &str| {
        let entry = MirrorConfigEntry { name: key.to_owned(), value: Some(pattern.to_owned()) };
        MirrorConfig::resolve(&[entry]).selects_topic(PLAIN_NAME)
    };

    assert!(is_selected("mirror.topics.include", "jobs"));
    assert!(!is_selected("mirror.topics.include", "orders"));
    assert!(is_selected(TOPICS_EXCLUDE, "__.*|orders"));
    assert!(!is_selected(TOPICS_EXCLUDE, "__.*|jobs"));
    assert!(!is_selected(TOPICS_EXCLUDE, "__.*|.*dead-letters"));
}

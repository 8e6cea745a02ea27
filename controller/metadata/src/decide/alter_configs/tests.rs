use super::*;
use crate::{
    config::ConfigDef,
    test_cluster::{TestCluster, brokers},
};

crate::config_keys! {
    /// A stand-in for the broker's key tables.
    BROKER_KEYS;

    /// A cluster-wide dynamic key.
    "log.retention.ms": Long = null, cluster_wide;
    /// A key that affects elections.
    "min.insync.replicas": Int = "1", at_least(1), cluster_wide;
    /// A per-broker dynamic key.
    "listener.name": String = null, per_broker;
    /// A read-only key.
    "node.id": Int = "0";
}

fn broker_key(name: &str) -> Option<&'static ConfigDef> {
    BROKER_KEYS.iter().find(|def| def.name == name)
}

/// Two brokers and topic `t`.
fn cluster() -> TestCluster {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.settings.broker_key = broker_key;
    cluster.create_on("t", &[&[1, 2]]);
    cluster
}

fn resource(kind: i8, name: &str, changes: &[(&str, i8, Option<&str>)]) -> AlterConfigsResource {
    let change = |(name, config_operation, value): &(&str, i8, Option<&str>)| AlterableConfig {
        name: (*name).to_owned(),
        config_operation: *config_operation,
        value: value.map(str::to_owned),
    };
    AlterConfigsResource {
        resource_type: kind,
        resource_name: name.to_owned(),
        configs: changes.iter().map(change).collect(),
    }
}

fn alter(
    cluster: &mut TestCluster,
    resources: Vec<AlterConfigsResource>,
    validate_only: bool,
) -> Vec<(ErrorCode, Option<String>)> {
    let request = IncrementalAlterConfigsRequest { resources, validate_only };
    let response = cluster
        .decide(|image, context| image.incremental_alter_configs(&request, context.settings));
    response.responses.into_iter().map(|r| (r.error_code, r.error_message)).collect()
}

fn set(cluster: &mut TestCluster, kind: i8, name: &str, key: &str, value: &str) {
    let responses = alter(cluster, vec![resource(kind, name, &[(key, SET, Some(value))])], false);
    assert_eq!(responses, [(ErrorCode::None, None)]);
}

fn value(cluster: &TestCluster, key: &str) -> Option<String> {
    cluster.image.configs().get(&ConfigResource::topic("t"), key).map(str::to_owned)
}

#[test]
fn values_are_set_and_deleted() {
    let mut cluster = cluster();
    set(&mut cluster, 2, "t", "retention.ms", "1000");
    assert_eq!(value(&cluster, "retention.ms").as_deref(), Some("1000"));
    alter(&mut cluster, vec![resource(2, "t", &[("retention.ms", DELETE, None)])], false);
    assert_eq!(value(&cluster, "retention.ms"), None);
}

#[test]
fn alter_configs_deletes_omitted_keys() {
    let mut cluster = cluster();
    set(&mut cluster, 2, "t", "retention.ms", "1000");
    set(&mut cluster, 2, "t", "max.message.bytes", "2000");
    let config = |value: Option<&str>| alter_configs::AlterableConfig {
        name: "retention.ms".to_owned(),
        value: value.map(str::to_owned),
    };
    let mut replace = |config, validate_only| {
        let resource = alter_configs::AlterConfigsResource {
            resource_type: 2,
            resource_name: "t".to_owned(),
            configs: vec![config],
        };
        let request = AlterConfigsRequest { resources: vec![resource], validate_only };
        let mut response =
            cluster.decide(|image, context| image.alter_configs(&request, context.settings));
        let error = response.responses.remove(0).error_code;
        (error, value(&cluster, "retention.ms"), value(&cluster, "max.message.bytes"))
    };
    let (old, other) = (Some("1000".to_owned()), Some("2000".to_owned()));
    assert_eq!(
        replace(config(None), false),
        (ErrorCode::InvalidRequest, old.clone(), other.clone())
    );
    assert_eq!(replace(config(Some("5")), true), (ErrorCode::None, old, other));
    assert_eq!(replace(config(Some("5")), false), (ErrorCode::None, Some("5".to_owned()), None));
}

#[test]
fn append_and_subtract_start_from_the_effective_value() {
    let mut cluster = cluster();
    let append = [("cleanup.policy", APPEND, Some("compact"))];
    alter(&mut cluster, vec![resource(2, "t", &append)], false);
    assert_eq!(value(&cluster, "cleanup.policy").as_deref(), Some("delete,compact"));
    let subtract = [("cleanup.policy", SUBTRACT, Some("delete"))];
    alter(&mut cluster, vec![resource(2, "t", &subtract)], false);
    assert_eq!(value(&cluster, "cleanup.policy").as_deref(), Some("compact"));
}

#[test]
fn unchanged_value_writes_no_records() {
    let mut cluster = cluster();
    set(&mut cluster, 2, "t", "retention.ms", "1000");
    let request = IncrementalAlterConfigsRequest {
        resources: vec![resource(2, "t", &[("retention.ms", SET, Some("1000"))])],
        validate_only: false,
    };
    let decision = cluster.image.incremental_alter_configs(&request, &cluster.settings);
    assert_eq!(decision.records, []);
}

#[test]
#[rustfmt::skip]
fn invalid_requests_are_rejected_without_changes() {
    use ErrorCode::{
        BrokerIdNotRegistered, InvalidConfig, InvalidRequest,
        UnknownTopicOrPartition,
    };
    let cases = [
        (resource(2, "x", &[]), UnknownTopicOrPartition, "The topic 'x' does not exist."),
        (resource(2, "", &[]), InvalidRequest, "Default topic resources are not allowed."),
        (resource(4, "one", &[]), InvalidRequest,
            "Unable to parse broker name 'one' as a base 10 number."),
        (resource(4, "9", &[]), BrokerIdNotRegistered, "No broker with id 9 found."),
        (resource(3, "x", &[]), InvalidRequest, "Unsupported config resource type 3."),
        (resource(2, "t", &[("retention.ms", SET, Some("1")), ("retention.ms", DELETE, None)]),
            InvalidRequest, "Error due to duplicate config keys"),
        (resource(2, "t", &[("retention.ms", SET, None)]),
            InvalidRequest, "Null value not supported for : retention.ms"),
        (resource(2, "t", &[("retention.ms", APPEND, Some("1"))]),
            InvalidConfig, "Can't APPEND to key retention.ms because its type is not LIST."),
        (resource(2, "t", &[("retention.ms", 7, Some("1"))]),
            InvalidRequest, "Unknown operation type 7 for config retention.ms."),
        (resource(2, "t", &[("segment.bytes", SET, Some("1048576")), ("x", SET, Some("1"))]),
            InvalidConfig, "Unknown topic config name: x"),
        (resource(4, "", &[("", SET, Some("1"))]), InvalidConfig,
            "A config name must have 1 to 1024 bytes."),
        (resource(4, "1", &[("node.id", SET, Some("1"))]), InvalidConfig,
            "Cannot update these configs dynamically: Set(node.id)"),
        (resource(4, "", &[("listener.name", SET, Some("x"))]), InvalidConfig,
            "Cannot update these configs at default cluster level: Set(listener.name)"),
        (resource(4, "1", &[("min.insync.replicas", SET, Some("2"))]), InvalidConfig,
            "Broker-level min.insync.replicas cannot be altered while ELR is enabled."),
        (resource(4, "", &[("min.insync.replicas", SET, Some("0"))]), InvalidConfig,
            "Invalid value 0 for configuration min.insync.replicas: Value must be at least 1"),
    ];
    for (requested, error, message) in cases {
        let mut cluster = cluster();
        let before = cluster.image.clone();
        assert_eq!(alter(&mut cluster, vec![requested], false), [(error, Some(message.to_owned()))]);
        assert_eq!(cluster.image, before);
    }
}

#[test]
fn duplicate_resource_gets_one_error() {
    let twice = vec![resource(2, "t", &[]), resource(2, "t", &[])];
    let responses = alter(&mut cluster(), twice, false);
    let message = "Each resource must appear at most once.".to_owned();
    assert_eq!(responses, [(ErrorCode::InvalidRequest, Some(message))]);
}

#[test]
fn append_beyond_the_size_limit_is_rejected() {
    let mut cluster = cluster();
    let key = "leader.replication.throttled.replicas";
    let some = |from: u32| {
        let pairs: Vec<_> = (from..from + 2_500).map(|number| format!("{number}:1")).collect();
        pairs.join(",")
    };
    let (first, more) = (some(10_000), some(20_000));
    set(&mut cluster, 2, "t", key, &first);
    let requested = resource(2, "t", &[(key, APPEND, Some(&more))]);
    let responses = alter(&mut cluster, vec![requested], false);
    assert_eq!(responses[0].0, ErrorCode::InvalidConfig);
    let topic = ConfigResource::topic("t");
    assert_eq!(cluster.image.configs().get(&topic, key), Some(&*first));
}

#[test]
fn validate_only_changes_nothing() {
    let mut cluster = cluster();
    let before = cluster.image.clone();
    let requested = resource(2, "t", &[("min.insync.replicas", SET, Some("2"))]);
    assert_eq!(alter(&mut cluster, vec![requested], true), [(ErrorCode::None, None)]);
    assert_eq!(cluster.image, before);
}

#[test]
fn cluster_default_and_per_broker_values_are_separate() {
    let mut cluster = cluster();
    set(&mut cluster, 4, "", "log.retention.ms", "1");
    set(&mut cluster, 4, "1", "log.retention.ms", "2");
    let configs = cluster.image.configs();
    assert_eq!(configs.get(&ConfigResource::every_broker(), "log.retention.ms"), Some("1"));
    assert_eq!(configs.get(&ConfigResource::broker(BrokerId(1)), "log.retention.ms"), Some("2"));
}

#[test]
fn cluster_min_isr_is_initialized_once_and_cannot_be_removed_below_level_8() {
    let mut cluster = cluster();
    cluster.set_level(7);
    let mut settings = cluster.settings.clone();
    settings.static_config.insert(MIN_INSYNC_REPLICAS.to_owned(), "2".to_owned());
    let record = cluster.image.init_cluster_min_insync_replicas(&settings);
    cluster.image.replay(&record.expect("no cluster default is set yet"));
    let cluster_default = ConfigResource::every_broker();
    assert_eq!(cluster.image.configs().get(&cluster_default, MIN_INSYNC_REPLICAS), Some("2"));
    assert_eq!(cluster.image.init_cluster_min_insync_replicas(&cluster.settings), None);

    let removal = resource(4, "", &[(MIN_INSYNC_REPLICAS, DELETE, None)]);
    let message = "Cluster-level min.insync.replicas cannot be removed while ELR is enabled.";
    let refused = [(ErrorCode::InvalidConfig, Some(message.to_owned()))];
    assert_eq!(alter(&mut cluster, vec![removal.clone()], false), refused);

    cluster.set_level(8);
    assert_eq!(cluster.image.configs().get(&cluster_default, MIN_INSYNC_REPLICAS), Some("2"));
    assert_eq!(alter(&mut cluster, vec![removal], false), [(ErrorCode::None, None)]);
}

#[test]
fn lowering_min_isr_clears_the_elr() {
    for (kind, name) in [(2, "t"), (4, "")] {
        let mut cluster = cluster();
        set(&mut cluster, kind, name, "min.insync.replicas", "2");
        cluster.fence(2);
        assert_eq!(cluster.partition("t", 0).elr, brokers(&[2]));
        set(&mut cluster, kind, name, "min.insync.replicas", "1");
        assert_eq!(cluster.partition("t", 0).elr, brokers(&[]));
        cluster.check();
    }
}

#[test]
fn enabling_unclean_election_elects_a_leader() {
    let mut cluster = cluster();
    cluster.fence(2);
    cluster.fence(1);
    cluster.unfence(2);
    assert_eq!(cluster.partition("t", 0).leader, None);
    set(&mut cluster, 2, "t", "unclean.leader.election.enable", "true");
    assert_eq!(cluster.partition("t", 0).leader, Some(BrokerId(2)));
    cluster.check();
}

#[test]
fn unknown_broker_keys_are_stored_up_to_a_limit() {
    let mut cluster = cluster();
    for number in 0..UNKNOWN_KEYS_MAX {
        set(&mut cluster, 4, "1", &format!("acme.{number}"), "500");
    }
    let broker = ConfigResource::broker(BrokerId(1));
    assert_eq!(cluster.image.configs().get(&broker, "acme.0"), Some("500"));
    let long = "x".repeat(VALUE_BYTES_MAX + 1);
    for (key, value, limit) in [("acme.more", "1", "256"), ("acme.0", long.as_str(), "32767")] {
        let request = vec![resource(4, "1", &[(key, SET, Some(value))])];
        let (error, message) = alter(&mut cluster, request, false).remove(0);
        assert_eq!(error, ErrorCode::InvalidConfig);
        assert!(message.unwrap().contains(limit));
    }
}

#[test]
fn unknown_stored_topic_key_does_not_block_other_changes() {
    let mut cluster = cluster();
    let record = ConfigRecord {
        resource_type: 2,
        resource_name: "t".to_owned(),
        name: "future.key".to_owned(),
        value: Some("1".to_owned()),
    };
    cluster.decide(|_, _| Decision { records: vec![record.into()], response: () });
    set(&mut cluster, 2, "t", "retention.ms", "5");
    assert_eq!(cluster.image.configs().get(&ConfigResource::topic("t"), "future.key"), Some("1"));
}

const SESSION: &str = "consumer.session.timeout.ms";

fn error_of(cluster: &mut TestCluster, kind: i8, name: &str, key: &str, value: &str) -> ErrorCode {
    alter(cluster, vec![resource(kind, name, &[(key, SET, Some(value))])], false)[0].0
}

#[test]
fn groups_and_subscriptions_are_validated() {
    use ErrorCode::{InvalidConfig, InvalidRequest};
    let mut cluster = cluster();
    let long = "g".repeat(1025);
    for (kind, name, key, value, expected) in [
        (32, "", SESSION, "50000", InvalidRequest),
        (32, &long, SESSION, "50000", InvalidRequest),
        (32, "g", SESSION, "1000", InvalidConfig),
        (32, "g", "streams.num.standby.replicas", "3", InvalidConfig),
        (16, "", "metrics", "*", InvalidRequest),
        (16, "s", "colour", "red", InvalidRequest),
        (16, "s", "interval.ms", "99", InvalidRequest),
        (16, "s", "interval.ms", "soon", InvalidConfig),
        (16, "s", "match", "client_id=(", InvalidConfig),
    ] {
        assert_eq!(error_of(&mut cluster, kind, name, key, value), expected, "{key}={value}");
    }
    set(&mut cluster, 32, "g", SESSION, "50000");
    set(&mut cluster, 16, "s", "metrics", "a.");
    alter(&mut cluster, vec![resource(16, "s", &[("metrics", APPEND, Some("b."))])], false);
    let stored: Vec<_> = cluster.image.configs().of_type(ResourceType::ClientMetrics).collect();
    assert_eq!((stored.len(), stored[0].1["metrics"].as_str()), (1, "a.,b."));
}

#[test]
fn subscription_limit_counts_those_of_the_same_request() {
    let mut cluster = cluster();
    let all = |number: usize| resource(16, &number.to_string(), &[("metrics", SET, Some("*"))]);
    let results = alter(&mut cluster, (0..101).map(all).collect(), false);
    assert_eq!((results[99].0, results[100].0), (ErrorCode::None, ErrorCode::PolicyViolation));
    set(&mut cluster, 16, "0", "interval.ms", "100");
}

#[test]
fn limits_that_lock_everyone_out_or_stop_compaction_are_refused() {
    let mut cluster = cluster();
    let (per_ip, overrides) = ("max.connections.per.ip", "max.connections.per.ip.overrides");
    for (key, value) in [
        ("max.connections", "0"),
        ("listener.name.internal.max.connections", "0"),
        (per_ip, "0"),
        (overrides, "no-limit"),
        ("log.cleaner.threads", "0"),
        ("log.cleaner.threads", "257"),
        ("log.cleaner.dedupe.buffer.size", "-1"),
        ("log.cleaner.io.max.bytes.per.second", "NaN"),
    ] {
        assert_eq!(error_of(&mut cluster, 4, "1", key, value), ErrorCode::InvalidConfig, "{key}");
    }
    set(&mut cluster, 4, "", overrides, "10.0.0.1:5");
    set(&mut cluster, 4, "1", per_ip, "0");
    assert_eq!(error_of(&mut cluster, 4, "1", overrides, "10.0.0.1:0"), ErrorCode::InvalidConfig);
}

//! An administrator's actions on a mirror.

use protocol::ErrorCode::{
    DuplicateResource, InvalidConfig, InvalidRequest, InvalidUpdateVersion, PolicyViolation,
    ResourceNotFound, TopicDeletionDisabled,
};

use super::*;
use crate::{
    MetadataRecord, SCHEMAS_TOPIC, config::DELETED_TOPIC_RETENTION_MS, generation::NewGeneration,
    record::QuorumGeneration, test_cluster::CLUSTER_ID,
};

#[test]
fn creation_needs_a_free_name_and_another_cluster() {
    let mut cluster = TestCluster::with_brokers(1);
    let from = |id: Option<&str>| ManageMirrorRequest {
        source_cluster_id: id.map(str::to_owned),
        ..creation(&[])
    };
    cluster.refuse(&from(None), InvalidRequest, "Send it to a broker");
    cluster.refuse(&from(Some("")), InvalidConfig, "cluster id");
    cluster.refuse(&from(Some(CLUSTER_ID)), InvalidConfig, "a loop");
    let named = |name: &str| ManageMirrorRequest { name: name.to_owned(), ..creation(&[]) };
    for name in ["", "..", "a/b", &"x".repeat(101)] {
        cluster.refuse(&named(name), InvalidRequest, "name must have");
    }
    let (checked, _) = cluster.manage(&ManageMirrorRequest { validate_only: true, ..named("m") });
    assert_eq!(checked, ManageMirrorResponse::default());
    cluster.refuse(&action(PAUSE, None), ResourceNotFound, "does not exist");
    assert_eq!(cluster.succeed(&named("m")), ["mirror-created m: from cluster source"]);
    cluster.refuse(&named("m"), DuplicateResource, "already exists");
    cluster.refuse(&action(10, None), InvalidRequest, "Unknown action");
    cluster.refuse(&action(DELETE_WITH_TOPICS, Some("a")), InvalidRequest, "takes a pattern");
    (1..64).for_each(|number| drop(cluster.succeed(&named(&number.to_string()))));
    cluster.refuse(&named("more"), PolicyViolation, "at most 64");
}

#[test]
fn invalid_configs_are_refused_without_their_secrets() {
    let mut cluster = TestCluster::with_brokers(1);
    let (long, huge) = ("a".repeat(20_000), "a".repeat(600_000));
    for (key, value, words) in [
        ("password", SECRET, "Unknown mirror config name: password"),
        ("sasl.password=hunter2", "", "config key must have"),
        ("sasl.password", SECRET, "Duplicate config key"),
        ("ssl.keystore.key", &huge, "at most 200 config keys"),
        ("ssl.keystore.location", SECRET, "read no file"),
        ("https.ca.location", SECRET, "read no file"),
        ("sasl.oauthbearer.token.endpoint.url", " file:hunter2", "read no file"),
        ("sasl.jaas.config", "M required ssl.truststore.location=hunter2;", "read no file"),
        ("sasl.jaas.config", r#"M required "ssl.keystore.\location"=hunter2;"#, "read no file"),
        ("sasl.jaas.config", r#"M required "ssl.keystore.\154ocation"=hunter2;"#, "read no file"),
        ("mirror.topics.include", "a)|(b", "not a valid regular expression"),
        ("mirror.groups.exclude", &long, "at most 16384 bytes"),
        ("mirror.replication.factor", "0", "at least 1, or -1"),
        ("mirror.throttle.bytes.per.second", "0", "at least 1, or -1"),
        ("mirror.offsets.interval.ms", "soon", "Not a number"),
        ("mirror.topic.config.retention", "1", "Unknown topic config name: retention"),
        ("mirror.topic.config.retention.ms", "-2", "at least -1"),
        ("mirror.topic.config.remote.storage.enable", "true", "Tiered Storage"),
    ] {
        cluster.refuse(&creation(&[(key, value)]), InvalidConfig, words);
    }
    for (servers, words) in [("null", "missing"), ("a", "HOST:PORT"), ("u:hunter2@a:1", "HOST")] {
        let configs = entries(&[("bootstrap.servers", servers)]);
        cluster.refuse(&ManageMirrorRequest { configs, ..creation(&[]) }, InvalidConfig, words);
    }
    cluster.succeed(&creation(&[("sasl.jaas.config", r#"M required password="a\\1\"b";"#)]));
}

#[test]
fn config_selects_whole_names_and_never_internal_topics() {
    let mut cluster = TestCluster::with_brokers(1);
    cluster.succeed(&creation(&[
        ("mirror.topics.include", "a|b.*|__.*"),
        ("mirror.topics.exclude", "bad"),
        ("mirror.groups.exclude", "temp-.*"),
        ("mirror.topic.properties.exclude", "segment.*"),
        ("mirror.topic.config.flush.ms", "5"),
        ("mirror.throttle.bytes.per.second", "9"),
    ]));
    let config = cluster.mirror().config();
    let topics = ["a", "bad2", "__own", "aa", "bad", "__consumer_offsets"];
    assert_eq!(topics.map(|it| config.selects_topic(it)), [true, true, true, false, false, false]);
    assert_eq!(["", "größe", "temp-1"].map(|it| config.selects_group(it)), [true, true, false]);
    let keys = ["retention.ms", "segment.ms", "min.insync.replicas", "remote.storage.enable", "x"];
    assert_eq!(keys.map(|key| config.copies_config(key)), [true, false, false, false, false]);
    assert_eq!(config.security, [("sasl.password".to_owned(), SECRET.to_owned())]);
    assert_eq!((&*config.topic_configs["flush.ms"], config.bytes_per_second_max), ("5", Some(9)));
    assert_eq!((config.replication_factor, config.quiet_period.as_secs()), (None, 5));
}

#[test]
fn credentials_are_only_in_snapshots() {
    let cluster = mirroring(&["a"]);
    let (image, mirror) = (&cluster.image, cluster.mirror());
    let public = entries(&[("bootstrap.servers", "source:9092"), ("sasl.password", "null")]);
    assert_eq!(mirror.public_configs(), public);
    let has_secret = |records: &[_]| {
        let bytes = RecordBatch::pack(records, image.metadata_version()).records.concat();
        String::from_utf8_lossy(&bytes).contains(SECRET)
    };
    assert!(has_secret(&image.to_records()));
    assert!(!has_secret(&image.redacted_cluster_records(|_| None)));
    let debug = format!("{image:?} {:?} {:?}", image.to_records(), mirror.config());
    assert!(debug.contains("sasl.password") && !debug.contains(SECRET));
}

#[test]
fn change_of_a_connection_key_replaces_them_all() {
    let mut cluster = mirroring(&[]);
    let alter = |configs: &[(&str, &str)], id: Option<&str>| ManageMirrorRequest {
        configs: entries(configs),
        source_cluster_id: id.map(str::to_owned),
        ..action(ALTER, None)
    };
    let (quiet, address) = (("mirror.promote.quiet.ms", "1"), ("bootstrap.servers", "new:1"));
    assert_eq!(cluster.succeed(&alter(&[quiet], None)), [format!("mirror-altered m: {}", quiet.0)]);
    assert!(cluster.succeed(&alter(&[quiet], None)).is_empty());
    assert_eq!((cluster.mirror().epoch, cluster.mirror().config().security.len()), (1, 1));
    let missing = "bootstrap.servers is missing";
    cluster.refuse(&alter(&[("sasl.password", "null")], Some("source")), InvalidConfig, missing);
    cluster.refuse(&alter(&[("mirror.typo", "null")], None), InvalidConfig, "Unknown");
    cluster.refuse(&alter(&[address], None), InvalidRequest, "cluster id");
    cluster.refuse(&alter(&[address], Some("other")), InvalidConfig, "has the id other");
    let events = cluster.succeed(&alter(&[address], Some("source")));
    assert_eq!(events, ["mirror-altered m: bootstrap.servers, sasl.password"]);
    assert_eq!(cluster.mirror().configs, entries(&[address, quiet]));
    cluster.succeed(&alter(&[(quiet.0, "null")], None));
    assert_eq!(cluster.mirror().configs, entries(&[address]));
}

#[test]
fn promotion_excludes_a_pause_and_another_promotion() {
    let mut cluster = mirroring(&["a", "b"]);
    assert_eq!(cluster.succeed(&action(PAUSE, None)), ["mirror-paused m"]);
    assert!(cluster.succeed(&action(PAUSE, None)).is_empty());
    cluster.refuse(&action(PROMOTE, None), InvalidRequest, "Resume it first");
    assert_eq!(cluster.succeed(&action(RESUME, None)), ["mirror-resumed m"]);
    cluster.refuse(&action(PROMOTE, Some("c")), InvalidRequest, "No topic");
    cluster.refuse(&action(PROMOTE, Some("(")), InvalidRequest, "Invalid pattern");
    cluster.refuse(&action(CANCEL_PROMOTION, None), InvalidRequest, "no promotion");
    let promote = action(PROMOTE, Some("a"));
    assert_eq!(cluster.succeed(&promote), ["mirror-promotion-started m: some topics"]);
    let (again, events) = cluster.manage(&promote);
    assert_eq!((again.topics, events.len()), (vec!["a".into()], 0));
    cluster.refuse(&action(PROMOTE, None), InvalidRequest, "is promoting");
    cluster.refuse(&action(PAUSE, None), InvalidRequest, "is promoting");
    let events = cluster.succeed(&action(CANCEL_PROMOTION, None));
    assert_eq!(events, ["mirror-promotion-cancelled m: some topics"]);
    assert_eq!(cluster.complete(&[("a", 2)]), InvalidUpdateVersion);
    assert!(!cluster.mirror_topic("a").is_stopped);
}

#[test]
fn promotion_completes_only_for_exactly_its_partitions() {
    let mut cluster = mirroring(&["a1", "a2", "b"]);
    cluster.succeed(&action(PROMOTE, Some("a.")));
    let all = [("a1", 2), ("a2", 2), ("b", 2)];
    for checked in [&all[..1], &all, &[("a1", 2), ("a2", 1)]] {
        assert_eq!(cluster.complete(checked), InvalidUpdateVersion);
    }
    let before = cluster.image.clone();
    assert_eq!(cluster.complete(&all[..2]), ErrorCode::None);
    let event = before.mirror_event(&cluster.mirror().clone().into()).unwrap();
    assert_eq!(event.kind, "mirror-promoted");
    assert_eq!(all.map(|(name, _)| cluster.mirror_topic(name).is_stopped), [true, true, false]);
    assert_eq!(cluster.mirror().promotion, None);
    for retry in [action(PROMOTE, Some("a.")), action(FAIL_OVER, Some("a1"))] {
        assert!(cluster.succeed(&retry).is_empty());
    }
    cluster.delete_topic("a1");
    let sources = ["a1", "a2", "a3", "c"].map(|name| source(name, 3, 0));
    assert_eq!(cluster.copy(sources.into()), [InvalidRequest; 3]);
    assert_eq!(cluster.image.topics().get("a2").unwrap().partition_count(), 2);
    assert!(!cluster.mirror_topic("c").is_stopped);
}

#[test]
fn failover_ends_a_promotion_without_topics_and_at_last_the_mirror() {
    let mut cluster = mirroring(&["a", "b", "c"]);
    cluster.succeed(&action(PROMOTE, Some("a|b")));
    let dry_run = ManageMirrorRequest { validate_only: true, ..action(FAIL_OVER, None) };
    assert_eq!(cluster.manage(&dry_run).0.topics, ["a".into(), "b".into(), "c".into()]);
    let failed_over = "mirror-failed-over m: some topics";
    assert_eq!(cluster.succeed(&action(FAIL_OVER, Some("a"))), [failed_over]);
    let events = cluster.succeed(&action(FAIL_OVER, Some("a|b")));
    assert_eq!(events, ["mirror-promotion-cancelled m: some topics", failed_over]);
    cluster.succeed(&action(PAUSE, None));
    assert_eq!(cluster.succeed(&action(FAIL_OVER, None)), ["mirror-failed-over m: all topics"]);
    assert!(cluster.mirror().is_stopped() && cluster.mirror_topic("c").is_stopped);
    for retry in [FAIL_OVER, PROMOTE] {
        assert!(cluster.succeed(&action(retry, None)).is_empty());
    }
    for other in [ALTER, PAUSE, RESUME, CANCEL_PROMOTION] {
        cluster.refuse(&action(other, None), InvalidRequest, "can only be deleted");
    }
    assert_eq!(cluster.update(&cluster.update_of("m")).error_code, InvalidUpdateVersion);
}

#[test]
fn whole_mirror_can_be_stopped_beyond_the_limit_of_patterns() {
    let mut cluster = mirroring(&["a"]);
    let stopped_topics = vec!["b".to_owned(); 1000];
    cluster.commit(vec![MirrorRecord { stopped_topics, ..cluster.mirror().clone() }.into()]);
    cluster.refuse(&action(FAIL_OVER, Some("a")), PolicyViolation, "without a pattern");
    cluster.succeed(&action(FAIL_OVER, None));
    assert!(cluster.mirror_topic("a").is_stopped);
}

#[test]
fn deletion_leaves_stopped_topics() {
    let mut cluster = mirroring(&["a"]);
    cluster.enable_tiering();
    let configs = entries(&[("remote.storage.enable", "true")]);
    assert_eq!(cluster.copy(vec![SourceTopic { configs, ..source("b", 1, 0) }]), []);
    cluster.succeed(&action(FAIL_OVER, Some("a")));
    cluster.refuse(&action(DELETE, None), InvalidRequest, "1 read-only topic(s), such as 'b'");
    cluster.settings.static_config.insert("delete.topic.enable".into(), "false".into());
    cluster.refuse(&action(DELETE_WITH_TOPICS, None), TopicDeletionDisabled, "disabled");
    cluster.settings.static_config.remove("delete.topic.enable");
    assert_eq!(cluster.succeed(&action(DELETE_WITH_TOPICS, None)), ["mirror-deleted m"]);
    assert!(cluster.image.mirrors().is_empty() && cluster.mirror_topic("a").is_stopped);
    assert_eq!(cluster.image.topics().len(), 1);
    assert_eq!(cluster.image.remote_logs().all_trashed().count(), 1);
}

#[test]
fn disaster_recovery_pauses_the_mirror_and_ends_its_promotion() {
    let mut cluster = mirroring(&["a"]);
    cluster.succeed(&action(PROMOTE, None));
    let (topic, epoch) = (cluster.mirror_topic("a").clone(), cluster.mirror().epoch);
    let generation = QuorumGeneration { number: 1, id: Uuid([9; 16]) };
    let new = NewGeneration { generation, ..NewGeneration::default() };
    cluster.image = cluster.image.start_generation(&new).unwrap();
    cluster.check_mirrors();
    assert!(cluster.mirror().is_paused && cluster.mirror().epoch > epoch + 1000);
    assert_eq!(*cluster.mirror_topic("a"), topic);
}

#[test]
fn own_schemas_topic_is_replaced_only_for_a_mirror_that_will_copy_it() {
    let mut cluster = mirroring(&["a"]);
    let own = cluster.create_on(SCHEMAS_TOPIC, &[&[1]]);
    let replace = action(REPLACE_SCHEMAS, None);
    let exclude = |pattern| ManageMirrorRequest {
        configs: entries(&[("mirror.topics.exclude", pattern)]),
        ..action(ALTER, None)
    };
    cluster.succeed(&exclude(SCHEMAS_TOPIC));
    cluster.refuse(&replace, InvalidRequest, "leaves out _schemas");
    cluster.succeed(&exclude("null"));

    cluster.settings.static_config.insert(DELETED_TOPIC_RETENTION_MS.into(), "0".into());
    cluster.refuse(&replace, InvalidRequest, "would be erased at once");
    cluster.settings.static_config.remove(DELETED_TOPIC_RETENTION_MS);

    assert_eq!(cluster.manage(&replace).0.topics, [SCHEMAS_TOPIC.into()]);
    assert!(cluster.image.deleted_topics().is_restorable(own));
    assert_eq!(cluster.copy(vec![source(SCHEMAS_TOPIC, 1, 0)]), []);

    // A retry leaves the copy alone.
    cluster.succeed(&replace);
    assert!(!cluster.mirror_topic(SCHEMAS_TOPIC).is_stopped);

    let name = "other".to_owned();
    cluster.succeed(&ManageMirrorRequest { name: name.clone(), ..creation(&[]) });
    let by_other = ManageMirrorRequest { name, ..replace.clone() };
    cluster.refuse(&by_other, InvalidRequest, "Mirror 'm' already copies");

    cluster.succeed(&action(FAIL_OVER, Some(SCHEMAS_TOPIC)));
    cluster.refuse(&replace, InvalidRequest, "has ended the copying");
}

#[test]
fn takeover_leaves_the_producer_ids_that_an_earlier_release_counted() {
    let counted = protocol::ProducerId(0);
    let mut cluster = mirroring(&["a"]);
    assert!(cluster.image.has_left_producer_id(counted));

    // The same mirror, as an earlier release created it.
    let records = cluster.image.to_records();
    cluster.image = ClusterImage::default();
    for record in records.iter().filter(|it| !matches!(it, MetadataRecord::ProducerIds(_))) {
        cluster.image.replay(record);
    }
    assert!(!cluster.image.has_left_producer_id(counted) && cluster.image.takeovers().is_empty());

    cluster.succeed(&action(FAIL_OVER, None));

    assert!(cluster.image.has_left_producer_id(counted));
    assert_eq!(Vec::from_iter(cluster.image.takeovers()), [cluster.mirror().id]);
}

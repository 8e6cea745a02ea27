use std::sync::Arc;

use protocol::{
    BrokerEpoch, LeaderEpoch, ProducerId, Uuid,
    api::{
        alter_configs::{self, AlterConfigsRequest},
        create_topics::{CreatableTopic, CreateTopicsRequest, RestoreSource},
        delete_topics::DeleteTopicsRequest,
        incremental_alter_configs::{
            AlterConfigsResource, AlterableConfig, DELETE, IncrementalAlterConfigsRequest, SET,
        },
        manage_trash::{ManageTrashRequest, PURGE, UNDELETE},
        report_manifests::{ManifestReport, ReportManifestsRequest},
    },
};

use super::*;
use crate::{
    LeaderRecoveryState,
    config::DELETED_TOPIC_RETENTION_MS,
    record::RecoveryRecord,
    test_cluster::{CLUSTER_ID, TestCluster, assigned, brokers, restored},
};

const ENABLE: &str = "remote.storage.enable=true";
const DISABLE: &str = "remote.storage.enable=false remote.log.delete.on.disable=true";
const TOPIC: i8 = 2;
const BROKER: i8 = 4;

/// Prefixes of another cluster.
const OLD: &str = "old/yMjIyMjIyMjIyMjIyMjIyA";
const OLDER: &str = "older/yMjIyMjIyMjIyMjIyMjIyA.3";

fn cluster() -> TestCluster {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.enable_tiering();
    // The tests of the trash cover the wait before a purge.
    cluster.settings.static_config.insert(DELETED_TOPIC_RETENTION_MS.into(), "0".into());
    cluster
}

fn pairs(text: &str) -> Vec<(&str, &str)> {
    text.split_whitespace().filter_map(|word| word.split_once('=')).collect()
}

fn create(cluster: &mut TestCluster, name: &str, configs: &str) -> TopicId {
    cluster.create_with(name, &[&[1, 2]], &pairs(configs))
}

fn creation_error(cluster: &mut TestCluster, topic: CreatableTopic) -> (ErrorCode, String) {
    let before = cluster.image.clone();
    let result = cluster.create(topic);
    assert_eq!(cluster.image, before);
    (result.error_code, result.error_message.unwrap())
}

fn restore(cluster: &mut TestCluster, name: &str, source: &str, owned: &[&str]) -> TopicId {
    let result = cluster.create(restored(name, source, owned));
    assert_eq!(result.error_message, None);
    result.topic_id
}

/// One request that sets each `KEY=VALUE`, and deletes each `KEY=-`. Returns the error messages.
fn alter_all(cluster: &mut TestCluster, resources: &[(i8, &str, &str)]) -> Vec<Option<String>> {
    let change = |(name, value): (&str, &str)| AlterableConfig {
        name: name.to_owned(),
        config_operation: if value == "-" { DELETE } else { SET },
        value: Some(value.to_owned()),
    };
    let resource = |&(resource_type, name, changes): &(i8, &str, &str)| AlterConfigsResource {
        resource_type,
        resource_name: name.to_owned(),
        configs: pairs(changes).into_iter().map(change).collect(),
    };
    let resources = resources.iter().map(resource).collect();
    let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
    let response = cluster
        .decide(|image, context| image.incremental_alter_configs(&request, context.settings));
    for result in &response.responses {
        assert!(matches!(result.error_code, ErrorCode::None | ErrorCode::InvalidConfig));
    }
    response.responses.into_iter().map(|result| result.error_message).collect()
}

#[track_caller]
fn alter(cluster: &mut TestCluster, kind: i8, name: &str, changes: &str) {
    assert_eq!(alter_all(cluster, &[(kind, name, changes)]), [None]);
}

#[track_caller]
fn assert_refused(cluster: &mut TestCluster, resource: (i8, &str, &str), part: &str) {
    let before = cluster.image.clone();
    let message = alter_all(cluster, &[resource]).remove(0).expect("a refusal");
    assert!(message.contains(part), "{message}");
    assert_eq!(cluster.image, before);
}

fn delete(cluster: &mut TestCluster, name: &str) {
    let request = DeleteTopicsRequest { topic_names: vec![name.into()], ..Default::default() };
    let response = cluster.decide(|image, context| image.delete_topics(&request, context));
    assert_eq!(response.responses[0].error_code, ErrorCode::None);
}

fn report(cluster: &mut TestCluster, topic_id: TopicId, generation: i32) {
    let purged = vec![PurgedRemoteLog { topic_id, generation }; 2];
    cluster.heartbeat(1, |request| request.purged_remote_logs = purged);
}

/// The generation and state of each remote log. Also checks that a snapshot has them.
fn logs(cluster: &TestCluster) -> Vec<(i32, RemoteLogState)> {
    let mut rebuilt = ClusterImage::default();
    cluster.image.to_records().iter().for_each(|record| rebuilt.replay(record));
    assert_eq!(rebuilt, cluster.image);
    cluster.image.remote_logs().iter().map(|log| (log.generation, log.state)).collect()
}

/// The prefixes of each purge that is due, and whether it is whole.
fn purges(cluster: &TestCluster) -> Vec<(Vec<String>, bool)> {
    let purges = cluster.image.remote_log_purges(CLUSTER_ID).into_iter();
    purges.map(|purge| (purge.prefixes, purge.is_whole)).collect()
}

fn prefix(topic_id: TopicId) -> String {
    format!("{CLUSTER_ID}/{topic_id}")
}

#[test]
fn creation_and_enabling_start_a_remote_log() {
    let mut cluster = cluster();
    let (born, plain) = (create(&mut cluster, "born", ENABLE), create(&mut cluster, "plain", ""));
    let active = |cluster: &TestCluster, id| {
        cluster.image.remote_logs().active(id).map(|log| (log.generation, log.is_since_creation))
    };
    assert_eq!((active(&cluster, born), active(&cluster, plain)), (Some((0, true)), None));

    let before = cluster.image.clone();
    alter(&mut cluster, TOPIC, "born", "retention.ms=5");
    assert!(Arc::ptr_eq(before.remote_logs(), cluster.image.remote_logs()));
    alter(&mut cluster, TOPIC, "plain", "remote.storage.enable=TRUE");
    assert_eq!(active(&cluster, plain), Some((0, false)));
    assert_eq!(before.delta(&cluster.image).remote_logs, BTreeSet::from([plain]));
    assert_eq!(cluster.image.delta(&before).remote_logs, BTreeSet::from([plain]));
}

#[test]
fn tiering_needs_the_system_and_a_user_topic() {
    let mut cluster = TestCluster::with_brokers(2);
    create(&mut cluster, "t", "local.retention.ms=5");
    let reason = "disabled in the broker";
    assert_refused(&mut cluster, (TOPIC, "t", ENABLE), reason);
    let (code, message) = creation_error(&mut cluster, assigned("new", &[&[1]], &pairs(ENABLE)));
    assert!(code == ErrorCode::InvalidConfig && message.contains(reason), "{message}");

    cluster.enable_tiering();
    create(&mut cluster, "__share_group_state", "");
    assert_refused(&mut cluster, (TOPIC, "__share_group_state", ENABLE), "internal topic");
}

#[test]
fn disabling_needs_consent_to_the_deletion() {
    let mut cluster = cluster();
    create(&mut cluster, "t", ENABLE);
    for change in ["remote.storage.enable=false", "remote.storage.enable=-"] {
        assert_refused(&mut cluster, (TOPIC, "t", change), "without deleting remote data");
    }
    let resource = alter_configs::AlterConfigsResource {
        resource_type: TOPIC,
        resource_name: "t".to_owned(),
        configs: Vec::new(),
    };
    let request = AlterConfigsRequest { resources: vec![resource], validate_only: false };
    let response = cluster.decide(|image, context| image.alter_configs(&request, context.settings));
    assert_eq!(response.responses[0].error_code, ErrorCode::InvalidConfig);

    alter(&mut cluster, TOPIC, "t", DISABLE);
    assert_eq!(logs(&cluster), [(0, RemoteLogState::Deleting)]);
}

#[test]
fn generation_is_never_used_twice() {
    use RemoteLogState::{Active, Deleted, Deleting};
    let mut cluster = cluster();
    let id = create(&mut cluster, "t", ENABLE);
    for change in [DISABLE, ENABLE, DISABLE] {
        alter(&mut cluster, TOPIC, "t", change);
    }
    let expected = [(vec![prefix(id)], true), (vec![format!("{}.1", prefix(id))], true)];
    assert_eq!(purges(&cluster), expected);
    report(&mut cluster, id, 1);
    assert_eq!(logs(&cluster), [(0, Deleting), (1, Deleted)]);
    report(&mut cluster, id, 0);
    assert_eq!(logs(&cluster), [(1, Deleted)]);
    alter(&mut cluster, TOPIC, "t", ENABLE);
    assert_eq!(logs(&cluster), [(2, Active)]);

    alter(&mut cluster, TOPIC, "t", DISABLE);
    report(&mut cluster, id, 2);
    delete(&mut cluster, "t");
    assert_eq!(logs(&cluster), []);
}

#[test]
fn deleted_topic_keeps_its_remote_log_until_the_purge_is_reported() {
    let mut cluster = cluster();
    let id = create(&mut cluster, "t", ENABLE);
    report(&mut cluster, id, 0);
    assert_eq!((logs(&cluster), purges(&cluster)), (vec![(0, RemoteLogState::Active)], vec![]));
    delete(&mut cluster, "t");
    report(&mut cluster, id, 1);
    cluster.heartbeat(1, |request| {
        request.broker_epoch = BrokerEpoch(999);
        request.purged_remote_logs = vec![PurgedRemoteLog { topic_id: id, generation: 0 }];
    });
    assert_eq!(logs(&cluster), [(0, RemoteLogState::Deleting)]);
    let shown = cluster.image.redacted_cluster_records(|_| None);
    assert!(shown.iter().any(|record| matches!(record, MetadataRecord::RemoteLog(_))));
    report(&mut cluster, id, 0);
    assert_eq!(logs(&cluster), []);
}

#[test]
fn open_recovery_suspends_purges() {
    let mut cluster = cluster();
    create(&mut cluster, "t", ENABLE);
    delete(&mut cluster, "t");
    for is_open in [true, false] {
        cluster.commit(vec![RecoveryRecord { is_open, ..RecoveryRecord::default() }.into()]);
        assert_eq!(purges(&cluster).is_empty(), is_open);
    }
}

#[test]
fn no_default_makes_a_tiered_topic_compacted() {
    const COMPACT: &str = "log.cleanup.policy=delete,compact";
    for broker in ["", "2"] {
        let mut cluster = cluster();
        create(&mut cluster, "t", ENABLE);
        assert_refused(&mut cluster, (TOPIC, "t", "cleanup.policy=compact"), "only supports");
        assert_refused(&mut cluster, (BROKER, broker, COMPACT), "tiered topic 't' inherits");
        alter(&mut cluster, TOPIC, "t", "cleanup.policy=delete");
        alter(&mut cluster, BROKER, broker, COMPACT);
        assert_refused(&mut cluster, (TOPIC, "t", "cleanup.policy=-"), "only supports");
        let (_, message) = creation_error(&mut cluster, assigned("new", &[&[1]], &pairs(ENABLE)));
        assert!(message.contains("only supports"), "{message}");
    }
}

#[test]
fn removing_a_default_cannot_uncover_static_compaction() {
    let mut cluster = cluster();
    cluster.settings.static_config.insert(DEFAULT_CLEANUP_POLICY.to_owned(), "compact".to_owned());
    alter(&mut cluster, BROKER, "", "log.cleanup.policy=delete");
    create(&mut cluster, "t", ENABLE);
    assert_refused(&mut cluster, (BROKER, "", "log.cleanup.policy=-"), "tiered topic 't'");
}

#[test]
fn one_request_cannot_both_tier_a_topic_and_compact_it() {
    let (tier, compact) = ((TOPIC, "t", ENABLE), (BROKER, "", "log.cleanup.policy=compact"));
    for resources in [[tier, compact], [compact, tier]] {
        let mut cluster = cluster();
        create(&mut cluster, "t", "");
        let errors = alter_all(&mut cluster, &resources);
        assert!(matches!(errors[..], [None, Some(_)]), "{errors:?}");
    }
}

#[test]
fn default_local_retention_must_fit_the_default_retention() {
    let mut cluster = TestCluster::with_brokers(2);
    alter(&mut cluster, BROKER, "", "log.local.retention.ms=9 log.retention.ms=5");
    cluster.enable_tiering();
    // The values that were stored without tiering block no other key.
    alter(&mut cluster, BROKER, "", "log.segment.bytes=2000000");
    assert_refused(&mut cluster, (BROKER, "", "log.retention.ms=8"), "must not be more than");
    alter(&mut cluster, BROKER, "", "log.retention.ms=9");
    assert_refused(&mut cluster, (BROKER, "1", "log.remote.copy.lag.ms=10"), "must not exceed");
}

#[test]
fn restored_partitions_start_recovering_above_the_source() {
    let mut cluster = cluster();
    let id = restore(&mut cluster, "t", OLD, &[OLDER, OLD, OLD]);
    let expected = RemoteLogRecord {
        topic_id: id,
        is_since_creation: true,
        source: Some(OLD.to_owned()),
        has_recorded_manifests: true,
        owned: vec![OLD.to_owned(), OLDER.to_owned()],
        ..RemoteLogRecord::default()
    };
    assert_eq!(cluster.image.remote_logs().active(id), Some(&Arc::new(expected)));
    let partition = cluster.partition("t", 0);
    assert_eq!((&partition.isr, partition.leader_epoch), (&brokers(&[1]), LeaderEpoch(7)));
    assert_eq!(partition.leader_recovery_state, LeaderRecoveryState::Recovering);
    cluster.check();
}

#[test]
fn restore_leaves_the_counted_producer_ids_and_passes_the_floor() {
    let mut cluster = cluster();
    let mut restore = |name, floor, validate_only| {
        let mut topic = restored(name, OLD, &[]);
        topic.restore.next_producer_id = ProducerId(floor);
        let request =
            CreateTopicsRequest { topics: vec![topic], validate_only, ..Default::default() };
        let response = cluster.decide(|image, context| image.create_topics(&request, context));
        assert!(response.topics[0].error_code.is_none(), "{response:?}");
        cluster.image.next_producer_id().0
    };
    assert_eq!(restore("a", 50, true), 0);

    let own = restore("a", 50, false);
    assert!(own > 1 << 40);
    assert_eq!([restore("b", own, false), restore("c", -1, false)], [own, own]);
    assert!(restore("d", own + 1, false) > own + 1);
    assert_eq!(cluster.image.takeovers().len(), 1, "all topics come from one cluster");
}

#[test]
fn malformed_restore_is_refused() {
    let mut cluster = cluster();
    let id = Uuid([200; 16]);
    let prefixes = ["", "old", "old/", "old/t"].map(str::to_owned).into_iter().chain([
        format!("/{id}"),
        format!("../{id}"),
        format!("a//{id}"),
        format!("a\n/{id}"),
        format!("old/{id}/"),
        format!("old/{id}/0"),
        format!("old/{id}.0"),
        format!("old/{id}.01"),
        format!("old/{id}.-1"),
        format!("old/{id}=="),
        format!("{}/{id}", "a".repeat(500)),
    ]);
    let mut topics = Vec::new();
    for prefix in prefixes {
        topics.extend([restored("t", &prefix, &[]), restored("t", OLD, &[&prefix])]);
    }
    let valid = || restored("t", OLD, &[]);
    let numbers = [(-1, 0), (0, 0), (i32::MAX - 1_000_000, 0), (1, i64::MAX)];
    topics.extend(numbers.map(|(epoch, floor)| {
        let (leader_epoch, next_producer_id) = (LeaderEpoch(epoch), ProducerId(floor));
        let restore = RestoreSource { leader_epoch, next_producer_id, ..valid().restore };
        CreatableTopic { restore, ..valid() }
    }));
    topics.push(restored("t", OLD, &[OLD; 65]));
    for topic in topics {
        let (code, _) = creation_error(&mut cluster, topic.clone());
        assert_eq!(code, ErrorCode::InvalidRequest, "{topic:?}");
    }
    let untiered = CreatableTopic { configs: Vec::new(), ..valid() };
    assert_eq!(creation_error(&mut cluster, untiered).0, ErrorCode::InvalidConfig);
}

#[test]
fn prefix_in_use_cannot_be_owned() {
    let mut cluster = cluster();
    let (tiered, plain) = (create(&mut cluster, "tiered", ENABLE), create(&mut cluster, "p", ""));
    restore(&mut cluster, "reader", OLD, &[OLDER]);
    for used in [&prefix(tiered), &prefix(plain), OLD, OLDER] {
        let (_, message) = creation_error(&mut cluster, restored("t", used, &[used]));
        assert!(message.contains("Cannot own"), "{message}");
    }
    let free = format!("{OLD}.1");
    let topics = ["a", "b"].map(|name| restored(name, &free, &[&free])).to_vec();
    let request = CreateTopicsRequest { topics, ..Default::default() };
    let response = cluster.decide(|image, context| image.create_topics(&request, context));
    let codes: Vec<_> = response.topics.iter().map(|topic| topic.error_code).collect();
    assert_eq!(codes, [ErrorCode::None, ErrorCode::InvalidRequest]);
}

#[test]
fn prefix_that_is_being_deleted_is_no_source() {
    let mut cluster = cluster();
    let id = restore(&mut cluster, "t", OLD, &[OLDER]);
    delete(&mut cluster, "t");
    assert_eq!(purges(&cluster), [(vec![prefix(id), OLDER.to_owned()], true)]);
    for source in [&prefix(id), OLDER] {
        let (_, message) = creation_error(&mut cluster, restored("t", source, &[]));
        assert!(message.contains("is deleting"), "{message}");
    }
    restore(&mut cluster, "t", OLD, &[]);
}

#[test]
fn sources_are_purged_after_the_logs_that_were_restored_from_them() {
    let mut cluster = cluster();
    let a = create(&mut cluster, "a", ENABLE);
    let b = restore(&mut cluster, "b", &prefix(a), &[]);
    let c = restore(&mut cluster, "c", &prefix(b), &[]);
    delete(&mut cluster, "a");
    delete(&mut cluster, "b");
    assert_eq!(purges(&cluster), []);
    delete(&mut cluster, "c");
    for id in [c, b, a] {
        assert_eq!(purges(&cluster), [(vec![prefix(id)], true)]);
        report(&mut cluster, id, 0);
    }
    assert_eq!(logs(&cluster), []);
}

#[test]
fn owned_prefixes_wait_while_another_topic_reads_one_of_them() {
    let mut cluster = cluster();
    let owner = restore(&mut cluster, "owner", OLD, &[OLD, OLDER]);
    let reader = restore(&mut cluster, "reader", OLD, &[]);
    delete(&mut cluster, "owner");
    assert_eq!(purges(&cluster), [(vec![prefix(owner)], false)]);
    delete(&mut cluster, "reader");
    report(&mut cluster, reader, 0);
    assert_eq!(purges(&cluster), [(vec![prefix(owner), OLD.to_owned(), OLDER.to_owned()], true)]);
}

/// Reports the manifest of partition 0 of topic `t`, and returns its recorded log start offset.
fn report_manifest(cluster: &mut TestCluster, broker: i32, store: u8, start: i64) -> Option<i64> {
    let (topic_id, partition_index) =
        (cluster.image.topics().get("t").unwrap().id, protocol::PartitionIndex(0));
    let (leader_epoch, log_start_offset) =
        (cluster.partition("t", 0).leader_epoch, protocol::Offset(start));
    let partitions = vec![ManifestReport {
        topic_id,
        generation: 0,
        partition_index,
        leader_epoch,
        log_start_offset,
        ..ManifestReport::default()
    }];
    let request = ReportManifestsRequest {
        broker_id: BrokerId(broker),
        broker_epoch: cluster.epoch(broker),
        store_id: Uuid([store; 16]),
        partitions,
    };
    cluster.decide(|image, _| image.report_manifests(&request));
    cluster.image.recorded_log_start((topic_id, partition_index)).map(|it| it.0)
}

#[test]
fn only_the_current_leader_gets_an_epoch_above_the_buckets() {
    let mut cluster = cluster();
    create(&mut cluster, "t", "remote.storage.enable=true");
    let topic_id = cluster.image.topics().get("t").unwrap().id;

    let requests = [(2, 0, 7), (1, 0, i32::MAX), (1, 0, 7), (1, 0, 9), (1, 7, 8)];
    let epochs = requests.map(|(broker, epoch, epoch_min)| {
        let report = ManifestReport {
            topic_id,
            partition_index: protocol::PartitionIndex(0),
            leader_epoch: LeaderEpoch(epoch),
            log_start_offset: protocol::Offset(0),
            leader_epoch_min: LeaderEpoch(epoch_min),
            ..ManifestReport::default()
        };
        let request = ReportManifestsRequest {
            broker_id: BrokerId(broker),
            broker_epoch: cluster.epoch(broker),
            store_id: Uuid([1; 16]),
            partitions: vec![report],
        };
        cluster.decide(|image, _| image.report_manifests(&request));
        cluster.partition("t", 0).leader_epoch.0
    });

    assert_eq!(epochs, [0, 0, 7, 7, 8]);
    assert_eq!(cluster.partition("t", 0).leader, Some(BrokerId(1)));
}

#[test]
fn only_the_leader_raises_the_retention_and_never_lowers_it() {
    let mut cluster = cluster();
    create(&mut cluster, "t", "remote.storage.enable=true retention.bytes=50");
    let topic_id = cluster.image.topics().get("t").unwrap().id;

    let requests = [(2, 70), (1, 0), (1, -2), (1, 40), (1, 60), (1, -1), (1, 90)];
    let limits = requests.map(|(broker, retention_bytes_min)| {
        let report = ManifestReport {
            topic_id,
            partition_index: protocol::PartitionIndex(0),
            leader_epoch: LeaderEpoch(0),
            retention_bytes_min,
            ..ManifestReport::default()
        };
        let request = ReportManifestsRequest {
            broker_id: BrokerId(broker),
            broker_epoch: cluster.epoch(broker),
            store_id: Uuid([1; 16]),
            partitions: vec![report],
        };
        cluster.decide(|image, _| image.report_manifests(&request));
        let topic = ConfigResource::topic("t");
        cluster.image.configs().get(&topic, "retention.bytes").unwrap().to_owned()
    });

    assert_eq!(limits, ["50", "50", "50", "50", "60", "-1", "-1"]);
}

#[test]
fn only_the_leader_records_a_manifest_and_only_in_the_first_store() {
    let mut cluster = cluster();
    create(&mut cluster, "t", "remote.storage.enable=true");
    let reports = [(2, 1, 0), (1, 2, 0), (1, 1, 9), (1, 2, 5), (1, 2, 3)];
    let recorded =
        reports.map(|(broker, store, start)| report_manifest(&mut cluster, broker, store, start));
    assert_eq!(recorded, [None, Some(0), Some(0), Some(5), Some(5)]);
    assert_eq!(logs(&cluster), [(0, RemoteLogState::Active)]);

    assert!(cluster.image.forget_store(Uuid([1; 16])).is_err());
    cluster.commit(cluster.image.forget_store(Uuid([2; 16])).unwrap());
    assert_eq!((logs(&cluster), purges(&cluster)), (vec![(1, RemoteLogState::Active)], vec![]));
    assert_eq!(report_manifest(&mut cluster, 1, 2, 0), None, "a late report is about the old log");
    assert_eq!(cluster.image.remote_logs().store_id(), None);
}

#[test]
fn source_is_owned_only_after_the_restore_and_by_its_only_reader() {
    let mut cluster = cluster();
    let id = restore(&mut cluster, "t", OLD, &[]);
    let own = |cluster: &TestCluster| cluster.image.own_objects(id, &[OLD.to_owned()], CLUSTER_ID);
    assert!(own(&cluster).unwrap_err().contains("not complete"));
    report_manifest(&mut cluster, 1, 1, 0);
    restore(&mut cluster, "other", OLD, &[]);
    assert!(own(&cluster).unwrap_err().contains("another topic"));
    delete(&mut cluster, "other");
    cluster.commit(own(&cluster).unwrap());
    assert_eq!(cluster.image.remote_logs().active(id).unwrap().owned, [OLD]);
}

#[test]
fn purge_from_the_trash_knows_the_epochs_that_only_an_undelete_can_have_used() {
    let mut cluster = cluster();
    cluster.settings.static_config.remove(DELETED_TOPIC_RETENTION_MS);
    let id = create(&mut cluster, "t", ENABLE);
    let manage = |cluster: &mut TestCluster, action| {
        let request = ManageTrashRequest { action, topic_ids: vec![id], ..Default::default() };
        let response = cluster.decide(|image, context| image.manage_trash(&request, context));
        assert_eq!(response.error_message, None);
    };

    delete(&mut cluster, "t");
    manage(&mut cluster, UNDELETE);
    assert!(cluster.image.remote_logs().active(id).unwrap().trashed_in.is_empty());
    let last = cluster.partition("t", 0).leader_epoch.0;
    delete(&mut cluster, "t");
    manage(&mut cluster, PURGE);

    let is_later = |cluster: &TestCluster, (partition, epoch)| {
        let purges = cluster.image.remote_log_purges(CLUSTER_ID);
        purges[0].is_after_deletion(protocol::PartitionIndex(partition), LeaderEpoch(epoch))
    };
    let writers = [(0, last), (0, last + 1), (1, 0)];
    assert_eq!(writers.map(|writer| is_later(&cluster, writer)), [false, true, true]);
}

#[test]
fn other_history_is_recorded_until_it_is_settled() {
    let mut cluster = cluster();
    let key = (create(&mut cluster, "t", ENABLE), protocol::PartitionIndex(0));

    send_report(&mut cluster, ManifestReport { has_other_history: true, ..first_report(key.0) });
    assert!(cluster.image.has_other_history(key));

    send_report(&mut cluster, first_report(key.0));
    assert!(!cluster.image.has_other_history(key));
}

/// Sends a report of broker 1.
fn send_report(cluster: &mut TestCluster, report: ManifestReport) {
    let request = ReportManifestsRequest {
        broker_id: BrokerId(1),
        broker_epoch: cluster.epoch(1),
        store_id: Uuid([1; 16]),
        partitions: vec![report],
    };
    cluster.decide(|image, _| image.report_manifests(&request));
}

/// A report of partition 0 in its first leader epoch.
fn first_report(topic_id: TopicId) -> ManifestReport {
    ManifestReport {
        topic_id,
        partition_index: protocol::PartitionIndex(0),
        leader_epoch: LeaderEpoch(0),
        log_start_offset: protocol::Offset(0),
        ..ManifestReport::default()
    }
}

#[test]
fn first_uncompared_epoch_is_recorded_until_a_leader_has_compared() {
    let mut cluster = cluster();
    let key = (create(&mut cluster, "t", ENABLE), protocol::PartitionIndex(0));
    let plain = |epoch| ManifestReport { leader_epoch: LeaderEpoch(epoch), ..first_report(key.0) };
    let uncompared = |epoch| ManifestReport { is_uncompared: true, ..plain(epoch) };

    send_report(&mut cluster, uncompared(0));
    assert_eq!(cluster.image.recorded_log_start(key), None, "it shows no manifest");
    assert_eq!(cluster.image.remote_logs().store_id(), None, "it shows no store");

    send_report(&mut cluster, plain(0));
    send_report(&mut cluster, uncompared(0));
    send_report(&mut cluster, ManifestReport { leader_epoch_min: LeaderEpoch(5), ..plain(0) });
    send_report(&mut cluster, uncompared(5));
    assert_eq!(cluster.image.uncompared_from(key), Some(LeaderEpoch(0)));

    send_report(&mut cluster, ManifestReport { is_compared: true, ..plain(5) });
    assert_eq!(cluster.image.uncompared_from(key), None);
    send_report(&mut cluster, uncompared(5));
    assert_eq!(cluster.image.uncompared_from(key), Some(LeaderEpoch(5)));
}

#[test]
fn upload_with_lost_content_is_recorded_until_it_is_settled() {
    for name in ["__consumer_offsets", "_schemas"] {
        let mut cluster = cluster();
        if let Some(life) = cluster.image.start_life(true, protocol::Timestamp(0), || Uuid([7; 16]))
        {
            cluster.commit(vec![life.into()]);
        }
        let topic_id = create(&mut cluster, name, "cleanup.policy=compact");
        let settled = first_report(topic_id);
        let kept = ManifestReport { has_other_history: true, ..settled.clone() };
        let is_recorded = |cluster: &TestCluster| {
            cluster.image.has_kept_upload(topic_id, protocol::PartitionIndex(0))
        };

        send_report(&mut cluster, ManifestReport { leader_epoch: LeaderEpoch(9), ..kept.clone() });
        assert!(!is_recorded(&cluster), "only the leader counts");

        send_report(&mut cluster, kept);
        assert!(is_recorded(&cluster));

        send_report(&mut cluster, settled);
        assert!(!is_recorded(&cluster));
    }
}

use protocol::{
    BrokerId, LeaderEpoch, Offset, PartitionIndex, ProducerEpoch, ProducerId, Stored,
    TopicPartition, Uuid,
    api::{
        delete_topics::DeleteTopicsRequest,
        manage_trash::EntryToRestore,
        record_txn_outcomes::{OUTCOMES_PER_REQUEST_MAX, RecordTxnOutcomesRequest, TxnOutcome},
    },
};

use super::{
    expiry::{LIMITS, PURGED_TOPIC_LINGER_MS, RESTORATION_LINGER_MS, TrashLimits},
    outcomes::OUTCOMES_PER_TOPIC_MAX,
    undelete::FORMER_NAMES_MAX,
    *,
};
use crate::{
    ConfigResource, ElectionKind, Event, LeaderRecoveryState, RecordBatch,
    config::DELETED_TOPIC_RETENTION_MS,
    generation::{
        EPOCH_MARGIN, LogPosition, LogReports, NewGeneration, RecoveryAction, ReportedLog,
    },
    record::{MirrorTopicRecord, ProducerIdsRecord, QuorumGeneration, RecoveryRecord},
    test_cluster::{CLUSTER_ID, TestCluster, brokers, directory},
};

const FIRST: PartitionIndex = PartitionIndex(0);
const DAY_MS: i64 = 24 * 60 * 60 * 1000;
const TIERED: &[(&str, &str)] = &[("remote.storage.enable", "true")];

impl TestCluster {
    /// Deletes a topic, and lets a millisecond pass.
    pub(crate) fn delete(&mut self, name: &str) {
        let request = DeleteTopicsRequest { topic_names: vec![name.into()], ..Default::default() };
        let response = self.decide(|image, context| image.delete_topics(&request, context));
        assert_eq!(response.responses[0].error_code, ErrorCode::None);
        self.now.0 += 1;
        self.check_snapshot();
    }

    fn create_and_delete(&mut self, name: &str, configs: &[(&str, &str)]) -> TopicId {
        let id = self.create_with(name, &[&[1, 2, 3]], configs);
        self.delete(name);
        id
    }

    fn manage_trash(&mut self, request: &ManageTrashRequest) -> ManageTrashResponse {
        let before = self.image.clone();
        let response = self.decide(|image, context| image.manage_trash(request, context));
        assert!(response.error_code.is_none() || self.image == before, "{response:?}");
        self.check();
        self.check_snapshot();
        response
    }

    pub(crate) fn undelete(&mut self, id: TopicId, name: Option<&str>) -> ErrorCode {
        let name = name.map(Into::into);
        self.manage_trash(&ManageTrashRequest { name, ..request(UNDELETE, id) }).error_code
    }

    fn expire(&mut self, limits: TrashLimits, after_ms: i64) -> ExpiredTrash {
        self.now.0 += after_ms;
        let purged = self.decide(|image, context| {
            image.expire_trash_within(limits, context.now, context.now, context.settings)
        });
        self.check_snapshot();
        purged
    }

    pub(crate) fn check_snapshot(&self) {
        let batch = RecordBatch::pack(&self.image.to_records(), self.image.metadata_version());
        let mut rebuilt = ClusterImage::default();
        for record in RecordBatch::from_bytes(batch.to_bytes()).unwrap().unpack().unwrap() {
            rebuilt.replay(&record);
        }
        assert_eq!(rebuilt, self.image);
    }

    /// Whether the topic is restorable; `None` if the metadata has forgotten it.
    fn stage(&self, id: TopicId) -> Option<bool> {
        self.image.deleted_topics().by_id(id).map(DeletedTopic::is_restorable)
    }

    /// The reports of partition 0, from the brokers and their log end offsets.
    fn reports(&self, topic_id: TopicId, ends: &[(i32, i64)]) -> LogReports {
        let partition = self.image.topics().partition(topic_id, FIRST);
        let mut reports = LogReports::default();
        for &(id, end) in ends {
            let position = LogPosition {
                last_epoch: LeaderEpoch(if end == 0 { -1 } else { 0 }),
                log_end_offset: Offset(end),
                ..LogPosition::default()
            };
            let log = ReportedLog {
                topic: "t".into(),
                topic_id,
                directory: directory(id, 1),
                position: Some(position),
                leader_epoch: partition.map(|state| state.leader_epoch).unwrap_or_default(),
                is_kept: partition.is_none(),
                is_synced: true,
                ..ReportedLog::default()
            };
            reports.insert(BrokerId(id), self.epoch(id), vec![log]);
        }
        reports
    }

    /// The election that these reports lead to.
    fn elect(&mut self, id: TopicId, ends: &[(i32, i64)]) -> Option<(i32, ElectionKind)> {
        let reports = self.reports(id, ends);
        let decision = self.image.elect_from_reports(&reports, &BTreeSet::new(), &self.settings);

        let mut elected = None;
        for record in decision.records {
            let leader = self.image.leader_change(&record).and_then(|change| change.to);
            elected = elected.or(leader);
            self.commit(vec![record]);
        }
        self.check();
        elected.map(|(leader, kind)| (leader.0, kind))
    }

    /// Records outcomes for a topic's first deletion.
    fn end_transactions(&mut self, topic_id: TopicId, producers: &[i64], is_committed: bool) {
        self.end_transactions_at((topic_id, 0), producers, is_committed);
    }

    /// Records outcomes for the deletion in a leader epoch.
    fn end_transactions_at(
        &mut self,
        (topic_id, deleted_in): (TopicId, i32),
        producers: &[i64],
        is_committed: bool,
    ) {
        let outcomes = producers.iter().map(|id| TxnOutcome {
            topic_id,
            leader_epoch: LeaderEpoch(deleted_in),
            producer_id: ProducerId(*id),
            producer_epoch: ProducerEpoch(3),
            is_committed,
            ..TxnOutcome::default()
        });
        let request = RecordTxnOutcomesRequest { outcomes: outcomes.collect() };
        let response = self.decide(|image, _| image.record_txn_outcomes(&request));
        assert_eq!(response.error_code, ErrorCode::None);
    }

    fn allocate_producer_ids_below(&mut self, end: i64) {
        let record = ProducerIdsRecord { next_producer_id: ProducerId(end), ..Default::default() };
        self.commit(vec![record.into()]);
    }

    /// The topics, with the epochs of their deletions, that a transaction on `name` concerns.
    fn missed(&self, name: &str, producer: i64) -> Vec<(TopicId, i32)> {
        let name = TopicPartition { topic: name.into(), partition: FIRST };
        let missed = self.image.partitions_without_outcome(&name, ProducerId(producer));
        missed.iter().map(|missed| (missed.topic_id, missed.deleted_in.0)).collect()
    }

    fn is_committed(&self, id: TopicId, producer: i64, began_in: i32) -> Option<bool> {
        let restorations = self.image.restorations();
        let outcome =
            restorations.outcome((id, FIRST), ProducerId(producer), LeaderEpoch(began_in))?;
        Some(outcome.is_committed)
    }

    /// Commits a decision, and returns the kinds and topics of its events.
    fn events_of<T>(
        &mut self,
        decide: impl FnOnce(&ClusterImage, &mut DecideContext<'_>) -> Decision<T>,
    ) -> Vec<String> {
        let mut events = Vec::new();
        self.decide(|before, context| {
            let decision = decide(before, context);
            let mut image = before.clone();
            for record in &decision.records {
                if let Some(Event::Trash(event)) = image.event(record) {
                    events.push(format!("{} {}", event.kind, event.topic));
                }
                image.replay(record);
            }
            decision
        });
        events
    }

    fn remote_log_states(&self) -> Vec<RemoteLogState> {
        self.image.remote_logs().iter().map(|log| log.state).collect()
    }
}

fn request(action: i8, id: TopicId) -> ManageTrashRequest {
    ManageTrashRequest { action, topic_ids: vec![id], ..ManageTrashRequest::default() }
}

/// Three brokers, and the undeleted topic `t` on all of them.
fn undeleted(configs: &[(&str, &str)]) -> (TestCluster, TopicId) {
    let mut cluster = TestCluster::with_brokers(3);
    let id = cluster.create_and_delete("t", configs);
    assert_eq!(cluster.undelete(id, None), ErrorCode::None);
    (cluster, id)
}

#[test]
fn undelete_keeps_id_assignment_and_configs_under_a_new_name() {
    let mut cluster = TestCluster::with_brokers(3);
    let id = cluster.create_with("t", &[&[1, 2, 3], &[3, 1, 2]], &[("retention.ms", "-1")]);
    let before = cluster.image.clone();
    cluster.delete("t");
    assert_eq!(before.delta(&cluster.image).deleted_topics, BTreeSet::from([id]));

    assert_eq!(cluster.undelete(id, Some("u")), ErrorCode::None);
    assert_eq!((cluster.image.topics().get("u").unwrap().id, cluster.stage(id)), (id, None));
    assert_eq!(
        cluster.image.configs().get(&ConfigResource::topic("u"), "retention.ms"),
        Some("-1")
    );
    let partition = cluster.partition("u", 1);
    assert_eq!((&partition.replicas, partition.leader), (&brokers(&[3, 1, 2]), None));
    assert_eq!(partition.leader_epoch, LeaderEpoch(1));

    let delta = before.delta(&cluster.image);
    assert_eq!(delta.removed_topics[&id].name.as_str(), "t");
    assert!(delta.topics[&id].partitions.values().all(|change| change.older.is_none()));
    assert_eq!(cluster.undelete(id, None), ErrorCode::TopicAlreadyExists);
}

#[test]
fn undelete_checks_the_name_and_replaces_only_on_request() {
    let mut cluster = TestCluster::with_brokers(3);
    let old = cluster.create_and_delete("t", &[]);
    let new = cluster.create_with("t", &[&[1]], &[("retention.ms", "5")]);
    cluster.create_on("a.b", &[&[1]]);

    assert_eq!(cluster.undelete(old, None), ErrorCode::TopicAlreadyExists);
    for name in ["a_b", "a/b", "", "__consumer_offsets"] {
        assert_eq!(cluster.undelete(old, Some(name)), ErrorCode::InvalidTopicException, "{name}");
    }
    assert_eq!(cluster.undelete(Uuid([99; 16]), None), ErrorCode::UnknownTopicId);

    let replace = ManageTrashRequest { replace: true, ..request(UNDELETE, old) };
    let dry_run =
        cluster.manage_trash(&ManageTrashRequest { validate_only: true, ..replace.clone() });
    assert_eq!((dry_run.replaced_topic_id, cluster.stage(old)), (new, Some(true)));
    assert_eq!(dry_run.topics[0].partitions[0].isr, brokers(&[1, 2, 3]));

    assert_eq!(cluster.manage_trash(&replace), dry_run);
    assert_eq!((cluster.stage(old), cluster.stage(new)), (None, Some(true)));
    assert!(cluster.image.configs().of(&ConfigResource::topic("t")).is_empty());
}

#[test]
fn description_lists_the_latest_deletion_first() {
    let mut cluster = TestCluster::with_brokers(3);
    let ids = ["t", "u", "t"].map(|name| cluster.create_and_delete(name, &[]));
    let mut describe = |name: Option<&str>| {
        let request = ManageTrashRequest { name: name.map(Into::into), ..Default::default() };
        Vec::from_iter(cluster.manage_trash(&request).topics.iter().map(|topic| topic.topic_id))
    };
    assert_eq!(describe(None), [ids[2], ids[1], ids[0]]);
    assert_eq!(describe(Some("t")), [ids[2], ids[0]]);
}

#[test]
fn best_restored_log_wins() {
    let (mut cluster, id) = undeleted(&[]);
    assert!(cluster.image.awaits_restored_logs((id, FIRST)));
    let elected = cluster.elect(id, &[(1, 0), (2, 7), (3, 9)]);
    assert_eq!(elected, Some((3, ElectionKind::MostComplete)));
    assert!(!cluster.image.awaits_restored_logs((id, FIRST)));
}

#[test]
fn partition_gets_a_leader_although_all_logs_are_erased() {
    let (mut cluster, id) = undeleted(&[]);
    assert_eq!(cluster.elect(id, &[(1, 0), (2, 0), (3, 0)]).map(|(leader, _)| leader), Some(1));
}

#[test]
fn election_is_lossy_if_only_a_lagging_replica_has_its_log() {
    let mut cluster = TestCluster::with_brokers(3);
    let id = cluster.create_on("t", &[&[1, 2, 3]]);
    cluster.propose_isr("t", &[1, 2]);
    cluster.delete("t");
    cluster.undelete(id, None);

    let elected = cluster.elect(id, &[(1, 0), (2, 0), (3, 4)]);
    assert_eq!(elected, Some((3, ElectionKind::BestAvailable)));
    let partition = cluster.partition("t", 0);
    assert_eq!(partition.lossy_epoch, partition.leader_epoch);
}

#[test]
fn erased_logs_do_not_end_the_wait_for_a_complete_replica() {
    let (mut cluster, id) = undeleted(&[("min.insync.replicas", "2"), ("flush.messages", "1")]);
    cluster.fence(3);
    assert_eq!(cluster.elect(id, &[(1, 0), (2, 0)]), None);
    assert_eq!(cluster.elect(id, &[(1, 0), (2, 9)]), None);
}

#[test]
fn undeleted_partition_waits_for_its_unregistered_leader() {
    let mut cluster = TestCluster::with_brokers(3);
    let id = cluster.create_and_delete("t", &[("min.insync.replicas", "1")]);
    cluster.unregister(1);
    cluster.undelete(id, None);
    assert_eq!(cluster.elect(id, &[(2, 9), (3, 9)]), None);

    cluster.join(1);
    let elected = cluster.elect(id, &[(1, 12), (2, 9), (3, 9)]);
    assert_eq!(elected, Some((1, ElectionKind::MostComplete)));
}

#[test]
fn reassignment_continues_after_an_undelete() {
    let mut cluster = TestCluster::with_brokers(3);
    let id = cluster.create_on("t", &[&[1]]);
    cluster.reassign("t", Some(&[2])).unwrap();
    cluster.delete("t");
    cluster.undelete(id, None);

    assert_eq!(cluster.elect(id, &[(1, 9), (2, 3)]), Some((1, ElectionKind::MostComplete)));
    assert_eq!(cluster.partition("t", 0).adding_replicas, brokers(&[2]));
}

#[test]
fn mirror_topic_comes_back_writable() {
    let mut cluster = TestCluster::with_brokers(3);
    let topic_id = cluster.create_on("t", &[&[1]]);
    let mirrored = MirrorTopicRecord { topic_id, mirror: "m".into(), ..Default::default() };
    cluster.commit(vec![mirrored.clone().into()]);
    cluster.delete("t");

    let response = cluster.manage_trash(&request(UNDELETE, topic_id));
    assert_eq!(response.topics[0].mirror.as_deref(), Some("m"));
    let stopped = MirrorTopicRecord { is_stopped: true, ..mirrored };
    assert_eq!(**cluster.image.mirrors().topic(topic_id).unwrap(), stopped);
}

#[test]
fn objects_stay_until_the_purge() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.enable_tiering();
    let id = cluster.create_and_delete("t", TIERED);
    assert_eq!(cluster.remote_log_states(), [RemoteLogState::Trashed]);
    assert_eq!(cluster.image.remote_log_purges(CLUSTER_ID), []);

    cluster.undelete(id, None);
    cluster.elect(id, &[(1, 0), (2, 0), (3, 0)]).unwrap();
    assert_eq!(cluster.remote_log_states(), [RemoteLogState::Active]);
    assert_eq!(cluster.partition("t", 0).leader_recovery_state, LeaderRecoveryState::Recovering);
    assert_eq!(cluster.manage_trash(&request(PURGE, id)).error_code, ErrorCode::InvalidRequest);

    cluster.delete("t");
    assert_eq!(cluster.manage_trash(&request(PURGE, id)).topics.len(), 1);
    assert_eq!(cluster.image.remote_log_purges(CLUSTER_ID).len(), 1);
    assert_eq!(cluster.manage_trash(&request(PURGE, id)).error_code, ErrorCode::None);
    assert_eq!(cluster.undelete(id, None), ErrorCode::UnknownTopicId);
}

#[test]
fn internal_topics_and_zero_retention_skip_the_trash() {
    let mut cluster = TestCluster::with_brokers(3);
    let internal = cluster.create_and_delete("__consumer_offsets", &[]);
    assert_eq!(cluster.stage(internal), Some(false));

    cluster.settings.static_config.insert(DELETED_TOPIC_RETENTION_MS.into(), "0".into());
    let skipped = cluster.create_and_delete("t", &[]);
    assert_eq!(cluster.stage(skipped), Some(false));
}

#[test]
fn expired_topic_is_forgotten_once_its_brokers_are_back() {
    let mut cluster = TestCluster::with_brokers(3);
    let id = cluster.create_and_delete("t", &[]);
    cluster.fence(3);

    assert_eq!(cluster.expire(LIMITS, DAY_MS - 2), ExpiredTrash::default());
    assert_eq!(cluster.expire(LIMITS, 1).expired, [("t".into(), id)]);
    cluster.expire(LIMITS, PURGED_TOPIC_LINGER_MS);
    assert_eq!(cluster.stage(id), Some(false));

    cluster.unfence(3);
    cluster.expire(LIMITS, 0);
    assert_eq!(cluster.stage(id), None);
}

#[test]
fn limits_remove_the_oldest_topics_first() {
    let mut cluster = TestCluster::with_brokers(3);
    let ids = ["a", "b", "c", "d"].map(|name| cluster.create_and_delete(name, &[]));

    let evicted = cluster.expire(TrashLimits { restorable_topics_max: 3, ..LIMITS }, 1).evicted;
    assert_eq!(evicted, [("a".into(), ids[0])]);
    cluster.expire(TrashLimits { partitions_max: 2, ..LIMITS }, 1);
    cluster.expire(TrashLimits { purged_topics_max: 1, ..LIMITS }, 1);
    assert_eq!(ids.map(|id| cluster.stage(id)), [None, Some(false), Some(true), Some(true)]);
}

#[test]
fn each_way_into_and_out_of_the_trash_has_its_event() {
    let mut cluster = TestCluster::with_brokers(3);
    let ids = ["a", "b", "c"].map(|name| cluster.create_and_delete(name, &[]));
    cluster.create_on("u", &[&[1]]);
    let mut manage =
        |request| cluster.events_of(|image, context| image.manage_trash(&request, context));

    let name = Some("u".into());
    let replace = ManageTrashRequest { name, replace: true, ..request(UNDELETE, ids[0]) };
    assert_eq!(manage(replace), ["topic-deleted u", "topic-undeleted u"]);
    assert_eq!(manage(request(PURGE, ids[1])), ["topic-purged b"]);

    let entry = EntryToRestore {
        entry_id: Uuid([7; 16]),
        broker_id: BrokerId(1),
        directory_id: directory(1, 1),
        last_epoch: LeaderEpoch(0),
    };
    let (action, name, entries) = (RESTORE_ENTRIES, Some("r".into()), vec![entry]);
    let restore = ManageTrashRequest { action, name, entries, ..Default::default() };
    assert_eq!(manage(restore), ["topic-restored r"]);

    let limits = TrashLimits { restorable_topics_max: 1, ..LIMITS };
    for (after_ms, expected) in [(0, "topic-purged-early c"), (DAY_MS, "topic-expired u")] {
        cluster.now.0 += after_ms;
        let events = cluster.events_of(|image, context| {
            image.expire_trash_within(limits, context.now, context.now, context.settings)
        });
        assert_eq!(events, [expected]);
    }

    cluster.settings.static_config.insert(DELETED_TOPIC_RETENTION_MS.into(), "0".into());
    let delete = DeleteTopicsRequest { topic_names: vec!["r".into()], ..Default::default() };
    let events = cluster.events_of(|image, context| image.delete_topics(&delete, context));
    assert_eq!(events, ["topic-erased r"]);
}

#[test]
fn first_outcome_after_each_deletion_counts() {
    let mut cluster = TestCluster::with_brokers(3);
    let id = cluster.create_and_delete("t", &[]);
    cluster.end_transactions(id, &[7, 7], true);
    cluster.end_transactions(id, &[7, 8], false);
    cluster.undelete(id, None);
    cluster.end_transactions(id, &[8, 9], true);
    let outcomes = [7, 8, 9, 10].map(|producer| cluster.is_committed(id, producer, 0));
    assert_eq!(outcomes, [Some(true), Some(false), Some(true), None]);

    cluster.elect(id, &[(1, 9), (2, 9), (3, 9)]).unwrap();
    cluster.delete("t");

    // Neither a late request for the first deletion nor one for an unknown deletion counts.
    cluster.end_transactions(id, &[7], true);
    cluster.end_transactions_at((id, 3), &[7], true);
    assert_eq!(cluster.is_committed(id, 7, 2), None);
    cluster.end_transactions_at((id, 2), &[7], false);
    assert_eq!([0, 2].map(|epoch| cluster.is_committed(id, 7, epoch)), [Some(true), Some(false)]);

    cluster.manage_trash(&request(PURGE, id));
    cluster.end_transactions(id, &[11], true);
    assert_eq!(cluster.image.restorations().outcome_count(), 0);
}

#[test]
fn transaction_finds_a_topic_by_each_name_that_it_had() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.allocate_producer_ids_below(1000);
    let id = cluster.create_and_delete("t", &[]);
    assert_eq!((cluster.missed("t", 7), cluster.missed("u", 7)), (vec![(id, 0)], vec![]));

    // Under its present name, it gets an ordinary marker.
    cluster.undelete(id, Some("u"));
    assert_eq!((cluster.missed("t", 7), cluster.missed("u", 7)), (vec![(id, 0)], vec![]));

    cluster.delete("u");
    assert_eq!((cluster.missed("t", 7), cluster.missed("u", 7)), (vec![(id, 1)], vec![(id, 1)]));

    cluster.undelete(id, Some("t"));
    assert_eq!((cluster.missed("t", 7), cluster.missed("u", 7)), (vec![], vec![(id, 1)]));

    cluster.end_transactions_at((id, 1), &[7], true);
    assert_eq!((cluster.missed("u", 7), cluster.is_committed(id, 7, 0)), (vec![], Some(true)));

    cluster.delete("t");
    cluster.manage_trash(&request(PURGE, id));
    assert_eq!((cluster.missed("t", 8), cluster.missed("u", 8)), (vec![], vec![]));
}

#[test]
fn producer_that_is_newer_than_the_deletion_records_no_outcome() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.allocate_producer_ids_below(1000);
    let id = cluster.create_and_delete("t", &[]);
    cluster.allocate_producer_ids_below(2000);
    assert_eq!((cluster.missed("t", 999), cluster.missed("t", 1000)), (vec![(id, 0)], vec![]));

    cluster.undelete(id, Some("u"));
    assert_eq!((cluster.missed("t", 999), cluster.missed("t", 1000)), (vec![(id, 0)], vec![]));
}

#[test]
fn topic_with_too_many_former_names_comes_back_only_under_one_of_them() {
    let mut cluster = TestCluster::with_brokers(3);
    let id = cluster.create_and_delete("t", &[]);
    for number in 0..FORMER_NAMES_MAX {
        let name = format!("t{number}");
        assert_eq!(cluster.undelete(id, Some(&name)), ErrorCode::None);
        cluster.delete(&name);
    }

    assert_eq!(cluster.undelete(id, Some("u")), ErrorCode::PolicyViolation);
    assert_eq!(cluster.undelete(id, Some("t")), ErrorCode::None);
}

#[test]
fn topic_with_too_many_outcomes_is_marked() {
    let mut cluster = TestCluster::with_brokers(3);
    let id = cluster.create_and_delete("t", &[]);
    let producers = Vec::from_iter((0..).take(OUTCOMES_PER_TOPIC_MAX + 1));
    for chunk in producers.chunks(OUTCOMES_PER_REQUEST_MAX) {
        assert!(!cluster.image.restorations().lacks_outcomes(id));
        cluster.end_transactions(id, chunk, true);
    }
    assert!(cluster.image.restorations().lacks_outcomes(id));
    assert_eq!(cluster.image.restorations().outcome_count(), OUTCOMES_PER_TOPIC_MAX);
}

#[test]
fn restoration_is_dropped_once_all_replicas_are_in_sync() {
    let (mut cluster, id) = undeleted(&[]);
    cluster.end_transactions(id, &[7], true);
    cluster.elect(id, &[(1, 9), (2, 9), (3, 9)]).unwrap();
    cluster.expire(LIMITS, RESTORATION_LINGER_MS);
    assert!(cluster.image.restorations().topic(id).is_some());

    cluster.propose_isr("t", &[1, 2, 3]);
    cluster.expire(LIMITS, 0);
    assert_eq!(*cluster.image.restorations(), crate::Restorations::default());
}

#[test]
fn entries_become_partitions_on_their_brokers() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.fence(3);
    let entry = |broker, number, last_epoch| EntryToRestore {
        entry_id: Uuid([number; 16]),
        broker_id: BrokerId(broker),
        directory_id: directory(broker, 1),
        last_epoch: LeaderEpoch(last_epoch),
    };
    let mut restore = |entries| {
        let name = Some("r".into());
        let action = RESTORE_ENTRIES;
        cluster.manage_trash(&ManageTrashRequest { action, name, entries, ..Default::default() })
    };

    let elsewhere = EntryToRestore { directory_id: directory(1, 2), ..entry(1, 7, 0) };
    for (entries, error) in [
        (vec![], ErrorCode::InvalidRequest),
        (vec![entry(1, 7, 0); 2], ErrorCode::InvalidRequest),
        (vec![entry(1, 7, i32::MAX)], ErrorCode::InvalidRequest),
        (vec![entry(3, 7, 0)], ErrorCode::BrokerNotAvailable),
        (vec![elsewhere], ErrorCode::LogDirNotFound),
    ] {
        assert_eq!(restore(entries).error_code, error);
    }

    let id = restore(vec![entry(2, 7, 41), entry(1, 8, -1)]).topic_id;
    assert_eq!(restore(vec![entry(1, 9, 0)]).error_code, ErrorCode::TopicAlreadyExists);
    let partition = cluster.partition("r", 0);
    assert_eq!((partition.leader, partition.leader_epoch), (Some(BrokerId(2)), LeaderEpoch(42)));
    assert_eq!(cluster.image.restorations().partition(id, FIRST).unwrap().entry_id, Uuid([7; 16]));
    assert_eq!(cluster.image.growth_target(cluster.image.topics().by_id(id).unwrap()), Some(3));
    assert_eq!(
        cluster.image.configs().get(&ConfigResource::topic("r"), "retention.ms"),
        Some("-1")
    );
}

/// A recovered cluster, whose trash has the tiered topic `t`.
fn recovered_with_deleted_topic() -> (TestCluster, TopicId) {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.enable_tiering();
    let id = cluster.create_and_delete("t", TIERED);
    recover(&mut cluster);
    (cluster, id)
}

fn recover(cluster: &mut TestCluster) {
    let generation = QuorumGeneration { number: 1, id: Uuid([9; 16]) };
    let new = NewGeneration { generation, ..NewGeneration::default() };
    cluster.image = cluster.image.start_generation(&new).unwrap();
    (1..=3).for_each(|id| cluster.join(id));
}

#[test]
fn topic_deleted_before_its_first_election_after_a_recovery_waits_for_all_replicas() {
    let mut cluster = TestCluster::with_brokers(3);
    let id = cluster.create_on("t", &[&[1, 2, 3]]);
    let generation = QuorumGeneration { number: 1, id: Uuid([9; 16]) };
    let new = NewGeneration { generation, ..NewGeneration::default() };
    cluster.image = cluster.image.start_generation(&new).unwrap();
    (1..=3).for_each(|id| cluster.join(id));
    cluster.delete("t");

    let collected = RecoveryRecord { is_collecting: false, ..cluster.image.recovery().clone() };
    cluster.commit(vec![collected.into()]);
    assert_eq!(cluster.undelete(id, None), ErrorCode::None);

    assert_eq!(cluster.elect(id, &[(1, 5), (2, 5)]), None);
    assert_eq!(cluster.elect(id, &[(1, 5), (2, 5), (3, 9)]).map(|(leader, _)| leader), Some(3));
}

#[test]
fn deleted_topic_with_kept_logs_is_not_purged_until_they_are_discarded() {
    let (mut cluster, id) = recovered_with_deleted_topic();
    let reports = cluster.reports(id, &[(1, 5), (2, 9), (3, 5)]);
    cluster.decide(|image, context| image.apply_log_reports(&reports, context.settings));
    let finish = RecoveryAction::Finish;
    cluster.decide(|image, context| image.act_on_recovery(&finish, &reports, context)).unwrap();

    assert_eq!(cluster.expire(LIMITS, 2 * DAY_MS), ExpiredTrash::default());
    assert_eq!(cluster.manage_trash(&request(PURGE, id)).error_code, ErrorCode::PolicyViolation);

    let discard = RecoveryAction::Discard("t".into());
    cluster.decide(|image, context| image.act_on_recovery(&discard, &reports, context)).unwrap();
    assert_eq!(cluster.expire(LIMITS, 2 * DAY_MS).expired.len(), 1);
}

#[test]
fn discard_waits_for_all_reports_after_a_controller_failover() {
    let (mut cluster, id) = recovered_with_deleted_topic();
    let reports = cluster.reports(id, &[(1, 5), (2, 9), (3, 5)]);
    cluster.decide(|image, context| image.apply_log_reports(&reports, context.settings));
    let finish = RecoveryAction::Finish;
    cluster.decide(|image, context| image.act_on_recovery(&finish, &reports, context)).unwrap();

    let discard = RecoveryAction::Discard("t".into());
    for partial in [LogReports::default(), cluster.reports(id, &[(1, 5), (2, 9)])] {
        let refusal = cluster
            .decide(|image, context| image.act_on_recovery(&discard, &partial, context))
            .unwrap_err();
        assert!(refusal.message.contains("have not reported"), "{refusal:?}");
        assert_eq!(cluster.expire(LIMITS, 2 * DAY_MS), ExpiredTrash::default());
    }
}

#[test]
fn discard_releases_no_other_deleted_topic_of_the_same_name() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.enable_tiering();
    let first = cluster.create_and_delete("t", TIERED);
    let second = cluster.create_and_delete("t", TIERED);
    recover(&mut cluster);

    let mut reports = cluster.reports(first, &[(1, 5), (2, 5)]);
    let log = ReportedLog {
        topic: "t".into(),
        topic_id: second,
        is_kept: true,
        ..ReportedLog::default()
    };
    reports.insert(BrokerId(3), cluster.epoch(3), vec![log]);
    cluster.decide(|image, context| image.apply_log_reports(&reports, context.settings));

    for (action, expired) in [
        (RecoveryAction::Finish, 0),
        (RecoveryAction::Discard(first.to_string()), 0),
        (RecoveryAction::Discard(second.to_string()), 2),
    ] {
        cluster.decide(|image, context| image.act_on_recovery(&action, &reports, context)).unwrap();
        assert_eq!(cluster.expire(LIMITS, 2 * DAY_MS).expired.len(), expired, "{action:?}");
    }
}

#[test]
fn name_of_a_deleted_topic_is_not_released_while_its_logs_have_another() {
    let (mut cluster, id) = recovered_with_deleted_topic();
    let mut reports = LogReports::default();
    for broker in 1..=3 {
        let log = ReportedLog {
            topic: "renamed".into(),
            topic_id: id,
            is_kept: true,
            ..ReportedLog::default()
        };
        reports.insert(BrokerId(broker), cluster.epoch(broker), vec![log]);
    }
    cluster.decide(|image, context| image.apply_log_reports(&reports, context.settings));
    let finish = RecoveryAction::Finish;
    cluster.decide(|image, context| image.act_on_recovery(&finish, &reports, context)).unwrap();

    let discard = RecoveryAction::Discard("t".into());
    let refusal = cluster
        .decide(|image, context| image.act_on_recovery(&discard, &reports, context))
        .unwrap_err();

    assert!(refusal.message.contains("under the name renamed"), "{refusal:?}");
    assert_eq!(cluster.expire(LIMITS, 2 * DAY_MS), ExpiredTrash::default());
}

#[test]
fn log_that_missed_the_deletion_is_compared_with_those_in_the_trash() {
    let (mut cluster, id) = recovered_with_deleted_topic();
    let mut reports = cluster.reports(id, &[(3, 5)]);
    for broker in [BrokerId(1), BrokerId(2)] {
        reports.insert(broker, cluster.epoch(broker.0), Vec::new());
    }
    cluster.decide(|image, context| image.apply_log_reports(&reports, context.settings));

    let adopt = RecoveryAction::Adopt { topic: "t".into(), replace: false };
    cluster.decide(|image, context| image.act_on_recovery(&adopt, &reports, context)).unwrap();
    let partition = cluster.partition("t", 0);
    assert_eq!((partition.replicas.len(), partition.leader), (3, None));
    assert!(cluster.image.awaits_restored_logs((id, FIRST)));
}

#[test]
fn recovery_suspends_expiry_and_adopts_a_topic_that_lost_history_undeleted() {
    let (mut cluster, id) = recovered_with_deleted_topic();

    assert_eq!(cluster.expire(LIMITS, 2 * DAY_MS), ExpiredTrash::default());
    let described = cluster
        .manage_trash(&ManageTrashRequest { include_details: true, ..request(DESCRIBE, id) });
    assert!(described.topics[0].lacks_outcomes);
    assert_eq!(described.topics[0].partitions[0].leader_epoch, LeaderEpoch(EPOCH_MARGIN));

    let reports = cluster.reports(id, &[(1, 5), (2, 9), (3, 5)]);
    cluster.decide(|image, context| image.apply_log_reports(&reports, context.settings));
    assert_eq!(cluster.undelete(id, Some("u")), ErrorCode::PolicyViolation);

    let adopt = RecoveryAction::Adopt { topic: "t".into(), replace: false };
    cluster.decide(|image, context| image.act_on_recovery(&adopt, &reports, context)).unwrap();
    cluster.check_snapshot();
    assert_eq!((cluster.stage(id), cluster.partition("t", 0).leader), (None, Some(BrokerId(2))));
    assert_eq!(cluster.remote_log_states(), [RemoteLogState::Active]);

    // Brokers end the transactions from before the deletion, and leave the later ones running.
    let restored = cluster.image.restorations().partition(id, FIRST).unwrap();
    assert_eq!((restored.first_leader_epoch, restored.entry_id), (LeaderEpoch(1), Uuid::ZERO));
}

use protocol::{
    BrokerEpoch, BrokerId, LeaderEpoch, Offset, PartitionIndex, Stored, TopicId, Uuid,
    api::manage_trash::{ManageTrashRequest, PURGE},
};

use super::*;
use crate::{
    ConfigResource, ElectionKind, LeaderRecoveryState, RecordBatch, Settings,
    test_cluster::{TestCluster, assigned, brokers, directory, restored},
};

const UNKNOWN: TopicId = Uuid([200; 16]);

fn generation(number: i32) -> NewGeneration {
    let generation = QuorumGeneration { number, id: Uuid([9; 16]) };
    NewGeneration { generation, ..NewGeneration::default() }
}

/// Four brokers that have registered again after a recovery, and topic `t` on three of them.
struct Recovered {
    cluster: TestCluster,
    reports: LogReports,
    topic: TopicId,
}

impl Recovered {
    fn new() -> Self {
        Self::with_unclean_elections("true")
    }

    fn with_unclean_elections(enable: &str) -> Self {
        let mut cluster = TestCluster::with_brokers(4);
        let configs = [("unclean.leader.election.enable", enable)];
        let topic = cluster.create_with("t", &[&[1, 2, 3]], &configs);
        cluster.image = cluster.image.start_generation(&generation(1)).unwrap();
        (1..=4).for_each(|id| cluster.join(id));
        Self { cluster, reports: LogReports::default(), topic }
    }

    /// Reports logs given as (name, topic id, partition, last epoch, log end). A negative end makes
    /// a log unreadable. Returns the kinds of the resulting elections.
    fn report(&mut self, id: i32, logs: &[(&str, TopicId, i32, i32, i64)]) -> Vec<ElectionKind> {
        let log = |&(name, topic_id, index, epoch, end): &(&str, TopicId, i32, i32, i64)| {
            let partition = self.cluster.image.topics().partition(topic_id, PartitionIndex(index));
            let (last_epoch, log_end_offset) = (LeaderEpoch(epoch), Offset(end));
            let position = LogPosition { last_epoch, log_end_offset, ..LogPosition::default() };
            ReportedLog {
                topic: name.into(),
                topic_id,
                partition: PartitionIndex(index),
                directory: directory(id, 1),
                is_kept: partition.is_none_or(|it| !it.replicas.contains(&BrokerId(id))),
                position: (end >= 0).then_some(position),
                ..ReportedLog::default()
            }
        };
        let logs = logs.iter().map(log).collect();
        self.reports.insert(BrokerId(id), self.cluster.epoch(id), logs);
        let mut kinds = Vec::new();
        for record in
            self.cluster.image.apply_log_reports(&self.reports, &Settings::default()).records
        {
            let change = self.cluster.image.leader_change(&record);
            kinds.extend(change.and_then(|change| Some(change.to?.1)));
            self.cluster.commit(vec![record]);
        }
        self.cluster.check();
        kinds
    }

    /// Stores a report of `t-0` whose log has a torn write at `end`, and intact batches after it.
    fn insert_undecided(&mut self, id: i32, epoch: i32, end: i64) {
        let (last_epoch, log_end_offset) = (LeaderEpoch(epoch), Offset(end));
        let log = ReportedLog {
            topic: "t".into(),
            topic_id: self.topic,
            partition: PartitionIndex(0),
            directory: directory(id, 1),
            position: Some(LogPosition { last_epoch, log_end_offset, ..LogPosition::default() }),
            is_undecided: true,
            ..ReportedLog::default()
        };
        self.reports.insert(BrokerId(id), self.cluster.epoch(id), vec![log]);
    }

    /// Reports the log of `t-0` on brokers 1, 2, and so on.
    fn report_all(&mut self, logs: &[Option<(i32, i64)>]) -> Vec<ElectionKind> {
        let mut kinds = Vec::new();
        for (id, log) in (1..).zip(logs) {
            let log = log.map(|(epoch, end)| ("t", self.topic, 0, epoch, end));
            kinds.extend(self.report(id, log.as_slice()));
        }
        kinds
    }

    fn act(&mut self, action: &RecoveryAction) -> Result<(), ErrorCode> {
        let reports = &self.reports;
        let result =
            self.cluster.decide(|image, context| image.act_on_recovery(action, reports, context));
        self.cluster.check();
        result.map_err(|refusal| refusal.error)
    }

    fn leader(&self, topic: &str, index: i32) -> Option<i32> {
        self.cluster.partition(topic, index).leader.map(|id| id.0)
    }

    fn create(&mut self, name: &str) -> ErrorCode {
        self.cluster.create(assigned(name, &[&[1]], &[])).error_code
    }
}

#[test]
fn new_generation_advances_every_counter_once_per_generation() {
    let mut cluster = TestCluster::with_brokers(2);
    let topic = cluster.create_on("t", &[&[1, 2]]);
    let before = &cluster.image;
    let after = before.start_generation(&generation(3)).unwrap();
    let partition = after.topics().partition(topic, PartitionIndex(0)).unwrap();
    assert_eq!((partition.leader_epoch.0, partition.partition_epoch.0), (3_000_000, 3_000_000));
    assert!(after.awaits_log_reports(partition));
    assert_eq!(after.next_producer_id().0, 3 * PRODUCER_ID_MARGIN);
    assert_eq!(after.brokers().last_epoch().0, before.brokers().last_epoch().0 + 3_000_000);
    assert_eq!(after.brokers().unfenced().count(), 0);

    let snapshot = RecordBatch::pack(&after.to_records(), after.metadata_version()).to_bytes();
    let mut rebuilt = ClusterImage::default();
    let records = RecordBatch::from_bytes(snapshot).unwrap().unpack().unwrap();
    records.iter().for_each(|record| rebuilt.replay(record));
    assert_eq!(rebuilt, after);
}

#[test]
fn overflow_and_an_old_generation_are_refused() {
    let image = Recovered::new().cluster.image;
    let error = |number| image.start_generation(&generation(number)).err();
    assert_eq!(error(2146), None);
    assert_eq!(error(2147), Some(AdvanceError::Overflow("a leader epoch")));
    assert_eq!(error(i32::MAX), Some(AdvanceError::Overflow("a leader epoch")));
    assert_eq!(error(1), Some(AdvanceError::NotNewer { current: 1, new: 1 }));
}

#[test]
fn most_complete_log_leads_once_every_broker_has_reported() {
    let mut recovered = Recovered::new();
    assert_eq!(recovered.report_all(&[Some((0, 90)), Some((4, 20)), Some((4, 20))]), []);
    assert_eq!(recovered.leader("t", 0), None, "unclean election must not apply");
    assert_eq!(recovered.cluster.image.awaited_brokers(&recovered.reports), brokers(&[4]));
    assert_eq!(recovered.create("new"), ErrorCode::PolicyViolation);
    assert_eq!(recovered.act(&RecoveryAction::Finish), Err(ErrorCode::InvalidRequest));

    assert_eq!(recovered.report(4, &[]), [ElectionKind::InSync]);
    assert_eq!(recovered.cluster.partition("t", 0).isr, brokers(&[2, 3]));
    assert_eq!(recovered.create("new"), ErrorCode::None);
    assert_eq!(recovered.act(&RecoveryAction::Finish), Ok(()));
    assert!(!recovered.cluster.image.recovery().is_open);
}

#[test]
fn report_of_an_earlier_registration_does_not_count() {
    let mut recovered = Recovered::new();
    recovered.report_all(&[Some((1, 9)), Some((1, 5)), Some((1, 5))]);
    recovered.cluster.register(1, BrokerEpoch(-1)).unwrap();
    recovered.cluster.unfence(1);
    assert_eq!(recovered.report(4, &[]), []);
    recovered.report_all(&[Some((1, 2))]);
    assert_eq!(recovered.leader("t", 0), Some(2));
}

#[test]
fn partition_waits_for_a_fenced_best_log_and_for_an_unreadable_one() {
    let mut recovered = Recovered::new();
    recovered.cluster.fence(1);
    recovered.report_all(&[Some((1, 9)), Some((1, 5)), Some((1, -1)), None]);
    let reason = |it: &Recovered| it.cluster.image.waiting_partitions(&it.reports).remove(0).reason;
    assert_eq!(reason(&recovered), "broker 3 cannot read its log");
    recovered.act(&RecoveryAction::GiveUpOn(brokers(&[3]))).unwrap();
    assert_eq!(reason(&recovered), "broker 1 has the most complete log, and is fenced");
    recovered.cluster.unfence(1);
    assert_eq!(recovered.report(4, &[]), [ElectionKind::Unclean]);
    assert_eq!(recovered.leader("t", 0), Some(1));
}

#[test]
fn partition_waits_for_the_repair_of_a_torn_write() {
    let mut recovered = Recovered::new();
    recovered.report_all(&[Some((1, 5)), Some((1, 5))]);
    recovered.insert_undecided(3, 1, 2);
    assert_eq!(recovered.report(4, &[]), []);
    let waiting = recovered.cluster.image.waiting_partitions(&recovered.reports);
    assert_eq!(waiting[0].reason, "broker 3 is asking the other replicas to repair a torn write");

    let repaired = ("t", recovered.topic, 0, 1, 9);
    assert_eq!(recovered.report(3, &[repaired]), [ElectionKind::InSync]);
    assert_eq!(recovered.leader("t", 0), Some(3));
}

#[test]
fn torn_write_is_not_awaited_if_a_replica_is_lost() {
    for (reporters, lost) in [(1, 2), (2, 3)] {
        let mut recovered = Recovered::new();
        recovered.report_all(&[Some((1, 5)); 2][..reporters]);
        recovered.insert_undecided(3, 1, 2);
        recovered.act(&RecoveryAction::GiveUpOn(brokers(&[lost]))).unwrap();

        assert_eq!(recovered.report(4, &[]), [ElectionKind::Unclean], "broker {lost} is lost");
        assert_eq!(recovered.leader("t", 0), Some(1));
    }
}

#[test]
fn lost_brokers_are_not_awaited() {
    let mut recovered = Recovered::new();
    recovered.report_all(&[Some((1, 5))]);
    let give_up = |ids| RecoveryAction::GiveUpOn(brokers(ids));
    assert_eq!(recovered.act(&give_up(&[2, 7])), Err(ErrorCode::BrokerIdNotRegistered));
    recovered.act(&give_up(&[2, 3])).unwrap();
    assert_eq!(recovered.leader("t", 0), None);
    recovered.act(&give_up(&[4])).unwrap();
    assert_eq!(recovered.leader("t", 0), Some(1));
}

#[test]
fn election_is_recorded_as_lossy_with_and_without_lost_brokers() {
    for (reporters, lost) in [(4, &[][..]), (2, &[3, 4])] {
        let mut recovered = Recovered::with_unclean_elections("false");
        recovered.report_all(&[Some((1, 5)); 4][..reporters]);
        recovered.act(&RecoveryAction::GiveUpOn(brokers(lost))).unwrap();

        let partition = recovered.cluster.partition("t", 0);
        assert_eq!(partition.leader, Some(BrokerId(1)));
        assert_eq!(partition.lossy_epoch, partition.leader_epoch);
        assert_eq!(recovered.cluster.image.loss_notices().count(), 1);
    }
}

#[test]
fn broker_that_is_unregistered_during_a_recovery_is_awaited_until_it_is_given_up() {
    let mut recovered = Recovered::new();
    recovered.cluster.fence(1);
    recovered.report_all(&[Some((1, 9)), Some((1, 5)), Some((1, 5)), None]);
    recovered.cluster.unregister(1);
    assert_eq!(recovered.report(4, &[]), []);
    assert_eq!(recovered.cluster.image.awaited_brokers(&recovered.reports), brokers(&[1]));

    recovered.act(&RecoveryAction::GiveUpOn(brokers(&[1]))).unwrap();
    assert_eq!(recovered.leader("t", 0), Some(2));
}

#[test]
fn recovery_awaits_an_unregistered_broker_only_if_a_partition_relies_on_it() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_on("t", &[&[1, 2, 3]]);
    cluster.unregister(3);
    cluster.fence(2);
    cluster.unregister(1);

    let image = cluster.image.start_generation(&generation(1)).unwrap();
    assert_eq!(image.awaited_brokers(&LogReports::default()), brokers(&[1, 2]));
}

#[test]
fn replica_of_a_lost_reassignment_replaces_an_empty_one_or_is_added() {
    let mut recovered = Recovered::new();
    recovered.report_all(&[Some((1, 9)), Some((-1, 0)), Some((1, 9)), Some((1, 9))]);
    let partition = recovered.cluster.partition("t", 0);
    assert_eq!((&partition.replicas, &partition.isr), (&brokers(&[1, 4, 3]), &brokers(&[1, 4, 3])));
    assert_eq!(partition.directories[1], directory(4, 1));

    let mut recovered = Recovered::new();
    recovered.report_all(&[Some((1, 5)), Some((1, 5)), Some((1, 5)), Some((2, 9))]);
    assert_eq!(recovered.cluster.partition("t", 0).replicas, brokers(&[1, 2, 3, 4]));
    assert_eq!(recovered.leader("t", 0), Some(4));
}

#[test]
fn later_partitions_and_internal_topics_are_adopted_without_the_operator() {
    let mut recovered = Recovered::new();
    recovered.report_all(&[Some((1, 5)), Some((1, 5)), Some((1, 5))]);
    recovered
        .report(4, &[("t", recovered.topic, 1, 7, 3), ("__consumer_offsets", UNKNOWN, 0, 0, 8)]);
    assert_eq!([recovered.leader("t", 1), recovered.leader("__consumer_offsets", 0)], [Some(4); 2]);
    assert!(recovered.cluster.partition("t", 1).leader_epoch.0 > EPOCH_MARGIN + 7);
    let resource = ConfigResource::topic("__consumer_offsets");
    assert_eq!(recovered.cluster.image.configs().get(&resource, "cleanup.policy"), Some("compact"));
}

#[test]
fn unknown_topic_keeps_its_name_until_it_is_adopted() {
    let mut recovered = Recovered::new();
    recovered.report_all(&[Some((1, 5)), Some((1, 5))]);
    recovered.report(3, &[("u", UNKNOWN, 0, 0, 4)]);
    let adopt = RecoveryAction::Adopt { topic: "u".to_owned(), replace: false };
    assert_eq!(recovered.act(&adopt), Err(ErrorCode::InvalidRequest), "broker 4 may have more");
    recovered.report(4, &[("u", UNKNOWN, 0, 0, 6), ("u", UNKNOWN, 2, 0, 1)]);
    assert_eq!(recovered.create("u"), ErrorCode::PolicyViolation);
    let kept = recovered.cluster.image.kept_topics(&recovered.reports).remove(0);
    assert_eq!((kept.partitions, kept.end_offsets, kept.brokers), (2, 7, brokers(&[3, 4])));

    recovered.act(&adopt).unwrap();
    assert_eq!([0, 1, 2].map(|index| recovered.leader("u", index)), [Some(4), None, Some(4)]);
    let configs = recovered.cluster.image.configs();
    assert_eq!(configs.get(&ConfigResource::topic("u"), "retention.ms"), Some("-1"));
    // The partition without logs is elected once its brokers have created them.
    recovered.report(3, &[("u", UNKNOWN, 1, -1, 0)]);
    assert_eq!(recovered.leader("u", 1), Some(3));
}

#[test]
fn recreated_topic_replaces_the_known_one_only_on_request() {
    let mut recovered = Recovered::new();
    recovered.report_all(&[Some((-1, 0)), Some((-1, 0)), Some((-1, 0))]);
    recovered.report(4, &[("t", UNKNOWN, 0, 0, 6)]);
    let adopt = |replace| RecoveryAction::Adopt { topic: UNKNOWN.to_string(), replace };
    assert_eq!(recovered.act(&adopt(false)), Err(ErrorCode::TopicAlreadyExists));
    recovered.act(&adopt(true)).unwrap();
    assert_eq!(recovered.cluster.image.topics().get("t").unwrap().id, UNKNOWN);
    assert_eq!(recovered.leader("t", 0), Some(4));
}

#[test]
fn discarded_topic_frees_its_name() {
    let mut recovered = Recovered::new();
    recovered.report_all(&[Some((1, 5)), Some((1, 5)), Some((1, 5))]);
    let logs = [("u", UNKNOWN, 0, 0, 4)];
    recovered.report(4, &logs);
    let discard = |name: &str| RecoveryAction::Discard(name.to_owned());
    assert_eq!(recovered.act(&discard("t")), Err(ErrorCode::UnknownTopicOrPartition));
    recovered.act(&discard("u")).unwrap();
    recovered.report(4, &logs);
    assert_eq!(recovered.cluster.image.recovery().discarded_topics, [UNKNOWN]);
    assert_eq!(recovered.create("u"), ErrorCode::None);
}

/// A recovered cluster whose topic `t` is tiered, and was still being restored if `is_restored`.
fn recovered_with_tiering(is_restored: bool) -> Recovered {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.enable_tiering();
    let mut topic = restored("t", &format!("old/{UNKNOWN}"), &[]);
    if !is_restored {
        topic.restore = Default::default();
    }
    let topic = cluster.create(topic).topic_id;
    cluster.image = cluster.image.start_generation(&generation(1)).unwrap();
    (1..=2).for_each(|id| cluster.join(id));
    Recovered { cluster, reports: LogReports::default(), topic }
}

#[test]
fn tiered_partition_recovers_from_the_bucket_if_no_log_was_compared_with_it() {
    use LeaderRecoveryState::{Recovered, Recovering};
    for (is_restored, logs, state, isr) in [
        (true, [(7, 5); 2], Recovering, &[1][..]),
        (false, [(-1, 0); 2], Recovering, &[1]),
        (false, [(0, 5), (-1, 0)], Recovering, &[1]),
        (false, [(0, 5); 2], Recovered, &[1, 2]),
    ] {
        let mut case = recovered_with_tiering(is_restored);
        let kinds = case.report_all(&logs.map(Some));
        let partition = case.cluster.partition("t", 0);
        assert_eq!((partition.leader_recovery_state, &partition.isr), (state, &brokers(isr)));

        let kind =
            if state == Recovering { ElectionKind::MostComplete } else { ElectionKind::InSync };
        assert_eq!(kinds, [kind], "all logs were compared, so the election is not unclean");
    }
}

/// Reports a remote log from broker 1, and returns the generation of the topic's active one.
fn find_remote_log(case: &mut Recovered, topic_id: TopicId, generation: i32) -> Option<i32> {
    case.reports.insert_remote_logs(BrokerId(1), vec![FoundRemoteLog { topic_id, generation }]);
    case.report(2, &[]);
    case.cluster.image.remote_logs().active(topic_id).map(|log| log.generation)
}

#[test]
fn adopted_topic_continues_the_generation_that_the_bucket_has() {
    let mut case = recovered_with_tiering(false);
    case.report(1, &[("u", UNKNOWN, 0, 0, 5)]);
    assert_eq!(find_remote_log(&mut case, UNKNOWN, 2), None);

    assert_eq!(case.act(&RecoveryAction::Adopt { topic: "u".into(), replace: false }), Ok(()));
    let image = &case.cluster.image;
    assert_eq!(image.remote_logs().active(UNKNOWN).unwrap().generation, 2);
    let enabled = image.configs().get(&ConfigResource::topic("u"), "remote.storage.enable");
    assert!(enabled.is_some());
    assert_eq!(case.leader("u", 0), Some(1));
    assert!(has_unlimited_retention(&case, "u"));
    assert_eq!(image.growth_target(image.topics().get("u").unwrap()), Some(3));
}

fn has_unlimited_retention(case: &Recovered, topic: &str) -> bool {
    let (configs, resource) = (case.cluster.image.configs(), ConfigResource::topic(topic));
    ["retention.bytes", "retention.ms"].iter().all(|key| configs.get(&resource, key) == Some("-1"))
}

#[test]
fn known_topic_gets_unlimited_retention_only_with_a_remote_log_that_the_metadata_lacks() {
    let mut case = recovered_with_tiering(false);
    let topic = case.topic;
    case.report(1, &[("t", topic, 0, 0, 5)]);

    find_remote_log(&mut case, topic, 0);
    assert!(!has_unlimited_retention(&case, "t"));

    find_remote_log(&mut case, topic, 1);
    assert!(has_unlimited_retention(&case, "t"));
}

#[test]
fn known_topic_takes_only_a_later_generation_and_purges_none() {
    let mut case = recovered_with_tiering(false);
    let topic = case.topic;
    case.report(1, &[("t", topic, 0, 0, 5)]);

    let active = [0, 3, 1, i32::MAX].map(|found| find_remote_log(&mut case, topic, found));
    assert_eq!(active, [0, 3, 3, 3].map(Some));
    assert_eq!(case.cluster.image.remote_logs().deleting().count(), 0);
}

#[test]
fn replaced_tiered_topic_goes_to_the_trash() {
    let mut case = recovered_with_tiering(false);
    case.report(1, &[("t", UNKNOWN, 0, 0, 5)]);
    case.report(2, &[]);
    assert_eq!(case.act(&RecoveryAction::Adopt { topic: "t".into(), replace: true }), Ok(()));
    assert!(case.cluster.image.deleted_topics().is_restorable(case.topic));

    // Even after a purge, its objects stay until the recovery is finished.
    let topic_ids = vec![case.topic];
    let purge = ManageTrashRequest { action: PURGE, topic_ids, ..Default::default() };
    case.cluster.decide(|image, context| image.manage_trash(&purge, context));
    assert_eq!(case.cluster.image.remote_log_purges("c"), []);
    assert_eq!(case.act(&RecoveryAction::Finish), Ok(()));
    assert_eq!(case.cluster.image.remote_log_purges("c")[0].topic_id, case.topic);
}

#[test]
fn adopted_partition_of_a_mirror_topic_starts_above_its_first_local_epoch() {
    let mut recovered = Recovered::new();
    let (topic_id, first_local_epoch) = (recovered.topic, LeaderEpoch(1_000_900));
    let state =
        crate::record::MirrorTopicRecord { topic_id, first_local_epoch, ..Default::default() };
    recovered.cluster.commit(vec![state.into()]);
    for id in 1..=4 {
        recovered.report(id, &[("t", topic_id, 1, 3, 10)]);
    }
    assert!(
        recovered.cluster.partition("t", 1).leader_epoch.0 > first_local_epoch.0 + EPOCH_MARGIN
    );
}

/// A kept log of partition 0 on broker `id`, which has a torn write at offset 5.
fn insert_undecided_kept(case: &mut Recovered, id: i32, (name, topic_id): (&str, TopicId)) {
    let (last_epoch, log_end_offset) = (LeaderEpoch(0), Offset(5));
    let log = ReportedLog {
        topic: name.into(),
        topic_id,
        partition: PartitionIndex(0),
        directory: directory(id, 1),
        is_kept: true,
        position: Some(LogPosition { last_epoch, log_end_offset, ..LogPosition::default() }),
        is_undecided: true,
        ..ReportedLog::default()
    };
    case.reports.insert(BrokerId(id), case.cluster.epoch(id), vec![log]);
}

#[test]
fn adopted_log_with_a_torn_write_is_awaited() {
    let mut case = Recovered::new();
    insert_undecided_kept(&mut case, 1, ("u", UNKNOWN));
    case.report(2, &[("u", UNKNOWN, 0, 0, 7)]);
    case.report(3, &[]);
    case.report(4, &[]);

    assert_eq!(case.act(&RecoveryAction::Adopt { topic: "u".into(), replace: false }), Ok(()));
    assert_eq!(case.leader("u", 0), None);

    case.report(1, &[("u", UNKNOWN, 0, 0, 9)]);
    assert_eq!(case.leader("u", 0), Some(1));
}

#[test]
fn kept_log_outside_the_replicas_is_not_awaited() {
    let mut case = Recovered::new();
    let topic = case.topic;
    insert_undecided_kept(&mut case, 4, ("t", topic));

    case.report_all(&[Some((0, 7)); 3]);
    assert_eq!(case.leader("t", 0), Some(1));
}

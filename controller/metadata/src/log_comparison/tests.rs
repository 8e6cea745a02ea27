use protocol::{
    BrokerEpoch, ErrorCode,
    api::elect_leaders::{ELECTION_UNCLEAN, ElectLeadersRequest},
};

use super::*;
use crate::{
    ElectionKind,
    decide::DamagedLog,
    record::{DamageKind, ReplicaDamage},
    test_cluster::{TestCluster, brokers, directory, restored},
};

mod unregistered;

/// With these configs, a replica that leaves the ISR does not stay eligible.
const UNCLEAN_WITHOUT_ELR: &[(&str, &str)] =
    &[("min.insync.replicas", "1"), ("unclean.leader.election.enable", "true")];

/// Topic `t` on brokers 1 to 3 with `min.insync.replicas=2`, led by broker 1.
struct Case {
    cluster: TestCluster,
    topic_id: TopicId,
    reports: LogReports,
    is_synced: bool,
    /// The brokers that report a last batch of one record, whose leader epoch may be damaged.
    unconfirmed: &'static [i32],
}

impl Case {
    fn new(unclean: &str) -> Self {
        let configs = [("min.insync.replicas", "2"), ("unclean.leader.election.enable", unclean)];
        Self::on(&[1, 2, 3], &configs)
    }

    /// The same brokers, with other replicas and another configuration.
    fn on(replicas: &[i32], configs: &[(&str, &str)]) -> Self {
        let mut cluster = TestCluster::with_brokers(3);
        cluster.enable_tiering();
        let topic_id = cluster.create_with("t", &[replicas], configs);
        Self {
            cluster,
            topic_id,
            reports: LogReports::default(),
            is_synced: false,
            unconfirmed: &[],
        }
    }

    /// All brokers crash, broker 1 last. They register again, and those in `returning` are unfenced.
    fn after_power_loss(unclean: &str, returning: &[i32]) -> Self {
        let mut case = Self::new(unclean);
        [3, 2, 1].into_iter().for_each(|id| case.cluster.fence(id));
        (1..=3).for_each(|id| case.cluster.register(id, BrokerEpoch(-1)).unwrap());
        returning.iter().for_each(|id| case.cluster.unfence(*id));
        case
    }

    /// Broker 1 is elected without the others' reports, and crashes. Then all three return.
    fn after_lossy_election() -> Self {
        let mut case = Self::after_power_loss("false", &[1]);
        case.report(1, &[(0, 0)], 20, 10);
        case.elect_uncleanly();
        assert_eq!(case.partition().leader, Some(BrokerId(1)));

        case.cluster.fence(1);
        case.cluster.register(1, BrokerEpoch(-1)).unwrap();
        (1..=3).for_each(|id| case.cluster.unfence(id));
        case
    }

    /// Broker 2 is elected at offset 10 on the proof of its synced log, while broker 1 is down.
    fn after_early_election() -> Self {
        let mut case = Self { is_synced: true, ..Self::new("false") };
        [3, 2, 1].into_iter().for_each(|id| case.cluster.fence(id));
        for id in [2, 3] {
            case.cluster.join(id);
            case.report(id, &[(0, 0)], 10, 10);
        }

        assert_eq!(case.elect(false), Some((2, ElectionKind::Eligible)));
        case
    }

    /// The partition has no `protected_from`.
    fn unprotected() -> Self {
        let mut case = Self::new("false");
        case.cluster.set_level(5);
        case
    }

    fn partition(&self) -> &Partition {
        self.cluster.partition("t", 0)
    }

    /// Reports a log with the (epoch, start offset) of its epochs.
    fn report(&mut self, id: i32, epochs: &[(i32, i64)], end: i64, high_watermark: i64) {
        let start = |&(epoch, offset): &(i32, i64)| EpochStart {
            epoch: LeaderEpoch(epoch),
            start_offset: Offset(offset),
        };
        let last = start(epochs.last().unwrap_or(&(-1, end)));
        let log = ReportedLog {
            topic: "t".into(),
            topic_id: self.topic_id,
            directory: directory(id, 1),
            position: Some(LogPosition {
                last_epoch: last.epoch,
                last_epoch_start: last.start_offset,
                log_end_offset: Offset(end),
                high_watermark: Offset(high_watermark.min(end)),
                ..LogPosition::default()
            }),
            leader_epoch: self.partition().leader_epoch,
            epochs: epochs.iter().map(start).collect(),
            committed_end: Offset(high_watermark),
            is_synced: self.is_synced,
            unconfirmed_from: self.unconfirmed.contains(&id).then(|| Offset(end - 1)),
            ..ReportedLog::default()
        };
        self.reports.insert(BrokerId(id), self.cluster.epoch(id), vec![log]);
    }

    /// The election that the reports lead to, before or after an unclean election's time limit.
    fn elect(&mut self, is_overdue: bool) -> Option<(i32, ElectionKind)> {
        let TestCluster { image, settings, .. } = &self.cluster;
        let mut decision = image.elect_from_reports(&self.reports, &BTreeSet::new(), settings);
        if is_overdue {
            let overdue = decision.response;
            decision = image.elect_from_reports(&self.reports, &overdue, settings);
        }
        let mut image = image.clone();
        let (leader, kind) = decision.records.iter().find_map(|record| {
            let change = image.leader_change(record);
            image.replay(record);
            change?.to
        })?;
        self.cluster.commit(decision.records);
        self.cluster.check();
        Some((leader.0, kind))
    }

    fn elect_uncleanly(&mut self) {
        let request = ElectLeadersRequest {
            election_type: ELECTION_UNCLEAN,
            topic_partitions: None,
            ..ElectLeadersRequest::default()
        };
        let reports = &self.reports;
        self.cluster
            .decide(|image, context| image.elect_leaders(&request, reports, context.settings));
        self.cluster.check();
    }

    fn damage(&mut self, id: i32, kind: Option<DamageKind>) {
        let range = |kind| ReplicaDamage {
            broker: BrokerId(id),
            start_offset: Offset(4),
            end_offset: Offset(6),
            kind,
        };
        let log = DamagedLog {
            is_verified: false,
            topic_id: self.topic_id,
            partition: PartitionIndex(0),
            ranges: Vec::from_iter(kind.map(range)),
            leader_epoch: self.partition().leader_epoch,
        };
        let epoch = self.cluster.epoch(id);
        self.cluster.decide(|image, context| {
            image.record_damage(
                BrokerId(id),
                epoch,
                &[log],
                &(1..=3).map(|id| (BrokerId(id), Vec::new())).collect(),
                context.settings,
            )
        });
        self.cluster.check();
    }
}

#[test]
fn longest_log_wins_once_all_have_reported() {
    let mut case = Case::after_power_loss("false", &[1, 2, 3]);
    assert_eq!(case.partition().leader, None);
    case.report(1, &[(0, 0)], 10, 5);
    case.report(2, &[(0, 0)], 20, 5);
    assert_eq!(case.elect(false), None);
    case.report(3, &[(0, 0)], 30, 5);
    assert_eq!(case.elect(false), Some((3, ElectionKind::MostComplete)));
    assert_eq!(case.partition().leader_recovery_state, LeaderRecoveryState::Recovered);
    assert_eq!(case.partition().lossy_epoch, LeaderEpoch(-1));
}

#[test]
fn missing_replica_is_awaited_without_a_time_limit() {
    let mut case = Case::after_power_loss("false", &[1, 2]);
    (1..=2).for_each(|id| case.report(id, &[(0, 0)], 10, 5));
    assert_eq!(case.elect(true), None);

    case.cluster.unfence(3);
    case.report(3, &[(0, 0)], 30, 5);
    assert_eq!(case.elect(false), Some((3, ElectionKind::MostComplete)));
}

#[test]
fn requested_election_ends_the_wait_with_the_best_available_log() {
    let mut case = Case::after_power_loss("false", &[1, 2]);
    case.report(1, &[(0, 0)], 10, 5);
    case.report(2, &[(0, 0)], 20, 5);
    case.elect_uncleanly();

    assert_eq!(case.partition().leader, Some(BrokerId(2)));
    assert_eq!(case.partition().lossy_epoch, case.partition().leader_epoch);
}

#[test]
fn unclean_topic_waits_for_an_available_replica_only_until_the_time_limit() {
    let mut case = Case::on(&[1, 2, 3], UNCLEAN_WITHOUT_ELR);
    case.cluster.propose_isr("t", &[1]);
    case.cluster.fence(1);
    case.report(3, &[(0, 0)], 10, 5);

    assert_eq!(case.elect(false), None);
    assert_eq!(case.elect(true), Some((3, ElectionKind::Unclean)));
}

#[test]
fn unclean_topic_records_a_lossy_election() {
    // A single candidate is elected at once, and one of two after their reports.
    for replicas in [&[1, 2][..], &[1, 2, 3]] {
        let mut case = Case::on(replicas, UNCLEAN_WITHOUT_ELR);
        case.cluster.propose_isr("t", &[1]);
        case.cluster.fence(1);
        (2..=3).for_each(|id| case.report(id, &[(0, 0)], 10, 5));
        case.elect(false);

        let Partition { leader, lossy_epoch, leader_epoch, .. } = case.partition();
        assert_eq!(*leader, Some(BrokerId(2)));
        assert_eq!(lossy_epoch, leader_epoch, "{replicas:?}");
    }
}

#[test]
fn report_of_an_earlier_registration_does_not_count() {
    let mut case = Case::after_power_loss("false", &[1, 2, 3]);
    (1..=3).for_each(|id| case.report(id, &[(0, 0)], 10, 5));
    case.cluster.fence(3);
    case.cluster.join(3);
    assert_eq!(case.elect(false), None);
}

#[test]
fn uncommitted_records_of_a_later_epoch_do_not_beat_a_former_isr_member() {
    let mut case = Case::after_power_loss("false", &[1, 2, 3]);
    assert_eq!(case.partition().former_elr, brokers(&[1, 2]));
    case.report(1, &[(0, 0)], 20, 5);
    case.report(2, &[(0, 0)], 20, 5);
    case.report(3, &[(0, 0), (1, 10)], 12, 5);
    assert_eq!(case.elect(false), Some((1, ElectionKind::MostComplete)));
}

#[test]
fn records_written_since_a_lossy_election_beat_those_that_it_gave_up() {
    let mut case = Case::after_lossy_election();
    let lossy_epoch = case.partition().lossy_epoch.0;
    case.report(1, &[(0, 0), (lossy_epoch, 20)], 40, 20);
    case.report(2, &[(0, 0)], 30, 25);
    case.report(3, &[(0, 0)], 10, 10);
    assert_eq!(case.elect(false), Some((1, ElectionKind::MostComplete)));
}

#[test]
fn log_that_a_lossy_election_gave_up_wins_without_loss_only_if_it_extends_that_leaders() {
    let (extending, diverging) = (&[(0, 0), (1, 20)], &[(0, 0), (1, 10)]);
    for (epochs, kind) in
        [(extending, ElectionKind::MostComplete), (diverging, ElectionKind::BestAvailable)]
    {
        let mut case = Case::after_lossy_election();
        case.report(1, &[(0, 0)], 20, 10);
        case.report(2, epochs, 30, 25);
        case.report(3, &[(0, 0)], 10, 10);
        assert_eq!(case.elect(false), Some((2, kind)));
    }
}

#[test]
fn unconfirmed_epoch_yields_only_to_a_confirmed_one_of_a_former_isr_member() {
    let (same, later, short) =
        ((&[(0, 0)][..], 10), (&[(0, 0), (1, 9)][..], 10), (&[(0, 0)][..], 9));
    for (unconfirmed, logs, leader) in [
        (&[][..], [same, later, later], 1),
        (&[1], [same, later, short], 2),
        (&[1], [same, short, later], 1),
        (&[1, 2], [same, later, short], 1),
        (&[1, 2, 3], [same, later, later], 2),
    ] {
        let mut case = Case { unconfirmed, ..Case::after_power_loss("false", &[1, 2, 3]) };
        (1..).zip(logs).for_each(|(id, (epochs, end))| case.report(id, epochs, end, 5));
        assert_eq!(case.elect(false), Some((leader, ElectionKind::MostComplete)), "{logs:?}");
    }
}

#[test]
fn unconfirmed_epoch_does_not_yield_to_a_log_that_has_lost_its_end() {
    let mut case = Case { unconfirmed: &[1], ..Case::after_power_loss("false", &[1, 2, 3]) };
    case.damage(2, Some(DamageKind::LostTail));
    case.report(1, &[(0, 0)], 10, 5);
    (2..=3).for_each(|id| case.report(id, &[(0, 0), (1, 9)], 10, 5));
    assert_eq!(case.elect(false), Some((1, ElectionKind::MostComplete)));
}

#[test]
fn synced_replicas_await_the_third_log_if_both_epochs_are_unconfirmed() {
    for (unconfirmed, leader) in [(&[1][..], Some(2)), (&[2], Some(1)), (&[1, 2], None)] {
        let mut case = Case::after_power_loss("false", &[1, 2]);
        (case.is_synced, case.unconfirmed) = (true, unconfirmed);
        case.report(1, &[(0, 0)], 10, 5);
        case.report(2, &[(0, 0), (1, 9)], 10, 5);
        assert_eq!(case.elect(false), leader.map(|id| (id, ElectionKind::Eligible)));
    }
}

#[test]
fn election_is_reported_as_lossy_if_no_log_reaches_a_known_high_watermark() {
    let mut case = Case::after_power_loss("false", &[1, 2, 3]);
    (1..=3).for_each(|id| case.report(id, &[(0, 0)], 10, 15));
    assert_eq!(case.elect(false), Some((1, ElectionKind::BestAvailable)));
}

#[test]
fn intact_log_wins_among_equal_ones() {
    let mut case = Case::after_power_loss("false", &[1, 2, 3]);
    case.damage(1, Some(DamageKind::Hole));
    (1..=3).for_each(|id| case.report(id, &[(0, 0)], 10, 5));
    assert_eq!(case.elect(false), Some((2, ElectionKind::MostComplete)));
}

#[test]
fn unclean_election_picks_the_most_complete_available_log() {
    let mut case = Case::new("true");
    assert_eq!(case.cluster.propose_isr("t", &[1, 2]).error_code, ErrorCode::None);
    case.damage(2, Some(DamageKind::LostTail));
    case.cluster.fence(1);
    case.report(2, &[(0, 0)], 4, 4);
    assert_eq!(case.elect(false), None);
    case.report(3, &[(0, 0)], 5, 4);
    assert_eq!(case.elect(false), Some((3, ElectionKind::Unclean)));
}

#[test]
fn unprotected_damaged_leader_hands_over_and_rejoins_only_after_its_repair() {
    let mut case = Case::unprotected();
    case.damage(1, Some(DamageKind::Hole));
    assert_eq!(
        (case.partition().leader, &case.partition().isr),
        (Some(BrokerId(2)), &brokers(&[2, 3]))
    );
    assert_eq!(case.cluster.propose_isr("t", &[1, 2, 3]).error_code, ErrorCode::IneligibleReplica);
    case.damage(1, None);
    assert_eq!(case.cluster.propose_isr("t", &[1, 2, 3]).error_code, ErrorCode::None);
}

#[test]
fn last_isr_member_leads_with_a_hole_but_not_with_a_lost_end() {
    let mut case = Case::unprotected();
    (1..=3).for_each(|id| case.damage(id, Some(DamageKind::Hole)));
    assert_eq!(
        (case.partition().leader, &case.partition().elr),
        (Some(BrokerId(3)), &brokers(&[]))
    );
    case.damage(3, Some(DamageKind::LostTail));
    assert!(case.partition().has_no_complete_replica());
}

#[test]
fn hole_without_a_copy_costs_no_isr_place() {
    let mut case = Case::new("false");
    case.damage(1, Some(DamageKind::NoCopy));
    assert_eq!(case.partition().isr, brokers(&[1, 2, 3]));
}

#[test]
fn restored_partition_stays_recovering_although_all_logs_were_compared() {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.enable_tiering();
    let topic_id = cluster.create(restored("t", "old/yMjIyMjIyMjIyMjIyMjIyA", &[])).topic_id;
    let mut case = Case {
        cluster,
        topic_id,
        reports: LogReports::default(),
        is_synced: false,
        unconfirmed: &[],
    };
    case.cluster.fence(1);
    case.cluster.join(1);
    (1..=2).for_each(|id| case.report(id, &[], 0, 0));
    assert!(case.elect(false).is_some());
    assert_eq!(case.partition().leader_recovery_state, LeaderRecoveryState::Recovering);
}

#[test]
fn tiered_partition_recovers_from_the_bucket_if_a_replica_is_on_a_new_disk() {
    use LeaderRecoveryState::{Recovered, Recovering};

    for (disk, state) in [(1, Recovered), (2, Recovering)] {
        let configs = [("min.insync.replicas", "2"), ("remote.storage.enable", "true")];
        let mut case = Case::on(&[1, 2], &configs);

        let key = (case.topic_id, PartitionIndex(0));
        let (epoch, assignment) = (case.cluster.epoch(1), [(key, directory(1, 1))].into());
        let assigned = case.cluster.decide(|image, context| {
            image.assign_directories(BrokerId(1), epoch, &assignment, context.settings)
        });
        assert_eq!(assigned, Ok(vec![ErrorCode::None]));

        // Both crash. Broker 1 reports its log before it assigns the replica to a directory again.
        [2, 1].into_iter().for_each(|id| case.cluster.fence(id));
        let mut request = case.cluster.registration(1);
        request.log_dirs = vec![directory(1, disk)];
        case.cluster.decide(|image, context| image.register_broker(&request, false, context));
        case.cluster.join(2);
        case.report(1, &[], 0, 0);
        case.report(2, &[(0, 0)], 10, 10);

        assert_eq!(case.elect(false).map(|(leader, _)| leader), Some(2));
        assert_eq!(case.partition().leader_recovery_state, state, "disk {disk}");
    }
}

#[test]
fn holes_keep_the_isr_at_its_minimum_under_the_best_leader() {
    let mut case = Case::new("false");
    (1..=2).for_each(|id| case.damage(id, Some(DamageKind::Hole)));
    assert_eq!(
        (case.partition().leader, &case.partition().isr),
        (Some(BrokerId(3)), &brokers(&[2, 3]))
    );
}

#[test]
fn leader_that_cannot_write_hands_over_unless_no_replica_can() {
    let mut case = Case::new("false");
    for (id, leader) in [(1, 2), (2, 3), (3, 3), (1, 3), (3, 3)] {
        case.damage(id, Some(DamageKind::Unwritable));
        assert_eq!(case.partition().leader, Some(BrokerId(leader)));
    }
}

#[test]
fn refusal_starts_a_comparison_that_is_lossy_only_if_other_records_are_committed() {
    for (high_watermark, expected) in
        [(4, (3, ElectionKind::MostComplete)), (9, (1, ElectionKind::BestAvailable))]
    {
        let mut case = Case::new("false");
        case.damage(3, Some(DamageKind::MissingOnLeader));
        assert!(case.partition().has_no_complete_replica());
        (1..=2).for_each(|id| case.report(id, &[(0, 0), (1, 4)], 9, high_watermark));
        case.report(3, &[(0, 0)], 6, 6);
        assert_eq!(case.elect(false), Some(expected));
        let Partition { protected_from, leader_epoch, .. } = case.partition();
        assert_eq!(protected_from == leader_epoch, expected.1.may_lose_records());
    }
}

#[test]
fn only_synced_replicas_elect_without_the_last_leader() {
    for is_synced in [false, true] {
        let mut case = Case { is_synced, ..Case::new("false") };
        [3, 2, 1].into_iter().for_each(|id| case.cluster.fence(id));
        case.cluster.join(2);
        case.report(2, &[(0, 0)], 10, 5);
        assert_eq!(case.elect(true), None);
        case.cluster.join(3);
        case.report(3, &[(0, 0)], 8, 5);
        assert_eq!(case.elect(false), is_synced.then_some((2, ElectionKind::Eligible)));

        // The election is not lossy, but the last leader sets aside the records that it truncates.
        let partition = case.partition();
        assert_eq!(partition.lossy_epoch, LeaderEpoch(-1));
        assert_eq!(partition.set_aside_before() == partition.leader_epoch, is_synced);
    }
}

#[test]
fn return_to_the_log_that_an_early_election_left_out_is_lossy() {
    // Broker 1's records from offset 10 on are committed only if broker 2's disk was rolled back.
    for (high_watermark, winner, is_lossy) in [(10, 2, false), (20, 1, true)] {
        let mut case = Case::after_early_election();
        let epoch = case.partition().leader_epoch.0;
        case.cluster.propose_isr("t", &[2, 3]);
        [3, 2].into_iter().for_each(|id| case.cluster.fence(id));
        (1..=3).for_each(|id| case.cluster.join(id));

        case.report(1, &[(0, 0)], 20, high_watermark);
        (2..=3).for_each(|id| case.report(id, &[(0, 0), (epoch, 10)], 13, 10));
        assert_eq!(case.elect(false).map(|(leader, _)| leader), Some(winner));
        assert_eq!(case.partition().lossy_epoch == case.partition().leader_epoch, is_lossy);
    }
}

#[test]
fn comparison_after_a_power_loss_raises_a_notice_unless_the_logs_were_synced() {
    for is_synced in [false, true] {
        let mut case = Case { is_synced, ..Case::after_power_loss("false", &[1, 2, 3]) };
        (1..=3).for_each(|id| case.report(id, &[(0, 0)], 10, 5));

        assert_eq!(case.elect(false), Some((1, ElectionKind::MostComplete)));
        assert_eq!(case.cluster.image.loss_notices().count(), usize::from(!is_synced));
    }
}

#[test]
fn lossy_election_raises_a_notice_and_a_failover_does_not() {
    assert_eq!(Case::after_lossy_election().cluster.image.loss_notices().count(), 1);

    let mut case = Case::new("true");
    case.cluster.fence(1);
    case.cluster.join(1);
    assert_eq!(case.partition().leader, Some(BrokerId(2)));
    assert_eq!(case.cluster.image.loss_notices().count(), 0);
}

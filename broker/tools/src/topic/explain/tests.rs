use metadata::record::{DamageKind, FenceReason, ReplicaDamage};
use proptest::prelude::*;
use protocol::{
    BrokerId, LeaderEpoch, Offset, PartitionIndex, api::describe_replicas::DescribedRemoteLog,
};

use super::{
    cause::CauseKind,
    commands::Commands,
    facts::{Broker, BrokerState, EpochOffset, Facts, GroupOffset, Log, Partition, Replica},
    loss::{Loss, UncleanElection},
    remedies::Risk,
    report::{Condition, Lag, Report, diagnose},
    text,
};

const DOWN: BrokerState = BrokerState::Fenced(FenceReason::Gone);

fn ids(ids: &[i32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}

/// A log from offset 0, with the (epoch, start offset) of its epochs.
fn log(epochs: &[(i32, i64)], end: i64) -> Log {
    let epochs = epochs.iter().map(|&(epoch, offset)| EpochOffset { epoch, offset });
    Log { end, epochs: Some(epochs.collect()), ..Log::default() }
}

/// Brokers 1 to 3 with one partition on all of them, and `min.insync.replicas=2`.
struct Case(Facts);

impl Case {
    /// The first ISR member leads, and every log ends at offset 100.
    fn with_isr(isr: &[i32]) -> Self {
        let state = metadata::Partition {
            manifest: None,
            replicas: ids(&[1, 2, 3]),
            directories: Vec::new(),
            adding_replicas: Vec::new(),
            removing_replicas: Vec::new(),
            previous_replicas: Vec::new(),
            empty_replicas: Vec::new(),
            isr: ids(isr),
            elr: Vec::new(),
            last_known_elr: Vec::new(),
            former_elr: Vec::new(),
            damage: Vec::new(),
            protected_from: Default::default(),
            early_election_epoch: Default::default(),
            lossy_epoch: LeaderEpoch(-1),
            leader: isr.first().copied().map(BrokerId),
            leader_epoch: LeaderEpoch(5),
            partition_epoch: Default::default(),
            leader_recovery_state: Default::default(),
        };
        let replica = Replica { log: Some(log(&[(0, 0)], 100)), ..Replica::default() };
        let replicas = state.replicas.iter().map(|id| (*id, replica.clone())).collect();
        Self(Facts {
            min_insync_replicas: Some(2),
            has_controller: true,
            is_ottla: true,
            is_restoring: false,
            brokers: state.replicas.iter().map(|id| (*id, Broker::default())).collect(),
            partitions: [(PartitionIndex(0), Partition { state, replicas, group_offsets: vec![] })]
                .into(),
            hanging: Default::default(),
            notes: Vec::new(),
        })
    }

    /// Broker 1 led last. The ELR members are down.
    fn offline(elr: &[i32]) -> Self {
        let mut case = Self::with_isr(&[]);
        case.partition().state.elr = ids(elr);
        case.partition().state.last_known_elr = ids(&[1]);
        elr.iter().for_each(|id| case.stop(*id));
        case
    }

    fn partition(&mut self) -> &mut Partition {
        self.0.partitions.get_mut(&PartitionIndex(0)).unwrap()
    }

    fn replica(&mut self, id: i32) -> &mut Replica {
        self.partition().replicas.get_mut(&BrokerId(id)).unwrap()
    }

    fn broker(&mut self, id: i32) -> &mut Broker {
        self.0.brokers.get_mut(&BrokerId(id)).unwrap()
    }

    fn stop(&mut self, id: i32) {
        (self.broker(id).state, self.broker(id).unreachable) = (DOWN, Some("refused".into()));
        *self.replica(id) = Replica { is_offline: true, ..Replica::default() };
    }

    fn read_twice(&mut self, id: i32, earlier: i64, end: i64) {
        self.replica(id).earlier_end = Some(earlier);
        self.replica(id).log = Some(log(&[(0, 0)], end));
    }

    fn commit(&mut self, offset: i64, epoch: Option<i32>) {
        self.partition().group_offsets.push(GroupOffset { group: "g".into(), offset, epoch });
    }

    fn report(&self) -> Report {
        diagnose(&self.0, &commands(), 10)
    }

    /// The condition, and each cause with its broker.
    fn problem(&self) -> Option<(Condition, Vec<(i32, CauseKind)>)> {
        let problem = self.report().problems.pop()?;
        Some((problem.condition, problem.causes.iter().map(|it| (it.broker, it.cause)).collect()))
    }

    fn election(&self) -> UncleanElection {
        UncleanElection::preview(&self.0, &self.0.partitions[&PartitionIndex(0)])
    }

    /// The (records, committed records, exactness) of a broker's loss.
    fn loss(&self, id: i32) -> (i64, i64, bool) {
        let loss = self.election().loss_of(id).unwrap();
        (loss.records, loss.committed_records, loss.exact)
    }
}

fn commands() -> Commands {
    Commands { topic: "t".into(), bootstrap: "b:1".into(), ..Commands::default() }
}

#[test]
fn unfinished_restore_is_a_problem_with_a_remedy() {
    let mut case = Case::with_isr(&[1, 2, 3]);
    case.0.is_restoring = true;
    assert_eq!(case.problem(), Some((Condition::Restoring, Vec::new())));
    assert!(case.report().problems[0].remedies[0].description.contains("delete the topic"));
}

#[test]
fn follower_that_is_behind_at_one_reading_is_healthy() {
    let mut case = Case::with_isr(&[1, 2, 3]);
    case.replica(2).log = Some(log(&[(0, 0)], 90));
    assert_eq!(case.problem(), None);
    // Under load it is behind again, but has passed the leader's earlier end.
    case.read_twice(1, 100, 200);
    case.read_twice(2, 90, 190);
    assert_eq!(case.problem(), None);
    case.read_twice(2, 90, 95);
    assert_eq!(case.problem(), Some((Condition::Lagging, vec![(2, CauseKind::CatchingUp)])));
    assert_eq!(case.report().problems[0].partitions[0].lags, [Lag { broker: 2, records: 105 }]);
}

#[test]
fn election_that_compares_logs_names_the_awaited_broker_and_the_best_candidate() {
    let mut case = Case::offline(&[]);
    case.replica(1).log = Some(log(&[(0, 0)], 40));
    case.stop(3);
    assert_eq!(case.election().winner, Some(2));
    let remedies = case.report().problems.remove(0).remedies;
    assert!(remedies[0].description.starts_with("Start broker 3"), "{remedies:?}");
    assert!(remedies[1].description.contains("It waits for broker 3,"), "{remedies:?}");
    assert!(remedies[2].command.as_ref().unwrap().contains("--unclean"), "{remedies:?}");
}

#[test]
fn tiering_problem_makes_only_a_waiting_leader_unavailable() {
    let mut case = Case::with_isr(&[1, 2, 3]);
    case.replica(1).remote_log = Some(DescribedRemoteLog::default());
    assert_eq!(case.problem(), None);
    let problem = Some("403".to_owned());
    case.replica(1).remote_log = Some(DescribedRemoteLog { problem, ..Default::default() });
    assert_eq!(
        case.problem(),
        Some((Condition::TieringProblem, vec![(1, CauseKind::TieringProblem)]))
    );

    case.replica(1).remote_log.as_mut().unwrap().is_waiting = true;
    assert_eq!(
        case.problem(),
        Some((Condition::LeaderUnavailable, vec![(1, CauseKind::AwaitingBucket)]))
    );
    let problem = case.report().problems.remove(0);
    assert!(problem.causes[0].description.ends_with("before it leads: 403"), "{problem:?}");
}

#[test]
fn damage_without_a_copy_names_its_offsets_and_the_command_that_gives_them_up() {
    let mut case = Case::with_isr(&[1, 2]);
    let damage = |broker, kind| ReplicaDamage {
        broker: BrokerId(broker),
        start_offset: Offset(7),
        end_offset: Offset(9),
        kind,
    };
    case.partition().state.damage = vec![damage(3, DamageKind::Hole)];
    assert_eq!(case.problem(), Some((Condition::UnderReplicated, vec![(3, CauseKind::Damaged)])));

    case.partition().state.damage = vec![damage(1, DamageKind::NoCopy)];
    let problem = case.report().problems.remove(0);
    assert_eq!(problem.condition, Condition::Unreadable);
    assert!(problem.causes[0].description.contains("offsets 7 to 8"), "{problem:?}");
    let last = problem.remedies.last().unwrap();
    assert_eq!(last.risk, Risk::LosesRecords);
    assert_eq!(
        last.command.as_deref(),
        Some("ottla topic discard-damage t --partition 0 --execute --bootstrap b:1")
    );
}

#[test]
fn each_state_of_a_replica_outside_the_isr_has_its_cause() {
    type Change = fn(&mut Case);
    let table: [(Change, CauseKind); 13] = [
        (|case| _ = case.0.brokers.remove(&BrokerId(3)), CauseKind::NotRegistered),
        (|case| case.stop(3), CauseKind::Down),
        (|case| case.broker(3).state = DOWN, CauseKind::CutOff),
        (
            |case| case.broker(3).state = BrokerState::Fenced(FenceReason::Starting),
            CauseKind::Starting,
        ),
        (
            |case| case.broker(3).state = BrokerState::ControlledShutdown,
            CauseKind::ControlledShutdown,
        ),
        (|case| case.broker(3).unreachable = Some("refused".into()), CauseKind::Unreachable),
        (|case| case.replica(3).is_missing = true, CauseKind::NotLoaded),
        (|case| case.replica(3).has_storage_error = true, CauseKind::FailedLogDir),
        (|case| case.replica(3).full_dir = Some("/d".into()), CauseKind::FullLogDir),
        (|case| case.read_twice(3, 10, 20), CauseKind::CatchingUp),
        (|case| case.read_twice(3, 10, 10), CauseKind::NotAdvancing),
        (|_| {}, CauseKind::Rejoining),
        (|case| case.replica(3).log = None, CauseKind::OutOfSync),
    ];
    for (change, expected) in table {
        let mut case = Case::with_isr(&[1, 2]);
        change(&mut case);
        assert_eq!(case.problem(), Some((Condition::UnderReplicated, vec![(3, expected)])));
        assert!(!case.report().problems[0].remedies.is_empty(), "{expected:?}");
    }
}

#[test]
fn failed_directory_is_the_cause_only_for_its_own_replicas() {
    let mut case = Case::with_isr(&[1, 2, 3]);
    case.broker(3).failed_dirs = vec!["/d".into()];
    assert_eq!(case.problem(), None);
    case.partition().state.isr.pop();
    case.replica(3).is_offline = true;
    assert_eq!(case.report().problems[0].causes[0].description, "has a failed log directory: /d");
}

#[test]
fn full_disk_matters_on_the_leader_and_on_a_follower_that_is_behind() {
    let mut case = Case::with_isr(&[1, 2, 3]);
    case.replica(2).full_dir = Some("/d".into());
    assert_eq!(case.problem(), None);
    case.read_twice(2, 50, 50);
    assert_eq!(case.problem(), Some((Condition::Lagging, vec![(2, CauseKind::FullLogDir)])));
    case.replica(1).full_dir = Some("/d".into());
    assert_eq!(case.problem().unwrap().0, Condition::LeaderDiskFull);
}

#[test]
fn min_isr_is_lowered_last_and_is_capped_at_the_replication_factor() {
    let mut case = Case::with_isr(&[1]);
    case.stop(2);
    case.stop(3);
    case.replica(3).fetch_offset = Some(60);
    let problem = case.report().problems.remove(0);
    assert_eq!(problem.condition, Condition::UnderMinIsr);
    assert_eq!(problem.partitions[0].lags, [Lag { broker: 3, records: 40 }]);
    let risks: Vec<_> = problem.remedies.iter().map(|remedy| remedy.risk).collect();
    assert_eq!(risks, [Risk::Safe, Risk::Safe, Risk::LowersDurability]);
    let command = "ottla topic alter t --config min.insync.replicas=1 --bootstrap b:1";
    assert_eq!(problem.remedies[2].command.as_deref(), Some(command));

    let mut case = Case::with_isr(&[1, 2, 3]);
    case.0.min_insync_replicas = Some(5);
    assert_eq!(case.problem(), None);
}

#[test]
fn without_a_controller_no_command_is_suggested() {
    let mut case = Case::with_isr(&[1, 2, 3]);
    case.0.has_controller = false;
    case.broker(1).unreachable = Some("refused".into());
    let problem = case.report().problems.remove(0);
    assert_eq!(problem.condition, Condition::LeaderUnavailable);
    assert!(problem.remedies[0].description.contains("majority of the controllers"));
    let mut case = Case::offline(&[1, 2]);
    case.0.has_controller = false;
    assert!(case.report().problems[0].remedies.iter().all(|remedy| remedy.command.is_none()));
}

#[test]
fn offline_partition_starts_the_last_leader_first_and_elects_last() {
    let mut case = Case::offline(&[1, 2]);
    case.partition().state.last_known_elr = ids(&[2]);
    let remedies = case.report().problems.remove(0).remedies;
    assert!(remedies[0].description.starts_with("Start broker 2"));
    assert!(remedies[1].description.starts_with("Start broker 1"));
    let last = remedies.last().unwrap();
    assert_eq!(last.risk, Risk::LosesRecords);
    assert!(last.description.contains("an unknown number of records"), "{}", last.description);
    let command = "ottla topic elect t --unclean --partition 0 --execute --bootstrap b:1";
    assert_eq!(last.command.as_deref(), Some(command));

    case.stop(3);
    assert_eq!(case.election().winner, None);
    assert!(case.report().problems[0].remedies.iter().all(|remedy| remedy.risk == Risk::Safe));
}

#[test]
fn last_leader_outside_the_elr_shut_down_uncleanly() {
    let expected =
        vec![(1, CauseKind::UncleanShutdown), (2, CauseKind::Down), (3, CauseKind::NotEligible)];
    assert_eq!(Case::offline(&[2]).problem(), Some((Condition::Offline, expected)));
}

#[test]
fn report_says_when_the_winner_led_last() {
    let says_so = |case: Case| text::report(&case.report(), &commands(), 10).contains("led last");
    assert!(says_so(Case::offline(&[2])));
    assert!(!says_so(Case::offline(&[1, 2])));
}

#[test]
fn winner_follows_kafkas_rule_and_not_the_logs() {
    let mut case = Case::offline(&[]);
    case.0.is_ottla = false;
    case.partition().state.last_known_elr = ids(&[3]);
    case.replica(3).log = Some(log(&[(0, 0)], 40));
    assert_eq!((case.election().winner, case.election().better_candidate()), (Some(3), Some(1)));
    let advice = case.report().problems.remove(0).remedies.pop().unwrap().description;
    assert!(advice.contains("stop broker 3"), "{advice}");

    // Kafka prefers the last known leader only once the ELR is empty.
    case.partition().state.elr = ids(&[2]);
    case.stop(2);
    assert_eq!((case.election().winner, case.election().better_candidate()), (Some(1), None));
}

#[test]
fn loss_is_exact_only_if_every_log_was_read() {
    let mut case = Case::offline(&[1, 2]);
    assert_eq!(case.loss(3), (0, 0, false));
    case.replica(2).log = Some(Log { high_watermark: Some(120), ..log(&[(0, 0)], 130) });
    assert_eq!(case.loss(3), (30, 20, false));
    case.replica(1).log = Some(log(&[(0, 0)], 150));
    assert_eq!((case.loss(3), case.loss(1)), ((50, 20, true), (0, 0, true)));
}

#[test]
fn longer_log_of_an_older_epoch_loses_from_its_divergence() {
    let mut case = Case::offline(&[1, 2]);
    case.replica(3).log = Some(Log { high_watermark: Some(500), ..log(&[(0, 0), (1, 90)], 500) });
    case.replica(1).log = Some(log(&[(0, 0), (2, 80)], 120));
    case.replica(2).log = Some(log(&[(0, 0), (2, 80)], 110));
    assert_eq!((case.loss(3), case.loss(2)), ((40, 0, true), (10, 0, true)));
    // By offsets alone, broker 3 seems complete. That is only a lower bound.
    case.replica(3).log = Some(Log { end: 500, ..Log::default() });
    assert_eq!(case.loss(3), (0, 0, false));
}

#[test]
fn records_that_retention_deleted_are_not_lost() {
    let mut case = Case::offline(&[1, 2]);
    let retained = Log { start: 400, ..log(&[(3, 400)], 450) };
    (case.replica(1).log, case.replica(2).log) = (Some(retained.clone()), Some(retained));
    assert_eq!(case.loss(3), (50, 0, true));
    // A history that was cut short leaves the divergence unknown.
    case.replica(1).log = Some(log(&[(3, 400)], 460));
    assert_eq!(case.loss(3), (360, 0, false));
}

#[test]
fn group_offsets_and_a_leaders_high_watermark_raise_the_bound() {
    let mut case = Case::offline(&[1, 2]);
    case.commit(900, None);
    assert_eq!(case.loss(3), (0, 0, false), "an offset without an epoch proves nothing");
    assert_eq!(case.election().groups_ahead, ["g"]);
    case.commit(130, Some(0));
    assert_eq!(case.loss(3), (30, 30, false));
    let seen = Some(EpochOffset { epoch: 1, offset: 170 });
    case.replica(3).log.as_mut().unwrap().leader_high_watermark = seen;
    assert_eq!(case.loss(3), (70, 70, false));
}

#[test]
fn offsets_that_an_earlier_failure_lost_do_not_count() {
    let mut case = Case::offline(&[1, 2]);
    case.commit(900, Some(0));
    case.replica(3).log = Some(log(&[(0, 0), (4, 60)], 100));
    assert_eq!(case.loss(3), (0, 0, false));
    case.replica(3).log = Some(Log { end: 100, ..Log::default() });
    assert_eq!(case.loss(3), (0, 0, false), "without epochs, only the last leader's count");
    case.commit(110, Some(4));
    assert_eq!(case.loss(3), (10, 10, false));
    (1..=3).for_each(|id| case.replica(id).log = Some(log(&[(0, 0)], 100)));
    assert_eq!(case.loss(3), (0, 0, true), "no replica has those records");
}

#[test]
fn loss_is_never_worded_as_more_certain_than_it_is() {
    let text =
        |records, committed_records, exact| Loss { records, exact, committed_records }.to_string();
    assert_eq!(text(0, 0, true), "no records");
    assert_eq!(text(0, 0, false), "an unknown number of records");
    assert_eq!(text(1, 1, true), "1 record (all committed)");
    assert_eq!(text(5, 0, true), "5 records (none known to be committed)");
    assert_eq!(text(5, 5, false), "at least 5 records (at least 5 committed)");
}

#[test]
fn ten_thousand_partitions_give_a_short_report_whose_command_covers_only_the_shown() {
    let mut case = Case::offline(&[1, 2]);
    case.partition().group_offsets =
        vec![GroupOffset { group: "\x1b[2J".into(), offset: 101, epoch: Some(0) }];
    let partition = case.partition().clone();
    case.0.partitions = (0..10_000).map(|at| (PartitionIndex(at * 2), partition.clone())).collect();
    let report = case.report();
    assert_eq!((report.problems.len(), report.problems[0].partitions.len()), (1, 10_000));
    let text = text::report(&report, &commands(), 10);
    assert!(text.lines().count() < 100 && !text.contains('\x1b'), "{text}");
    assert!(text.contains("--partition 0,2,4,6,8,10,12,14,16,18 --execute"), "{text}");
    assert!(text.contains("ottla topic elect t --unclean --bootstrap b:1\n"), "{text}");
}

proptest! {
    /// Each step is a new leader that appends records, after which the replicas in a bit set copy
    /// a part of its log. A log is modelled as the epoch of each record.
    #[test]
    fn loss_matches_a_comparison_of_the_records(
        steps in prop::collection::vec((0..3_usize, 0..5_usize, 0..8_u8, 0..20_usize), 1..8),
    ) {
        let mut logs: [Vec<i32>; 3] = Default::default();
        for (epoch, (leader, appended, followers, copied)) in (0..).zip(steps) {
            logs[leader].extend(std::iter::repeat_n(epoch, appended));
            for follower in (0..3).filter(|id| *id != leader && followers & (1 << id) != 0) {
                logs[follower] = logs[leader].iter().copied().take(copied).collect();
            }
        }
        let mut case = Case::offline(&[]);
        for (id, records) in (1..).zip(&logs) {
            let mut epochs: Vec<_> = records.iter().copied().zip(0..).collect();
            epochs.dedup_by_key(|(epoch, _)| *epoch);
            case.replica(id).log = Some(log(&epochs, i64::try_from(records.len()).unwrap()));
        }
        let latest = logs.iter().max_by_key(|records| (records.last(), records.len())).unwrap();
        for (id, records) in (1..).zip(&logs) {
            let common = records.iter().zip(latest).take_while(|(own, other)| own == other).count();
            let lost = i64::try_from(latest.len() - common).unwrap();
            prop_assert_eq!(case.loss(id), (lost, 0, true));
        }
    }
}

#[test]
fn unreachable_isr_member_stops_writes_while_no_controller_can_remove_it() {
    for (isr, has_controller, expected) in [
        (&[1, 2][..], false, Condition::UnderMinIsr),
        (&[1, 2, 3], false, Condition::IsrUnavailable),
        (&[1, 2], true, Condition::Lagging),
    ] {
        let mut case = Case::with_isr(isr);
        (case.0.has_controller, case.broker(2).unreachable) =
            (has_controller, Some("refused".into()));
        let problem = case.report().problems.remove(0);
        assert_eq!(problem.condition, expected);
        let names_recovery =
            problem.remedies.iter().any(|it| it.description.contains("ottla recover"));
        assert_eq!(names_recovery, !has_controller);
    }
}

#[test]
fn hanging_transaction_is_a_problem_with_the_command_that_aborts_it() {
    let mut case = Case::with_isr(&[1, 2, 3]);
    case.0.hanging.insert(PartitionIndex(0), vec![42]);

    let report = diagnose(&case.0, &Commands::default(), 10);
    assert_eq!(report.healthy_partitions, 0);
    assert_eq!(report.problems[0].condition, Condition::HangingTransaction);
    let command = report.problems[0].remedies[0].command.as_ref().unwrap();
    assert!(command.contains("--partition 0 --start-offset 42"), "{command}");
}

#[test]
fn unregistered_last_leader_is_awaited_without_a_limit() {
    let mut case = Case::offline(&[]);
    case.0.brokers.remove(&BrokerId(1));
    let remedies = |case: &Case| {
        format!("{:?}", diagnose(&case.0, &Commands::default(), 10).problems[0].remedies)
    };

    let advice = remedies(&case);
    assert!(
        advice.contains("It waits for broker 1,") && advice.contains("no time limit"),
        "{advice}"
    );
    assert!(!advice.contains("timeout.ms") && !advice.contains("reassign"), "{advice}");

    case.0.brokers.clear();
    assert!(remedies(&case).contains("ottla topic reassign"));
}

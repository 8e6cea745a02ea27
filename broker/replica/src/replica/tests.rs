//! Tests of one replica under produces, syncs, fetches and leader elections.

mod dropping;
mod lifecycle;
mod syncing;
mod transactions;

use proptest::{collection::vec, prelude::*};
use protocol::{
    ProducerEpoch, ProducerId, Sequence, TransactionProtocol,
    records::{BatchBuilder, BatchOptions},
};

use super::*;
use crate::{Append, AppendOrigin};

const LOCAL: BrokerId = BrokerId(1);
const NOW: Duration = Duration::ZERO;
const FOLLOWERS: [BrokerId; 2] = [BrokerId(2), BrokerId(3)];

fn header(records: i32, options: BatchOptions) -> BatchHeader {
    let mut builder = BatchBuilder::new();
    for _ in 0..records {
        builder.append(Timestamp(1000), None, Some(b"value"), &[]);
    }
    BatchHeader::parse(&builder.finish(&options)).unwrap()
}

fn plain(records: i32) -> BatchHeader {
    header(records, BatchOptions::default())
}

fn idempotent(base_sequence: i32, records: i32) -> BatchHeader {
    let options = BatchOptions {
        producer_id: ProducerId(7),
        producer_epoch: ProducerEpoch(0),
        base_sequence: Sequence(base_sequence),
        ..BatchOptions::default()
    };
    header(records, options)
}

fn transactional(base_sequence: i32) -> BatchHeader {
    let mut header = idempotent(base_sequence, 1);
    header.attributes = header.attributes.with_transactional(true);
    header
}

fn assignment(epoch: i32, leader: BrokerId, isr: &[i32]) -> Assignment {
    Assignment {
        partition_epoch: PartitionEpoch(epoch),
        leader_epoch: LeaderEpoch(epoch),
        leader,
        replicas: vec![LOCAL, FOLLOWERS[0], FOLLOWERS[1]],
        adding_replicas: Vec::new(),
        isr: isr.iter().copied().map(BrokerId).collect(),
        is_recovering: false,
    }
}

fn replica(config: ReplicaConfig) -> Replica {
    Replica::open(LOCAL, config, LogOffsets::default(), Offset(0), ProducerStates::new())
}

fn leader(min_insync_replicas: usize, isr: &[i32]) -> Replica {
    let mut replica = replica(ReplicaConfig {
        min_insync_replicas: Some(min_insync_replicas),
        ..Default::default()
    });
    let assigned = replica.assign(&assignment(1, LOCAL, isr), NOW);
    let (leader_epoch, start_offset) = (LeaderEpoch(1), Offset(0));
    assert_eq!(assigned.transition, Transition::LeaderEpochStarted { leader_epoch, start_offset });
    replica
}

/// A follower with ten records, of which six are committed.
fn follower(isr: &[i32]) -> Replica {
    let log = LogOffsets { log_end_offset: Offset(10), ..LogOffsets::default() };
    let mut replica =
        Replica::open(LOCAL, ReplicaConfig::default(), log, Offset(6), ProducerStates::new());
    let assignment = assignment(1, FOLLOWERS[0], isr);
    let _ = replica.assign(&assignment, NOW);
    replica.electable = assignment.isr;
    replica
}

/// Appends a batch as the broker does, and returns the condition that the produce waits for.
fn produce(
    replica: &mut Replica,
    header: BatchHeader,
    acks: Acks,
) -> Result<ProduceWait, ErrorCode> {
    let append = replica.append(&header, acks, AppendOrigin::default())?;
    if let Append::New { base_offset, leader_epoch } = append {
        let written = BatchHeader { base_offset, partition_leader_epoch: leader_epoch, ..header };
        let _ = replica.appended(&written, None);
    }
    Ok(append.wait(&header, acks))
}

fn fetch(replica: &mut Replica, broker: BrokerId, offset: i64) -> Option<Offset> {
    let advance = replica.follower_fetched(broker, BrokerEpoch(1), Offset(offset), NOW).unwrap();
    advance.map(|advance| advance.high_watermark)
}

#[test]
fn new_follower_without_common_records_restarts_at_the_log_start() {
    let (log_start_offset, log_end_offset) = (Offset(5), Offset(9));
    let log = LogOffsets { log_start_offset, log_end_offset, synced_end: log_end_offset };
    let (config, follower) = (ReplicaConfig::default(), FOLLOWERS[0]);
    let mut replica = Replica::open(LOCAL, config, log, log_end_offset, ProducerStates::new());
    let _ = replica.assign(&assignment(1, LOCAL, &[1]), NOW);
    let check = |replica: &Replica, start, end| {
        replica.check_first_fetch(follower, Offset(start)..Offset(end))
    };
    assert_eq!(check(&replica, 2, 5), Ok(Some(Offset(2))));
    assert_eq!(check(&replica, 6, 6), Err(ErrorCode::OffsetOutOfRange));
    for (start, end) in [(2, 6), (6, 7), (5, 5), (-1, 5)] {
        assert_eq!(check(&replica, start, end), Ok(None), "{start}..{end}");
    }
    fetch(&mut replica, follower, 5);
    assert_eq!([check(&replica, 2, 5), check(&replica, 6, 6)], [Ok(None); 2]);
}

#[test]
fn sole_isr_member_commits_immediately() {
    let mut replica = leader(1, &[1]);
    let wait = produce(&mut replica, plain(3), Acks::All).unwrap();
    assert_eq!(wait.end, Offset(3));
    assert_eq!(replica.high_watermark(), Offset(3));
    assert_eq!(replica.completion(&wait), Some(Ok(())));
}

#[test]
fn high_watermark_waits_for_every_isr_member() {
    let mut replica = leader(1, &[1, 2, 3]);
    let wait = produce(&mut replica, plain(3), Acks::All).unwrap();
    assert_eq!(replica.completion(&wait), None);
    assert_eq!(fetch(&mut replica, FOLLOWERS[0], 3), None);
    assert_eq!(fetch(&mut replica, FOLLOWERS[1], 2), Some(Offset(2)));
    assert_eq!(replica.completion(&wait), None);
    assert_eq!(fetch(&mut replica, FOLLOWERS[1], 3), Some(Offset(3)));
    assert_eq!(replica.completion(&wait), Some(Ok(())));
}

#[test]
fn uncommitted_records_may_be_truncated_if_another_replica_can_lead() {
    let truncatable = |replica: &Replica, offsets: [i64; 2]| {
        offsets.map(|offset| replica.may_be_truncated_from(Offset(offset)))
    };

    let mut replica = follower(&[1, 2]);
    assert_eq!(truncatable(&replica, [5, 6]), [false, true]);
    let _ = replica.assign(&assignment(2, LOCAL, &[1, 2]), NOW);
    assert_eq!(truncatable(&replica, [5, 6]), [false, true]);

    // Below the minimum ISR nothing is committed, and a follower joins at the epoch's start.
    let mut alone = leader(2, &[1]);
    produce(&mut alone, plain(3), Acks::Leader).unwrap();
    assert_eq!(truncatable(&alone, [0, 2]), [true, true]);
    let _ = alone.assign(&assignment(2, LOCAL, &[1]), NOW);
    produce(&mut alone, plain(1), Acks::Leader).unwrap();
    assert_eq!(truncatable(&alone, [2, 3]), [false, true]);
}

#[test]
fn acks_one_does_not_wait_for_followers() {
    let mut replica = leader(1, &[1, 2]);
    let one = produce(&mut replica, plain(1), Acks::Leader).unwrap();
    let none = produce(&mut replica, plain(1), Acks::None).unwrap();
    assert_eq!(replica.completion(&one), Some(Ok(())));
    assert_eq!(replica.completion(&none), Some(Ok(())));
    assert_eq!(replica.high_watermark(), Offset(0));
}

#[test]
fn flush_messages_one_acknowledges_only_synced_records() {
    let mut replica = leader(1, &[1]);
    let config = ReplicaConfig {
        acknowledge_synced: true,
        is_leader_ack_synced: true,
        ..Default::default()
    };
    assert_eq!(replica.update_config(config), None);
    let one = produce(&mut replica, plain(2), Acks::Leader).unwrap();
    let all = produce(&mut replica, plain(2), Acks::All).unwrap();
    assert_eq!(replica.completion(&one), None);
    assert_eq!(replica.high_watermark(), Offset(0));
    assert_eq!(replica.synced(Offset(2)).unwrap().high_watermark, Offset(2));
    assert_eq!(replica.completion(&one), Some(Ok(())));
    assert_eq!(replica.completion(&all), None);
    assert!(replica.synced(Offset(4)).is_some());
    assert_eq!(replica.completion(&all), Some(Ok(())));
}

#[test]
fn high_watermark_is_frozen_below_min_isr() {
    let mut replica = leader(2, &[1]);
    let refused = produce(&mut replica, plain(1), Acks::All);
    assert_eq!(refused, Err(ErrorCode::NotEnoughReplicas));
    let wait = produce(&mut replica, plain(1), Acks::Leader).unwrap();
    assert_eq!(replica.completion(&wait), Some(Ok(())));
    assert_eq!(replica.high_watermark(), Offset(0));
}

#[test]
fn min_isr_is_capped_at_the_replication_factor() {
    let mut replica = replica(ReplicaConfig { min_insync_replicas: Some(2), ..Default::default() });
    let alone = Assignment { replicas: vec![LOCAL], ..assignment(1, LOCAL, &[1]) };
    let _ = replica.assign(&alone, NOW);
    assert!(produce(&mut replica, plain(1), Acks::All).is_ok());
    assert_eq!(replica.high_watermark(), Offset(1));
}

#[test]
fn adding_replicas_count_for_min_isr_only_after_the_reassignment() {
    let mut replica = replica(ReplicaConfig { min_insync_replicas: Some(2), ..Default::default() });
    let moving = Assignment { adding_replicas: FOLLOWERS.to_vec(), ..assignment(1, LOCAL, &[1]) };
    let _ = replica.assign(&moving, NOW);
    assert!(produce(&mut replica, plain(1), Acks::All).is_ok());
    assert_eq!(replica.high_watermark(), Offset(1));
    let completed = Assignment { leader_epoch: LeaderEpoch(1), ..assignment(2, LOCAL, &[1]) };
    let _ = replica.assign(&completed, NOW);
    assert_eq!(replica.effective_min_insync_replicas(), 2);
}

#[test]
fn min_isr_is_rechecked_when_a_produce_completes() {
    let mut replica = leader(2, &[1, 2]);
    let wait = produce(&mut replica, plain(1), Acks::All).unwrap();
    assert!(fetch(&mut replica, FOLLOWERS[0], 1).is_some());
    let shrunk = Assignment { leader_epoch: LeaderEpoch(1), ..assignment(2, LOCAL, &[1]) };
    assert_eq!(replica.assign(&shrunk, NOW).transition, Transition::ReplicasChanged);
    assert_eq!(replica.completion(&wait), Some(Err(ErrorCode::NotEnoughReplicasAfterAppend)));
}

#[test]
fn isr_shrink_takes_effect_only_once_committed() {
    let mut replica = leader(1, &[1, 2]);
    let wait = produce(&mut replica, plain(1), Acks::All).unwrap();
    assert_eq!(replica.isr_proposed([LOCAL].into()), Ok(None));
    assert_eq!(replica.synced(Offset(1)), None);
    assert_eq!(replica.completion(&wait), None);
    let committed = Assignment { leader_epoch: LeaderEpoch(1), ..assignment(2, LOCAL, &[1]) };
    assert_eq!(replica.assign(&committed, NOW).advance.unwrap().high_watermark, Offset(1));
}

#[test]
fn pending_isr_expansion_holds_back_the_high_watermark() {
    let mut replica = leader(1, &[1]);
    assert_eq!(fetch(&mut replica, FOLLOWERS[0], 0), None);
    assert_eq!(replica.isr_proposed([LOCAL, FOLLOWERS[0]].into()), Ok(None));
    let wait = produce(&mut replica, plain(1), Acks::All).unwrap();
    assert_eq!(replica.completion(&wait), None);
    let refused = replica.isr_rejected(LeaderEpoch(1), PartitionEpoch(1));
    assert_eq!(refused.unwrap().high_watermark, Offset(1));
}

#[test]
fn produce_is_not_acknowledged_in_a_later_leader_epoch() {
    let mut replica = leader(1, &[1, 2]);
    let wait = produce(&mut replica, plain(2), Acks::All).unwrap();
    let _ = replica.assign(&assignment(2, FOLLOWERS[0], &[1, 2]), NOW);
    assert_eq!(replica.completion(&wait), Some(Err(ErrorCode::NotLeaderOrFollower)));
    replica.truncated(LogOffsets::default(), ProducerStates::new());
    let _ = replica.assign(&assignment(3, LOCAL, &[1]), NOW);
    produce(&mut replica, plain(2), Acks::All).unwrap();
    assert_eq!(replica.high_watermark(), Offset(2));
    assert_eq!(replica.completion(&wait), Some(Err(ErrorCode::NotLeaderOrFollower)));
}

#[test]
fn new_leader_epoch_resets_follower_progress() {
    let mut replica = leader(1, &[1, 2]);
    produce(&mut replica, plain(1), Acks::All).unwrap();
    assert!(fetch(&mut replica, FOLLOWERS[0], 1).is_some());
    let _ = replica.assign(&assignment(2, LOCAL, &[1, 2]), NOW);
    let leader = replica.leader().unwrap();
    assert_eq!(leader.follower_end_offset(FOLLOWERS[0]), None);
}

#[test]
fn fetch_with_stale_broker_epoch_is_rejected() {
    let mut replica = leader(1, &[1, 2]);
    produce(&mut replica, plain(4), Acks::All).unwrap();
    let _ = replica.follower_fetched(FOLLOWERS[0], BrokerEpoch(5), Offset(0), NOW).unwrap();
    let stale = replica.follower_fetched(FOLLOWERS[0], BrokerEpoch(4), Offset(4), NOW);
    assert_eq!(stale, Err(ErrorCode::NotLeaderOrFollower));
    assert_eq!(replica.high_watermark(), Offset(0));
}

#[test]
fn fetch_from_unknown_replica_or_beyond_the_log_end_is_rejected() {
    let mut replica = leader(1, &[1, 2]);
    let unassigned = replica.follower_fetched(BrokerId(9), BrokerEpoch(1), Offset(0), NOW);
    assert_eq!(unassigned, Err(ErrorCode::UnknownLeaderEpoch));
    let beyond = replica.follower_fetched(FOLLOWERS[0], BrokerEpoch(1), Offset(1), NOW);
    assert_eq!(beyond, Err(ErrorCode::OffsetOutOfRange));
}

#[test]
fn older_and_newer_leader_epochs_are_rejected() {
    let mut replica = replica(ReplicaConfig::default());
    let _ = replica.assign(&assignment(5, LOCAL, &[1]), NOW);
    assert_eq!(replica.check_leader_epoch(LeaderEpoch(-1)), Ok(()));
    assert_eq!(replica.check_leader_epoch(LeaderEpoch(5)), Ok(()));
    assert_eq!(replica.check_leader_epoch(LeaderEpoch(4)), Err(ErrorCode::FencedLeaderEpoch));
    assert_eq!(replica.check_leader_epoch(LeaderEpoch(6)), Err(ErrorCode::UnknownLeaderEpoch));
}

#[test]
fn only_the_leader_accepts_appends() {
    let mut replica = replica(ReplicaConfig::default());
    let refused = replica.append(&plain(1), Acks::Leader, AppendOrigin::default());
    assert_eq!(refused, Err(ErrorCode::NotLeaderOrFollower));
    let _ = replica.assign(&assignment(1, FOLLOWERS[0], &[1, 2]), NOW);
    let refused = replica.append(&plain(1), Acks::Leader, AppendOrigin::default());
    assert_eq!(refused, Err(ErrorCode::NotLeaderOrFollower));
    replica.fail();
    assert_eq!(
        replica.append(&plain(1), Acks::Leader, AppendOrigin::default()),
        Err(ErrorCode::KafkaStorageError)
    );
    let late = replica.assign(&assignment(2, LOCAL, &[1]), NOW);
    assert_eq!(late.transition, Transition::None);
}

#[test]
fn stale_assignment_is_ignored() {
    let mut replica = leader(1, &[1]);
    let _ = replica.assign(&assignment(3, FOLLOWERS[0], &[2]), NOW);
    let old = replica.assign(&assignment(2, LOCAL, &[1]), NOW);
    assert_eq!(old.transition, Transition::None);
    assert_eq!(replica.role(), &Role::Follower { leader: Some(FOLLOWERS[0]) });
    let leaderless = replica.assign(&assignment(4, BrokerId(-1), &[2]), NOW);
    let leader_epoch = LeaderEpoch(4);
    assert_eq!(leaderless.transition, Transition::Following { leader: None, leader_epoch });
}

#[test]
fn duplicate_gets_the_original_offset_and_waits_for_replication() {
    let mut replica = leader(1, &[1, 2]);
    produce(&mut replica, plain(5), Acks::Leader).unwrap();
    let first = produce(&mut replica, idempotent(0, 3), Acks::All).unwrap();
    let append = replica.append(&idempotent(0, 3), Acks::All, AppendOrigin::default()).unwrap();
    assert!(matches!(append, Append::Duplicate { .. }));
    assert_eq!(append.base_offset(), Offset(5));
    assert_eq!(append.wait(&idempotent(0, 3), Acks::All), first);
    assert_eq!(replica.completion(&first), None);
    assert_eq!(replica.log().log_end_offset, Offset(8));
}

#[test]
fn read_bounds_follow_the_isolation_level() {
    let mut replica = leader(1, &[1, 2]);
    produce(&mut replica, plain(1), Acks::All).unwrap();
    replica.begin_transaction(TransactionProtocol::V1, 0, 0);
    produce(&mut replica, plain(2), Acks::All).unwrap();
    let _ = replica.synced(Offset(4));
    let advance =
        replica.follower_fetched(FOLLOWERS[0], BrokerEpoch(1), Offset(3), NOW).unwrap().unwrap();
    assert_eq!(advance, Advance { high_watermark: Offset(3), last_stable_offset: Offset(1) });
    for (up_to, end) in [
        (FetchIsolation::LogEnd, 4),
        (FetchIsolation::ReadUncommitted, 3),
        (FetchIsolation::ReadCommitted, 1),
    ] {
        let bounds = replica.read_bounds(up_to);
        assert_eq!(bounds.up_to, Offset(end));
        assert_eq!(bounds.check(Offset(4)), Ok(()));
        assert_eq!(bounds.check(Offset(5)), Err(ErrorCode::OffsetOutOfRange));
        assert_eq!(bounds.check(Offset(-1)), Err(ErrorCode::OffsetOutOfRange));
    }
}

#[test]
fn transaction_is_stable_once_its_marker_is_replicated() {
    let mut replica = leader(1, &[1, 2]);
    replica.begin_transaction(TransactionProtocol::V1, 0, 0);
    let marker = EndTransactionMarker { committed: true, coordinator_epoch: 1 };
    let mut control = transactional(-1);
    control.attributes = control.attributes.with_control(true);
    control.base_offset = Offset(1);
    control.partition_leader_epoch = LeaderEpoch(1);
    let completed = replica.appended(&control, Some(marker)).completed.unwrap();
    assert_eq!((completed.first_offset, completed.last_offset), (Offset(0), Offset(1)));
    let _ = replica.synced(Offset(2));
    let _ = replica.follower_fetched(FOLLOWERS[0], BrokerEpoch(1), Offset(1), NOW);
    assert_eq!(replica.high_watermark(), Offset(1));
    assert_eq!(replica.last_stable_offset(), Offset(0));
    let _ = replica.follower_fetched(FOLLOWERS[0], BrokerEpoch(1), Offset(2), NOW);
    assert_eq!(replica.last_stable_offset(), Offset(2));
}

#[test]
fn follower_adopts_the_leaders_high_watermark() {
    let mut replica = replica(ReplicaConfig::default());
    let _ = replica.assign(&assignment(1, FOLLOWERS[0], &[1, 2]), NOW);
    let header = BatchHeader { base_offset: Offset(3), ..plain(2) };
    assert_eq!(replica.appended(&header, None).advance, None);
    assert_eq!(
        replica.update_high_watermark_from_leader(Offset(9)).unwrap().high_watermark,
        Offset(5)
    );
    assert_eq!(replica.update_high_watermark_from_leader(Offset(4)), None);
    assert_eq!(replica.high_watermark(), Offset(5));
}

#[test]
fn checkpointed_high_watermark_is_clamped_to_the_log() {
    let log = LogOffsets {
        log_start_offset: Offset(10),
        log_end_offset: Offset(20),
        synced_end: Offset(20),
    };
    for (checkpoint, clamped) in [(0, 10), (15, 15), (30, 20)] {
        let replica = Replica::open(
            LOCAL,
            ReplicaConfig::default(),
            log,
            Offset(checkpoint),
            ProducerStates::new(),
        );
        assert_eq!(replica.high_watermark(), Offset(clamped));
    }
}

fn at(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

const LAG: Duration = Duration::from_millis(100);

fn active(epochs: &[(i32, i64)]) -> Arc<ActiveBrokers> {
    let epochs = epochs.iter().map(|(id, epoch)| (BrokerId(*id), BrokerEpoch(*epoch)));
    Arc::new(epochs.collect())
}

/// The ISR that the leader would propose, if it differs from the current one.
fn proposed_isr(replica: &Replica, ms: u64) -> Option<Vec<i32>> {
    let change = replica.isr_change(at(ms), LAG)?;
    assert!(replica.needs_isr_checks(), "the periodic check would miss this change");
    Some(change.isr.keys().map(|broker| broker.0).collect())
}

#[test]
fn fetches_from_the_whole_isr_confirm_leadership() {
    let mut replica = leader(2, &[1, 2, 3]);
    let second = Duration::from_secs(1);
    let is_confirmed = |replica: &Replica, then, min_insync_replicas| {
        replica.leader().unwrap().is_confirmed_since(then, min_insync_replicas)
    };
    replica.follower_confirmed(FOLLOWERS[0], NOW);
    assert!(!is_confirmed(&replica, NOW, 2), "the other follower may have been elected");
    fetch(&mut replica, FOLLOWERS[1], 0);
    fetch(&mut replica, FOLLOWERS[1], 0);
    assert!(!is_confirmed(&replica, NOW, 2), "both fetches may have been queued for long");
    replica.follower_confirmed(FOLLOWERS[1], NOW);
    assert!(is_confirmed(&replica, NOW, 2));
    assert!(!is_confirmed(&replica, second, 2), "no follower has fetched since");
    let mut alone = leader(2, &[1]);
    alone.follower_confirmed(FOLLOWERS[0], NOW);
    assert!(!is_confirmed(&alone, NOW, 2), "an eligible leader replica may have been elected");
    assert!(is_confirmed(&alone, NOW, 1));
}

#[test]
fn isr_shrinks_when_a_follower_lags() {
    let mut replica = leader(1, &[1, 2, 3]);
    produce(&mut replica, plain(5), Acks::All).unwrap();
    replica.follower_fetched(FOLLOWERS[0], BrokerEpoch(1), Offset(5), at(90)).unwrap();
    assert_eq!(proposed_isr(&replica, 100), None, "broker 3's lag counts from the election");
    assert_eq!(proposed_isr(&replica, 101), Some(vec![1, 2]));
    let _ = replica.isr_proposed([LOCAL, FOLLOWERS[0]].into()).unwrap();
    assert_eq!(proposed_isr(&replica, 101), None, "a proposal is already pending");
}

fn stall(replica: &mut Replica, broker: BrokerId, offset: i64) -> Option<Advance> {
    replica.follower_stalled(broker, BrokerEpoch(1), LeaderEpoch(1), Offset(offset))
}

#[test]
fn stalled_follower_leaves_the_isr_as_soon_as_it_lacks_a_record() {
    let mut replica = leader(2, &[1, 2, 3]);
    fetch(&mut replica, FOLLOWERS[1], 0);
    assert_eq!(stall(&mut replica, FOLLOWERS[1], 0), None);
    assert_eq!(proposed_isr(&replica, 0), None, "the follower is at the log end");
    let wait = produce(&mut replica, plain(5), Acks::All).unwrap();
    fetch(&mut replica, FOLLOWERS[0], 5);
    assert_eq!(proposed_isr(&replica, 0), Some(vec![1, 2]));
    let _ = replica.isr_proposed([LOCAL, FOLLOWERS[0]].into()).unwrap();
    assert_eq!(replica.completion(&wait), None, "the controller has not committed the shrink");
}

/// Below the minimum ISR the high watermark is frozen, so the stalled follower always has every
/// committed record.
#[test]
fn stalled_follower_rejoins_the_isr_only_after_progress() {
    let mut replica = leader(2, &[1]);
    let _ = replica.update_active_brokers(active(&[(1, 1), (2, 1), (3, 1)]));
    produce(&mut replica, plain(5), Acks::Leader).unwrap();
    assert_eq!(stall(&mut replica, FOLLOWERS[0], 0), None);
    fetch(&mut replica, FOLLOWERS[0], 0);
    assert_eq!(proposed_isr(&replica, 0), None);
    fetch(&mut replica, FOLLOWERS[0], 5);
    assert_eq!(proposed_isr(&replica, 0), Some(vec![1, 2]));
}

#[test]
fn stall_from_an_older_leader_epoch_or_broker_epoch_is_ignored() {
    let mut replica = leader(1, &[1, 2]);
    fetch(&mut replica, FOLLOWERS[0], 0);
    produce(&mut replica, plain(5), Acks::All).unwrap();
    let _ = replica.follower_stalled(FOLLOWERS[0], BrokerEpoch(1), LeaderEpoch(0), Offset(0));
    let _ = replica.follower_stalled(FOLLOWERS[0], BrokerEpoch(0), LeaderEpoch(1), Offset(0));
    assert_eq!(proposed_isr(&replica, 0), None);
}

#[test]
fn isr_expansion_requires_the_high_watermark_and_the_epoch_start_offset() {
    let log = LogOffsets { log_end_offset: Offset(10), ..LogOffsets::default() };
    let config = ReplicaConfig::default();
    let mut replica = Replica::open(LOCAL, config, log, Offset(4), ProducerStates::new());
    let _ = replica.update_active_brokers(active(&[(1, 1), (2, 7), (3, 1)]));
    let _ = replica.assign(&assignment(1, LOCAL, &[1, 3]), NOW);
    for (offset, may_join) in [(3, false), (4, false), (9, false), (10, true)] {
        replica.follower_fetched(FOLLOWERS[0], BrokerEpoch(7), Offset(offset), NOW).unwrap();
        assert_eq!(replica.needs_expand_isr(FOLLOWERS[0]), may_join, "{offset}");
    }
    let change = replica.isr_change(NOW, LAG).unwrap();
    assert_eq!(change.isr[&FOLLOWERS[0]], BrokerEpoch(7));
    assert_eq!(change.isr[&FOLLOWERS[1]], BrokerEpoch(-1), "no fetch in this leader epoch");
}

#[test]
fn fenced_or_reregistered_broker_cannot_join_the_isr() {
    let mut replica = leader(1, &[1, 3]);
    replica.follower_fetched(FOLLOWERS[0], BrokerEpoch(7), Offset(0), NOW).unwrap();
    for (epochs, may_join) in [(&[(2, 8)][..], false), (&[(3, 7)], false), (&[(2, 7)], true)] {
        let _ = replica.update_active_brokers(active(epochs));
        assert_eq!(replica.is_isr_change_due(), may_join, "{epochs:?}");
    }
}

#[test]
fn high_watermark_waits_for_an_isr_candidate_until_it_lags_or_is_fenced() {
    let mut replica = leader(1, &[1]);
    let _ = replica.update_active_brokers(active(&[(1, 1), (2, 1)]));
    replica.follower_fetched(FOLLOWERS[0], BrokerEpoch(1), Offset(0), at(10)).unwrap();
    produce(&mut replica, plain(3), Acks::All).unwrap();
    assert_eq!(replica.high_watermark(), Offset(0));
    assert_eq!(replica.expire_isr_candidates(at(110), LAG), None);
    assert_eq!(replica.expire_isr_candidates(at(111), LAG).unwrap().high_watermark, Offset(3));
    assert_eq!(proposed_isr(&replica, 111), None, "the follower is now below the high watermark");

    replica.follower_fetched(FOLLOWERS[0], BrokerEpoch(1), Offset(3), at(120)).unwrap();
    produce(&mut replica, plain(1), Acks::All).unwrap();
    assert_eq!(replica.high_watermark(), Offset(3));
    let fenced = replica.update_active_brokers(active(&[(1, 1)]));
    assert_eq!(fenced.unwrap().high_watermark, Offset(4));
}

#[test]
fn removed_follower_must_fetch_before_rejoining_the_isr() {
    let mut replica = leader(2, &[1, 2]);
    let _ = replica.update_active_brokers(active(&[(1, 1), (2, 1)]));
    replica.follower_fetched(FOLLOWERS[0], BrokerEpoch(1), Offset(0), at(10)).unwrap();
    produce(&mut replica, plain(5), Acks::All).unwrap();
    assert_eq!(proposed_isr(&replica, 200), Some(vec![1]));
    let dropped = Assignment { partition_epoch: PartitionEpoch(2), ..assignment(1, LOCAL, &[1]) };
    let _ = replica.assign(&dropped, at(200));
    // Below the minimum ISR nothing was committed, so the follower is at the high watermark. It may
    // be dead, though.
    assert_eq!(replica.high_watermark(), Offset(0));
    assert!(!replica.is_isr_change_due());
    assert_eq!(proposed_isr(&replica, 201), None);
    replica.follower_fetched(FOLLOWERS[0], BrokerEpoch(1), Offset(0), at(210)).unwrap();
    assert!(replica.needs_expand_isr(FOLLOWERS[0]));
    assert_eq!(proposed_isr(&replica, 210), Some(vec![1, 2]));
}

#[test]
fn rejected_follower_does_not_block_other_isr_expansions() {
    let mut replica = leader(1, &[1]);
    let _ = replica.update_active_brokers(active(&[(1, 1), (2, 1), (3, 1)]));
    for follower in FOLLOWERS {
        fetch(&mut replica, follower, 0);
    }
    assert_eq!(proposed_isr(&replica, 0), Some(vec![1, 2, 3]));
    let _ = replica.isr_proposed([LOCAL, FOLLOWERS[0], FOLLOWERS[1]].into()).unwrap();
    let _ = replica.isr_rejected(LeaderEpoch(1), PartitionEpoch(1));
    assert_eq!(proposed_isr(&replica, 0), None, "the same proposal would be rejected again");
    fetch(&mut replica, FOLLOWERS[1], 0);
    assert_eq!(proposed_isr(&replica, 0), Some(vec![1, 3]));
    produce(&mut replica, plain(1), Acks::All).unwrap();
    assert_eq!(fetch(&mut replica, FOLLOWERS[1], 1), Some(Offset(1)));
}

#[test]
fn rejection_applies_only_to_the_matching_epochs() {
    let mut replica = leader(1, &[1]);
    let _ = replica.isr_proposed([LOCAL, FOLLOWERS[0]].into()).unwrap();
    produce(&mut replica, plain(1), Acks::All).unwrap();
    assert_eq!(replica.isr_rejected(LeaderEpoch(1), PartitionEpoch(0)), None);
    assert_eq!(replica.isr_rejected(LeaderEpoch(0), PartitionEpoch(1)), None);
    assert!(replica.isr_rejected(LeaderEpoch(1), PartitionEpoch(1)).is_some());
}

#[test]
fn stale_fetch_response_is_discarded() {
    let mut replica = replica(ReplicaConfig::default());
    assert_eq!(replica.fetch_position(), None, "the partition has no leader");
    let _ = replica.assign(&assignment(1, FOLLOWERS[0], &[1, 2]), NOW);
    let position = replica.fetch_position().unwrap();
    assert_eq!((position.leader, position.offset), (FOLLOWERS[0], Offset(0)));
    assert!(replica.can_apply_fetch_response(&position));

    let _ = replica.appended(&plain(2), None);
    assert!(!replica.can_apply_fetch_response(&position), "the log end offset changed");
    replica.truncated(LogOffsets::default(), ProducerStates::new());
    assert!(!replica.can_apply_fetch_response(&position), "the log was truncated");
    let position = replica.fetch_position().unwrap();
    let _ = replica.assign(&assignment(2, FOLLOWERS[0], &[1, 2]), NOW);
    assert!(!replica.can_apply_fetch_response(&position), "the leader epoch changed");
    let position = replica.fetch_position().unwrap();
    let _ = replica.assign(&assignment(3, LOCAL, &[1, 2]), NOW);
    assert!(!replica.can_apply_fetch_response(&position), "the replica became leader");
    assert_eq!(replica.fetch_position(), None);
}

#[test]
fn follower_does_not_fetch_past_unsynced_records() {
    let config = ReplicaConfig { acknowledge_synced: true, ..Default::default() };
    let mut replica = replica(config);
    let _ = replica.assign(&assignment(1, FOLLOWERS[0], &[1, 2]), NOW);
    let _ = replica.appended(&plain(2), None);
    assert_eq!(replica.fetch_position(), None);
    let _ = replica.synced(Offset(2));
    assert_eq!(replica.fetch_position().unwrap().offset, Offset(2));
}

#[test]
fn adding_replica_syncs_once_before_it_can_join_the_isr() {
    let mut replica = replica(ReplicaConfig::default());
    let adding = Assignment { adding_replicas: vec![LOCAL], ..assignment(1, FOLLOWERS[0], &[2]) };
    let _ = replica.assign(&adding, NOW);
    let fetch = |replica: &mut Replica, high_watermark| {
        let base_offset = replica.log().log_end_offset;
        let _ = replica.appended(&BatchHeader { base_offset, ..plain(2) }, None);
        let _ = replica.update_high_watermark_from_leader(Offset(high_watermark));
        replica.fetch_position().map(|position| position.offset.0)
    };
    assert_eq!(fetch(&mut replica, 4), Some(2));
    assert_eq!(fetch(&mut replica, 4), None);
    let _ = replica.synced(Offset(4));
    assert_eq!(fetch(&mut replica, 9), Some(6));
    assert_eq!(fetch(&mut replica, 8), Some(8));
}

#[derive(Clone, Debug)]
enum Step {
    Produce(i32),
    Fetch(usize, i64),
    Sync,
    Propose(Vec<bool>),
    Reject,
    Commit(Vec<bool>),
    Elect(Vec<bool>),
    Configure(usize, bool),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let followers = || vec(any::<bool>(), 2);
    let step = prop_oneof![
        4 => (1..4).prop_map(Step::Produce),
        8 => (0_usize..2, 0_i64..4).prop_map(|(follower, behind)| Step::Fetch(follower, behind)),
        2 => Just(Step::Sync),
        1 => followers().prop_map(Step::Propose),
        1 => Just(Step::Reject),
        1 => followers().prop_map(Step::Commit),
        1 => followers().prop_map(Step::Elect),
        1 => (1_usize..4, any::<bool>()).prop_map(|(min, synced)| Step::Configure(min, synced)),
    ];
    vec(step, 1..60)
}

fn isr_with(followers: &[bool]) -> Vec<i32> {
    let followers = FOLLOWERS.iter().zip(followers).filter(|(_, chosen)| **chosen);
    [LOCAL.0].into_iter().chain(followers.map(|(broker, _)| broker.0)).collect()
}

proptest! {
    /// The high watermark never decreases, advances only to offsets that every electable replica
    /// has, and every advance is reported.
    #[test]
    fn high_watermark_is_monotonic_and_covered_by_the_maximal_isr(steps in steps()) {
        let mut replica = leader(1, &[1, 2, 3]);
        let mut epoch = 1;
        let mut proposed: Option<Vec<i32>> = None;
        for step in steps {
            let before = (replica.high_watermark(), replica.last_stable_offset());
            let end = replica.log().log_end_offset;
            let advance = match step {
                Step::Produce(records) => {
                    let header = plain(records);
                    let written = BatchHeader {
                        base_offset: end,
                        partition_leader_epoch: replica.leader_epoch(),
                        ..header
                    };
                    replica.appended(&written, None).advance
                }
                Step::Fetch(follower, behind) => {
                    let offset = Offset((end.0 - behind).max(0));
                    replica.follower_fetched(FOLLOWERS[follower], BrokerEpoch(1), offset, NOW).unwrap()
                }
                Step::Sync => replica.synced(end),
                Step::Propose(followers) if proposed.is_none() => {
                    let isr = isr_with(&followers);
                    let set = isr.iter().copied().map(BrokerId).collect();
                    proposed = Some(isr);
                    replica.isr_proposed(set).unwrap()
                }
                Step::Propose(_) => None,
                Step::Reject => {
                    proposed = None;
                    replica.isr_rejected(replica.leader_epoch(), PartitionEpoch(epoch))
                }
                Step::Commit(followers) => {
                    epoch += 1;
                    let isr = proposed.take().unwrap_or_else(|| isr_with(&followers));
                    let leader_epoch = replica.leader_epoch();
                    let committed = Assignment { leader_epoch, ..assignment(epoch, LOCAL, &isr) };
                    replica.assign(&committed, NOW).advance
                }
                Step::Elect(followers) => {
                    epoch += 1;
                    proposed = None;
                    replica.assign(&assignment(epoch, LOCAL, &isr_with(&followers)), NOW).advance
                }
                Step::Configure(min_insync_replicas, acknowledge_synced) => {
                    replica.update_config(ReplicaConfig { min_insync_replicas: Some(min_insync_replicas), acknowledge_synced, ..Default::default() })
                }
            };
            let after = (replica.high_watermark(), replica.last_stable_offset());
            prop_assert!(after.0 >= before.0);
            prop_assert_eq!(advance.is_some(), after != before);
            if after.0 > before.0 {
                let leader = replica.leader().unwrap();
                prop_assert!(leader.has_min_isr(replica.min_insync_replicas()));
                let in_sync = leader.isr().iter().map(|broker| broker.0);
                for broker in in_sync.chain(proposed.iter().flatten().copied()) {
                    if broker != LOCAL.0 {
                        let end = leader.follower_end_offset(BrokerId(broker));
                        prop_assert!(end.unwrap() >= after.0);
                    }
                }
                prop_assert!(after.0 <= replica.acknowledged_end());
            }
        }
    }
}

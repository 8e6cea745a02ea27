//! The reasons to drop records.

use storage::{EpochEnd, LeaderEpochCache, StartReason, trash::TrashReason};

use super::{DropReason::*, *};
use crate::LogView;

/// The decision for a log with a hole at the offsets 5 to 7.
fn decide(replica: &Replica, reason: DropReason) -> Result<Dropped, Refusal> {
    let (epochs, holes) = (&Default::default(), Vec::from_iter(Some(Offset(5)..Offset(8))));
    replica.decide_drop(
        &reason,
        &LogView { epochs, last_epoch: None, holes, tombstone_retention_ms: None },
    )
}

#[test]
fn log_start_never_passes_the_high_watermark() {
    let mut replica = follower(&[1, 2]);
    assert_eq!(
        decide(&replica, LeaderStart(Offset(9), StartReason::Retention)),
        Ok(Dropped::Before(Offset(6), StartReason::Retention))
    );
    assert_eq!(decide(&replica, DeleteRecords(Offset(6))), Err(Refusal::NotLeader));
    let _ = replica.assign(&assignment(2, LOCAL, &[1, 2]), NOW);
    assert_eq!(decide(&replica, DeleteRecords(Offset(7))), Err(Refusal::MustKeep));
    replica.set_features(&TopicConfig { remote_log: Some(Arc::default()), ..Default::default() });
    assert_eq!(decide(&replica, DeleteRecords(Offset(6))), Ok(Dropped::RemoteBefore(Offset(6))));
    assert_eq!(
        decide(&replica, DiscardedDamage(Offset(2), StartReason::Missing)),
        Err(Refusal::MustKeep)
    );
}

#[test]
fn electable_replica_keeps_its_committed_records_and_a_stale_response_drops_none() {
    let (fetch, leader_start) = (follower(&[2]).fetch_position().unwrap(), Offset(0));
    let in_hole = Diverged {
        fetch,
        leader_end: EpochEnd { epoch: LeaderEpoch(0), end_offset: Offset(7) },
        leader_start,
    };
    for reason in [in_hole, MissedTombstones { fetch, leader_start }] {
        assert_eq!(decide(&follower(&[1, 2]), reason.clone()), Err(Refusal::MustKeep));
        let mut replica = follower(&[2]);
        assert!(
            matches!(decide(&replica, reason.clone()), Ok(Dropped::Truncated(it)) if it.first_lost.is_none())
        );
        let _ = replica.assign(&assignment(2, FOLLOWERS[1], &[3]), NOW);
        assert_eq!(decide(&replica, reason), Err(Refusal::Obsolete));
    }
}

fn protected_follower(isr: &[i32], protected_from: i32) -> Replica {
    let mut replica = follower(isr);
    let record = metadata::record::PartitionRecord {
        protected_from: LeaderEpoch(protected_from),
        ..Default::default()
    };
    replica.damage.apply_metadata(LOCAL, &(&record).into());
    replica
}

#[test]
fn committed_records_are_truncated_only_after_a_lossy_election_and_then_set_aside() {
    let mut epochs = LeaderEpochCache::default();
    epochs.assign(LeaderEpoch(0), Offset(0));
    let log = LogView {
        epochs: &epochs,
        last_epoch: Some(LeaderEpoch(0)),
        holes: Vec::new(),
        tombstone_retention_ms: None,
    };
    let set_aside = |isr: &[i32], protected_from, end| {
        let replica = protected_follower(isr, protected_from);
        let reason = Diverged {
            fetch: replica.fetch_position().unwrap(),
            leader_end: EpochEnd { epoch: LeaderEpoch(0), end_offset: Offset(end) },
            leader_start: Offset(0),
        };
        let Dropped::Truncated(plan) = replica.decide_drop(&reason, &log)? else { panic!() };
        Ok(plan.trashed.map(|tail| tail.from))
    };
    assert_eq!(set_aside(&[2], 0, 6), Ok(None));
    assert_eq!(set_aside(&[2], 0, 5), Err(Refusal::Committed(Offset(5))));
    assert_eq!(set_aside(&[2], 1, 5), Ok(Some(Offset(5))));
    assert_eq!(set_aside(&[1, 2], 1, 5), Err(Refusal::Committed(Offset(5))));
}

#[test]
fn log_that_restarts_after_a_lossy_election_goes_to_the_trash() {
    let mut epochs = LeaderEpochCache::default();
    epochs.assign(LeaderEpoch(0), Offset(0));
    let log = LogView {
        epochs: &epochs,
        last_epoch: Some(LeaderEpoch(0)),
        holes: Vec::new(),
        tombstone_retention_ms: None,
    };
    let trashed_from = |lossy_epoch| {
        let mut replica = follower(&[2]);
        let mut partition =
            metadata::Partition::from(&metadata::record::PartitionRecord::default());
        partition.lossy_epoch = LeaderEpoch(lossy_epoch);
        replica.damage.apply_metadata(LOCAL, &partition);

        // The leader's log starts after this one's end, or within it but after they diverge.
        let fetch = replica.fetch_position().unwrap();
        let leader_end = EpochEnd { epoch: LeaderEpoch(0), end_offset: Offset(3) };
        let reasons = [
            OutOfRange { fetch, leader_start: Offset(100) },
            Diverged { fetch, leader_end, leader_start: Offset(8) },
        ];
        reasons.map(|reason| {
            let Ok(Dropped::Truncated(plan)) = replica.decide_drop(&reason, &log) else { panic!() };
            plan.trashed.map(|tail| tail.from)
        })
    };

    assert_eq!(trashed_from(0), [None; 2]);
    assert_eq!(trashed_from(1), [Some(Offset(0)); 2]);
}

#[test]
fn follower_requires_a_reason_for_its_leaders_start() {
    let reason = LeaderStart(Offset(3), StartReason::Missing);
    assert_eq!(decide(&follower(&[2]), reason), Err(Refusal::MustKeep));
}

#[test]
fn removed_replica_goes_to_the_trash_unless_the_leader_has_its_records() {
    use metadata::record::{DamageKind, PartitionRecord, ReplicaDamage};

    let is_trashed = |partition: &metadata::Partition, last_epoch: Option<i32>| {
        RemainingReplicas::from(partition).trash_reason(last_epoch.map(LeaderEpoch)).is_some()
    };
    let mut healthy = metadata::Partition::from(&PartitionRecord::default());
    (healthy.leader, healthy.protected_from) = (Some(FOLLOWERS[0]), LeaderEpoch(0));
    assert!(!is_trashed(&healthy, Some(0)) && !is_trashed(&healthy, None));

    let lossy = metadata::Partition { lossy_epoch: LeaderEpoch(3), ..healthy.clone() };
    assert_eq!(
        [None, Some(2), Some(3)].map(|epoch| is_trashed(&lossy, epoch)),
        [true, true, false]
    );

    let unrecorded = metadata::Partition { protected_from: LeaderEpoch(3), ..healthy.clone() };
    assert!(is_trashed(&unrecorded, Some(2)));

    let offline = metadata::Partition { leader: None, ..healthy.clone() };
    assert!(is_trashed(&offline, Some(9)));

    let hole = ReplicaDamage {
        broker: FOLLOWERS[0],
        start_offset: Offset(1),
        end_offset: Offset(2),
        kind: DamageKind::NoCopy,
    };
    assert!(is_trashed(&metadata::Partition { damage: vec![hole], ..healthy }, Some(9)));
}

#[test]
fn only_a_purged_topic_skips_the_trash() {
    let replica = follower(&[1, 2]);
    let reasons = [TopicDeleted, Replaced, TopicPurged].map(|reason| decide(&replica, reason));
    let expected = [Some(TrashReason::TopicDeleted), Some(TrashReason::TopicReplaced), None];
    assert_eq!(reasons, expected.map(|reason| Ok(Dropped::All(reason))));
}

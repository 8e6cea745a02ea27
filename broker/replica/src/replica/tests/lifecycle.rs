//! The phases, and the reasons that hold an assignment back.

use metadata::record::MirrorTopicRecord;
use tiering::Standing;

use super::{Operation::*, *};
use crate::{ServedBy, TierUpdate, tier::tests::manifest};

/// Returns the holds.
fn offer(replica: &mut Replica, assignment: Assignment) -> Vec<Hold> {
    replica.receive(assignment);
    replica.update_role(NOW);
    replica.holds().collect()
}

#[test]
fn job_stops_writes_and_a_working_copy_also_hides_the_log_end() {
    for (job, is_end_known) in [(Roll, true), (Switch, true), (Truncate, false), (Replay, false)] {
        let mut replica = follower(&[1, 2]);
        replica.begin(job);
        assert_eq!(
            [Write, Roll, Truncate, Close].map(|it| replica.admit(it)),
            [Err(Refusal::Busy); 4]
        );
        let uses_end = [Replicate, Inspect, Read(ServedBy::InSyncReplica)];
        assert_eq!(uses_end.map(|it| replica.admit(it).is_ok()), [is_end_known; 3]);
        assert_eq!((replica.finish(Maintain), replica.admit(Write)), (Ok(()), Err(Refusal::Busy)));
        assert_eq!((replica.finish(job), replica.phase()), (Ok(()), Phase::Ready));
    }
}

#[test]
fn offline_replica_admits_only_its_deletion() {
    let mut replica = leader(1, &[1]);
    replica.begin(Roll);
    replica.fail();
    offer(&mut replica, assignment(2, LOCAL, &[1]));
    assert_eq!([replica.finish(Roll), replica.admit(Produce)], [Err(Refusal::Failed); 2]);
    assert_eq!([replica.finish(Switch), replica.admit(Delete)], [Ok(()); 2]);
    replica.close();
    replica.fail();
    assert_eq!((replica.admit(Maintain), replica.pending()), (Err(Refusal::Closed), None));
}

#[test]
fn move_stops_only_new_rounds_of_compaction() {
    let mut replica = leader(1, &[1]);
    replica.set_moving(true);
    assert_eq!([Clean, Maintain, Write].map(|it| replica.admit(it).is_ok()), [false, true, true]);
}

#[test]
fn latest_unclean_election_waits_for_the_truncation_and_its_own_manifest() {
    let mut replica = follower(&[2]);
    let elected = |epoch| Assignment { is_recovering: true, ..assignment(epoch, LOCAL, &[1]) };
    replica.set_features(&TopicConfig { remote_log: Some(Arc::default()), ..Default::default() });
    replica.begin(Truncate);
    for epoch in [2, 3] {
        assert_eq!(offer(&mut replica, elected(epoch)), [Hold::WorkingCopy, Hold::Manifest]);
        let tier = replica.tier_mut().unwrap();
        let term = tier.term().unwrap();
        tier.update(&term, TierUpdate::LostMarkers(true));
        tier.update(&term, TierUpdate::Confirmed(manifest(&term, 0)));
        assert_eq!(offer(&mut replica, elected(2)), [Hold::WorkingCopy]);
    }
    replica.finish(Truncate).unwrap();
    replica.update_role(NOW);
    assert!(replica.leads_in(LeaderEpoch(3)));
    assert_eq!(
        [Produce, AppendLocal].map(|it| replica.admit(it)),
        [Err(Refusal::MissingMarkers), Ok(())]
    );
}

fn tiered(mut replica: Replica) -> Replica {
    replica.set_features(&TopicConfig { remote_log: Some(Arc::default()), ..Default::default() });
    replica.tier_mut().unwrap().attach_store();
    replica
}

#[test]
fn log_without_a_peer_to_vouch_for_it_waits_once_for_the_bucket() {
    let mut replica = tiered(follower(&[1]));
    assert_eq!(offer(&mut replica, assignment(2, LOCAL, &[1])), [Hold::Manifest]);
    assert_eq!(replica.standing(), Standing::Unvouched);
    assert_eq!(replica.admit(Produce), Err(Refusal::NotLeader));

    let tier = replica.tier_mut().unwrap();
    let term = tier.term().unwrap();
    tier.update(&term, TierUpdate::LogIsIntact);
    replica.update_role(NOW);
    assert_eq!(offer(&mut replica, assignment(3, LOCAL, &[1])), []);
    assert!(replica.leads_in(LeaderEpoch(3)));

    replica.doubt_log();
    assert_eq!(offer(&mut replica, assignment(4, LOCAL, &[1])), [Hold::Manifest]);
    assert_eq!(replica.admit(Produce), Err(Refusal::NotLeader));
}

#[test]
fn failover_and_new_partition_do_not_wait_for_the_bucket() {
    let mut successor = tiered(follower(&[1, 2]));
    let _ = successor.update_high_watermark_from_leader(Offset(6));
    assert_eq!(offer(&mut successor, assignment(2, LOCAL, &[1])), []);

    let mut new = tiered(replica(ReplicaConfig::default()));
    assert_eq!(offer(&mut new, assignment(0, LOCAL, &[1])), []);
    assert_eq!([successor, new].map(|leader| leader.admit(Produce)), [Ok(()); 2]);
}

#[test]
fn log_without_its_end_takes_no_role_before_the_report() {
    let mut replica = replica(ReplicaConfig::default());
    replica.damage_mut().opened(Some(Offset(0)..Offset(3)), Offset(3));
    assert_eq!(offer(&mut replica, assignment(1, LOCAL, &[1])), [Hold::UnreportedLoss]);
    assert_eq!(replica.admit(Produce), Err(Refusal::NotLeader));
}

#[test]
fn stopped_mirror_admits_local_batches_after_the_copied_transactions() {
    let (mut replica, first_local_epoch) = (leader(1, &[1]), LeaderEpoch(1));
    replica.stage_config(ReplicaConfig { first_local_epoch, ..Default::default() });
    let _ = replica.appended(
        &BatchHeader { partition_leader_epoch: LeaderEpoch(0), ..transactional(0) },
        None,
    );
    for (is_stopped, refusal) in [(false, Refusal::ReadOnly), (true, Refusal::MissingMarkers)] {
        let mirror = Some(Arc::new(MirrorTopicRecord { is_stopped, ..Default::default() }));
        replica.set_features(&TopicConfig { mirror, ..Default::default() });
        assert_eq!(
            (replica.admit(AppendLocal), replica.admit(AppendMirrored).is_err()),
            (Err(refusal), is_stopped)
        );
    }
}

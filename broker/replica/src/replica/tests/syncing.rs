//! Tests of the acknowledgements that wait for a sync, and of followers with slow disks.

use super::*;

const LAG_TIME_MAX: Duration = Duration::from_secs(30);

fn synced_leader(min_insync_replicas: usize, isr: &[i32]) -> Replica {
    let mut replica = leader(min_insync_replicas, isr);
    let _ = replica.update_config(ReplicaConfig {
        min_insync_replicas: Some(min_insync_replicas),
        acknowledge_synced: true,
        ..Default::default()
    });
    replica
}

/// The ISR that the leader proposes while the disk of broker 3 is slow, and both followers keep up.
fn proposal_with_slow_disk(mut replica: Replica) -> Option<Vec<i32>> {
    replica.set_slow_replicas(vec![BrokerId(3)]);
    let active = [1, 2, 3].map(|id| (BrokerId(id), BrokerEpoch(1)));
    let is_listed = |id: &BrokerId| id.0 == 3 || replica.leader().unwrap().isr().contains(id);
    let fetching: Vec<_> = FOLLOWERS.into_iter().filter(is_listed).collect();

    let _ = replica.update_active_brokers(Arc::new(active.into()));
    for follower in fetching {
        let _ = replica.follower_fetched(follower, BrokerEpoch(1), Offset(0), NOW).unwrap();
    }

    let proposal = replica.isr_change(NOW, LAG_TIME_MAX);
    assert_eq!(replica.is_isr_change_due(), proposal.is_some());
    Some(proposal?.isr.keys().map(|id| id.0).collect())
}

#[test]
fn acks_1_does_not_wait_for_the_sync_but_consumers_do() {
    let mut replica = synced_leader(1, &[1]);
    let wait = produce(&mut replica, plain(2), Acks::Leader).unwrap();
    assert_eq!((replica.completion(&wait), replica.high_watermark()), (Some(Ok(())), Offset(0)));

    assert_eq!(replica.synced(Offset(2)).unwrap().high_watermark, Offset(2));
}

#[test]
fn transaction_is_synced_in_a_topic_that_has_opted_out() {
    let mut replica = replica(ReplicaConfig::default());
    let mut acknowledged_after = |mut header: BatchHeader, synced_end: i64| {
        header.base_offset = replica.log().log_end_offset;
        let _ = replica.appended(&header, None);
        let _ = replica.synced(Offset(synced_end));
        replica.acknowledged_end().0
    };

    assert_eq!(acknowledged_after(plain(2), 0), 2);
    assert_eq!(acknowledged_after(transactional(0), 2), 2);
    assert_eq!(acknowledged_after(plain(2), 3), 5);
}

#[test]
fn slow_follower_is_out_of_the_isr_while_two_others_suffice() {
    assert_eq!(proposal_with_slow_disk(synced_leader(2, &[1, 2, 3])), Some(vec![1, 2]));
    assert_eq!(proposal_with_slow_disk(synced_leader(2, &[1, 2])), None);
    assert_eq!(proposal_with_slow_disk(synced_leader(2, &[1])), Some(vec![1, 3]));

    assert_eq!(proposal_with_slow_disk(synced_leader(1, &[1, 3])), None);
    assert_eq!(proposal_with_slow_disk(synced_leader(3, &[1, 2, 3])), None);
    assert_eq!(proposal_with_slow_disk(leader(2, &[1, 2, 3])), None);
}

use metadata::Settings;

use super::*;
use crate::failure_detection::tests::image;

const SESSION: Duration = Duration::from_secs(9);
const SECOND: Duration = Duration::from_secs(1);
const CONTROLLER: BrokerId = BrokerId(100);

fn ids<T: FromIterator<BrokerId>>(ids: &[i32]) -> T {
    ids.iter().copied().map(BrokerId).collect()
}

fn probed(liveness: &mut Liveness, image: &ClusterImage, now: Instant) -> Vec<i32> {
    liveness.start_probes(image, BrokerId(1), now).iter().map(|(id, _)| id.0).collect()
}

fn fence(liveness: &mut Liveness, image: &mut ClusterImage, id: i32, now: Instant) {
    liveness.record_fencing(BrokerId(id), now);
    let epoch = BrokerEpoch(id.into());
    let decision = image.fence_unresponsive_broker(BrokerId(id), epoch, &Settings::default());
    decision.records.iter().for_each(|record| image.replay(record));
}

#[test]
fn only_a_broker_with_an_overdue_poll_is_probed_and_once_at_a_time() {
    let (mut liveness, image, start) = (Liveness::default(), image(3), Instant::now());
    liveness.record_contact(BrokerId(2), start);
    assert_eq!(probed(&mut liveness, &image, start + SECOND), [3], "it has never made contact");
    let later = start + SUSPECT_AFTER;
    assert_eq!(probed(&mut liveness, &image, later), [2]);
    liveness.finish_probes(BrokerId(3), later);
    assert!(probed(&mut liveness, &image, later).is_empty());
    assert_eq!(probed(&mut liveness, &image, later + PROBE_BACKOFF), [3]);
}

#[test]
fn next_check_is_when_the_first_poll_becomes_overdue() {
    let (mut liveness, mut image, start) = (Liveness::default(), image(3), Instant::now());
    let own = BrokerId(1);
    liveness.record_contact(BrokerId(2), start);
    assert_eq!(liveness.next_check(&image, own, start), CHECK_INTERVAL, "3 has never made contact");
    fence(&mut liveness, &mut image, 3, start);
    assert_eq!(liveness.next_check(&image, own, start + SECOND), SUSPECT_AFTER - SECOND);
    assert_eq!(liveness.next_check(&image, own, start + SUSPECT_AFTER), CHECK_INTERVAL);
}

#[test]
fn witnesses_are_isr_peers_first_and_responsive_ones_first() {
    let (mut liveness, image, now) = (Liveness::default(), image(7), Instant::now());
    for id in [3, 6, 7] {
        liveness.record_contact(BrokerId(id), now);
    }
    let witnesses = liveness.witnesses(&image, BrokerId(1), &ids(&[5, 6]), now);
    assert_eq!(witnesses, ids::<Vec<_>>(&[6, 5, 3, 7]));
    assert!(liveness.witnesses(&image, BrokerId(1), &ids(&[]), now).is_empty());
}

#[test]
fn two_silent_reports_are_needed_and_one_response_refutes_them() {
    let mut reports = Reports::new(CONTROLLER, ids(&[2, 3]), 2);
    assert_eq!(reports.add(BrokerId(2), false), None);
    assert_eq!(reports.add(BrokerId(3), false), Some(Verdict::Unresponsive(ids(&[2, 3]))));

    let mut reports = Reports::new(CONTROLLER, ids(&[2, 3]), 2);
    assert_eq!(reports.add(BrokerId(2), false), None);
    assert_eq!(reports.add(BrokerId(3), true), Some(Verdict::Responsive));
}

#[test]
fn sole_witness_counts_only_on_another_node_than_the_controller() {
    assert!(Reports::new(CONTROLLER, ids(&[2]), 1).add(BrokerId(2), false).is_some());
    assert_eq!(Reports::new(BrokerId(2), ids(&[2]), 1).add(BrokerId(2), false), None);
}

#[test]
fn one_report_must_come_from_an_isr_peer() {
    let mut reports = Reports::new(CONTROLLER, ids(&[2]), 4);
    assert_eq!((reports.add(BrokerId(3), false), reports.add(BrokerId(4), false)), (None, None));
    assert!(reports.add(BrokerId(2), false).is_some());
}

#[test]
fn contact_during_the_probes_prevents_the_fencing_and_none_renews_a_lease_after_it() {
    let (mut liveness, image, start) = (Liveness::default(), image(3), Instant::now());
    let (id, probed_at, now) = (BrokerId(2), start + SECOND, start + 3 * SECOND);
    liveness.record_contact(id, start);
    assert_eq!(liveness.check_fencing(&image, id, probed_at, SESSION, now), Ok(()));
    liveness.record_contact(id, probed_at);
    assert_eq!(liveness.check_fencing(&image, id, probed_at, SESSION, now), Err(Declined::Contact));

    assert!(liveness.may_renew_lease(id));
    liveness.record_fencing(id, now);
    assert!(!liveness.may_renew_lease(id));
    liveness.finish_probes(id, now);
    assert!(liveness.may_renew_lease(id));
}

#[test]
fn a_third_of_the_brokers_is_fenced_early_within_one_session() {
    let (mut liveness, mut image, now) = (Liveness::default(), image(6), Instant::now());
    fence(&mut liveness, &mut image, 1, now);
    assert_eq!(liveness.check_fencing(&image, BrokerId(2), now, SESSION, now), Ok(()));
    fence(&mut liveness, &mut image, 2, now);
    let third = |at| liveness.check_fencing(&image, BrokerId(3), at, SESSION, at);
    assert_eq!((third(now), third(now + SESSION)), (Err(Declined::TooMany), Ok(())));
}

#[test]
fn broker_that_keeps_returning_gets_its_whole_session() {
    let (mut liveness, image, now) = (Liveness::default(), image(3), Instant::now());
    for _ in 0..REPEATS_MAX {
        assert_eq!(liveness.check_fencing(&image, BrokerId(1), now, SESSION, now), Ok(()));
        liveness.record_fencing(BrokerId(1), now);
    }
    let again = |at| liveness.check_fencing(&image, BrokerId(1), at, SESSION, at);
    assert_eq!((again(now), again(now + REPEAT_WINDOW)), (Err(Declined::Repeated), Ok(())));
}

//! The expiration of idle ids.

use std::time::Duration;

use super::fixture::*;

const EXPIRATION: Duration = Duration::from_hours(7 * 24);
const CHECK_INTERVAL: Duration = Duration::from_hours(1);

/// A coordinator with [`ID`] and `count - 1` other idle ids.
fn with_idle_ids(count: usize) -> Coordinator {
    let coordinator = Coordinator::empty(V2);
    let empty = coordinator.stored();
    let others = (1..count).map(|number| (number.to_string().into(), empty.clone()));
    coordinator.store.records.borrow_mut().extend(others);
    coordinator
}

fn finish_search(coordinator: &mut Coordinator) {
    for _ in 0..1_000 {
        coordinator.commit();
        coordinator.pass(Duration::from_millis(1));
    }
}

#[test]
fn idle_id_expires_and_its_producer_loses_the_mapping() {
    for mut coordinator in [Coordinator::empty(V1), Coordinator::complete(V1, COMMIT)] {
        coordinator.pass(EXPIRATION - CHECK_INTERVAL);
        coordinator.commit();
        assert_eq!(coordinator.store.records.borrow().len(), 1);
        coordinator.pass(CHECK_INTERVAL);
        coordinator.commit();
        assert!(coordinator.store.records.borrow().is_empty());
        let response = coordinator.call(add(V1, producer(1, 0), &[0]));
        assert_eq!(response, error(InvalidProducerIdMapping));
        assert_eq!(coordinator.call(init(None)), granted(2, 0));
    }
}

#[test]
fn id_does_not_expire_by_a_clock_that_is_ahead() {
    let mut coordinator = Coordinator::empty(V2);
    coordinator.now.timestamp.0 += i64::try_from(EXPIRATION.as_millis()).unwrap();

    coordinator.pass(CHECK_INTERVAL);
    coordinator.commit();
    assert_eq!(coordinator.store.records.borrow().len(), 1);
}

#[test]
fn id_with_an_open_transaction_or_a_write_in_flight_does_not_expire() {
    let mut writing = Coordinator::empty(V2);
    writing.send(init(None));
    for mut coordinator in [Coordinator::prepared(V2, COMMIT), writing] {
        coordinator.pass(EXPIRATION);
        coordinator.commit();
        assert_eq!(coordinator.stored().producer, producer(1, 1));
    }
}

#[test]
fn request_waits_for_the_tombstone() {
    let mut coordinator = with_idle_ids(3);
    coordinator.pass(EXPIRATION);
    let adds = ["1", "2"].map(|id| coordinator.send_for(id, add(V2, producer(1, 0), &[0])));
    coordinator.time_out_write();
    coordinator.commit();
    for adding in adds {
        assert_eq!(coordinator.response(adding), Some(error(InvalidProducerIdMapping)));
    }
    assert_eq!(coordinator.machine.ids_in_memory(), 0);
}

#[test]
fn tombstones_are_written_in_bounded_batches_one_at_a_time() {
    for (batch_bytes_max, records_max) in [(usize::MAX, 256), (2_000, 12)] {
        let mut coordinator = with_idle_ids(1_000);
        coordinator.machine.configure(V2, batch_bytes_max);
        coordinator.pass(EXPIRATION);
        coordinator.pass(Duration::from_secs(1));
        assert_eq!(coordinator.log.len(), coordinator.committed + 1);
        finish_search(&mut coordinator);
        assert!(coordinator.store.records.borrow().is_empty());
        assert!(coordinator.log.iter().all(|batch| batch.len() <= records_max));
    }
}

#[test]
fn refused_tombstones_are_retried_at_the_next_check() {
    let mut coordinator = with_idle_ids(300);
    coordinator.refusal = Some(ErrorCode::NotEnoughReplicas);
    coordinator.pass(EXPIRATION);
    assert_eq!(coordinator.machine.ids_in_memory(), 0);
    coordinator.refusal = None;
    coordinator.pass(CHECK_INTERVAL);
    finish_search(&mut coordinator);
    assert!(coordinator.store.records.borrow().is_empty());
}

#[test]
fn loading_reads_no_idle_id() {
    let mut coordinator = with_idle_ids(1_000);
    assert_eq!(coordinator.call(add(V2, producer(1, 0), &[0])), INCLUDED);
    coordinator.fail_over(0);
    assert_eq!((coordinator.store.idle_scanned.get(), coordinator.machine.ids_in_memory()), (0, 1));
    assert_eq!(coordinator.call_for("999", init(None)), granted(1, 1));
}

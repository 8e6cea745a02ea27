//! InitProducerId.

use super::fixture::*;

#[test]
fn new_id_needs_a_producer_id_and_is_answered_after_the_commit() {
    let mut coordinator = Coordinator::new(V2);
    let first = coordinator.send(init(None));
    assert_eq!(coordinator.response(first), Some(Response::NeedsProducerId));
    assert!(coordinator.log.is_empty());
    let request = coordinator.with_producer_id(init(None));
    let second = coordinator.send(request);
    assert_eq!(coordinator.response(second), None);
    coordinator.commit();
    assert_eq!(coordinator.response(second), Some(granted(1, 0)));
    assert_eq!(coordinator.state(), (Empty, producer(1, 0)));
    assert_eq!(coordinator.machine.ids_in_memory(), 0);
}

#[test]
fn every_idle_state_becomes_empty_in_the_next_epoch() {
    let idle = [
        Coordinator::empty(V1),
        Coordinator::complete(V1, COMMIT),
        Coordinator::complete(V1, ABORT),
    ];
    for mut coordinator in idle {
        assert_eq!(coordinator.call(init(None)), granted(1, 1));
        assert_eq!(coordinator.state(), (Empty, producer(1, 1)));
        assert_eq!(coordinator.call(add(V1, producer(1, 0), &[0])), error(ProducerFenced));
    }
}

#[test]
fn invalid_id_and_timeout_are_refused_without_a_record() {
    let mut coordinator = Coordinator::new(V2);
    for id in [String::new(), "x".repeat(32_768)] {
        assert_eq!(coordinator.call_for(&id, init(None)), error(ErrorCode::InvalidRequest));
    }
    let with_timeout = |timeout_ms| Request::InitProducerId {
        timeout_ms,
        expected: None,
        unused_producer_id: None,
    };
    for timeout_ms in [i32::MIN, -1, 0, 900_001] {
        let response = coordinator.call(with_timeout(timeout_ms));
        assert_eq!(response, error(ErrorCode::InvalidTransactionTimeout));
    }
    assert!(coordinator.log.is_empty());
    assert_eq!(coordinator.call_for(&"x".repeat(32_767), with_timeout(900_000)), granted(1, 0));
}

#[test]
fn own_bump_can_be_retried_across_a_failover() {
    let mut coordinator = Coordinator::empty(V1);
    assert_eq!(coordinator.call(init(Some(producer(1, 0)))), granted(1, 1));
    coordinator.fail_over(0);
    assert_eq!(coordinator.call(init(Some(producer(1, 0)))), granted(1, 1));
    assert_eq!(coordinator.call(init(Some(producer(1, 1)))), granted(1, 2));
    for other in [producer(1, 0), producer(1, 3), producer(2, 2), producer(2, 1)] {
        assert_eq!(coordinator.call(init(Some(other))), error(ProducerFenced));
    }
}

#[test]
fn new_instance_fences_the_retries_of_the_previous_one() {
    let mut coordinator = Coordinator::empty(V1);
    assert_eq!(coordinator.call(init(Some(producer(1, 0)))), granted(1, 1));
    assert_eq!(coordinator.call(init(None)), granted(1, 2));
    for epoch in [0, 1] {
        assert_eq!(coordinator.call(init(Some(producer(1, epoch)))), error(ProducerFenced));
    }
}

#[test]
fn producer_of_an_expired_id_gets_a_new_producer_id_once() {
    let mut coordinator = Coordinator::new(V2);
    for _ in 0..2 {
        assert_eq!(coordinator.call(init(Some(producer(77, 5)))), granted(1, 0));
    }
}

#[test]
fn ongoing_transaction_is_aborted_and_the_retry_bumps_again() {
    for level in [V1, V2] {
        let mut coordinator = Coordinator::ongoing(level);
        assert_eq!(coordinator.call(init(None)), error(ConcurrentTransactions));
        assert_eq!(coordinator.state(), (PrepareAbort, producer(1, 1)));
        assert_eq!(coordinator.call(init(None)), error(ConcurrentTransactions));
        let [markers] = &coordinator.write_markers()[..] else { panic!() };
        let expected = (producer(1, 1), ABORT, level);
        assert_eq!((markers.producer, markers.committed, markers.protocol), expected);
        // The fenced instance cannot learn the new epoch.
        for request in [init(Some(producer(1, 0))), end(level, producer(1, 0), ABORT)] {
            assert_eq!(coordinator.call(request), error(ProducerFenced));
        }
        assert_eq!(coordinator.call(init(None)), granted(1, 2));
        assert_eq!(coordinator.outcomes, [Outcome::Aborted]);
    }
}

#[test]
fn own_bump_aborts_the_ongoing_transaction() {
    for level in [V1, V2] {
        let mut coordinator = Coordinator::ongoing(level);
        assert_eq!(coordinator.call(init(Some(producer(1, 0)))), error(ConcurrentTransactions));
        coordinator.write_markers();
        assert_eq!(coordinator.call(init(Some(producer(1, 0)))), granted(1, 1));
    }
}

#[test]
fn stale_bump_leaves_a_later_transaction_alone() {
    let mut coordinator = Coordinator::empty(V1);
    assert_eq!(coordinator.call(init(Some(producer(1, 0)))), granted(1, 1));
    assert_eq!(coordinator.call(add(V1, producer(1, 1), &[0])), INCLUDED);
    assert_eq!(coordinator.call(init(Some(producer(1, 0)))), error(ProducerFenced));
    assert_eq!(coordinator.state(), (Ongoing, producer(1, 1)));
}

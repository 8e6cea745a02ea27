//! The last epoch of a producer id.

use protocol::ProducerEpoch;

use super::fixture::*;

const LAST: i16 = i16::MAX - 1;

/// Producer (1, [`LAST`]) is idle.
fn exhausted(level: TransactionProtocol) -> Coordinator {
    let coordinator = Coordinator::empty(level);
    coordinator.store.records.borrow_mut().get_mut(ID).unwrap().producer = producer(1, LAST);
    coordinator
}

fn ongoing(protocol: TransactionProtocol) -> Coordinator {
    let mut coordinator = exhausted(protocol);
    assert_eq!(coordinator.call(add(protocol, producer(1, LAST), &[0])), INCLUDED);
    coordinator
}

#[test]
fn init_hands_out_a_new_producer_id() {
    assert_eq!(exhausted(V1).call(init(None)), granted(2, 0));
    let mut coordinator = exhausted(V1);
    assert_eq!(coordinator.call(init(Some(producer(1, LAST)))), granted(2, 0));
    coordinator.fail_over(0);
    assert_eq!(coordinator.call(init(Some(producer(1, LAST)))), granted(2, 0));
    assert_eq!(coordinator.call(init(Some(producer(2, LAST)))), error(ProducerFenced));
}

#[test]
fn init_fences_with_the_reserved_epoch() {
    for level in [V1, V2] {
        let mut coordinator = ongoing(level);
        assert_eq!(coordinator.call(init(None)), error(ConcurrentTransactions));
        assert_eq!(coordinator.write_markers()[0].producer, producer(1, i16::MAX));
        assert_eq!(coordinator.call(init(None)), granted(2, 0));
    }
}

#[test]
fn protocol_1_end_keeps_the_producer_id() {
    assert_eq!(ongoing(V1).call(end(V1, producer(1, LAST), COMMIT)), granted(1, LAST));
}

#[test]
fn protocol_2_end_switches_the_producer_id_across_failovers() {
    let mut coordinator = ongoing(V2);
    let commit = end(V2, producer(1, LAST), COMMIT);
    assert_eq!(coordinator.call(commit.clone()), granted(2, 0));
    coordinator.fail_over(0);
    for request in [commit.clone(), add(V2, producer(2, 0), &[1]), end(V2, producer(2, 0), ABORT)] {
        assert_eq!(coordinator.call(request), error(ConcurrentTransactions));
    }
    assert_eq!(coordinator.write_markers()[0].producer, producer(1, i16::MAX));
    coordinator.fail_over(0);
    assert_eq!(coordinator.state(), (CompleteCommit, producer(2, 0)));
    assert_eq!(coordinator.call(commit), granted(2, 0));
    assert_eq!(coordinator.call(end(V1, producer(1, LAST), COMMIT)), granted(2, 0));
    assert_eq!(coordinator.call(add(V2, producer(2, 0), &[1])), INCLUDED);
}

#[test]
fn producer_gets_a_new_producer_id_after_a_timeout() {
    for request in [end(V2, producer(1, LAST), ABORT), init(Some(producer(1, LAST)))] {
        let mut coordinator = ongoing(V2);
        coordinator.time_out_transaction();
        assert_eq!(coordinator.write_markers()[0].producer, producer(1, i16::MAX));
        let reserved = coordinator.call(add(V2, producer(1, i16::MAX), &[0]));
        assert_eq!(reserved, error(ProducerFenced));
        for _ in 0..2 {
            assert_eq!(coordinator.call(request.clone()), granted(2, 0));
        }
    }
}

#[test]
fn limit_can_be_lowered() {
    let config = TransactionConfig { producer_epoch_max: ProducerEpoch(1), ..Default::default() };
    let mut coordinator = Coordinator::with_config(V2, config);
    for expected in [granted(1, 0), granted(1, 1), granted(2, 0), granted(2, 1)] {
        assert_eq!(coordinator.call(init(None)), expected);
    }
    assert_eq!(coordinator.call(end(V2, producer(2, 1), ABORT)), granted(3, 0));
}

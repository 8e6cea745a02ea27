//! Requests that arrive while the id's previous transition completes.

use std::time::Duration;

use super::fixture::*;
use crate::transaction::{entry::WAITING_MAX, transactions::ENTRIES_MAX};

#[test]
fn next_transaction_begins_in_the_write_that_completes_the_previous_one() {
    for (protocol, epoch) in [(V1, 0), (V2, 1)] {
        let mut coordinator = Coordinator::prepared(protocol, COMMIT);
        let adds =
            [1, 2, 3].map(|index| coordinator.send(add(protocol, producer(1, epoch), &[index])));
        let batches = coordinator.log.len();
        assert_eq!(coordinator.unanswered.len(), 3);
        coordinator.write_markers();
        assert_eq!(coordinator.log.len(), batches + 1);
        assert_eq!(coordinator.last_batch(), [CompleteCommit, Ongoing]);
        assert_eq!(coordinator.stored().partitions, partitions(&[1, 2, 3]));
        for adding in adds {
            assert_eq!(coordinator.response(adding), Some(INCLUDED));
        }
    }
}

#[test]
fn adds_behind_a_write_share_the_next_one() {
    let mut coordinator = Coordinator::empty(V2);
    let batches = coordinator.log.len();
    let adds = [0, 0, 1, 2].map(|index| coordinator.send(add(V2, producer(1, 0), &[index])));
    let zombie = coordinator.send(add(V2, producer(1, 5), &[9]));
    coordinator.commit();
    assert_eq!(coordinator.log.len(), batches + 2);
    assert_eq!(coordinator.stored().partitions, partitions(&[0, 1, 2]));
    for adding in adds {
        assert_eq!(coordinator.response(adding), Some(INCLUDED));
    }
    assert_eq!(coordinator.response(zombie), Some(error(ProducerFenced)));
}

#[test]
fn init_waits_for_the_abort_that_it_started() {
    let mut coordinator = Coordinator::ongoing(V2);
    let initializing = coordinator.send(init(None));
    coordinator.commit();
    assert_eq!(coordinator.response(initializing), None);
    coordinator.write_markers();
    assert_eq!(coordinator.last_batch(), [CompleteAbort, Empty]);
    assert_eq!(coordinator.response(initializing), Some(granted(1, 2)));
}

#[test]
fn wait_is_bounded_in_time_and_number() {
    let mut coordinator = Coordinator::prepared(V2, COMMIT);
    for _ in 0..=WAITING_MAX.get() {
        coordinator.send(add(V2, producer(1, 1), &[1]));
    }
    coordinator.pass(Duration::from_millis(99));
    assert_eq!(coordinator.unanswered.len(), WAITING_MAX.get());
    coordinator.pass(Duration::from_millis(1));
    assert_eq!(coordinator.responses.len(), WAITING_MAX.get() + 1);
    assert!(coordinator.responses.values().all(|it| *it == error(ConcurrentTransactions)));
    coordinator.write_markers();
    assert_eq!(coordinator.stored().state, CompleteCommit);
}

#[test]
fn late_protocol_1_request_does_not_wait_for_the_next_transaction() {
    let mut coordinator = Coordinator::prepared(V1, COMMIT);
    let next = coordinator.send(on_connection(2, add(V1, producer(1, 0), &[0])));
    for late in [
        end(V1, producer(1, 0), COMMIT),
        verify(producer(1, 0), &[0]),
        on_connection(0, add(V1, producer(1, 0), &[1])),
    ] {
        let late = coordinator.send(late);
        assert_eq!(coordinator.response(late), Some(error(ConcurrentTransactions)));
    }
    coordinator.write_markers();
    assert_eq!(coordinator.response(next), Some(INCLUDED));
    assert_eq!(
        (coordinator.stored().state, coordinator.stored().partitions),
        (Ongoing, partitions(&[0]))
    );
}

#[test]
fn open_transactions_in_memory_are_bounded() {
    let mut coordinator = Coordinator::ongoing(V2);
    let ongoing = coordinator.stored();
    let others = (1..ENTRIES_MAX).map(|number| (number.to_string().into(), ongoing.clone()));
    coordinator.store.records.borrow_mut().extend(others);
    coordinator.fail_over(0);
    assert_eq!(coordinator.call_for("new", init(None)), error(ConcurrentTransactions));
    assert_eq!(coordinator.call(end(V2, producer(1, 0), COMMIT)), granted(1, 1));
    coordinator.write_markers();
    assert_eq!(coordinator.call_for("new", init(None)), granted(2, 0));
}

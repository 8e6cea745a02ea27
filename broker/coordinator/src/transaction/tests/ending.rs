//! EndTxn, and the timeout of a transaction.

use std::time::Duration;

use super::fixture::*;

#[test]
fn outcome_is_committed_before_the_response_and_the_markers() {
    for (protocol, epoch) in [(V1, 0), (V2, 1)] {
        for (committed, prepare, complete, outcome) in [
            (COMMIT, PrepareCommit, CompleteCommit, Outcome::Committed),
            (ABORT, PrepareAbort, CompleteAbort, Outcome::Aborted),
        ] {
            let mut coordinator = Coordinator::ongoing(protocol);
            let ending = coordinator.send(end(protocol, producer(1, 0), committed));
            assert_eq!((coordinator.response(ending), coordinator.markers.len()), (None, 0));
            coordinator.commit();
            assert_eq!(coordinator.response(ending), Some(granted(1, epoch)));
            let producer = producer(1, epoch);
            assert_eq!(coordinator.state(), (prepare, producer));
            assert_eq!(coordinator.machine.open_counts(), OpenCounts { ongoing: 0, prepared: 1 });

            let partitions = partitions(&[0]);
            let markers = Markers { id: ID.into(), producer, committed, protocol, partitions };
            assert_eq!(coordinator.write_markers(), [markers]);
            assert_eq!(coordinator.state(), (complete, producer));
            assert_eq!(coordinator.machine.ids_in_memory(), 0);
            assert_eq!(coordinator.outcomes, [outcome]);
        }
    }
}

#[test]
fn repeated_end_succeeds_once_complete_and_the_other_outcome_never() {
    for (protocol, epoch) in [(V1, 0), (V2, 1)] {
        for committed in [COMMIT, ABORT] {
            let mut coordinator = Coordinator::prepared(protocol, committed);
            let [same, other] = [committed, !committed].map(|it| end(protocol, producer(1, 0), it));
            assert_eq!(coordinator.call(same.clone()), error(ConcurrentTransactions));
            assert_eq!(coordinator.call(other.clone()), error(InvalidTxnState));
            coordinator.write_markers();
            coordinator.fail_over(0);
            assert_eq!(coordinator.call(same), granted(1, epoch));
            assert_eq!(coordinator.call(other), error(InvalidTxnState));
            assert_eq!(coordinator.outcomes.len(), 1);
        }
    }
}

#[test]
fn protocol_1_cannot_end_an_empty_id() {
    for committed in [COMMIT, ABORT] {
        let response = Coordinator::empty(V2).call(end(V1, producer(1, 0), committed));
        assert_eq!(response, error(InvalidTxnState));
    }
}

#[test]
fn protocol_1_runs_many_transactions_in_one_epoch() {
    let mut coordinator = Coordinator::empty(V2);
    for (index, committed) in (0..).zip([COMMIT, COMMIT, ABORT, ABORT, COMMIT]) {
        assert_eq!(coordinator.call(add(V1, producer(1, 0), &[index])), INCLUDED);
        assert_eq!(coordinator.call(end(V1, producer(1, 0), committed)), granted(1, 0));
        let [markers] = &coordinator.write_markers()[..] else { panic!() };
        assert_eq!((markers.committed, &markers.partitions), (committed, &partitions(&[index])));
    }
}

#[test]
fn protocol_2_abort_of_an_idle_id_only_bumps_the_epoch() {
    for (mut coordinator, epoch) in [
        (Coordinator::empty(V2), 0),
        (Coordinator::complete(V2, COMMIT), 1),
        (Coordinator::complete(V2, ABORT), 1),
    ] {
        assert_eq!(coordinator.call(end(V2, producer(1, epoch), COMMIT)), error(InvalidTxnState));
        assert_eq!(coordinator.call(end(V2, producer(1, epoch), ABORT)), granted(1, epoch + 1));
        assert_eq!(coordinator.state(), (CompleteAbort, producer(1, epoch + 1)));
        assert!(coordinator.markers.is_empty());
    }
}

#[test]
fn late_protocol_2_end_cannot_end_the_next_transaction() {
    let mut coordinator = Coordinator::complete(V2, COMMIT);
    assert_eq!(coordinator.call(add(V2, producer(1, 1), &[0])), INCLUDED);
    for protocol in [V1, V2] {
        assert_eq!(coordinator.call(end(protocol, producer(1, 0), COMMIT)), error(ProducerFenced));
    }
    assert_eq!(coordinator.state(), (Ongoing, producer(1, 1)));
}

#[test]
fn fenced_producer_cannot_take_its_successors_commit_for_its_own() {
    let mut coordinator = Coordinator::empty(V2);
    assert_eq!(coordinator.call(init(None)), granted(1, 1));
    assert_eq!(coordinator.call(end(V2, producer(1, 0), ABORT)), error(ProducerFenced));
    assert_eq!(coordinator.call(add(V1, producer(1, 1), &[0])), INCLUDED);
    assert_eq!(coordinator.call(end(V1, producer(1, 1), COMMIT)), granted(1, 1));
    coordinator.write_markers();
    assert_eq!(coordinator.call(end(V2, producer(1, 0), COMMIT)), error(ProducerFenced));
}

#[test]
fn protocol_1_end_from_a_replaced_connection_changes_nothing() {
    let mut coordinator = Coordinator::complete(V1, COMMIT);
    assert_eq!(coordinator.call(on_connection(5, add(V1, producer(1, 0), &[0]))), INCLUDED);
    assert_eq!(coordinator.call(on_connection(4, add(V1, producer(1, 0), &[1]))), INCLUDED);
    let commit = |connection| on_connection(connection, end(V1, producer(1, 0), COMMIT));
    assert_eq!(coordinator.call(commit(4)), error(ErrorCode::NetworkException));
    assert_eq!(coordinator.stored().state, Ongoing);
    assert_eq!(coordinator.call(commit(9)), granted(1, 0));

    // Each transaction has its own newest connection.
    let adding = coordinator.send(on_connection(5, add(V1, producer(1, 0), &[0])));
    coordinator.write_markers();
    assert_eq!(coordinator.response(adding), Some(INCLUDED));
    assert_eq!(coordinator.call(commit(5)), granted(1, 0));
}

#[test]
fn protocol_1_commits_a_protocol_2_transaction_without_an_init() {
    let commit = on_connection(7, end(V1, producer(1, 0), COMMIT));
    let mut coordinator = Coordinator::ongoing(V2);
    coordinator.fail_over(0);
    assert_eq!(coordinator.call(commit.clone()), granted(1, 0));
    coordinator.write_markers();
    assert_eq!(coordinator.call(commit), granted(1, 0));
}

#[test]
fn protocol_1_repeats_a_protocol_2_commit_but_not_an_abort() {
    let commit = end(V1, producer(1, 0), COMMIT);
    let mut coordinator = Coordinator::prepared(V2, COMMIT);
    assert_eq!(coordinator.call(commit.clone()), error(ConcurrentTransactions));
    coordinator.write_markers();
    assert_eq!(coordinator.call(commit.clone()), granted(1, 1));
    assert_eq!(coordinator.call(end(V1, producer(1, 0), ABORT)), error(ProducerFenced));
    assert_eq!(Coordinator::complete(V2, ABORT).call(commit), error(ProducerFenced));
}

#[test]
fn timeout_counts_from_the_first_add() {
    let mut coordinator = Coordinator::ongoing(V1);
    coordinator.pass(TIMEOUT - Duration::from_millis(1));
    assert_eq!(coordinator.call(add(V1, producer(1, 0), &[1])), INCLUDED);
    assert_eq!(coordinator.machine.open_counts(), OpenCounts { ongoing: 1, prepared: 0 });
    coordinator.pass(Duration::from_millis(10_001));
    coordinator.commit();
    assert_eq!(coordinator.state(), (PrepareAbort, producer(1, 1)));
    assert_eq!(coordinator.write_markers()[0].partitions, partitions(&[0, 1]));
    assert_eq!(coordinator.outcomes, [Outcome::TimedOut]);
}

#[test]
fn producer_recovers_from_a_timeout_only_at_level_2() {
    for (level, expected) in [(V1, error(ProducerFenced)), (V2, granted(1, 1))] {
        let mut coordinator = Coordinator::empty(level);
        assert_eq!(coordinator.call(add(V1, producer(1, 0), &[0])), INCLUDED);
        coordinator.time_out_transaction();
        assert_eq!(coordinator.write_markers()[0].protocol, level);
        assert_eq!(coordinator.call(end(V1, producer(1, 0), COMMIT)), error(ProducerFenced));
        assert_eq!(coordinator.call(init(Some(producer(1, 0)))), expected);
    }
    let mut coordinator = Coordinator::ongoing(V2);
    coordinator.time_out_transaction();
    coordinator.write_markers();
    assert_eq!(coordinator.call(end(V2, producer(1, 0), COMMIT)), error(InvalidTxnState));
    assert_eq!(coordinator.call(end(V2, producer(1, 0), ABORT)), granted(1, 1));
}

#[test]
fn new_coordinator_keeps_the_timeout_whatever_its_clock_says() {
    let check_interval = Duration::from_secs(10);
    for (skew_ms, left) in [(0, TIMEOUT / 2), (-3_600_000, TIMEOUT), (3_600_000, TIMEOUT / 2)] {
        let mut coordinator = Coordinator::ongoing(V2);
        coordinator.pass(TIMEOUT / 2);
        coordinator.now.timestamp.0 += skew_ms;
        coordinator.now.expiry_time.0 += skew_ms.min(0);
        coordinator.fail_over(0);
        coordinator.pass(left);
        assert_eq!(coordinator.last_batch(), [Ongoing]);
        coordinator.pass(check_interval);
        assert_eq!(coordinator.last_batch(), [PrepareAbort]);
    }
}

#[test]
fn transaction_without_its_markers_blocks_no_other() {
    let mut coordinator = Coordinator::prepared(V2, ABORT);
    coordinator.markers.clear();
    assert_eq!(coordinator.call_for("other", init(None)), granted(2, 0));
    assert_eq!(coordinator.call_for("other", add(V2, producer(2, 0), &[0])), INCLUDED);
    coordinator.time_out_transaction();
    assert_eq!(coordinator.write_markers().len(), 1);
    assert_eq!(coordinator.store.records.borrow()["other"].state, CompleteAbort);
    assert_eq!(coordinator.stored().state, PrepareAbort);
}

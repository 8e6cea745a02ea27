//! Writes that are refused or time out, and coordinators that are replaced.

use super::fixture::*;
use crate::transaction::entry::RETRY_BACKOFF;

#[test]
fn refused_write_changes_nothing() {
    for (refusal, expected) in [
        (ErrorCode::NotEnoughReplicas, CoordinatorNotAvailable),
        (ErrorCode::NotLeaderOrFollower, NotCoordinator),
        (ErrorCode::KafkaStorageError, NotCoordinator),
        (ErrorCode::MessageTooLarge, ErrorCode::UnknownServerError),
    ] {
        let mut coordinator = Coordinator::ongoing(V2);
        coordinator.refusal = Some(refusal);
        for request in [init(None), add(V2, producer(1, 0), &[1]), end(V2, producer(1, 0), ABORT)] {
            assert_eq!(coordinator.call(request), error(expected));
        }
        coordinator.refusal = None;
        assert_eq!(coordinator.call(end(V2, producer(1, 0), COMMIT)), granted(1, 1));
        assert_eq!(coordinator.write_markers()[0].partitions, partitions(&[0]));
    }
}

#[test]
fn id_stays_blocked_until_a_late_write_is_committed() {
    let mut coordinator = Coordinator::ongoing(V1);
    let committing = coordinator.send(end(V1, producer(1, 0), COMMIT));
    coordinator.time_out_write();
    assert_eq!(coordinator.response(committing), Some(error(CoordinatorNotAvailable)));
    let batches = coordinator.log.len();
    for request in [end(V1, producer(1, 0), ABORT), init(None)] {
        let blocked = coordinator.send(request);
        coordinator.pass(2 * TIMEOUT);
        coordinator.time_out_write();
        assert_eq!(coordinator.response(blocked), Some(error(ConcurrentTransactions)));
    }
    assert_eq!((coordinator.log.len(), coordinator.markers.len()), (batches, 0));
    coordinator.commit();
    assert!(coordinator.write_markers()[0].committed);
    assert_eq!(coordinator.call(end(V1, producer(1, 0), COMMIT)), granted(1, 0));
}

#[test]
fn refused_timeout_and_completion_are_retried() {
    let mut coordinator = Coordinator::ongoing(V2);
    coordinator.refusal = Some(ErrorCode::NotEnoughReplicas);
    coordinator.time_out_transaction();
    coordinator.refusal = None;
    coordinator.pass(RETRY_BACKOFF);
    coordinator.commit();
    assert_eq!(coordinator.state(), (PrepareAbort, producer(1, 1)));

    coordinator.refusal = Some(ErrorCode::NotEnoughReplicas);
    coordinator.write_markers();
    coordinator.pass(RETRY_BACKOFF);
    coordinator.refusal = None;
    coordinator.pass(RETRY_BACKOFF);
    coordinator.commit();
    assert_eq!(coordinator.state(), (CompleteAbort, producer(1, 1)));
    assert!(coordinator.markers.is_empty());
}

#[test]
fn new_coordinator_sends_all_markers_again() {
    for committed in [COMMIT, ABORT] {
        let mut coordinator = Coordinator::prepared(V2, committed);
        let markers = coordinator.markers.pop().unwrap();
        coordinator.acknowledge(&markers);
        coordinator.fail_over(0);
        assert_eq!(coordinator.write_markers(), [markers]);
        assert!(!coordinator.stored().state.is_open());
        assert_eq!(coordinator.outcomes.len(), 1);
    }
}

#[test]
fn resignation_fails_writing_and_waiting_requests() {
    let mut coordinator = Coordinator::empty(V2);
    let adds = [0, 1].map(|index| coordinator.send(add(V2, producer(1, 0), &[index])));
    coordinator.fail_over(0);
    for adding in adds {
        assert_eq!(coordinator.response(adding), Some(error(NotCoordinator)));
    }
    assert_eq!(coordinator.stored().state, Empty);
}

#[test]
fn deposed_coordinator_gives_no_final_response() {
    for (mut coordinator, request) in [
        (Coordinator::complete(V1, COMMIT), end(V1, producer(1, 0), COMMIT)),
        (Coordinator::complete(V1, ABORT), end(V1, producer(1, 0), COMMIT)),
        (Coordinator::complete(V2, COMMIT), end(V2, producer(1, 2), COMMIT)),
        (Coordinator::ongoing(V1), add(V1, producer(1, 0), &[0])),
        (Coordinator::ongoing(V1), verify(producer(1, 0), &[1])),
        (Coordinator::new(V2), add(V2, producer(1, 0), &[0])),
    ] {
        let request_id = coordinator.send(request);
        coordinator.time_out_write();
        assert_eq!(coordinator.response(request_id), Some(error(CoordinatorNotAvailable)));
    }
}

#[test]
fn fenced_producer_does_not_delay_its_successor() {
    let mut coordinator = Coordinator::ongoing(V1);
    let zombie = coordinator.send(end(V1, producer(1, 7), ABORT));
    let committing = coordinator.send(end(V1, producer(1, 0), COMMIT));
    coordinator.commit();
    assert_eq!(coordinator.response(zombie), Some(error(ProducerFenced)));
    assert_eq!(coordinator.response(committing), Some(granted(1, 0)));
    assert_eq!(coordinator.stored().state, PrepareCommit);
}

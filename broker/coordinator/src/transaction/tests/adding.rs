//! Adding and verifying partitions.

use std::time::Duration;

use super::fixture::*;

fn missing(indexes: &[i32]) -> Response {
    Response::MissingPartitions(partitions(indexes))
}

#[test]
fn first_add_begins_the_transaction_and_later_ones_extend_it() {
    let idle = [
        Coordinator::empty(V1),
        Coordinator::complete(V1, COMMIT),
        Coordinator::complete(V1, ABORT),
    ];
    for mut coordinator in idle {
        coordinator.pass(Duration::from_secs(1));
        let started_at = coordinator.now.timestamp;
        assert_eq!(coordinator.call(add(V1, producer(1, 0), &[1])), INCLUDED);
        coordinator.pass(Duration::from_secs(1));
        assert_eq!(coordinator.call(add(V1, producer(1, 0), &[1, 2])), INCLUDED);
        let stored = coordinator.stored();
        assert_eq!((stored.state, stored.partitions), (Ongoing, partitions(&[1, 2])));
        assert_eq!((stored.started_at, stored.updated_at), (started_at, coordinator.now.timestamp));
    }
}

#[test]
fn partition_counts_only_once_its_record_is_committed() {
    let mut coordinator = Coordinator::ongoing(V1);
    let adding = coordinator.send(add(V1, producer(1, 0), &[1]));
    let new = coordinator.send(verify(producer(1, 0), &[1]));
    let old = coordinator.send(verify(producer(1, 0), &[0]));
    assert_eq!(coordinator.response(adding), None);
    assert_eq!(coordinator.response(new), Some(error(ConcurrentTransactions)));
    assert_eq!(coordinator.response(old), Some(INCLUDED));
    coordinator.commit();
    assert_eq!(coordinator.response(adding), Some(INCLUDED));
}

#[test]
fn leader_learns_of_an_included_partition_without_a_write() {
    let mut coordinator = Coordinator::ongoing(V2);
    let batches = coordinator.log.len();
    for request in [add(V2, producer(1, 0), &[0]), verify(producer(1, 0), &[0])] {
        assert_eq!(coordinator.call(request), INCLUDED);
    }
    assert_eq!(coordinator.log.len(), batches);
}

#[test]
fn verification_lists_the_missing_partitions_and_adds_none() {
    let mut coordinator = Coordinator::ongoing(V1);
    assert_eq!(coordinator.call(verify(producer(1, 0), &[0, 1, 2])), missing(&[1, 2]));
    assert_eq!(coordinator.stored().partitions, partitions(&[0]));
    for mut idle in [Coordinator::empty(V1), Coordinator::complete(V1, COMMIT)] {
        assert_eq!(idle.call(verify(producer(1, 0), &[0])), missing(&[0]));
    }
}

#[test]
fn producer_id_is_checked_before_the_epoch() {
    let requests: [fn(ProducerIdAndEpoch) -> Request; 5] = [
        |producer| add(V1, producer, &[0]),
        |producer| add(V2, producer, &[0]),
        |producer| verify(producer, &[0]),
        |producer| end(V1, producer, COMMIT),
        |producer| end(V2, producer, COMMIT),
    ];
    let mut coordinator = Coordinator::ongoing(V2);
    let before = coordinator.stored();
    for request in requests {
        let unknown = coordinator.call_for("unknown", request(producer(1, 0)));
        assert_eq!(unknown, error(InvalidProducerIdMapping));
        assert_eq!(coordinator.call(request(producer(2, 1))), error(InvalidProducerIdMapping));
        for epoch in [-1, 1] {
            assert_eq!(coordinator.call(request(producer(1, epoch))), error(ProducerFenced));
        }
    }
    assert_eq!(coordinator.stored(), before);
    assert_eq!(
        (coordinator.store.records.borrow().len(), coordinator.machine.ids_in_memory()),
        (1, 1)
    );
}

#[test]
fn prepared_transaction_refuses_adds_verifications_and_inits() {
    for committed in [COMMIT, ABORT] {
        let mut coordinator = Coordinator::prepared(V1, committed);
        for request in [add(V1, producer(1, 0), &[0]), verify(producer(1, 0), &[0]), init(None)] {
            assert_eq!(coordinator.call(request), error(ConcurrentTransactions));
        }
    }
}

#[test]
fn transaction_cannot_outgrow_a_batch() {
    let mut coordinator = Coordinator::ongoing(V2);
    coordinator.machine.configure(V2, 1_000);
    let many: Vec<_> = (0..200).collect();
    let response = coordinator.call(add(V2, producer(1, 0), &many));
    assert_eq!(response, error(ErrorCode::PolicyViolation));
    assert_eq!(coordinator.call(add(V2, producer(1, 0), &many[..100])), INCLUDED);
    assert_eq!(coordinator.call(end(V2, producer(1, 0), COMMIT)), granted(1, 1));
}

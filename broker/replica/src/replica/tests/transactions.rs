//! Tests of a leader's decisions on transactional batches and markers.

use protocol::TransactionProtocol::{V1, V2};

use super::*;
use crate::{
    TransactionMarker, VerificationGuard,
    verification::{VERIFICATION_AGE_MS_MAX, VERIFICATIONS_MAX},
};

const PRODUCER: ProducerId = ProducerId(7);

type Guard = Option<VerificationGuard>;

fn batch(epoch: i16, sequence: i32) -> BatchHeader {
    BatchHeader { producer_epoch: ProducerEpoch(epoch), ..transactional(sequence) }
}

fn abort(protocol: TransactionProtocol, epoch: i16, coordinator_epoch: i32) -> TransactionMarker {
    TransactionMarker {
        producer_id: PRODUCER,
        producer_epoch: ProducerEpoch(epoch),
        committed: false,
        coordinator_epoch,
        protocol,
    }
}

fn marker_header(marker: TransactionMarker) -> BatchHeader {
    let header = batch(marker.producer_epoch.0, -1);
    let attributes = header.attributes.with_control(true);
    BatchHeader { attributes, producer_id: marker.producer_id, ..header }
}

impl Replica {
    fn verify(&mut self, epoch: i16, sequence: i32) -> Guard {
        let (epoch, sequence) = (ProducerEpoch(epoch), Sequence(sequence));
        self.start_verification(PRODUCER, epoch, sequence, Timestamp(0)).unwrap()
    }

    fn write(&mut self, header: BatchHeader, origin: AppendOrigin) -> Result<(), ErrorCode> {
        if let Append::New { base_offset, leader_epoch } =
            self.append(&header, Acks::All, origin)?
        {
            let header =
                BatchHeader { base_offset, partition_leader_epoch: leader_epoch, ..header };
            let marker = match origin {
                AppendOrigin::Marker(marker) => Some(marker.record()),
                _ => None,
            };
            let _ = self.appended(&header, marker);
        }
        Ok(())
    }

    fn send(
        &mut self,
        protocol: TransactionProtocol,
        header: BatchHeader,
        verification: Guard,
    ) -> Result<(), ErrorCode> {
        self.write(header, AppendOrigin::Client { protocol, verification })
    }

    pub(super) fn begin_transaction(
        &mut self,
        protocol: TransactionProtocol,
        epoch: i16,
        sequence: i32,
    ) {
        let guard = self.verify(epoch, sequence);
        self.send(protocol, batch(epoch, sequence), guard).unwrap();
    }

    fn end(&mut self, marker: TransactionMarker) -> Result<(), ErrorCode> {
        self.write(marker_header(marker), AppendOrigin::Marker(marker))
    }
}

#[test]
fn only_the_first_batch_of_a_transaction_needs_a_guard() {
    let mut replica = leader(1, &[1]);
    assert_eq!(replica.send(V1, batch(0, 0), None), Err(ErrorCode::InvalidTxnState));
    replica.begin_transaction(V1, 0, 0);
    assert_eq!(replica.verify(0, 1), None);
    assert_eq!(replica.send(V1, batch(0, 1), None), Ok(()));
    replica.end(abort(V1, 0, 0)).unwrap();
    assert_eq!(replica.send(V1, batch(0, 2), None), Err(ErrorCode::InvalidTxnState));
    assert_eq!(replica.send(V1, batch(0, 1), None), Ok(()), "a duplicate appends nothing");
    assert_eq!(replica.log().log_end_offset, Offset(3));
}

#[test]
fn transactional_batch_without_a_producer_id_is_refused() {
    let mut replica = leader(1, &[1]);
    let header = BatchHeader { producer_id: ProducerId(-1), ..batch(0, 0) };
    let guard =
        replica.start_verification(header.producer_id, ProducerEpoch(0), Sequence(0), Timestamp(0));
    assert_eq!(replica.send(V1, header, guard.unwrap()), Err(ErrorCode::InvalidTxnState));
}

#[test]
fn later_verification_does_not_revive_a_voided_guard() {
    let mut replica = leader(1, &[1]);
    let voided = replica.verify(0, 0);
    replica.end(abort(V1, 0, 3)).unwrap();
    let fresh = replica.verify(0, 0);
    assert_eq!([voided, fresh].map(|guard| guard.unwrap().coordinator_epoch()), [-1, 3]);
    assert_eq!(replica.send(V1, batch(0, 0), voided), Err(ErrorCode::InvalidTxnState));
    assert_eq!(replica.send(V1, batch(0, 0), fresh), Ok(()));
}

#[test]
fn stale_epoch_is_reported_before_a_voided_guard() {
    for protocol in [V1, V2] {
        let mut replica = leader(1, &[1]);
        let guard = replica.verify(0, 0);
        replica.end(abort(protocol, 1, 0)).unwrap();
        assert_eq!(
            replica.send(protocol, batch(0, 0), guard),
            Err(ErrorCode::InvalidProducerEpoch)
        );
        let started =
            replica.start_verification(PRODUCER, ProducerEpoch(0), Sequence(0), Timestamp(0));
        assert_eq!(started, Err(ErrorCode::InvalidProducerEpoch));
    }
}

#[test]
fn protocol_2_batch_that_races_the_previous_marker_is_retried() {
    let mut replica = leader(1, &[1]);
    replica.begin_transaction(V2, 0, 0);
    let guard = replica.verify(1, 0);
    assert_eq!(replica.send(V2, batch(1, 0), guard), Err(ErrorCode::ConcurrentTransactions));
    replica.end(abort(V2, 1, 0)).unwrap();
    assert_eq!(replica.send(V2, batch(1, 0), guard), Err(ErrorCode::ConcurrentTransactions));
    replica.begin_transaction(V2, 1, 0);
}

#[test]
fn protocol_2_transaction_starts_at_sequence_zero() {
    let mut replica = leader(1, &[1]);
    for epoch in [0, 1] {
        let guard = replica.verify(epoch, 5);
        let refused = replica.send(V2, batch(epoch, 5), guard);
        assert_eq!(refused, Err(ErrorCode::OutOfOrderSequenceNumber));
        replica.begin_transaction(V2, epoch, 0);
        replica.end(abort(V2, epoch + 1, 0)).unwrap();
    }
}

#[test]
fn batch_of_an_unknown_producer_does_not_overtake_a_waiting_one() {
    let mut replica = leader(1, &[1]);
    let guard = replica.verify(0, 5);
    assert_eq!(replica.verify(0, 6), guard);
    assert_eq!(replica.send(V1, batch(0, 6), guard), Err(ErrorCode::OutOfOrderSequenceNumber));
    assert_eq!(replica.send(V1, batch(0, 5), guard), Ok(()));
}

#[test]
fn restored_log_lets_a_producer_skip_sequences_but_not_repeat_them() {
    let mut replica = leader(1, &[1]);
    replica.begin_transaction(V1, 0, 20);
    replica.end(abort(V1, 0, 0)).unwrap();

    let decide = |protocol, epoch, sequence| {
        let mut replica = replica.clone();
        let verification = replica.verify(epoch, sequence);
        let origin = AppendOrigin::Client { protocol, verification };
        replica.append_after_restoration(&batch(epoch, sequence), Acks::All, origin)
    };
    assert!(matches!(decide(V1, 0, 400), Ok(Append::New { .. })));
    assert!(matches!(decide(V1, 1, 7), Ok(Append::New { .. })));
    assert!(matches!(decide(V1, 0, 20), Ok(Append::Duplicate { .. })));
    assert!(matches!(decide(V1, 0, 19), Err(ErrorCode::OutOfOrderSequenceNumber)));
    assert!(matches!(decide(V2, 1, 7), Err(ErrorCode::OutOfOrderSequenceNumber)));
}

#[test]
fn late_duplicate_does_not_block_the_next_transaction() {
    let mut replica = leader(1, &[1]);
    replica.begin_transaction(V1, 0, 0);
    replica.end(abort(V1, 0, 0)).unwrap();
    replica.verify(0, 0);
    replica.begin_transaction(V1, 0, 1);
}

#[test]
fn guard_dropped_by_an_election_or_a_limit_gives_a_retriable_error() {
    let drops: [fn(&mut Replica); 3] = [
        |replica| {
            let _ = replica.assign(&assignment(2, LOCAL, &[1]), NOW);
        },
        |replica| replica.expire_producers(Timestamp(VERIFICATION_AGE_MS_MAX), i64::MAX, Offset(0)),
        |replica| {
            for id in (100..).map(ProducerId).take(VERIFICATIONS_MAX.get()) {
                replica
                    .start_verification(id, ProducerEpoch(0), Sequence(0), Timestamp(0))
                    .unwrap();
            }
        },
    ];
    for drop_guard in drops {
        let mut replica = leader(1, &[1]);
        let guard = replica.verify(0, 0);
        drop_guard(&mut replica);
        assert_eq!(replica.send(V1, batch(0, 0), guard), Err(ErrorCode::NotLeaderOrFollower));
        replica.begin_transaction(V1, 0, 0);
    }
}

#[test]
fn deposed_coordinator_is_fenced_also_after_a_snapshot() {
    let mut replica = leader(1, &[1]);
    replica.end(abort(V1, 0, 5)).unwrap();
    replica.producers = ProducerStates::from_snapshot(replica.producers.entries());
    assert_eq!(replica.end(abort(V1, 0, 4)), Err(ErrorCode::TransactionCoordinatorFenced));
    assert_eq!(replica.end(abort(V1, 0, 5)), Ok(()));
}

#[test]
fn operator_may_only_abort_in_the_current_epoch() {
    let mut replica = leader(1, &[1]);
    replica.end(abort(V1, 0, 5)).unwrap();
    replica.begin_transaction(V1, 0, 0);
    let fenced = Err(ErrorCode::TransactionCoordinatorFenced);
    assert_eq!(replica.end(TransactionMarker { committed: true, ..abort(V1, 0, -1) }), fenced);
    assert_eq!(replica.end(abort(V1, 1, -1)), fenced);
    assert_eq!(replica.end(abort(V1, 0, -1)), Ok(()));
    assert_eq!(replica.producers().open_transactions().count(), 0);
    assert_eq!(replica.end(abort(V1, 0, 4)), fenced);
}

#[test]
fn marker_with_a_negative_producer_id_or_epoch_is_refused() {
    let mut replica = leader(1, &[1]);
    let anonymous = TransactionMarker { producer_id: ProducerId(-1), ..abort(V1, 0, 0) };
    assert_eq!(replica.end(anonymous), Err(ErrorCode::InvalidProducerIdMapping));
    assert_eq!(replica.end(abort(V1, -1, 0)), Err(ErrorCode::InvalidProducerEpoch));
}

#[test]
fn repeated_protocol_2_marker_succeeds_until_the_next_transaction_opens() {
    let mut replica = leader(1, &[1]);
    replica.begin_transaction(V2, 0, 0);
    replica.end(abort(V2, 1, 0)).unwrap();
    assert_eq!(replica.end(abort(V2, 1, 1)), Ok(()));
    replica.begin_transaction(V2, 1, 0);
    assert_eq!(replica.end(abort(V2, 1, 1)), Err(ErrorCode::InvalidProducerEpoch));
    assert_eq!(replica.end(abort(V1, 0, 1)), Err(ErrorCode::InvalidProducerEpoch));
}

#[test]
fn transaction_in_the_largest_epoch_can_end() {
    let mut replica = leader(1, &[1]);
    replica.begin_transaction(V2, i16::MAX, 0);
    assert_eq!(replica.end(abort(V2, i16::MAX, 0)), Ok(()));
}

#[test]
fn last_stable_offset_moves_when_the_marker_is_replicated() {
    let mut replica = leader(1, &[1, 2]);
    replica.begin_transaction(V1, 0, 0);
    replica.end(abort(V1, 0, 0)).unwrap();
    let _ = replica.synced(Offset(2));
    fetch(&mut replica, FOLLOWERS[0], 1);
    assert_eq!(replica.read_bounds(FetchIsolation::ReadCommitted).up_to, Offset(0));
    fetch(&mut replica, FOLLOWERS[0], 2);
    assert_eq!(replica.read_bounds(FetchIsolation::ReadCommitted).up_to, Offset(2));
}

#[test]
fn emptied_marker_still_fences_older_epochs() {
    let mut replica = leader(1, &[1]);
    replica.write(marker_header(abort(V2, 3, 0)), AppendOrigin::Admitted).unwrap();
    assert_eq!(replica.send(V2, batch(2, 0), None), Err(ErrorCode::InvalidProducerEpoch));
}

#[test]
fn queued_batches_count_for_the_coordinators_next_append() {
    let mut replica = leader(1, &[1]);
    let verification = replica.verify(0, 0);
    let (data, marker) = (batch(0, 0), abort(V1, 0, 5));
    let control = marker_header(marker);
    let queued = [(&data, None), (&control, Some(marker.record()))];
    let behind = |count: usize, header, origin| {
        replica.append_behind(queued.into_iter().take(count), header, Acks::All, origin).map(drop)
    };
    let commit = |verification| AppendOrigin::Coordinator { protocol: V1, verification };
    assert_eq!(behind(1, &data, commit(None)), Ok(()));
    assert_eq!(behind(2, &data, commit(verification)), Err(ErrorCode::InvalidTxnState));
    let deposed = AppendOrigin::Marker(abort(V1, 0, 4));
    assert_eq!(behind(2, &control, deposed), Err(ErrorCode::TransactionCoordinatorFenced));
}

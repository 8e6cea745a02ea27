//! Tests of the transaction state machine.

use protocol::{
    Offset, PartitionIndex, ProducerEpoch, ProducerId,
    TransactionProtocol::{V1, V2},
};

use super::*;
use crate::env::SystemEntropy;

const COMMIT: Request = Request::End { commit: true };
const ABORT: Request = Request::End { commit: false };
const CHECK_INTERVAL: Duration = Duration::from_secs(300);

fn at(partition: i32) -> TopicPartition {
    TopicPartition { topic: "orders".into(), partition: PartitionIndex(partition) }
}

fn add(partitions: &[i32]) -> Request {
    Request::AddPartitions(partitions.iter().copied().map(at).collect())
}

fn error(code: ErrorCode) -> Error {
    Error::from_code(code, "test", None)
}

fn offsets() -> PendingOffsets {
    let offsets = Offsets::from([(at(0), Offset(1).into())]);
    PendingOffsets { group: GroupId::from("billing").into(), offsets }
}

/// A manager, and a coordinator that responds as the test says.
struct Harness {
    manager: TransactionManager,
    now: Instant,
    cluster_protocol: TransactionProtocol,
}

impl Harness {
    /// A producer at epoch 0 with an open, empty transaction.
    fn open(cluster_protocol: TransactionProtocol) -> Self {
        let manager = TransactionManager::new("id".into(), Backoff::default(), CHECK_INTERVAL);
        let mut test = Self { manager, now: Instant::now(), cluster_protocol };
        test.accept(Request::InitProducerId);
        test.manager.init_result().unwrap();
        test.manager.begin().unwrap();
        test
    }

    /// A producer whose open transaction has written to partition 0.
    fn written(protocol: TransactionProtocol) -> Self {
        let mut test = Self::open(protocol);
        if !test.manager.admit(&at(0)) {
            test.accept(add(&[0]));
        }
        test
    }

    /// The next request, after any backoff.
    fn next(&mut self) -> Option<Request> {
        self.now = self.manager.wake_at().unwrap_or(self.now);
        self.manager.poll(self.now, true)
    }

    #[track_caller]
    fn accept(&mut self, expected: Request) {
        assert_eq!(self.next().as_ref(), Some(&expected));
        let is_init = expected == Request::InitProducerId;
        let is_end = matches!(expected, Request::End { .. });
        let bumped =
            ProducerIdAndEpoch { id: ProducerId(7), epoch: ProducerEpoch(self.epoch() + 1) };
        let response = Response {
            producer: (is_init || is_end && self.manager.protocol().is_v2()).then_some(bumped),
            protocol: (is_init || expected == Request::CheckProtocol)
                .then_some(self.cluster_protocol),
        };
        self.manager.on_response(Ok(response), self.now, &SystemEntropy);
    }

    #[track_caller]
    fn refuse(&mut self, expected: Request, code: ErrorCode) {
        self.fail(expected, Failure { error: error(code), was_sent: true });
    }

    #[track_caller]
    fn fail(&mut self, expected: Request, failure: Failure) {
        assert_eq!(self.next(), Some(expected));
        self.manager.on_response(Err(failure), self.now, &SystemEntropy);
    }

    #[track_caller]
    fn result(&mut self) -> Result<(), TransactionError> {
        assert_eq!(self.next(), None);
        assert!(self.manager.is_end_settled());
        self.manager.take_end_result()
    }

    fn epoch(&self) -> i16 {
        self.manager.producer().epoch.0
    }
}

#[test]
fn protocol_1_adds_each_partition_once_per_transaction() {
    let mut test = Harness::open(V1);
    for _ in 0..2 {
        assert!(!test.manager.admit(&at(0)) && !test.manager.admit(&at(1)));
        test.accept(add(&[0, 1]));
        assert!(test.manager.admit(&at(0)) && !test.manager.admit(&at(2)));
        test.accept(add(&[2]));
        test.manager.commit().unwrap();
        test.accept(COMMIT);
        test.result().unwrap();
        assert_eq!(test.epoch(), 0);
        test.manager.begin().unwrap();
    }
}

#[test]
fn empty_transaction_ends_without_a_request() {
    for protocol in [V1, V2] {
        for end in [TransactionManager::commit, TransactionManager::abort] {
            let mut test = Harness::open(protocol);
            end(&mut test.manager).unwrap();
            test.result().unwrap();
        }
    }
}

#[test]
fn end_waits_for_records_and_commit_for_offsets() {
    let mut test = Harness::written(V1);
    test.manager.send_offsets(offsets()).unwrap();
    test.manager.commit().unwrap();
    test.accept(Request::AddOffsets("billing".into()));
    test.accept(Request::CommitOffsets(offsets().into()));
    assert_eq!(test.manager.poll(test.now, false), None);
    test.accept(COMMIT);

    let mut test = Harness::written(V2);
    test.manager.send_offsets(offsets()).unwrap();
    test.manager.abort().unwrap();
    assert!(test.manager.discards_records() && !test.manager.admit(&at(0)));
    assert_eq!(test.manager.poll(test.now, false), None);
    test.accept(ABORT);
}

#[test]
fn abortable_error_costs_exactly_one_epoch() {
    for protocol in [V1, V2] {
        let mut test = Harness::written(protocol);
        test.manager.commit().unwrap();
        test.manager.on_batch_failed(error(ErrorCode::InvalidRecord));
        test.manager.on_batch_failed(Error::TransactionAborted);
        let failure = test.result().unwrap_err();
        assert_eq!(failure.cause().unwrap().code(), Some(ErrorCode::InvalidRecord));
        assert!(matches!(test.manager.commit(), Err(TransactionError::Abortable(_))));
        test.manager.abort().unwrap();
        test.accept(ABORT);
        if protocol == V1 {
            assert!(!test.manager.is_end_settled());
            test.refuse(Request::InitProducerId, ErrorCode::ConcurrentTransactions);
            test.accept(Request::InitProducerId);
        }
        test.result().unwrap();
        assert_eq!(test.epoch(), 1);
    }
}

#[test]
fn plain_abort_bumps_the_epoch_only_after_a_sequence_gap() {
    let mut test = Harness::written(V1);
    test.manager.abort().unwrap();
    test.manager.on_batch_failed(Error::TransactionAborted);
    test.accept(ABORT);
    test.result().unwrap();

    let mut test = Harness::written(V1);
    test.manager.abort().unwrap();
    test.manager.on_sequence_gap();
    test.accept(ABORT);
    test.accept(Request::InitProducerId);
}

#[test]
fn unanswered_request_retires_the_epoch_in_protocol_1() {
    let mut test = Harness::written(V1);
    test.manager.commit().unwrap();
    test.refuse(COMMIT, ErrorCode::NetworkException);
    test.accept(COMMIT);
    // The commit is reported at its deadline, and the next transaction waits for the bump.
    test.manager.take_end_result().unwrap();
    test.manager.begin().unwrap();
    assert!(!test.manager.admit(&at(0)));
    test.accept(Request::InitProducerId);
    assert_eq!(test.next(), None);
}

#[test]
fn failed_bump_does_not_hide_the_commit() {
    let mut test = Harness::written(V1);
    test.manager.commit().unwrap();
    test.refuse(COMMIT, ErrorCode::NetworkException);
    test.accept(COMMIT);
    test.refuse(Request::InitProducerId, ErrorCode::ProducerFenced);
    test.manager.commit().unwrap();
    test.result().unwrap();
    assert!(test.manager.begin().unwrap_err().is_fenced());
}

#[test]
fn refused_commit_is_in_doubt_only_if_an_attempt_may_have_applied() {
    use ErrorCode::*;
    for (code, was_sent, in_doubt) in [
        (NetworkException, true, true),
        (NotCoordinator, true, true),
        (CoordinatorNotAvailable, true, true),
        (CoordinatorNotAvailable, false, false),
        (CoordinatorLoadInProgress, true, false),
        (ConcurrentTransactions, true, false),
    ] {
        for refusal in [ProducerFenced, TransactionAbortable, InvalidTxnState] {
            let mut test = Harness::written(V2);
            test.manager.commit().unwrap();
            test.fail(COMMIT, Failure { error: error(code), was_sent });
            test.refuse(COMMIT, refusal);
            let failure = test.result().unwrap_err();
            assert_eq!(failure.leaves_in_doubt(), in_doubt, "{code}, then {refusal}");
            assert_eq!(failure.is_fenced(), refusal == ProducerFenced);
            assert_eq!(test.manager.abort().is_ok(), !in_doubt && refusal != ProducerFenced);
        }
    }
}

#[test]
fn commit_timeout_is_abortable_until_end_txn_is_sent() {
    let mut test = Harness::written(V2);
    test.manager.commit().unwrap();
    assert!(matches!(test.manager.take_end_result(), Err(TransactionError::Abortable(_))));
    assert_eq!(test.next(), None, "the commit must not go on");

    let mut test = Harness::written(V2);
    test.manager.commit().unwrap();
    test.refuse(COMMIT, ErrorCode::NotCoordinator);
    assert!(matches!(test.manager.take_end_result(), Err(TransactionError::OutcomeUnknown(_))));
    for refused in [test.manager.abort(), test.manager.begin(), test.manager.check_open("send")] {
        assert!(matches!(refused, Err(TransactionError::InvalidState { .. })));
    }
    test.accept(COMMIT);
    test.manager.commit().unwrap();
    test.result().unwrap();
}

#[test]
fn abort_accepts_invalid_state_only_if_nothing_was_added() {
    let mut test = Harness::open(V1);
    test.manager.admit(&at(0));
    test.refuse(add(&[0]), ErrorCode::TopicAuthorizationFailed);
    test.manager.abort().unwrap();
    test.refuse(ABORT, ErrorCode::InvalidTxnState);
    test.accept(Request::InitProducerId);
    test.result().unwrap();

    let mut test = Harness::written(V1);
    test.manager.abort().unwrap();
    test.refuse(ABORT, ErrorCode::InvalidTxnState);
    assert!(matches!(test.result(), Err(TransactionError::Fatal { .. })));
}

#[test]
fn refused_offsets_fail_the_transaction_and_fencing_the_producer() {
    use ErrorCode::*;
    for (code, is_fatal) in [
        (IllegalGeneration, false),
        (UnknownMemberId, false),
        (InvalidProducerEpoch, false),
        (ProducerFenced, true),
        (InvalidProducerIdMapping, true),
    ] {
        let mut test = Harness::open(V2);
        test.manager.send_offsets(offsets()).unwrap();
        test.refuse(Request::CommitOffsets(offsets().into()), code);
        assert!(!test.manager.has_pending_offsets() && test.manager.discards_records());
        assert_eq!(test.manager.commit().unwrap_err().cause().unwrap().code(), Some(code));
        assert_eq!(test.manager.abort().is_err(), is_fatal, "{code}");
    }
}

#[test]
fn concurrent_transactions_has_a_short_backoff() {
    let mut test = Harness::open(V1);
    test.manager.admit(&at(0));
    test.refuse(add(&[0]), ErrorCode::ConcurrentTransactions);
    assert_eq!(test.manager.poll(test.now, true), None);
    assert!(test.manager.wake_at().unwrap() < test.now + Backoff::default().first / 10);
}

#[test]
fn protocol_changes_between_transactions_with_a_bump() {
    let mut test = Harness::written(V1);
    test.cluster_protocol = V2;
    test.now += CHECK_INTERVAL;
    test.accept(Request::CheckProtocol);
    assert_eq!(test.manager.protocol(), V1);
    test.manager.commit().unwrap();
    test.accept(COMMIT);
    test.accept(Request::InitProducerId);
    test.result().unwrap();
    assert_eq!((test.manager.protocol(), test.epoch()), (V2, 1));
}

//! Transaction markers, and the rules by which a leader accepts one.

use protocol::{
    ErrorCode, ProducerEpoch, ProducerId, TransactionProtocol, bug, records::EndTransactionMarker,
    sometimes,
};

use crate::producer_state::TransactionStatus;

/// The coordinator epoch of an abort by an operator, who is not a coordinator (KIP-664).
const OPERATOR_EPOCH: i32 = -1;

/// A request to end a producer's transaction in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransactionMarker {
    /// The producer.
    pub producer_id: ProducerId,
    /// The producer's epoch from this marker on.
    pub producer_epoch: ProducerEpoch,
    /// Whether the transaction is committed; aborted otherwise.
    pub committed: bool,
    /// The leader epoch of the coordinator's `__transaction_state` partition; -1 from an operator.
    pub coordinator_epoch: i32,
    /// The protocol in which the transaction ended.
    pub protocol: TransactionProtocol,
}

impl TransactionMarker {
    /// The marker's control record.
    #[must_use]
    pub fn record(&self) -> EndTransactionMarker {
        EndTransactionMarker {
            committed: self.committed,
            coordinator_epoch: self.coordinator_epoch,
        }
    }

    /// Checks the marker against its producer's state in this partition.
    ///
    /// Errors: INVALID_PRODUCER_ID_MAPPING, INVALID_PRODUCER_EPOCH, TRANSACTION_COORDINATOR_FENCED.
    pub(crate) fn check(&self, producer: TransactionStatus) -> Result<(), ErrorCode> {
        if self.producer_id < ProducerId(0) {
            return Err(ErrorCode::InvalidProducerIdMapping);
        }
        if !self.has_valid_producer_epoch(producer) {
            return Err(ErrorCode::InvalidProducerEpoch);
        }

        // An operator may only abort, and must name the epoch of the transaction.
        let is_operator_abort = self.coordinator_epoch == OPERATOR_EPOCH
            && !self.committed
            && self.producer_epoch == producer.epoch;
        let is_deposed = self.coordinator_epoch < producer.coordinator_epoch.max(0);
        if is_deposed && !is_operator_abort && !bug!(MarkerSkipsCoordinatorEpochCheck) {
            sometimes!("the marker of a deposed coordinator is refused");
            return Err(ErrorCode::TransactionCoordinatorFenced);
        }
        Ok(())
    }

    fn has_valid_producer_epoch(&self, producer: TransactionStatus) -> bool {
        if self.producer_epoch < producer.epoch.max(ProducerEpoch(0)) {
            return false;
        }
        if self.producer_epoch > producer.epoch || !self.protocol.is_v2() {
            return true;
        }

        // A protocol 2 marker bumps the epoch, so one of the current epoch is a repetition. It must
        // succeed (KAFKA-19999), unless it would end the next transaction (KAFKA-19446). No marker
        // can exceed the largest epoch.
        if producer.is_open {
            producer.epoch.0 == i16::MAX || bug!(EqualEpochMarkerEndsTransaction)
        } else {
            !bug!(RepeatedMarkerRejected)
        }
    }
}

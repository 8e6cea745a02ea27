//! The leader's decision on a batch: its sequence, its transaction and, for a marker, its epochs.

use protocol::{
    ErrorCode, ProducerEpoch, ProducerId, Sequence, Timestamp, TransactionProtocol, bug,
    records::{BatchHeader, EndTransactionMarker},
    sometimes,
};

use super::Replica;
use crate::{
    Acks, Append, AppendOrigin, SequenceCheck, VerificationGuard,
    producer_state::TransactionStatus, verification::GuardStatus,
};

impl Replica {
    /// Decides whether to append a validated batch, given its header as it was sent. No state
    /// changes until the caller reports the write with [`Replica::appended`].
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER, KAFKA_STORAGE_ERROR, NOT_ENOUGH_REPLICAS for acks=all, and the
    /// errors of [`ProducerStates::check`](crate::ProducerStates::check). For a transactional batch
    /// also INVALID_TXN_STATE and CONCURRENT_TRANSACTIONS. For a marker, INVALID_PRODUCER_EPOCH,
    /// TRANSACTION_COORDINATOR_FENCED and INVALID_PRODUCER_ID_MAPPING.
    pub fn append(
        &self,
        header: &BatchHeader,
        acks: Acks,
        origin: AppendOrigin,
    ) -> Result<Append, ErrorCode> {
        self.append_behind([], header, acks, origin)
    }

    /// Like [`Replica::append`], for a producer without a batch since the log came back from the
    /// trash. Clients count sequences by topic name, so it may have used some on another topic of
    /// this name. It may skip them, with the checks of an unknown producer. A retry is still a
    /// duplicate.
    ///
    /// # Errors
    /// As [`Replica::append`].
    pub fn append_after_restoration(
        &self,
        header: &BatchHeader,
        acks: Acks,
        origin: AppendOrigin,
    ) -> Result<Append, ErrorCode> {
        let decision = self.append(header, acks, origin);
        let (Err(ErrorCode::OutOfOrderSequenceNumber), AppendOrigin::Client { protocol, .. }) =
            (&decision, origin)
        else {
            return decision;
        };
        if !self.producers.is_ahead(header) {
            return decision;
        }

        // The sequence is checked last, so the batch has passed all other checks.
        if header.attributes.is_transactional() {
            self.check_first_sequence(header, protocol)?;
        }
        Ok(Append::New { base_offset: self.log.log_end_offset, leader_epoch: self.leader_epoch })
    }

    /// Like [`Replica::append`], for a coordinator's batch that will follow the `queued` ones,
    /// which are admitted but not written yet. The result's offset does not count them.
    ///
    /// # Errors
    /// As [`Replica::append`].
    pub fn append_behind<'a>(
        &self,
        queued: impl IntoIterator<Item = (&'a BatchHeader, Option<EndTransactionMarker>)>,
        header: &BatchHeader,
        acks: Acks,
        origin: AppendOrigin,
    ) -> Result<Append, ErrorCode> {
        let leader = self.leader()?;

        // The high watermark stands still below the minimum ISR, so the batch could not commit.
        if acks == Acks::All && !leader.has_min_isr(self.min_insync_replicas()) {
            sometimes!("a produce gets NOT_ENOUGH_REPLICAS");
            return Err(ErrorCode::NotEnoughReplicas);
        }

        let leader_epoch = self.leader_epoch;
        let is_transactional = header.attributes.is_transactional();
        let producer = || self.producers.transaction_status(header.producer_id, queued);

        match origin {
            AppendOrigin::Client { protocol, verification } => {
                // A duplicate appends nothing, so it needs no open or verified transaction.
                let sequence_check = self.producers.check(header);
                if let Ok(SequenceCheck::Duplicate(batch)) = sequence_check {
                    return Ok(Append::Duplicate { batch, leader_epoch });
                }

                // The transaction's errors take precedence over those of the sequence check.
                if is_transactional {
                    self.check_transaction(header, producer(), protocol, verification)?;
                    if !self.producers.contains(header.producer_id) {
                        self.check_first_sequence(header, protocol)?;
                    }
                }
                sequence_check?;
            }
            AppendOrigin::Coordinator { protocol, verification } if is_transactional => {
                self.check_transaction(header, producer(), protocol, verification)?;
            }
            AppendOrigin::Marker(marker) => marker.check(producer())?,
            AppendOrigin::Coordinator { .. } | AppendOrigin::Admitted => {}
        }

        Ok(Append::New { base_offset: self.log.log_end_offset, leader_epoch })
    }

    /// Takes the guard for a producer's verification with its coordinator. `None` if its
    /// transaction is open in this partition, and needs no verification.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER, KAFKA_STORAGE_ERROR, INVALID_PRODUCER_EPOCH.
    pub fn start_verification(
        &mut self,
        producer_id: ProducerId,
        epoch: ProducerEpoch,
        first_sequence: Sequence,
        now: Timestamp,
    ) -> Result<Option<VerificationGuard>, ErrorCode> {
        self.leader()?;

        let producer = self.producers.transaction_status(producer_id, []);
        if epoch < producer.epoch {
            return Err(ErrorCode::InvalidProducerEpoch);
        }
        if producer.is_open_in(epoch) {
            return Ok(None);
        }

        let verifications = self.verifications.get_or_insert_default();
        let guard = verifications.start(
            producer_id,
            epoch,
            first_sequence,
            producer.coordinator_epoch,
            now,
        );
        Ok(Some(guard))
    }

    /// Checks that a transactional batch continues an open transaction, or starts a verified one.
    fn check_transaction(
        &self,
        header: &BatchHeader,
        producer: TransactionStatus,
        protocol: TransactionProtocol,
        verification: Option<VerificationGuard>,
    ) -> Result<(), ErrorCode> {
        // The epoch comes first: a client recovers from this error, but not from the guard's
        // (KAFKA-19690).
        if header.producer_epoch < producer.epoch {
            sometimes!("a late transactional batch is refused for its epoch");
            return Err(ErrorCode::InvalidProducerEpoch);
        }
        if producer.is_open_in(header.producer_epoch) {
            return Ok(());
        }

        // The batch would open a transaction, which the coordinator must have confirmed (KIP-890).
        let Some(guard) = verification.filter(|_| header.has_producer_id()) else {
            return Err(ErrorCode::InvalidTxnState);
        };

        // A marker since that confirmation, written or only queued, may have ended the transaction.
        let status = match &self.verifications {
            Some(verifications) => verifications.status(header.producer_id, guard),
            None => GuardStatus::Voided,
        };
        let is_voided = match status {
            // The client retries after this error, and the retry is verified again.
            GuardStatus::Dropped => return Err(ErrorCode::NotLeaderOrFollower),
            GuardStatus::Voided => true,
            GuardStatus::Valid => producer.has_queued_marker,
        };
        let is_voided = is_voided && !bug!(VerificationSurvivesMarker);
        sometimes!("a marker overtakes a verified batch", is_voided);

        if protocol.is_v2() && (is_voided || producer.is_open) {
            // This transaction's own marker would have bumped the epoch. So the marker that voided
            // the guard, or that is still missing, is the previous transaction's (KAFKA-18575).
            return Err(ErrorCode::ConcurrentTransactions);
        }
        if is_voided { Err(ErrorCode::InvalidTxnState) } else { Ok(()) }
    }

    /// Checks the sequence of a transactional producer whose previous one is unknown. In
    /// protocol 2 every transaction starts at 0 (KAFKA-18202). In protocol 1 any start is possible,
    /// but a batch must not overtake one whose verification failed and will be retried.
    fn check_first_sequence(
        &self,
        header: &BatchHeader,
        protocol: TransactionProtocol,
    ) -> Result<(), ErrorCode> {
        let BatchHeader { producer_id, producer_epoch, base_sequence, .. } = *header;
        let is_out_of_order = if protocol.is_v2() {
            base_sequence != Sequence(0)
        } else {
            self.verifications.as_ref().is_some_and(|verifications| {
                verifications.has_earlier_batch(producer_id, producer_epoch, base_sequence)
            })
        };
        if is_out_of_order { Err(ErrorCode::OutOfOrderSequenceNumber) } else { Ok(()) }
    }
}

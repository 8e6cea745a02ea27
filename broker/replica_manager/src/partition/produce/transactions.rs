//! A partition's side of transactions: verification guards, markers, and the producers' state for
//! DescribeProducers.

use std::sync::Arc;

use bytes::BytesMut;
use protocol::{
    ErrorCode, LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp,
    TransactionProtocol,
};
use replica::{
    ActiveProducer, AppendOrigin, Operation, Refusal, Replica, TransactionMarker, VerificationGuard,
};

use super::append::Append;
use crate::{
    partition::{Acks, AppendResult, Partition},
    validation::ProducedBatch,
};

impl Partition {
    /// Takes the guard that the append of a transaction's first batch needs, before the coordinator
    /// is asked. `None` if the transaction is open here, so that it need not be asked.
    ///
    /// Errors: NOT_LEADER_OR_FOLLOWER, KAFKA_STORAGE_ERROR, INVALID_PRODUCER_EPOCH.
    pub fn start_verification(
        &self,
        producer_id: ProducerId,
        producer_epoch: ProducerEpoch,
        first_sequence: Sequence,
        now: Timestamp,
    ) -> Result<Option<VerificationGuard>, ErrorCode> {
        self.state().replica.start_verification(producer_id, producer_epoch, first_sequence, now)
    }

    /// Appends a marker, which is acknowledged as with acks=all. If the log has to roll first, it
    /// waits without holding the lock.
    ///
    /// A marker may use the disk's reserve: retention frees nothing above an open transaction.
    pub async fn append_marker(
        self: &Arc<Self>,
        marker: TransactionMarker,
        now: Timestamp,
    ) -> Result<AppendResult, ErrorCode> {
        let batch = self.marker_batch(&marker, now);
        let origin = AppendOrigin::Marker(marker);
        let appended =
            self.append_or_roll(batch, Append::internal(Acks::All, origin, now), None).await;
        appended.map_err(|refused| refused.error)
    }

    /// [`Partition::append_in_epoch`] for a transactional batch. Its base sequence must be 0, and is
    /// not checked against the producer's earlier batches.
    pub fn append_transactional_in_epoch(
        self: &Arc<Self>,
        leader_epoch: LeaderEpoch,
        batch: BytesMut,
        protocol: TransactionProtocol,
        verification: Option<VerificationGuard>,
        now: Timestamp,
    ) -> Result<Offset, ErrorCode> {
        let batch = self.coordinator_batch(batch, now)?;
        let origin = AppendOrigin::Coordinator { protocol, verification };
        self.append_or_queue(leader_epoch, batch, origin, now)
    }

    /// [`Partition::append_in_epoch`] for a marker.
    pub fn append_marker_in_epoch(
        self: &Arc<Self>,
        leader_epoch: LeaderEpoch,
        marker: TransactionMarker,
        now: Timestamp,
    ) -> Result<Offset, ErrorCode> {
        let batch = self.marker_batch(&marker, now);
        self.append_or_queue(leader_epoch, batch, AppendOrigin::Marker(marker), now)
    }

    /// Appends a marker that no coordinator will send, if it is still due. Returns whether it was. Nothing waits for
    /// its replication: followers may join the ISR only later, and a later leader that lacks it writes it again.
    pub(crate) async fn append_own_marker(
        self: &Arc<Self>,
        marker: TransactionMarker,
        origin: AppendOrigin,
        is_due: impl Fn(&Replica) -> Result<bool, Refusal>,
        now: Timestamp,
    ) -> Result<bool, ErrorCode> {
        let (mut batch, append) =
            (self.marker_batch(&marker, now), Append::internal(Acks::None, origin, now));
        loop {
            {
                let mut state = self.state();
                if !is_due(&state.replica)? {
                    return Ok(false);
                }
                if self.try_append(&mut state, &mut batch, append).map_err(|it| it.error)?.is_some()
                {
                    return Ok(true);
                }
            }
            self.roll_for_leader(batch.header, now).await?;
        }
    }

    /// Removes the producers that were idle for longer than `producer.id.expiration.ms`.
    pub fn expire_producers(&self, now: Timestamp, expiration_ms: i64) {
        let mut state = self.state();
        let end = state.replica.log().log_end_offset;
        let active_from = std::mem::replace(&mut state.producers_expired_at, end);
        state.replica.expire_producers(now, expiration_ms, active_from);
    }

    fn marker_batch(&self, marker: &TransactionMarker, now: Timestamp) -> ProducedBatch {
        let timestamp_type = self.state().config.message_timestamp_type;
        ProducedBatch::for_marker(marker, timestamp_type, now)
    }

    /// The producers that this replica has state for, whether it leads or follows.
    ///
    /// Errors: NOT_LEADER_OR_FOLLOWER if the log is closed or deleted, KAFKA_STORAGE_ERROR.
    pub fn active_producers(&self) -> Result<Vec<ActiveProducer>, ErrorCode> {
        let state = self.state();
        state.replica.admit(Operation::Describe)?;
        Ok(state.replica.producers().active_producers().collect())
    }

    /// The producers with an open transaction, oldest first. Empty unless this broker is the leader.
    pub fn open_transactions(&self) -> Vec<ActiveProducer> {
        let state = self.state();
        match state.replica.leader() {
            Ok(_) => state.replica.producers().open_transactions().collect(),
            Err(_) => Vec::new(),
        }
    }
}

//! The transactions that were open when a log went to the trash. Its leader ends them, because their
//! coordinators could not.

use std::sync::Arc;

use protocol::{ErrorCode, LeaderEpoch, Timestamp};
use replica::{ActiveProducer, AppendOrigin, Refusal, Replica, TransactionMarker};

use crate::partition::Partition;

/// A transaction that is open in the restored part of a log.
#[derive(Clone, Copy, Debug)]
pub struct RestoredTransaction {
    pub producer: ActiveProducer,
    /// The leader epoch of its first batch. `None` if DeleteRecords has removed all evidence of it.
    pub began_in: Option<LeaderEpoch>,
}

impl Partition {
    /// The open transactions that began before `first_epoch`, the first one after the restoration.
    /// Empty unless this broker is the leader, and for an unfinished restore of a backup, which has the markers.
    pub fn restored_transactions(&self, first_epoch: LeaderEpoch) -> Vec<RestoredTransaction> {
        let state = self.state();
        if state.replica.leader().is_err() || state.replica.is_read_only() {
            return Vec::new();
        }

        let log_start = state.log.log_start_offset();
        let restored = |producer: ActiveProducer| {
            let first_offset = producer.transaction_first_offset?;
            let epoch = state.log.epoch_for_offset(first_offset.max(log_start));
            let began_in = epoch.filter(|epoch| *epoch < first_epoch);

            let may_be_restored = began_in.is_some() || epoch.is_none() || first_offset < log_start;
            may_be_restored.then_some(RestoredTransaction { producer, began_in })
        };
        state.replica.producers().open_transactions().filter_map(restored).collect()
    }

    /// Appends the marker of `open`, unless its producer has had a batch or a marker since. Returns
    /// whether it did.
    ///
    /// Errors: NOT_LEADER_OR_FOLLOWER, KAFKA_STORAGE_ERROR.
    pub async fn end_restored_transaction(
        self: &Arc<Self>,
        open: ActiveProducer,
        marker: TransactionMarker,
        now: Timestamp,
    ) -> Result<bool, ErrorCode> {
        let is_due = |replica: &Replica| -> Result<bool, Refusal> {
            Ok(replica.producers().open_transactions().any(|producer| producer == open))
        };
        self.append_own_marker(marker, AppendOrigin::Marker(marker), is_due, now).await
    }
}

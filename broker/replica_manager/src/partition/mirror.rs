//! The leader's side of a mirror topic's partition: its appends of the source's batches. The replica has the rules.

use std::sync::Arc;

use base::runtime::log::info;
use bytes::Bytes;
use metadata::record::MirrorTopicRecord;
use protocol::{
    ErrorCode, LeaderEpoch, Offset, Timestamp, TransactionProtocol,
    records::{BatchHeader, Batches},
    sometimes,
};
use replica::{AppendOrigin, MirrorLog, Refusal, Replica, TransactionMarker};
use storage::FirstBatch;

use crate::{
    log_dirs::DiskSpaceState,
    partition::Partition,
    validation::{RefusedBatch, fetched::FetchedBatches},
};

/// Why fetched batches were not appended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MirrorAppendError {
    /// The leader, the log end offset or the mirror has changed since the fetch.
    Outdated,
    Invalid(String),
    DiskFull,
    Storage,
}

impl RefusedBatch {
    /// Kafka's clients know no error for a read-only topic. They report this one with its message, and do not retry.
    pub fn read_only(record: &MirrorTopicRecord) -> Self {
        if record.is_restore() {
            let message = "The topic is read-only until its restore from a backup is complete. If the restore was \
                 interrupted, run `ottla backup restore` again, or delete the topic.";
            return Self::new(ErrorCode::InvalidTopicException, message);
        }

        let mirror = &record.mirror;
        let message = format!(
            "The topic is read-only: the mirror {mirror} copies it from another cluster. Produce to that \
             cluster, or make the topic writable with `ottla mirror promote {mirror}`."
        );
        Self::new(ErrorCode::InvalidTopicException, message)
    }
}

impl Partition {
    /// `None` unless this broker leads the partition, and its topic is or was a mirror.
    pub fn mirror_log(&self) -> Option<MirrorLog> {
        let state = self.state();
        state.replica.mirror_log(&(&state.log).into())
    }

    /// See [`Replica::mirrored_transaction_starts`].
    pub fn mirrored_transaction_starts(&self) -> Vec<Offset> {
        self.state().replica.mirrored_transaction_starts()
    }

    /// The header of the last batch of `log`, if the local log has it.
    pub async fn last_batch(
        self: &Arc<Self>,
        log: &MirrorLog,
    ) -> Result<Option<BatchHeader>, ErrorCode> {
        if log.end_offset <= log.start_offset {
            return Ok(None);
        }
        let last_offset = log.end_offset.plus(-1);
        let located = self.state().log.locate(last_offset, 1, log.end_offset, FirstBatch::Whole);
        let slice = located.map_err(|error| self.handle_read_error(&error, last_offset))?;

        let memory = &self.log_dir.large_batches.reads;
        let bytes = self.read_slice_in_turn(&slice, last_offset, memory).await?;
        Ok(Batches::new(&bytes).next().and_then(Result::ok).map(|(header, _)| header))
    }

    /// Appends batches of the source to `log`, and returns the new log end offset.
    pub async fn append_mirrored(
        self: &Arc<Self>,
        log: &MirrorLog,
        batches: Bytes,
        now: Timestamp,
    ) -> Result<Offset, MirrorAppendError> {
        let (leader_epoch, end) = (log.leader_epoch, log.end_offset);
        let fetched = FetchedBatches::check(batches, end, LeaderEpoch(log.first_local_epoch.0 - 1))
            .map_err(|invalid| MirrorAppendError::Invalid(invalid.to_string()))?;
        if !fetched.is_empty() && self.log_dir.disk_space_state() < DiskSpaceState::Normal {
            return Err(MirrorAppendError::DiskFull);
        }
        let is_current = move |it: &Replica, end| it.is_copying_at(leader_epoch, end);

        // The records arrive at this cluster now, however long the source has had them.
        let arrived_at = self.log_dir.cluster_time(now);
        self.append_fetched(&fetched, end, is_current, arrived_at, now).await.map_err(|refusal| {
            match refusal {
                Refusal::Failed => MirrorAppendError::Storage,
                _ => MirrorAppendError::Outdated,
            }
        })
    }

    /// Has the log start offset follow the source's.
    pub fn source_start_moved(&self, leader_epoch: LeaderEpoch, start: Offset) {
        let mut state = self.state();
        state.replica.source_start_moved(leader_epoch, start);
        state.follow_source_start();
    }

    /// Aborts [`Replica::transaction_to_abort`]. Returns whether there was one.
    pub async fn abort_mirrored_transaction(
        self: &Arc<Self>,
        now: Timestamp,
    ) -> Result<bool, ErrorCode> {
        let Some(open) = self.state().replica.transaction_to_abort() else { return Ok(false) };
        let (producer_id, producer_epoch) = (open.producer_id, open.producer_epoch);
        let marker = TransactionMarker {
            producer_id,
            producer_epoch,
            committed: false,
            coordinator_epoch: 0,
            protocol: TransactionProtocol::V1,
        };
        let is_due = |it: &Replica| Ok(it.transaction_to_abort() == Some(open));
        if self.append_own_marker(marker, AppendOrigin::Admitted, is_due, now).await? {
            sometimes!("a stopped mirror aborts a transaction");
            let first_offset = open.transaction_first_offset.unwrap_or_default();
            info!(partition = %self.name, %producer_id, %first_offset, "aborted a transaction of the mirror's source");
        }
        Ok(true)
    }
}

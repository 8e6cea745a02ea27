//! Rolling the log off the partition lock. Appends wait for the roll; reads do not.

use std::sync::Arc;

use protocol::{ErrorCode, Timestamp, records::BatchHeader};
use storage::RollJob;

use crate::partition::{Partition, PartitionState};

impl Partition {
    /// Waits for the roll or truncation in progress, then runs the roll that `begin` returns, if any.
    /// Another append may fill the new segment first, so the caller checks again.
    pub(crate) async fn roll(
        self: &Arc<Self>,
        begin: impl FnOnce(&mut PartitionState) -> Option<RollJob> + Send + 'static,
    ) -> Result<(), ErrorCode> {
        let rolled = self.run_to_completion(async move |partition: Arc<Self>| {
            let _rolling = partition.roll_lock.lock().await;
            let job = {
                let mut state = partition.state();
                if !state.is_writable() {
                    return None;
                }
                begin(&mut state)
            };
            let Some(mut job) = job else { return Some(Ok(())) };
            let (result, job) = {
                let _permit = partition.log_dir.roll_permit().await;
                partition.on_pool(move || (job.run(), job)).await?
            };
            let mut state = partition.state();
            state.log.finish_roll(job);
            if state.log.has_unsynced_closed_segment() && state.is_writable() {
                partition.log_dir.request_sync(Arc::clone(&partition));
            }
            Some(result.map_err(|error| partition.handle_storage_error(&mut state, &error)))
        });
        rolled.await.unwrap_or(Err(ErrorCode::KafkaStorageError))
    }

    /// Prepares the log for a leader's append of this batch.
    pub(crate) async fn roll_for_leader(
        self: &Arc<Self>,
        header: BatchHeader,
        now: Timestamp,
    ) -> Result<(), ErrorCode> {
        let rolled = self.roll(move |state| {
            state.replica.leader().ok()?;
            let header = BatchHeader { base_offset: state.log.log_end_offset(), ..header };
            state.begin_roll_for(&[header], now)
        });
        let rolled = rolled.await;
        // A partition that was closed or deleted meanwhile has not failed.
        if self.state().is_in_use() { rolled } else { Err(ErrorCode::NotLeaderOrFollower) }
    }
}

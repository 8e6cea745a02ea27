//! Reading ahead of a consumer that is behind the page cache.
//!
//! Bytes from the device are verified before they are sent. Within a fetch, that would alternate
//! with the sending, and cost a second copy. So while one response is sent, the blocking pool
//! reads and verifies each partition's next batches, and the next fetch sends them from the file.

use std::sync::Arc;

use base::runtime::blocking;
use protocol::{Offset, limit, variation::Limit};
use storage::{Fetched, FirstBatch, ZeroCopy};
use tokio::{sync::oneshot, task::JoinHandle};

use crate::partition::Partition;

/// The largest read that runs ahead. Its buffer counts towards no response's memory.
const READ_AHEAD_BYTES_MAX: Limit = limit!(8 << 20, 256..=8192);

/// A partition's latest read-ahead.
#[derive(Debug)]
pub(crate) struct ReadAhead {
    pub(super) from: Offset,
    job: JoinHandle<bool>,
    /// Dropping this cancels a job that still waits for its permit.
    is_wanted: oneshot::Sender<()>,
}

impl ReadAhead {
    /// Waits for the job if it has started. Returns whether the batches needed it, so that the next
    /// ones probably do too.
    pub(super) async fn finish(self) -> bool {
        drop(self.is_wanted);
        self.job.await.unwrap_or(false)
    }
}

impl Partition {
    /// Starts to verify the batches that a fetch at `from` would return. That fetch meets any error
    /// again, and reports it.
    pub(super) fn read_ahead(&self, from: Offset, bytes_max: usize, conditions: ZeroCopy) {
        if from >= conditions.high_watermark || bytes_max > READ_AHEAD_BYTES_MAX.get() {
            return;
        }
        let slice = {
            let log = &self.state().log;
            let located =
                log.locate(from, bytes_max, conditions.high_watermark, FirstBatch::Limited);
            let Ok(mut slice) = located else { return };
            log.allow_zero_copy(&mut slice, conditions);
            slice
        };
        let (log_dir, (is_wanted, cancelled)) = (Arc::clone(&self.log_dir), oneshot::channel());
        let job = tokio::spawn(async move {
            let _permit = tokio::select! {
                biased;
                permit = log_dir.read_ahead_permit() => permit,
                _ = cancelled => return false,
            };
            let verifying = blocking::spawn(move || matches!(slice.fetch(), Ok(Fetched::Bytes(_))));
            verifying.await.expect("reading a slice does not panic")
        });
        self.state().read_ahead = Some(Box::new(ReadAhead { from, job, is_wanted }));
    }
}

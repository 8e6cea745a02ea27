//! Decides where a produced batch is validated, and limits the memory of concurrent validations.
//!
//! Uncompressed and small compressed batches are validated on their connection's task. The rest,
//! and all recompression, run on the blocking pool, so that they delay only their own connection.

use std::sync::Arc;

use base::runtime::blocking;
use bytes::{Bytes, BytesMut};
use metadata::config::TopicConfig;
use protocol::{
    ErrorCode, Timestamp, limit,
    records::{BatchHeader, Compression},
    variation::Limit,
};
use tokio::sync::Semaphore;

use super::{ProducedBatch, ReceivedBatch, RefusedBatch, restored};

/// The largest compressed batch that is tried on an async worker.
const INLINE_COMPRESSED_BYTES_MAX: Limit = limit!(64 << 10, 64..=512);

/// How much is decompressed on an async worker before the batch moves to the blocking pool.
const INLINE_DECOMPRESSED_BYTES_MAX: Limit = limit!(256 << 10, 64..=2048);

/// The most validations that run on the blocking pool at a time, however little memory they need.
const VALIDATIONS_MAX: u32 = 16;

/// Validates the produced batches of one broker.
#[derive(Debug)]
pub struct BatchValidator {
    /// `ottla.compressed.batch.validation.enable`.
    validates_compressed: bool,
    /// The memory of all validations on the blocking pool. Each reserves the worst case of its
    /// codecs; one that needs more than the total runs alone.
    memory_mib: Arc<Semaphore>,
    total_mib: u32,
}

impl BatchValidator {
    pub(crate) fn new(validates_compressed: bool, memory_bytes: usize) -> Self {
        let total_mib = u32::try_from(memory_bytes >> 20).unwrap_or(u32::MAX).max(1);
        let memory_mib = Arc::new(Semaphore::new(total_mib as usize));
        Self { validates_compressed, memory_mib, total_mib }
    }

    /// The memory that the running validations have reserved.
    pub fn used_bytes(&self) -> usize {
        (self.total_mib as usize - self.memory_mib.available_permits()) << 20
    }

    /// [`ProducedBatch::check`], without long work on the caller's thread.
    pub(crate) async fn check(
        &self,
        bytes: BytesMut,
        config: Arc<TopicConfig>,
        zstd_allowed: bool,
        now: Timestamp,
    ) -> Result<ProducedBatch, RefusedBatch> {
        let mut batch = ReceivedBatch::new(bytes, &config, zstd_allowed)?;
        if !self.validates_compressed && batch.may_skip_records(&config, now) {
            let max_timestamp = batch.header.max_timestamp;
            return batch.finish(max_timestamp, &config, now);
        }
        let is_cheap = batch.compression == Compression::None
            || batch.bytes.len() <= INLINE_COMPRESSED_BYTES_MAX.get();
        if is_cheap && batch.target.is_none() {
            match batch.check_records(&config, now, INLINE_DECOMPRESSED_BYTES_MAX.get()) {
                Err(refused) if refused.error == ErrorCode::MessageTooLarge => {}
                checked => return batch.finish(checked?, &config, now),
            }
        }
        let memory_bytes = batch.memory_bytes_max(&config);
        self.on_blocking_pool(memory_bytes, move || batch.check(&config, now)).await
    }

    /// Validates a backup's batches, and returns their headers.
    pub(crate) async fn check_restored(
        &self,
        batches: Bytes,
        accepts_unreadable: bool,
    ) -> Result<Vec<BatchHeader>, RefusedBatch> {
        if batches.is_empty() {
            return Ok(Vec::new());
        }

        let memory_bytes = restored::memory_bytes_max(&batches);
        self.on_blocking_pool(memory_bytes, move || restored::check(&batches, accepts_unreadable))
            .await
    }

    async fn on_blocking_pool<T: Send + 'static>(
        &self,
        memory_bytes: usize,
        check: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        let mib = u32::try_from(memory_bytes.div_ceil(1 << 20)).unwrap_or(u32::MAX);
        let mib = mib.clamp(self.total_mib.div_ceil(VALIDATIONS_MAX), self.total_mib);
        let permit = Arc::clone(&self.memory_mib).acquire_many_owned(mib).await;
        let permit = permit.expect("the semaphore is never closed");
        let checking = blocking::spawn(move || {
            // The work outlives a connection that closes, and so must its permit.
            let _permit = permit;
            check()
        });
        checking.await.expect("validation does not panic")
    }
}

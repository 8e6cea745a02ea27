//! The reads of one log directory for consumers that have to wait for the device.
//!
//! A waiting fetch holds response memory, which all directories share. So the fetches of a hung device give up once
//! that memory is low. Those of a device that is merely busy keep their place, or none of them might ever finish.

use std::{pin::Pin, sync::Arc, time::Duration};

use base::{network::MemoryBudget, runtime::blocking};
use futures_util::future::poll_immediate;
use protocol::{limit, variation::Limit};
use storage::FirstBatch;
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep},
};

use crate::sync::Mutex;

/// The most concurrent reads on the blocking pool. More would only lengthen the device's queue for syncs and
/// followers, and take threads from them.
const READS_MAX: Limit = limit!(8, 1..=2);

/// A device counts as stalled once fetches have waited this long without the end of any read.
const STALL_TIME: Duration = Duration::from_secs(1);

/// A fetch waits another [`STALL_TIME`] for each this many bytes of its first batch. A large batch makes memory
/// low by itself, and its read goes on without a permit if the fetch gives up.
const BYTES_PER_STALL_TIME: usize = 4 << 20;

#[derive(Debug)]
pub struct ConsumerReads {
    permits: Arc<Semaphore>,
    waiting_since: Arc<Mutex<Option<Instant>>>,
}

impl ConsumerReads {
    pub(super) fn new() -> Self {
        Self { permits: Arc::new(Semaphore::new(READS_MAX.get())), waiting_since: Arc::default() }
    }

    /// Starts a read on the blocking pool, in its turn.
    pub(crate) async fn start<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> T + Send + 'static,
    ) -> blocking::Job<T> {
        let permit = Arc::clone(&self.permits).acquire_owned().await;
        let waiting_since = Arc::clone(&self.waiting_since);
        blocking::spawn(move || {
            let (_permit, result) = (permit, read());
            *waiting_since.lock() = None;
            result
        })
    }

    /// Awaits a fetch's read of this directory. `None` if the device is stalled while `memory` is low.
    /// `first_batch` is the read's limit for its first batch.
    pub async fn unless_stalled<F: Future>(
        &self,
        memory: &MemoryBudget,
        first_batch: FirstBatch,
        mut reading: Pin<&mut F>,
    ) -> Option<F::Output> {
        if let Some(read) = poll_immediate(&mut reading).await {
            return Some(read);
        }

        let further_waits = match first_batch {
            FirstBatch::UpTo(bytes) => u32::try_from(bytes / BYTES_PER_STALL_TIME).unwrap_or(0),
            FirstBatch::Whole | FirstBatch::Limited => 0,
        };
        let wait_max = STALL_TIME + STALL_TIME * further_waits;
        loop {
            let waited = self.waiting_since.lock().get_or_insert_with(Instant::now).elapsed();
            if waited >= wait_max && memory.is_low() {
                return None;
            }
            tokio::select! {
                biased;
                read = &mut reading => {
                    *self.waiting_since.lock() = None;
                    return Some(read);
                }
                () = sleep(STALL_TIME) => {}
            }
        }
    }
}

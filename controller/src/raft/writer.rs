//! Writes to the store in order, on the blocking pool, so that openraft's core keeps running during
//! a sync. Writes that queue up meanwhile share the next sync.

use std::sync::Arc;

use protocol::sync::Mutex;
use store::{Batch, Durability, Store};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, oneshot},
    time::Instant,
};

use super::{fault_handler::FaultHandler, latency::Latencies};
use crate::{Error, blocking};

/// How many writes may be queued or running. The next one waits.
const WRITES_PENDING_MAX: usize = 1024;

/// One write, and the actions that follow it.
pub(super) struct Write {
    pub batch: Batch,
    pub durability: Durability,
    /// Runs on the blocking pool, immediately after the write has succeeded.
    pub on_written: Box<dyn FnOnce() + Send>,
}

type Completion = Box<dyn FnOnce(Result<(), Error>) + Send>;

#[derive(Default)]
struct Queue {
    writes: Vec<(Write, (Completion, OwnedSemaphorePermit))>,
    is_flushing: bool,
}

/// The only writer of the log and the vote.
pub(super) struct Writer {
    store: Arc<dyn Store>,
    latencies: Arc<Mutex<Latencies>>,
    fault_handler: Arc<FaultHandler>,
    permits: Arc<Semaphore>,
    queue: Mutex<Queue>,
}

impl Writer {
    pub(super) fn new(
        store: Arc<dyn Store>,
        latencies: Arc<Mutex<Latencies>>,
        fault_handler: Arc<FaultHandler>,
    ) -> Arc<Self> {
        let permits = Arc::new(Semaphore::new(WRITES_PENDING_MAX));
        Arc::new(Self { store, latencies, fault_handler, permits, queue: Mutex::default() })
    }

    /// Queues a write. A failure stops the quorum, besides being passed to `done`.
    pub(super) async fn submit(
        self: &Arc<Self>,
        write: Write,
        done: impl FnOnce(Result<(), Error>) + Send + 'static,
    ) {
        let permit =
            Arc::clone(&self.permits).acquire_owned().await.expect("the semaphore is never closed");
        let mut queue = self.queue.lock();
        queue.writes.push((write, (Box::new(done), permit)));
        if !std::mem::replace(&mut queue.is_flushing, true) {
            tokio::spawn(Arc::clone(self).flush());
        }
    }

    /// Queues a write, and waits until it and all earlier writes are done.
    pub(super) async fn write(self: &Arc<Self>, write: Write) -> Result<(), Error> {
        let (sender, result) = oneshot::channel();
        self.submit(write, move |written| drop(sender.send(written))).await;
        result
            .await
            .unwrap_or_else(|_| Err(Error::Stopped("the Raft log writer exited".to_owned())))
    }

    async fn flush(self: Arc<Self>) {
        let _panic_guard = self.fault_handler.panic_guard("the Raft log writer".to_owned());
        loop {
            let (writes, completions): (Vec<_>, Vec<_>) = {
                let mut queue = self.queue.lock();
                queue.is_flushing = !queue.writes.is_empty();
                queue.writes.drain(..).unzip()
            };
            if writes.is_empty() {
                return;
            }
            let result = self.write_together(writes).await;
            for (done, _permit) in completions {
                done(result.clone());
            }
        }
    }

    async fn write_together(&self, writes: Vec<Write>) -> Result<(), Error> {
        // Write nothing after a failed write, which would leave a gap in the log.
        if let Some(failure) = self.fault_handler.reason() {
            return Err(failure.clone());
        }
        let store = Arc::clone(&self.store);
        let is_synced = writes.iter().any(|write| write.durability == Durability::Synced);
        let durability = if is_synced { Durability::Synced } else { Durability::Buffered };
        let started = Instant::now();
        self.latencies.lock().write_started(started);
        let result = blocking::run(move || {
            let (mut batch, mut hooks) = (Batch::new(), vec![]);
            for write in writes {
                batch.append(write.batch);
                hooks.push(write.on_written);
            }
            store.write(batch, durability)?;
            hooks.into_iter().for_each(|hook| hook());
            Ok(())
        });
        let result = result.await;
        self.latencies.lock().write_ended(Instant::now());
        if is_synced {
            self.latencies.lock().record_sync(started.elapsed());
        }
        result.inspect_err(|error: &Error| self.fault_handler.raise(error.clone()))
    }
}

impl std::fmt::Debug for Writer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Writer").finish_non_exhaustive()
    }
}

//! The threads that run the requests to a store. Hashing and encrypting an object takes tens of
//! milliseconds, which on the broker's own workers would delay produce requests.

use std::{io, num::NonZero, thread};

use tiering::{StoreError, StoreErrorKind, StoreFuture};
use tokio::{
    runtime::{Builder, Runtime},
    task::JoinHandle,
};

/// The workers are a quarter of the cores, within these limits.
const WORKERS_MIN: usize = 2;
const WORKERS_MAX: usize = 8;

/// The limit on the threads for file operations and name lookups.
pub(super) const BLOCKING_THREADS_MAX: usize = 32;

/// Gives a thread a third of the scheduler weight of the broker's others. With much less, a busy
/// broker would copy more slowly than its producers write.
const NICENESS_ADDED: i32 = 5;

/// A runtime that can be dropped on another one. It is `None` only during the drop.
#[derive(Debug)]
pub(super) struct StoreRuntime(Option<Runtime>);

/// Aborts a task when its result is no longer awaited.
struct AbortOnDrop<T>(JoinHandle<T>);

impl StoreRuntime {
    pub(super) fn start() -> io::Result<Self> {
        let cores = thread::available_parallelism().map_or(1, NonZero::get);
        let mut builder = Builder::new_multi_thread();
        builder
            .worker_threads((cores / 4).clamp(WORKERS_MIN, WORKERS_MAX))
            .max_blocking_threads(BLOCKING_THREADS_MAX)
            .thread_name("object-store")
            .on_thread_start(crate::runtime::priority::lowering_by(NICENESS_ADDED))
            .enable_all();
        Ok(Self(Some(builder.build()?)))
    }

    /// Runs a request from its first poll until it ends or is dropped.
    pub(super) fn run<T: Send + 'static>(
        &self,
        request: impl Future<Output = Result<T, StoreError>> + Send + 'static,
    ) -> StoreFuture<'_, T> {
        let request: StoreFuture<'static, T> = Box::pin(request);
        Box::pin(async move {
            let runtime = self.0.as_ref().expect("the runtime is not being dropped");
            let mut task = AbortOnDrop(runtime.spawn(request));
            (&mut task.0).await.unwrap_or_else(|_| Err(panicked()))
        })
    }
}

pub(super) fn panicked() -> StoreError {
    StoreError::new(StoreErrorKind::Unavailable, "the store's client panicked")
}

impl Drop for StoreRuntime {
    fn drop(&mut self) {
        // A thread may hang in a call to a dead file server.
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

impl<T> Drop for AbortOnDrop<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}

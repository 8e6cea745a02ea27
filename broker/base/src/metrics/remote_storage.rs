//! The instruments of tiered storage, and the state of the object store as this broker sees it.

use std::{
    sync::{MutexGuard, atomic::AtomicU64},
    time::Duration,
};

use protocol::sync::Mutex;
use tokio::time::Instant;

use super::Counter;

/// How long a failure counts if no request of its kind follows. It exceeds the longest backoff.
const FAILURE_AGE_MAX: Duration = Duration::from_secs(120);

/// The kinds of requests to the object store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreOperation {
    Put,
    Get,
    List,
    Delete,
}

impl StoreOperation {
    pub const ALL: [Self; 4] = [Self::Put, Self::Get, Self::List, Self::Delete];

    pub fn name(self) -> &'static str {
        match self {
            Self::Put => "put",
            Self::Get => "get",
            Self::List => "list",
            Self::Delete => "delete",
        }
    }
}

#[derive(Debug, Default)]
pub struct RemoteMetrics {
    operations: [OperationMetrics; StoreOperation::ALL.len()],
    pub bytes_written: Counter,
    pub bytes_read: Counter,
    /// The reads that found an object of a current manifest missing or damaged, after their retries.
    pub unreadable_objects: Counter,
    /// The size of the batches and indexes in the caches.
    pub cached_bytes: AtomicU64,
    /// The groups with offsets that only this broker's uploads have.
    pub groups_with_lost_offsets: AtomicU64,
    /// The snapshots that contradict the registry, while this broker leads `_schemas`.
    pub kept_schema_snapshots: AtomicU64,
}

#[derive(Debug, Default)]
pub struct OperationMetrics {
    /// Each retry counts.
    pub requests: Counter,
    pub errors: Counter,
    failure: Mutex<Option<(Instant, String)>>,
}

impl RemoteMetrics {
    pub fn of(&self, operation: StoreOperation) -> &OperationMetrics {
        &self.operations[operation as usize]
    }

    /// The error of an operation whose last request has failed recently, after its retries.
    pub fn failure(&self) -> Option<String> {
        self.operations.iter().find_map(OperationMetrics::failure)
    }
}

impl OperationMetrics {
    /// Records the outcome of a request after its retries.
    pub(crate) fn set_failure(&self, error: Option<String>) {
        *self.lock() = error.map(|error| (Instant::now(), error));
    }

    pub fn failure(&self) -> Option<String> {
        let failure = self.lock();
        let (_, error) = failure.as_ref().filter(|(at, _)| at.elapsed() < FAILURE_AGE_MAX)?;
        Some(error.clone())
    }

    fn lock(&self) -> MutexGuard<'_, Option<(Instant, String)>> {
        self.failure.lock()
    }
}

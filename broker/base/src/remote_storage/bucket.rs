//! Requests to the object store, with a timeout, a few retries and metrics. A retried write repeats the same bytes.

use std::{
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use protocol::{BrokerEpoch, LeaderEpoch};
use tiering::{
    DELETE_KEYS_MAX, Damaged, Directory, Kind, Listing, Manifest, ObjectId, ObjectKey, ObjectStore,
    StoreError, StoreErrorKind, unseal,
};
use tokio::time::{sleep, timeout};

use crate::metrics::{Metrics, StoreOperation, count};

/// The time for any request, and the further time for each MiB that it transfers.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const TIMEOUT_PER_MIB: Duration = Duration::from_secs(4);

/// The pauses before the retries of a request. They bridge a dropped connection or a 503; a longer outage is
/// left to the caller's backoff.
const RETRY_PAUSES: [Duration; 2] = [Duration::from_millis(100), Duration::from_millis(400)];

/// A broker's client of the object store.
#[derive(Debug)]
pub struct Bucket {
    store: Arc<dyn ObjectStore>,
    metrics: Arc<Metrics>,
    sequence: AtomicU64,
}

impl Bucket {
    pub fn new(store: Arc<dyn ObjectStore>, metrics: Arc<Metrics>) -> Self {
        Self { store, metrics, sequence: AtomicU64::new(0) }
    }

    /// An id above all that this process has taken for these epochs.
    pub fn next_id(&self, leader_epoch: LeaderEpoch, broker_epoch: BrokerEpoch) -> ObjectId {
        ObjectId {
            leader_epoch,
            broker_epoch,
            sequence: self.sequence.fetch_add(1, Ordering::Relaxed),
        }
    }

    /// Creates an object. After an error it may exist, or appear later.
    pub async fn put(&self, key: &str, pieces: Vec<Bytes>) -> Result<(), StoreError> {
        self.put_observed(key, pieces, || ()).await
    }

    /// Like [`Bucket::put`]. Calls `on_failure` if any attempt has failed.
    pub async fn put_observed(
        &self,
        key: &str,
        pieces: Vec<Bytes>,
        on_failure: impl FnOnce(),
    ) -> Result<(), StoreError> {
        let (size, attempts) = (count(pieces.iter().map(Bytes::len).sum()), AtomicU64::new(0));
        let attempt = || {
            attempts.fetch_add(1, Ordering::Relaxed);
            self.store.put(key, pieces.clone())
        };
        let written = self.request(StoreOperation::Put, key, size, attempt).await;
        if written.is_err() || attempts.into_inner() > 1 {
            on_failure();
        }
        written?;
        self.metrics.remote.bytes_written.add(size);
        Ok(())
    }

    /// Reads an object or a range of it. Bytes that `decode` refuses are read again, since the transfer may
    /// have damaged them.
    pub async fn get<T>(
        &self,
        key: &str,
        range: Option<Range<u64>>,
        decode: impl Fn(Bytes) -> Result<T, Damaged>,
    ) -> Result<T, StoreError> {
        let size = range.as_ref().map_or(0, |range| range.end.saturating_sub(range.start));
        let read = || async {
            let bytes = self.store.get(key, range.clone()).await?;
            self.metrics.remote.bytes_read.add(count(bytes.len()));
            Ok(decode(bytes)?)
        };
        self.request(StoreOperation::Get, key, size, read).await
    }

    /// One page of the keys below `prefix`.
    pub async fn list(&self, prefix: &str, after: Option<&str>) -> Result<Listing, StoreError> {
        self.request(StoreOperation::List, prefix, 0, || self.store.list(prefix, after)).await
    }

    /// Deletes objects, in any order. After an error, any of them may be deleted.
    pub async fn delete(&self, keys: &[String]) -> Result<(), StoreError> {
        for keys in keys.chunks(DELETE_KEYS_MAX) {
            self.request(StoreOperation::Delete, &keys[0], 0, || self.store.delete(keys)).await?;
        }
        Ok(())
    }

    /// The last key below `prefix` that `is_wanted` accepts.
    pub(crate) async fn last_key(
        &self,
        prefix: &str,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<Option<String>, StoreError> {
        let (mut found, mut after) = (None, None);
        loop {
            let Listing { mut keys, is_truncated, .. } =
                self.list(prefix, after.as_deref()).await?;
            found = keys.iter().rfind(|key| is_wanted(key)).cloned().or(found);
            after = keys.pop().filter(|_| is_truncated);
            if after.is_none() {
                return Ok(found);
            }
        }
    }

    /// The highest manifest of a partition, if it has any. An older one never stands in for a damaged one: the
    /// objects that it names may be deleted.
    pub async fn latest_manifest(
        &self,
        directory: Directory<'_>,
    ) -> Result<Option<Manifest>, StoreError> {
        let (prefix, mut missing) = (directory.of_kind(Kind::Manifest), None);
        while let Some(key) = self.last_key(&prefix, |key| ObjectKey::parse(key).is_some()).await? {
            let decode = |bytes| {
                let manifest: Manifest = unseal(&bytes)?;
                let is_in_place = manifest.directory().manifest(manifest.id) == key;
                is_in_place.then_some(manifest).ok_or_else(|| Damaged("it has another key".into()))
            };
            match self.get(&key, None, decode).await {
                // Its leader has replaced it since the listing.
                Err(error)
                    if error.kind == StoreErrorKind::NotFound && missing.as_ref() < Some(&key) =>
                {
                    missing = Some(key);
                }
                read => return read.map(Some),
            }
        }
        Ok(None)
    }

    async fn request<T, Attempt: Future<Output = Result<T, StoreError>>>(
        &self,
        operation: StoreOperation,
        key: &str,
        size: u64,
        attempt: impl Fn() -> Attempt,
    ) -> Result<T, StoreError> {
        let metrics = self.metrics.remote.of(operation);
        let limit =
            REQUEST_TIMEOUT + TIMEOUT_PER_MIB * u32::try_from(size >> 20).unwrap_or(u32::MAX);
        let mut pauses = RETRY_PAUSES.into_iter();
        loop {
            metrics.requests.increment();
            let timed_out = |_| {
                Err(StoreError::new(
                    StoreErrorKind::Unavailable,
                    format!("no response within {limit:?}"),
                ))
            };
            let mut error = match timeout(limit, attempt()).await.unwrap_or_else(timed_out) {
                Ok(value) => {
                    metrics.set_failure(None);
                    return Ok(value);
                }
                Err(error) => error,
            };
            metrics.errors.increment();
            let is_final = matches!(error.kind, StoreErrorKind::NotFound | StoreErrorKind::Denied);
            if let Some(pause) = pauses.next().filter(|_| !is_final) {
                sleep(pause).await;
                continue;
            }
            error.message = format!("failed to {} {key}: {}", operation.name(), error.message);
            // A missing or damaged object says nothing about the store.
            let is_about_object = operation == StoreOperation::Get && error.is_about_object();
            metrics.set_failure((!is_about_object).then(|| error.message.clone()));
            return Err(error);
        }
    }
}

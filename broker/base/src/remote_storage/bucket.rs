//! Requests to the object store, with timeouts, retries, concurrency limits and metrics. A retried write repeats the same bytes.

use std::{
    ops::Range,
    pin::pin,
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
    Progress, StoreError, StoreErrorKind, restore::Survey, unseal,
};
use tokio::time::{Instant, sleep, timeout};

use super::limits::AdaptiveSlots;
use crate::metrics::{Metrics, StoreOperation, count};

/// The time that a request may go without progress, and the further time for each MiB. A socket's buffer hides the
/// progress of an upload's last megabytes.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const TIMEOUT_PER_MIB: Duration = Duration::from_secs(4);

/// From this size on, a request that takes [`REQUEST_TIMEOUT`] shows that too many share the link.
const TRANSFER_BYTES_MIN: u64 = 256 << 10;

/// The pauses before the retries of a request.
const RETRY_PAUSES_MS: [u64; 5] = [100, 400, 1_000, 2_000, 4_000];

/// How often a request is retried.
#[derive(Clone, Copy, Debug)]
struct Retries {
    failed: usize,
    throttled: usize,
}

/// These bridge a dropped connection or a burst. A longer outage is left to the caller's backoff.
const BROKER_RETRIES: Retries = Retries { failed: 2, throttled: 3 };

/// A command has no backoff of its own, and would have to start again.
const COMMAND_RETRIES: Retries = Retries { failed: 5, throttled: 30 };

/// A broker's client of the object store.
#[derive(Debug)]
pub struct Bucket {
    store: Arc<dyn ObjectStore>,
    metrics: Arc<Metrics>,
    sequence: AtomicU64,
    retries: Retries,
    /// For each operation: its small requests, and its transfers.
    slots: [[AdaptiveSlots; 2]; StoreOperation::ALL.len()],
}

impl Bucket {
    pub fn new(store: Arc<dyn ObjectStore>, metrics: Arc<Metrics>) -> Self {
        Self {
            store,
            metrics,
            sequence: AtomicU64::new(0),
            retries: BROKER_RETRIES,
            slots: Default::default(),
        }
    }

    /// The client of a command.
    pub fn for_command(store: Arc<dyn ObjectStore>) -> Self {
        Self { retries: COMMAND_RETRIES, ..Self::new(store, Arc::default()) }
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
        let attempt = |store: Arc<dyn ObjectStore>| {
            attempts.fetch_add(1, Ordering::Relaxed);
            let pieces = pieces.clone();
            async move { store.put(key, pieces).await }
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
        let (range, decode) = (&range, &decode);
        let read = |store: Arc<dyn ObjectStore>| async move {
            let bytes = store.get(key, range.clone()).await?;
            self.metrics.remote.bytes_read.add(count(bytes.len()));
            Ok(decode(bytes)?)
        };
        self.request(StoreOperation::Get, key, size, read).await
    }

    /// One page of the keys below `prefix`.
    pub async fn list(&self, prefix: &str, after: Option<&str>) -> Result<Listing, StoreError> {
        self.request(StoreOperation::List, prefix, 0, |store| async move {
            store.list(prefix, after).await
        })
        .await
    }

    /// Deletes objects, in any order. After an error, any of them may be deleted.
    pub async fn delete(&self, keys: &[String]) -> Result<(), StoreError> {
        for keys in keys.chunks(DELETE_KEYS_MAX) {
            self.request(StoreOperation::Delete, &keys[0], 0, |store| async move {
                store.delete(keys).await
            })
            .await?;
        }
        Ok(())
    }

    /// Passes the keys below `prefix` to `visit`, in ascending order.
    pub async fn visit_keys(
        &self,
        prefix: &str,
        mut visit: impl FnMut(&str),
    ) -> Result<(), StoreError> {
        let mut after = None;
        loop {
            let Listing { mut keys, is_truncated, .. } =
                self.list(prefix, after.as_deref()).await?;
            keys.iter().for_each(|key| visit(key));
            after = keys.pop().filter(|_| is_truncated);
            if after.is_none() {
                return Ok(());
            }
        }
    }

    /// Runs a survey to its end.
    pub async fn survey(&self, mut survey: Survey) -> Result<Survey, StoreError> {
        while let Some((prefix, after)) = survey.next_listing() {
            let listing = self.list(prefix, after).await?;
            survey.add(&listing);
        }
        Ok(survey)
    }

    /// The last key below `prefix` that a broker has written.
    async fn last_key(&self, prefix: &str) -> Result<Option<String>, StoreError> {
        let mut last = None;
        self.visit_keys(prefix, |key| {
            if ObjectKey::parse(key).is_some() {
                last = Some(key.to_owned());
            }
        })
        .await?;
        Ok(last)
    }

    /// The highest manifest of a partition, if it has any. An older one never stands in for a damaged one: the
    /// objects that it names may be deleted.
    pub async fn latest_manifest(
        &self,
        directory: Directory<'_>,
    ) -> Result<Option<Manifest>, StoreError> {
        let (prefix, mut missing) = (directory.of_kind(Kind::Manifest), None);
        while let Some(key) = self.last_key(&prefix).await? {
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
        attempt: impl Fn(Arc<dyn ObjectStore>) -> Attempt,
    ) -> Result<T, StoreError> {
        let metrics = self.metrics.remote.of(operation);
        let is_transfer = size >= TRANSFER_BYTES_MIN;
        let slots = &self.slots[operation as usize][usize::from(is_transfer)];
        let mut limit =
            REQUEST_TIMEOUT + TIMEOUT_PER_MIB * u32::try_from(size >> 20).unwrap_or(u32::MAX);
        let mut retries = 0;
        loop {
            let _slot = slots.acquire().await;
            metrics.requests.increment();
            let (started_at, progress) = (Instant::now(), Progress::default());
            let store = self
                .store
                .reporting_to(&progress)
                .map_or_else(|| Arc::clone(&self.store), Arc::from);
            let result = while_progressing(attempt(store), &progress, limit).await;
            let is_slow = is_transfer && started_at.elapsed() >= REQUEST_TIMEOUT;
            if is_slow || result.as_ref().is_err_and(|it| it.kind == StoreErrorKind::Throttled) {
                slots.on_overload(started_at);
            } else if result.is_ok() {
                slots.on_success();
            }
            let mut error = match result {
                Ok(value) => {
                    metrics.set_failure(None);
                    return Ok(value);
                }
                Err(error) => error,
            };
            metrics.errors.increment();
            let retries_max = match error.kind {
                StoreErrorKind::Throttled => self.retries.throttled,
                StoreErrorKind::Unavailable => self.retries.failed,
                StoreErrorKind::Damaged => BROKER_RETRIES.failed,
                _ => 0,
            };
            if retries < retries_max {
                // The slot stays taken, so that the pause slows the other requests too.
                sleep(Duration::from_millis(
                    RETRY_PAUSES_MS[retries.min(RETRY_PAUSES_MS.len() - 1)],
                ))
                .await;
                retries += 1;
                limit = limit.saturating_mul(1 + u32::from(is_slow));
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

async fn while_progressing<T>(
    request: impl Future<Output = Result<T, StoreError>>,
    progress: &Progress,
    limit: Duration,
) -> Result<T, StoreError> {
    let mut request = pin!(request);
    loop {
        match timeout(limit, &mut request).await {
            Ok(result) => return result,
            Err(_) if progress.take() => {}
            Err(_) => {
                return Err(StoreError::new(
                    StoreErrorKind::Unavailable,
                    format!("no response or progress within {limit:?}"),
                ));
            }
        }
    }
}

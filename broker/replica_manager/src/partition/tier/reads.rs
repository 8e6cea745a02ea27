//! The requests that reach below a tiered partition's local log: Fetch, a search by timestamp, and the repair of
//! a local segment.

use std::{ops::Range, sync::Arc, time::Duration};

use base::{
    cluster::ClusterView,
    remote_storage::{LoadedBatches, RemoteLogReader},
    runtime::log::{debug, error},
};
use futures_util::{FutureExt as _, future::BoxFuture};
use protocol::{
    ErrorCode, Offset, Timestamp,
    api::read_replica::{BYTES_MAX, ReadReplicaResponse},
    records::Batches,
    sometimes,
};
use storage::{FirstBatch, TimestampOffset};
use tiering::{BatchLimits, Directory, StoreError};
use tokio::time::{Instant, timeout};

use crate::partition::{
    FetchIsolation, OffsetSpec, Partition, PartitionState, ReadSpec, Records, StoredBatches,
};

/// A read of the remote log that is located but not done yet.
#[derive(Debug)]
pub struct RemoteRead {
    reader: RemoteLogReader,
    limits: BatchLimits,
    local_start: Offset,
    is_filtered: bool,
}

/// The downloads that a read waits for. They go on if this is dropped.
pub struct PendingRead {
    /// Completes when the same read is worth another try.
    pub loaded: BoxFuture<'static, ()>,
    /// `remote.fetch.max.wait.ms`.
    pub wait_max: Duration,
}

impl RemoteRead {
    fn load(&self) -> BoxFuture<'static, Result<Option<LoadedBatches>, StoreError>> {
        let (reader, limits, until) = (self.reader.clone(), self.limits.clone(), self.local_start);
        Box::pin(async move { reader.load(&limits, until).await })
    }

    fn wait_max(&self) -> Duration {
        self.reader.storage.settings().fetch_wait_max
    }
}

/// The remote part of a search by timestamp.
#[derive(Debug)]
pub(crate) struct RemoteSearch {
    reader: RemoteLogReader,
    local_start: Offset,
}

impl PartitionState {
    /// A reader of [`replica::Replica::remote_part`].
    fn remote_part(&self, unloaded: ErrorCode) -> Result<Option<RemoteLogReader>, ErrorCode> {
        let parts =
            self.replica.remote_part(unloaded)?.cloned().zip(self.remote_storage().cloned());
        Ok(parts.map(|(manifest, storage)| RemoteLogReader { storage, manifest }))
    }

    /// Locates a consumer's read in the remote log. If it belongs to the local log, returns `None`, and moves the
    /// start of `offsets` past a gap between the tiers.
    pub(crate) fn locate_remote(
        &self,
        spec: &ReadSpec,
        offsets: &mut Range<Offset>,
        first_batch: FirstBatch,
    ) -> Result<Option<Box<RemoteRead>>, ErrorCode> {
        let local_start = self.log.log_start_offset();
        if offsets.start >= local_start {
            return Ok(None);
        }
        let Some(reader) = self.remote_part(ErrorCode::ReplicaNotAvailable)? else {
            return Ok(None);
        };
        if offsets.start >= reader.manifest.batches_end {
            offsets.start = local_start;
            return Ok(None);
        }
        Ok(Some(Box::new(RemoteRead {
            reader,
            limits: BatchLimits {
                offsets: offsets.clone(),
                bytes_max: spec.bytes_max,
                first_batch,
            },
            local_start,
            is_filtered: spec.isolation == FetchIsolation::ReadCommitted,
        })))
    }

    /// Prepares the search of the records below the local log. The debugging replica searches a follower's
    /// local log only.
    pub(crate) fn remote_search(&self) -> Result<Option<RemoteSearch>, ErrorCode> {
        if self.replica.leader().is_err() {
            return Ok(None);
        }
        let local_start = self.log.log_start_offset();
        if local_start < self.replica.log_start_offset() {
            // The local log still has deleted records, which its search would find.
            return Err(ErrorCode::OffsetNotAvailable);
        }
        Ok(self
            .remote_part(ErrorCode::OffsetNotAvailable)?
            .map(|reader| RemoteSearch { reader, local_start }))
    }
}

impl Partition {
    /// Reads from the cache. Otherwise it starts the downloads, so that the other partitions of a fetch need not
    /// wait for the store.
    pub fn try_read_remote(
        &self,
        read: &RemoteRead,
    ) -> Result<Result<Records, PendingRead>, ErrorCode> {
        let mut load = read.load();
        match (&mut load).now_or_never() {
            Some(loaded) => self.finish_remote_read(read, loaded).map(Ok),
            None => {
                Ok(Err(PendingRead { loaded: Box::pin(load.map(drop)), wait_max: read.wait_max() }))
            }
        }
    }

    /// Reads, or returns no records after `remote.fetch.max.wait.ms`.
    pub(crate) async fn read_remote(&self, read: &RemoteRead) -> Result<Records, ErrorCode> {
        match timeout(read.wait_max(), read.load()).await {
            Ok(loaded) => self.finish_remote_read(read, loaded),
            Err(_elapsed) => Ok(Records::default()),
        }
    }

    fn finish_remote_read(
        &self,
        read: &RemoteRead,
        loaded: Result<Option<LoadedBatches>, StoreError>,
    ) -> Result<Records, ErrorCode> {
        let chunk = loaded.map_err(|error| self.handle_remote_error(&read.reader, &error))?;
        if let Some(chunk) = &chunk
            && let Some(bytes) = RemoteLogReader::too_large_first_batch(chunk, &read.limits)
        {
            return Ok(Records { batches: StoredBatches::TooLarge(bytes), aborted: Vec::new() });
        }

        let (batches, mut aborted) =
            chunk.map(|chunk| read.reader.select(chunk, &read.limits)).unwrap_or_default();
        sometimes!("a consumer reads from the bucket", !batches.is_empty());
        if !read.is_filtered {
            aborted.clear();
        }
        Ok(Records { batches: StoredBatches::Buffer(batches), aborted })
    }

    /// Combines the result of a local search by timestamp with the remote records, which precede it.
    ///
    /// Errors: KAFKA_STORAGE_ERROR, REQUEST_TIMED_OUT.
    pub(crate) async fn search_remote(
        &self,
        RemoteSearch { reader, local_start }: &RemoteSearch,
        spec: OffsetSpec,
        local: Option<TimestampOffset>,
        received_at: Instant,
        requested_timeout: Option<Duration>,
    ) -> Result<Option<TimestampOffset>, ErrorCode> {
        let search = async {
            let timestamp = match spec {
                OffsetSpec::Time(timestamp) => timestamp,
                _ => {
                    // Among equal timestamps the first record wins.
                    let floor = Timestamp(local.map_or(-1, |found| found.timestamp.0 - 1));
                    match reader.max_timestamp(floor, *local_start).await? {
                        max if max > floor => max,
                        _ => return Ok(None),
                    }
                }
            };
            reader.first_at_or_after(timestamp, *local_start).await
        };
        let limit =
            requested_timeout.unwrap_or_else(|| reader.storage.settings().list_offsets_timeout);
        let left = limit.saturating_sub(received_at.elapsed());
        let found = timeout(left, search).await.map_err(|_| ErrorCode::RequestTimedOut)?;
        Ok(found.map_err(|error| self.handle_remote_error(reader, &error))?.or(local))
    }

    /// Reports a failed read. Its error code is retriable, and never OFFSET_OUT_OF_RANGE, after which a consumer
    /// would skip the records.
    fn handle_remote_error(&self, reader: &RemoteLogReader, failure: &StoreError) -> ErrorCode {
        let mut state = self.state();
        let now = state.age();
        let tier = state.replica.tier_mut().filter(|_| failure.is_about_object());
        let is_new = tier.and_then(|it| it.read_failed(&reader.manifest, &failure.message, now));
        self.metrics.remote.unreadable_objects.add(is_new.is_some().into());
        if is_new == Some(true) {
            error!(partition = %self.name, error = %failure, "an object of the remote log is unreadable");
        } else {
            debug!(partition = %self.name, error = %failure, "remote read failed");
        }
        ErrorCode::KafkaStorageError
    }

    /// Whether the topic is tiered.
    pub fn is_tiered(&self) -> bool {
        self.state().replica.tier().is_some()
    }

    /// The remote log, by the leader's manifest or else the bucket's highest. It is empty without one.
    pub(super) async fn remote_log_reader(
        &self,
        cluster: &ClusterView,
    ) -> Result<RemoteLogReader, String> {
        let (storage, prefix, loaded) = {
            let state = self.state();
            let (Some(tier), Some(storage)) = (state.replica.tier(), state.remote_storage()) else {
                return Err("the replica has no object store".to_owned());
            };
            (Arc::clone(storage), tier.log().prefix(&cluster.cluster_id), tier.manifest().cloned())
        };

        let directory = Directory { prefix: &prefix, partition: self.name.partition };
        let manifest = match loaded {
            Some(manifest) => manifest,
            None => storage
                .in_store(cluster.store_identity(), storage.bucket.latest_manifest(directory))
                .await
                .map_err(|error| error.to_string())?
                .map(Arc::new)
                .unwrap_or_default(),
        };
        Ok(RemoteLogReader { storage, manifest })
    }

    /// Reads the first batches of a range for this replica's repair, as another replica would. `None` if the
    /// store may respond later.
    pub(crate) async fn read_bucket_for_repair(
        &self,
        cluster: &ClusterView,
        offsets: Range<Offset>,
    ) -> Option<ReadReplicaResponse> {
        let reader = self.remote_log_reader(cluster).await.ok()?;
        let manifest = &reader.manifest;
        let (start, end) = (offsets.start.max(manifest.start_offset), manifest.end_offset);
        let next_epoch = manifest.epoch_for_offset(offsets.end).filter(|_| offsets.end < end);
        let mut response = ReadReplicaResponse {
            next_offset: offsets.start,
            readable_from: if start < end { start } else { Offset(-1) },
            next_epoch: next_epoch.unwrap_or_default(),
            ..ReadReplicaResponse::default()
        };
        if response.readable_from != offsets.start || offsets.is_empty() {
            return Some(response);
        }
        let offsets = offsets.start..offsets.end.min(end);
        let limits = BatchLimits { offsets, bytes_max: BYTES_MAX, first_batch: FirstBatch::Whole };
        let loaded = reader.load(&limits, limits.offsets.end).await.ok()?;
        response.records = loaded.map(|it| reader.select(it, &limits).0).unwrap_or_default();
        let last = Batches::new(&response.records).map_while(Result::ok).last();
        response.next_offset = last.map_or(limits.offsets.end, |(header, _)| header.next_offset());
        Some(response)
    }
}

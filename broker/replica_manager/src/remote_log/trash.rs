//! The trash in the bucket, as the operator sees it. A partition's leader lists the ranges of its manifest
//! beside its local entries. For a restore, it downloads a range into a local entry with the same id.

use std::{path::PathBuf, sync::Arc, time::Duration};

use base::{
    remote_storage::RemoteLogReader,
    runtime::{
        blocking,
        log::{info, warn},
    },
};
use storage::{
    FirstBatch, LogExtent,
    trash::{Certainty, EntryDownload, TrashEntry, TrashReason},
};
use tiering::{BatchLimits, Manifest, TrashedRange};
use tokio::time::{Instant, sleep};

use super::RemoteLogManager;
use crate::{ReplicaManager, log_dirs::PurgeError, partition::Partition};

/// The size of one read of a download.
const READ_BYTES_MAX: usize = 4 << 20;

/// The most concurrent downloads. Each writes at the store's full speed.
const DOWNLOADS_MAX: usize = 1;

/// How long a purge waits for the manifest without its range, and how often it looks.
const PURGE_TIMEOUT: Duration = Duration::from_secs(10);
const PURGE_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A range in the trash of a remote log that this broker leads.
#[derive(Clone, Debug)]
pub struct BucketEntry {
    /// Its path is the prefix of the partition's objects.
    pub entry: TrashEntry,
    pub partition: Arc<Partition>,
    manifest: Arc<Manifest>,
}

impl BucketEntry {
    fn new(partition: &Arc<Partition>, manifest: &Arc<Manifest>, range: &TrashedRange) -> Self {
        let (topic_id, index) = partition.key();
        let entry = TrashEntry {
            id: range.id,
            path: PathBuf::from(format!("{}/{index}", manifest.prefix)),
            partition: partition.name().clone(),
            topic_id,
            reason: TrashReason::RetentionLowered,
            time: Some(range.trashed_at),
            opened_at: Some(range.opened_at),
            bytes: range.size,
            extent: Some(LogExtent {
                log_start_offset: range.start_offset,
                log_end_offset: range.end_offset,
                high_watermark: range.end_offset,
                ..LogExtent::default()
            }),
            open_transactions: Vec::new(),
            certainty: Certainty::Unverified,
        };
        Self { entry, partition: Arc::clone(partition), manifest: Arc::clone(manifest) }
    }

    /// Returns once a confirmed manifest lacks the range. A sweep then deletes its objects.
    pub(crate) async fn purge(&self) -> Result<(), PurgeError> {
        let (id, deadline) = (self.entry.id, Instant::now() + PURGE_TIMEOUT);
        self.partition.request_purge(id);

        while Instant::now() < deadline {
            let Some(manifest) = self.partition.manifest() else { break };
            if manifest.trash.iter().all(|range| range.id != id) {
                return Ok(());
            }
            sleep(PURGE_POLL_INTERVAL).await;
        }
        Err(PurgeError::Bucket)
    }
}

impl ReplicaManager {
    /// The entries that the leaders on this broker have in the bucket.
    pub fn trash_in_bucket(&self) -> Vec<BucketEntry> {
        if self.remote_logs.is_none() {
            return Vec::new();
        }

        let mut entries = Vec::new();
        for partition in self.partitions.all() {
            let Some(manifest) = partition.manifest() else { continue };
            let ranges = manifest.trash.iter();
            entries.extend(ranges.map(|range| BucketEntry::new(&partition, &manifest, range)));
        }
        entries
    }

    /// Starts to copy an entry into the trash of its partition's log directory, unless that is under way.
    pub fn download_trash_entry(&self, source: BucketEntry) {
        let Some(manager) = self.remote_logs.clone() else { return };
        tokio::spawn(async move {
            let TrashEntry { id, partition, .. } = &source.entry;
            if let Err(error) = Box::pin(manager.download(&source)).await {
                warn!(%partition, entry = %id, error, "failed to download an entry of the trash");
            }
        });
    }
}

impl RemoteLogManager {
    async fn download(&self, source: &BucketEntry) -> Result<(), String> {
        let (log_dir, entry) = (Arc::clone(source.partition.log_dir()), source.entry.clone());
        let begun = on_pool(move || log_dir.begin_trash_download(entry)).await;
        let Some(download) = begun.map_err(|error| error.to_string())? else { return Ok(()) };

        let _slot = self.trash_downloads.acquire(DOWNLOADS_MAX).await;
        let (download, copied) = self.copy_range(source, download).await;
        if self.supervisor.until.is_requested() {
            // The next start removes the files.
            return Ok(());
        }

        let (is_complete, now) = (copied.is_ok(), self.cluster.clock.stamp_time());
        let end = move || if is_complete { download.finish(now) } else { download.abort() };
        let ended = on_pool(end).await;
        copied?;
        ended.map_err(|error| error.to_string())?;

        let TrashEntry { id, partition, bytes, .. } = &source.entry;
        info!(%partition, entry = %id, bytes, "downloaded an entry of the trash");
        Ok(())
    }

    async fn copy_range(
        &self,
        BucketEntry { entry, partition, manifest }: &BucketEntry,
        mut download: EntryDownload,
    ) -> (EntryDownload, Result<(), String>) {
        let range = manifest.trash.iter().find(|range| range.id == entry.id);
        let range = range.expect("the entry comes from this manifest");
        let manifest = Arc::new(manifest.of_trashed(range));
        let reader = RemoteLogReader { storage: Arc::clone(&self.storage), manifest };

        let (mut offset, mut left) = (range.start_offset, range.size);
        while offset < range.end_offset && !self.supervisor.until.is_requested() {
            if !partition.log_dir().has_space_for(left) {
                let path = partition.log_dir().path().display();
                let problem = format!(
                    "{path} lacks the space for {left} more bytes; grow its volume, or move the \
                     partition's leader to a larger one"
                );
                return (download, Err(problem));
            }

            let limits = BatchLimits {
                offsets: offset..range.end_offset,
                bytes_max: READ_BYTES_MAX,
                first_batch: FirstBatch::Whole,
            };
            let batches = match reader.load(&limits, range.end_offset).await {
                Ok(Some(loaded)) => reader.select(loaded, &limits).0,
                Ok(None) => break,
                Err(error) => return (download, Err(error.message)),
            };
            if batches.is_empty() {
                break;
            }

            partition.log_dir().consume_space(batches.len());
            left = left.saturating_sub(batches.len() as u64);
            let appended;
            (appended, download) = on_pool(move || (download.append(&batches), download)).await;
            match appended {
                Ok(end) => offset = end,
                Err(error) => return (download, Err(error.to_string())),
            }
        }
        (download, Ok(()))
    }
}

async fn on_pool<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    blocking::spawn(work).await.expect("writing an entry of the trash does not panic")
}

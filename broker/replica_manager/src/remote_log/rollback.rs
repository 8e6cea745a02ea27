//! A leader whose disks may have been rolled back: the comparison of its log with the bucket, and the other history
//! that a fork leaves there. [`tiering::Reconciliation`] has the rules.

use std::sync::{Arc, atomic::Ordering};

use base::{remote_storage::RemoteLogReader, runtime::log::error};
use protocol::{Offset, bug, sometimes};
use storage::FirstBatch;
use tiering::{
    BatchDigest, BatchLimits, Histories, LocalLog, Manifest, Overlap, Probe, Standing,
    StoreErrorKind, seal,
};

use super::{Context, Failure, loading::not_continued};

impl Context {
    /// Whether `metadata.version` has the records and the fields of manifests that settle a rollback.
    pub(super) fn handles_rollbacks(&self) -> bool {
        self.manager.cluster.metadata.image().life().is_some()
    }

    /// Compares the last batch that the log and the remote log both have.
    pub(super) async fn overlap(
        &self,
        manifest: &Manifest,
        log: &LocalLog,
        standing: Standing,
    ) -> Result<Overlap, Failure> {
        if bug!(RolledBackLogYieldsToBucket) {
            return Ok(Overlap::Same);
        }
        if self.has_other_records.load(Ordering::Relaxed) {
            return Ok(Overlap::Differs);
        }

        let (offset, remote) = match manifest.probe(log, standing) {
            Probe::Known(overlap) => return Ok(overlap),
            Probe::Local(remote) => (remote.last_offset, Some(remote)),
            Probe::Both(offset) => (offset, self.remote_digest(manifest, offset).await?),
        };
        let local = self.partition.batch_digest(&self.term, offset).await?;
        Ok(Overlap::of(local, remote))
    }

    /// `None` if the batch's object is missing or damaged.
    async fn remote_digest(
        &self,
        manifest: &Manifest,
        offset: Offset,
    ) -> Result<Option<BatchDigest>, Failure> {
        let reader = self.reader_of(manifest);
        let offsets = offset..manifest.end_offset;
        let limits = BatchLimits { offsets, bytes_max: 1, first_batch: FirstBatch::Whole };
        let loaded = match reader.load(&limits, offset.plus(1)).await {
            Err(error) if error.is_about_object() => None,
            loaded => loaded?,
        };

        let batch = loaded.map(|loaded| reader.select(loaded, &limits).0).unwrap_or_default();
        let mut digests = BatchDigest::of_each(&batch);
        Ok(digests.next())
    }

    /// Stores the bucket's history as another cluster's. Returns the manifest that the log continues.
    pub(super) async fn fork(
        &self,
        manifest: &Manifest,
        log: &LocalLog,
    ) -> Result<Manifest, Failure> {
        let reader = self.reader_of(manifest);
        let last_page = match manifest.page_before(log.offsets.start) {
            Some(entry) => Some(reader.page(entry).await?),
            None => None,
        };
        let histories = manifest.fork(&log.offsets, last_page.as_deref());
        let Histories { own, other } = histories.ok_or_else(|| not_continued(manifest, log))?;
        let Some(other) = other else { return Ok(own) };

        let key = other.directory().manifest(other.id);
        self.in_store(self.put(&key, vec![seal(&other)])).await?;
        sometimes!("a leader keeps another history of its remote log");
        error!(
            partition = %self.partition.name(), from = %other.start_offset, to = %other.end_offset, manifest = key,
            "the bucket has other records than the local log; serving the local ones and keeping both"
        );
        Ok(own)
    }

    /// Whether the operator has deleted the manifest of another history.
    pub(super) async fn is_discarded(&self, manifest_key: &str) -> Result<bool, Failure> {
        let is_missing = async {
            match self.storage().bucket.get(manifest_key, None, |_| Ok(())).await {
                Ok(()) => Ok(false),
                Err(error) if error.kind == StoreErrorKind::NotFound => Ok(true),
                Err(error) => Err(Failure::from(error)),
            }
        };
        self.in_store(is_missing).await
    }

    fn reader_of(&self, manifest: &Manifest) -> RemoteLogReader {
        RemoteLogReader {
            storage: Arc::clone(self.storage()),
            manifest: Arc::new(manifest.clone()),
        }
    }
}

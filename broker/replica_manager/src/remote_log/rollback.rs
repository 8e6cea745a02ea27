//! A leader whose disks may have been rolled back: the comparison of its log with the bucket, and the other history
//! that a fork leaves there. [`tiering::Reconciliation`] has the rules.

use std::sync::Arc;

use base::{
    remote_storage::RemoteLogReader,
    runtime::log::{error, warn},
};
use metadata::HistoryPosition;
use protocol::{LeaderEpoch, Offset, bug, sometimes};
use storage::FirstBatch;
use tiering::{
    BatchDigest, BatchLimits, Histories, LocalLog, Manifest, Overlap, Probe, Standing,
    StoreErrorKind, seal,
};

use super::{Context, Failure, description::described_retention, loading::not_continued};

impl Context {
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

        let (offset, remote) = match manifest.probe(log, standing) {
            Probe::Nothing => return Ok(Overlap::Same),
            Probe::Local(remote) => (remote.last_offset, Some(remote)),
            Probe::Both(offset) => (offset, self.remote_digest(manifest, offset).await?),
            Probe::Expired(offset) => (offset, None),
        };
        let local = self.partition.batch_header(&self.term, offset).await?;
        let overlap = manifest.overlap(log, standing, local.as_ref(), remote);

        let has_new_records = overlap == Overlap::Unknown
            && manifest.is_behind_with_new_records(log, self.uncompared_from(manifest));
        Ok(if has_new_records { Overlap::Differs } else { overlap })
    }

    /// The first leader epoch whose records may have been taken without knowledge of `manifest`.
    fn uncompared_from(&self, manifest: &Manifest) -> Option<LeaderEpoch> {
        if !self.is_own(manifest) {
            return None;
        }

        // Metadata from before the topic's tiering knows no manifest, so none of its leaders has compared.
        let is_before_tiering = self.recorded_start().is_none() && !self.term.log.is_since_creation;
        if is_before_tiering { Some(LeaderEpoch(0)) } else { self.recorded_uncompared_from() }
    }

    /// Whether this life has written the manifest, for this remote log.
    fn is_own(&self, manifest: &Manifest) -> bool {
        manifest.life == self.manager.cluster.metadata.image().life_id()
            && manifest.stored_in() == Some(manifest.directory())
    }

    /// Records the metadata by which a manifest is written, for [`Self::has_lost_metadata_of`].
    pub(super) fn stamp_metadata_position(&self, manifest: &mut Manifest) {
        let cache = &self.manager.cluster.metadata;
        let index = cache.index();
        let position = cache.image().position(index);

        manifest.metadata_index = position.index;
        manifest.history_epoch = position.epoch;
        manifest.history_length = position.length;
    }

    /// Whether the metadata was rolled back to before the manifest. That shows also where the records and the leader
    /// epochs agree, since a change of the topic's configs writes a manifest.
    pub(super) async fn has_lost_metadata_of(&self, manifest: &Manifest) -> Result<bool, Failure> {
        let cache = &self.manager.cluster.metadata;
        let position = HistoryPosition {
            index: manifest.metadata_index,
            epoch: manifest.history_epoch,
            length: manifest.history_length,
        };
        let is_included = || cache.image().includes(cache.index(), &position);
        if !self.is_own(manifest) || is_included() {
            return Ok(false);
        }

        // This broker may only be late in applying it.
        self.manager.catch_up_with_controller().await?;
        Ok(!is_included())
    }

    /// Fails until the topic's retention is at least the manifest's. Rolled-back metadata may have a shorter one,
    /// which would delete the bucket's records at once.
    pub(super) async fn keep_retention_of(&self, manifest: &Manifest) -> Result<(), Failure> {
        // After a restore or a disaster recovery, the operator chooses the retention.
        if !self.is_own(manifest) {
            return Ok(());
        }

        let (stored, current) = (described_retention(&manifest.topic), self.partition.retention());
        let ms = raised_limit(stored.ms, current.ms);
        let bytes = raised_limit(stored.bytes, current.bytes);
        if ms == 0 && bytes == 0 {
            return Ok(());
        }

        self.raise_retention(ms, bytes).await?;
        warn!(
            partition = %self.partition.name(), ?stored, ?current,
            "the bucket has a longer retention than the topic, as after a rollback of the disks; raising the topic's"
        );

        // The partition may not have its new config yet.
        Err(Failure::TRANSIENT)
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

/// The config value of the `stored` limit if that retains more than the `current` one, or else 0. `None` is unlimited.
fn raised_limit<T: Copy + Ord + TryInto<i64>>(stored: Option<T>, current: Option<T>) -> i64 {
    match (stored, current) {
        (None, Some(_)) => -1,
        (Some(stored), Some(current)) if stored > current => stored.try_into().unwrap_or(-1),
        _ => 0,
    }
}

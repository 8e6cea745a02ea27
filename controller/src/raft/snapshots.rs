//! Snapshot storage and encoding. A snapshot is the image at one log entry, encoded as records.

use std::sync::Arc;

use bytes::Bytes;
use metadata::{
    ClusterImage, MetadataRecord, MetadataVersion, RecordBatch, record::FeatureLevelRecord,
};
use protocol::{Stored, sync::Mutex};
use store::{Batch, Durability, Store};

use super::{
    stored::{SnapshotImage, StoredSnapshot},
    type_config::{Snapshot, SnapshotMeta},
};
use crate::{Error, blocking, keys, published::AppliedImage};

/// Stores the latest snapshot.
#[derive(Debug)]
pub(crate) struct Snapshots {
    store: Arc<dyn Store>,
    /// Held from reading the current snapshot until it is replaced.
    saving: Mutex<()>,
}

impl Snapshots {
    pub(crate) fn new(store: Arc<dyn Store>) -> Self {
        Self { store, saving: Mutex::default() }
    }

    /// Loads the current snapshot, if there is one.
    ///
    /// # Errors
    /// A store error, or a snapshot that cannot be decoded.
    pub(crate) fn load(&self) -> Result<Option<Snapshot>, Error> {
        let Some(bytes) = self.store.get(keys::SNAPSHOT)? else { return Ok(None) };
        let stored = StoredSnapshot::from_bytes(Bytes::from(bytes));
        let snapshot = stored.and_then(|stored| {
            let meta = stored.description.try_into()?;
            Ok(Snapshot { meta, snapshot: stored.image })
        });
        snapshot.map(Some).map_err(|source| Error::Value { what: "snapshot", source })
    }

    /// Stores this snapshot, unless the current one is newer. A local snapshot can finish after a
    /// newer one from the leader was installed and its entries were purged.
    ///
    /// The write is synced, because a snapshot from the leader is acknowledged.
    ///
    /// # Errors
    /// A store error, or a current snapshot that cannot be decoded.
    pub(crate) async fn save(
        self: &Arc<Self>,
        meta: SnapshotMeta,
        image: Bytes,
    ) -> Result<(), Error> {
        let this = Arc::clone(self);
        blocking::run(move || this.save_if_later(&meta, image)).await
    }

    fn save_if_later(&self, meta: &SnapshotMeta, image: Bytes) -> Result<(), Error> {
        let _saving = self.saving.lock();
        if self.load()?.is_some_and(|current| current.meta.last_log_id > meta.last_log_id) {
            return Ok(());
        }
        let stored = StoredSnapshot { description: meta.into(), image };
        let mut batch = Batch::new();
        batch.put(keys::SNAPSHOT, stored.to_bytes());
        Ok(self.store.write(batch, Durability::Synced)?)
    }
}

/// Encodes an image. Its log position is stored separately, in the snapshot's description.
pub(crate) fn encode(applied: &AppliedImage, meta: &SnapshotMeta) -> Bytes {
    let records = applied.image.to_records();
    let batch = RecordBatch::pack(&records, applied.image.metadata_version());
    let mut initial_voters = applied.initial_voters.to_vec();
    if meta.last_membership.voter_ids().eq(initial_voters.iter().copied()) {
        initial_voters.clear();
    }
    SnapshotImage { changed: applied.changed, batch: batch.to_bytes(), initial_voters }.to_bytes()
}

/// Decodes the image of a snapshot.
///
/// # Errors
/// The snapshot is malformed, or has a record or a `metadata.version` that this build does not
/// support.
pub(crate) fn decode(snapshot: Snapshot) -> Result<AppliedImage, Error> {
    let read = SnapshotImage::from_bytes(snapshot.snapshot).and_then(|stored| {
        let records = RecordBatch::from_bytes(stored.batch)?.unpack()?;
        Ok((stored.changed, records, stored.initial_voters))
    });
    let (changed, records, mut initial_voters) =
        read.map_err(|source| Error::Value { what: "snapshot", source })?;
    records.iter().try_for_each(check_level)?;
    let mut image = ClusterImage::default();
    records.iter().for_each(|record| image.replay(record));
    let last = snapshot.meta.last_log_id.map(Into::into);
    if initial_voters.is_empty() {
        initial_voters.extend(snapshot.meta.last_membership.voter_ids());
    }
    Ok(AppliedImage {
        last,
        changed,
        image: Arc::new(image),
        initial_voters: initial_voters.into(),
    })
}

/// Checks that a record does not finalise a `metadata.version` that this build does not support.
///
/// # Errors
/// [`Error::Level`].
pub(crate) fn check_level(record: &MetadataRecord) -> Result<(), Error> {
    match record {
        MetadataRecord::FeatureLevel(FeatureLevelRecord { name, level, .. })
            if name == MetadataVersion::FEATURE
                && MetadataVersion::from_level(*level).is_none() =>
        {
            Err(Error::Level { level: *level })
        }
        _ => Ok(()),
    }
}

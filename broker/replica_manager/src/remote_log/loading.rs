//! The start of a leader epoch: loading the manifest, and making sure that the local log continues it.

use std::sync::Arc;

use base::remote_storage::RemoteLogReader;
use protocol::{Offset, ProducerStateEntry, bug};
use tiering::{Directory, Kind, Lineage, Manifest, ObjectKey};

use super::{Context, Failure, MANIFEST_REQUESTS_MAX};

const REMEDY: &str = "check ottla.remote.storage.url and restore the bucket, or give up the remote log with \
    remote.storage.enable=false and remote.log.delete.on.disable=true";

/// The remote log as a new leader finds it.
#[derive(Debug)]
pub(super) struct Loaded {
    pub(super) manifest: Arc<Manifest>,
    /// The transactions that the bucket has the outcome of, and the local log no marker for, each with whether
    /// it was committed.
    pub(super) lost_markers: Vec<(ProducerStateEntry, bool)>,
}

impl Context {
    pub(super) async fn load(&self) -> Result<Loaded, Failure> {
        let Self { partition, term, .. } = self;
        let mut manifest = self.find_manifest().await?;
        let (mut log, is_held) = partition.local_log(term, manifest.end_offset)?;
        if let Some(start) = manifest.start_for_leader(&log).filter(|_| is_held) {
            partition
                .restart_as_leader(term, self.storage(), start)
                .await
                .map_err(Failure::Problem)?;
            (log, _) = partition.local_log(term, manifest.end_offset)?;
        }
        match manifest.lineage(&log) {
            Lineage::Continues => {}
            Lineage::Diverges if bug!(UncleanLeaderIgnoresManifest) => {}
            Lineage::StartsAfterExpiry => manifest.advance_start(log.offsets.start, None),
            Lineage::Diverges | Lineage::LeavesGap => {
                let (start, end, tiered) =
                    (log.offsets.start, log.offsets.end, manifest.end_offset);
                return Err(Failure::Problem(format!(
                    "the local log, with offsets {start} to {end}, does not continue the remote log, which \
                     ends at {tiered}; {REMEDY}"
                )));
            }
        }
        let reader =
            RemoteLogReader { storage: Arc::clone(self.storage()), manifest: Arc::new(manifest) };
        let (mut lost_markers, end) = (Vec::new(), reader.manifest.end_offset);
        if let Some(last) = reader.manifest.segments.last() {
            for producer in partition.transactions_open_below(end) {
                let committed = reader.index(last).await?.is_committed(producer.producer_id, end);
                lost_markers.push((producer, committed));
            }
        }
        Ok(Loaded { manifest: reader.manifest, lost_markers })
    }

    /// The highest manifest, that of a restore's source, or a new one.
    async fn find_manifest(&self) -> Result<Manifest, Failure> {
        let (log, bucket) = (&self.term.log, &self.storage().bucket);
        let prefix = log.prefix(&self.manager.cluster.cluster_id);
        let directory = Directory { prefix: &prefix, partition: self.partition.name().partition };
        let _slot = self.manager.manifest_requests.acquire(MANIFEST_REQUESTS_MAX.get()).await;
        let writer = self.writer()?;
        if let Some(manifest) = bucket.latest_manifest(directory).await? {
            return match manifest.id.writer() <= writer {
                true => Ok(manifest),
                false => Err(self.superseded(&manifest)),
            };
        }
        let (local, _) = self.partition.local_log(&self.term, Offset(0))?;
        let has_deleted = log.is_since_creation && local.offsets.start > Offset(0);
        self.check_is_new(directory, has_deleted && log.source.is_none()).await?;
        if let Some(prefix) = &log.source {
            let source = Directory { prefix, ..directory };
            match bucket.latest_manifest(source).await? {
                Some(manifest) if manifest.id.leader_epoch >= writer.0 => {
                    return Err(self.superseded(&manifest));
                }
                Some(manifest) => return Ok(manifest.inherited_by(directory.prefix, &log.owned)),
                None => self.check_is_new(source, has_deleted).await?,
            }
        }
        Ok(Manifest::new(directory, local.offsets))
    }

    /// Checks that a directory without a manifest never had one, which precedes every copy and every local deletion.
    /// A new manifest would turn the copies into orphans.
    async fn check_is_new(
        &self,
        directory: Directory<'_>,
        has_deleted: bool,
    ) -> Result<(), Failure> {
        let listing = self.storage().bucket.list(&directory.of_kind(Kind::Data), None).await?;
        if has_deleted || listing.keys.iter().any(|key| ObjectKey::parse(key).is_some()) {
            let prefix = directory.of_kind(Kind::Manifest);
            return Err(Failure::Problem(format!(
                "the bucket has no manifest under {prefix}; {REMEDY}"
            )));
        }
        Ok(())
    }

    fn superseded(&self, manifest: &Manifest) -> Failure {
        let (key, own) = (manifest.directory().manifest(manifest.id), self.term.leader_epoch);
        Failure::Problem(format!(
            "{key} was written after leader epoch {own}: this broker is no longer the leader, or another \
             cluster writes to that prefix"
        ))
    }
}

//! Replaces a coordinator's upload in the object store.
//!
//! An upload that this leader has not written is never deleted unread. [`Uploaded::review`] hands it to the caller,
//! which releases it once the next upload has its content, or else keeps it.

use std::collections::BTreeSet;

use base::remote_storage::RemoteStorage;
use bytes::Bytes;
use metadata::HistoryPosition;
use protocol::{
    LeaderEpoch, Offset, Uuid,
    api::report_manifests::{ManifestReport, ReportManifestsRequest},
    bug,
    records::BatchHeader,
};
use replica_manager::partition::FetchIsolation;
use tiering::{
    Ancestry, Descent, ObjectId, StoreError, StoreErrorKind, Upload, UploadDirectory, UploadKind,
    unseal,
};
use tokio::time::Instant;
use tracing::warn;

use crate::api::Broker;

/// The most uploads that one review reads. There is one, unless deletions have failed.
const READS_MAX: usize = 8;

/// A directory, and the leadership in which this broker writes to it.
pub(super) struct Destination<'a> {
    pub(super) broker: &'a Broker,
    pub(super) remote: &'a RemoteStorage,
    pub(super) directory: UploadDirectory,
    pub(super) leader_epoch: LeaderEpoch,
}

/// The upload of an earlier leader, or of a history that was rolled back.
pub(super) struct Predecessor<T> {
    pub(super) id: ObjectId,
    pub(super) upload: T,
    pub(super) ancestry: Ancestry,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("this broker could not confirm that it still leads")]
    NotLeader,
}

/// The state of one shard's objects, during one leadership.
#[derive(Debug, Default)]
pub(super) struct Uploaded {
    /// The store id and the life that the other fields refer to.
    owner: Option<(Option<Uuid>, Uuid)>,
    /// The digest of the latest upload. `None` at the start, and after a failed write.
    digest: Option<u64>,
    /// The first and the last id that this leader has taken.
    own: Option<(ObjectId, ObjectId)>,
    /// Added to the sequence of each id.
    sequence_offset: u64,
    /// Whether each upload of the last listing was read.
    is_reviewed: bool,
    /// The uploads that the caller has yet to release or keep. Nothing is written until it has.
    undecided: BTreeSet<ObjectId>,
    /// The uploads that the next one replaces.
    released: BTreeSet<ObjectId>,
    /// The uploads that this leader's state contradicts. Its uploads name them, so that later leaders keep them too.
    kept: BTreeSet<ObjectId>,
    /// The uploads that are damaged, or belong to another life.
    foreign: BTreeSet<ObjectId>,
    /// Whether obsolete objects may exist.
    is_sweep_due: bool,
    /// The time by which a failed write, or one of an earlier coordinator, has landed if it ever does.
    late_sweep_at: Option<Instant>,
}

impl Uploaded {
    /// The uploads that have appeared since the last review, oldest first. Call it before each [`Self::update`]. It
    /// makes requests only at the start, and after a sweep has met an unknown upload.
    pub(super) async fn review<T: Upload>(
        &mut self,
        to: &Destination<'_>,
    ) -> Result<Vec<Predecessor<T>>, Failure> {
        self.follow_owner(to.broker);
        if self.is_reviewed && self.undecided.is_empty() {
            return Ok(Vec::new());
        }

        let store = to.broker.cluster.store_identity();
        let mut unread = to.remote.in_store(store, to.list()).await?;
        unread.retain(|id| !self.is_known(*id));
        if bug!(UploadReplacesUnread) {
            self.released.extend(unread.drain(..));
        }
        let is_complete = unread.len() <= READS_MAX;
        unread.truncate(READS_MAX);

        // A later leader's upload looks like one from a history that was rolled back.
        if unread.last().is_some_and(|id| id.leader_epoch >= to.leader_epoch) {
            to.broker.read_barrier.wait(Instant::now()).await.map_err(|_| Failure::NotLeader)?;
        }

        let mut found = Vec::new();
        for id in unread {
            let Some(upload) = self.read::<T>(to, id).await? else { continue };
            self.kept.extend(&upload.descent().kept);
            let ancestry = to.ancestry(upload.descent()).await?;
            found.push(Predecessor { id, upload, ancestry });
        }
        found.retain(|predecessor| !self.kept.contains(&predecessor.id));

        self.undecided = found.iter().map(|predecessor| predecessor.id).collect();
        self.is_reviewed = is_complete;
        Ok(found)
    }

    /// Takes ids from a random start. A history that was rolled back has used the same epochs, and an upload of it that
    /// the store shows only later must not pass for this leader's.
    pub(super) fn avoid_unseen_ids(&mut self, random: Uuid) {
        let [a, b, c, d, ..] = random.0;
        self.sequence_offset = u64::from(u32::from_be_bytes([a, b, c, d]));
    }

    /// Has the next review list the store again.
    pub(super) fn repeat_review(&mut self) {
        self.is_reviewed = false;
    }

    /// Lets the next upload replace a predecessor.
    pub(super) fn release(&mut self, id: ObjectId) {
        self.undecided.remove(&id);
        self.released.insert(id);
        self.is_sweep_due = true;
    }

    /// Leaves a predecessor in the store for good.
    pub(super) fn keep(&mut self, id: ObjectId) {
        self.undecided.remove(&id);
        self.kept.insert(id);
        self.digest = None;
    }

    /// The number of uploads that this leader or an earlier one has left in the store for good.
    pub(super) fn kept_count(&self) -> usize {
        self.kept.len()
    }

    /// The descent of the next upload, without its position in its topic's log.
    pub(super) fn descent(&self, metadata: HistoryPosition) -> Descent {
        let life = self.owner.map_or(Uuid::ZERO, |(_, life)| life);
        Descent {
            life,
            kept: self.kept.iter().copied().collect(),
            metadata_index: metadata.index,
            history_epoch: metadata.epoch,
            history_length: metadata.length,
            ..Descent::default()
        }
    }

    /// Writes the object if its digest has changed, and deletes the uploads that it replaces.
    pub(super) async fn update(
        &mut self,
        to: &Destination<'_>,
        digest: u64,
        object: impl Future<Output = Option<Bytes>>,
    ) -> Result<(), Failure> {
        let Destination { broker, remote, .. } = *to;
        let broker_epoch = broker.cluster.broker_epoch();
        let is_ready = self.is_reviewed && self.undecided.is_empty() && broker_epoch.0 >= 0;
        if !is_ready || !broker.image().may_write_store() {
            return Ok(());
        }

        if self.digest != Some(digest) {
            // A history that was rolled back has used the same epochs.
            let next_id = || {
                let id = remote.bucket.next_id(to.leader_epoch, broker_epoch);
                ObjectId { sequence: id.sequence + self.sequence_offset, ..id }
            };
            let mut id = next_id();
            while self.is_known(id) {
                id = next_id();
            }
            self.own = Some((self.own.map_or(id, |(first, _)| first), id));

            let was_known = self.digest.take().is_some();
            if let Some(object) = object.await {
                let key = to.directory.key(id);
                let writing = remote.bucket.put(&key, vec![object]);
                remote.in_store(broker.cluster.store_identity(), writing).await?;
            }
            (self.digest, self.is_sweep_due) = (Some(digest), true);
            if !was_known {
                self.late_sweep_at = Instant::now().checked_add(remote.config.orphan_grace);
            }
        }

        self.is_sweep_due |= self.late_sweep_at.take_if(|at| *at <= Instant::now()).is_some();
        if self.is_sweep_due {
            self.sweep(to).await?;
            self.is_sweep_due = false;
        }
        Ok(())
    }

    /// Starts again in another store, which has none of the uploads, and in another life, which they have to name.
    fn follow_owner(&mut self, broker: &Broker) {
        let image = broker.image();
        let owner = Some((image.remote_logs().store_id(), image.life_id()));
        let previous = std::mem::replace(&mut self.owner, owner);
        if previous != owner && !bug!(NewStoreLacksUploads) {
            (self.digest, self.is_reviewed) = (None, false);
        }
    }

    fn is_known(&self, id: ObjectId) -> bool {
        self.is_own(id)
            || [&self.released, &self.kept, &self.foreign].iter().any(|ids| ids.contains(&id))
    }

    fn is_own(&self, id: ObjectId) -> bool {
        self.own.is_some_and(|(first, last)| (first..=last).contains(&id))
    }

    /// `None` for an upload that is not this cluster's to replace.
    async fn read<T: Upload>(
        &mut self,
        to: &Destination<'_>,
        id: ObjectId,
    ) -> Result<Option<T>, StoreError> {
        let key = to.directory.key(id);
        match to.remote.bucket.get(&key, None, |bytes| unseal::<T>(&bytes)).await {
            Ok(upload) if to.broker.image().descends_from(upload.descent().life) => {
                return Ok(Some(upload));
            }
            Ok(upload) => warn!(
                key,
                life = %upload.descent().life,
                "keeping an upload of another life of this cluster; if that life has taken the object store over, \
                 stop one of the two"
            ),
            Err(error) if error.kind == StoreErrorKind::Damaged => {
                warn!(%error, "keeping an upload that cannot be read; delete it if no intact copy exists");
            }
            Err(error) => return Err(error),
        }
        self.foreign.insert(id);
        Ok(None)
    }

    /// Deletes the uploads that the latest one replaces. An unknown one has landed late, and awaits the next review.
    async fn sweep(&mut self, to: &Destination<'_>) -> Result<(), StoreError> {
        let listed = to.list().await?;
        self.is_reviewed = listed.iter().all(|id| self.is_known(*id));

        let latest = self.own.map(|(_, last)| last);
        let is_obsolete = |id: &ObjectId| {
            (self.is_own(*id) || self.released.contains(id))
                && Some(*id) != latest
                && !self.kept.contains(id)
                && !self.foreign.contains(id)
        };
        let obsolete: Vec<_> =
            listed.into_iter().filter(is_obsolete).map(|id| to.directory.key(id)).collect();
        to.remote.bucket.delete(&obsolete).await
    }
}

impl Destination<'_> {
    pub(super) fn metadata_position(&self) -> HistoryPosition {
        let index = self.broker.cluster.metadata.index();
        self.broker.image().position(index)
    }

    /// Has the metadata show whether the directory has content that the cluster has lost. A controller of 0.4.0 then
    /// refuses a safe downgrade. The caller repeats this after each upload, so a failure needs no handling.
    pub(super) async fn report_kept(&self, has_kept: bool) {
        let cluster = &self.broker.cluster;
        let (topic_id, partition_index) = (self.directory.topic_id, self.directory.shard);
        if self.broker.image().has_kept_upload(topic_id, partition_index) == has_kept {
            return;
        }

        let report = ManifestReport {
            topic_id,
            partition_index,
            leader_epoch: self.leader_epoch,
            has_other_history: has_kept,
            ..ManifestReport::default()
        };
        let request = ReportManifestsRequest {
            broker_id: cluster.node_id,
            broker_epoch: cluster.broker_epoch(),
            store_id: cluster.store_identity().map_or(Uuid::ZERO, |store| store.store_id),
            partitions: vec![report],
        };
        let _repeated = Box::pin(cluster.channel.call(&request, |answer| answer.error_code)).await;
    }

    /// The ids of the directory's uploads, ascending.
    async fn list(&self) -> Result<Vec<ObjectId>, StoreError> {
        let (prefix, mut ids) = (self.directory.prefix(), Vec::new());
        let visit = |key: &str| ids.extend(self.directory.id_of(key));
        self.remote.bucket.visit_keys(&prefix, visit).await?;
        Ok(ids)
    }

    /// The first batch that a read of the record before `end_offset` returns, if the local log can be read there.
    pub(super) async fn batch_before(&self, end_offset: Offset) -> Option<BatchHeader> {
        if end_offset <= Offset(0) {
            return None;
        }

        let (topic_id, shard) = (self.directory.topic_id, self.directory.shard);
        let hosted = self.broker.replicas.partitions.by_id(&self.broker.image(), topic_id, shard);
        let partition = hosted.ok()?;
        let (offset, isolation) = (end_offset.plus(-1), FetchIsolation::ReadUncommitted);
        let reading = partition.read_batches(self.leader_epoch, offset, 1, isolation);
        let (bytes, _aborted) = Box::pin(reading).await.ok()?;
        BatchHeader::parse(&bytes).ok()
    }

    async fn ancestry(&self, descent: &Descent) -> Result<Ancestry, Failure> {
        let UploadDirectory { kind, topic_id, shard, .. } = self.directory;
        if kind == UploadKind::Topics {
            // The list comes from the metadata, and not from a topic's log.
            return Ok(Ancestry::Unknown);
        }

        // It is read first, so that the check of the leadership covers it.
        let batch = self.batch_before(descent.end_offset).await;

        let image = self.broker.image();
        let leads = image
            .topics()
            .partition(topic_id, shard)
            .is_some_and(|partition| partition.leader_epoch == self.leader_epoch);
        let hosted = self.broker.replicas.partitions.by_id(&image, topic_id, shard).ok();
        let found = hosted.filter(|_| leads).and_then(|partition| {
            partition.epoch_end_offset(self.leader_epoch, descent.last_epoch).ok()
        });
        Ok(descent.ancestry(self.leader_epoch, found.ok_or(Failure::NotLeader)?, batch))
    }
}

//! Uploads the groups' committed offsets for tiered topics to the object store, for `ottla restore`.
//!
//! One task goes through the partitions of `__consumer_offsets` that this broker leads, one at a time. It only reads
//! their views, so commits never wait for the store.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hasher as _},
    sync::Arc,
};

use base::{
    remote_storage::{Bucket, RemoteStorage},
    runtime::Supervisor,
};
use metadata::ClusterImage;
use protocol::{
    Stored as _, TopicId,
    group_record::{OffsetCommitKey, OffsetCommitValue},
};
use tiering::{
    CommittedOffset, Listing, ObjectId, OffsetsDirectory, OffsetsUpload, StoreError, seal,
};
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep},
};
use tracing::warn;

use crate::{api::Broker, coordinators::group::ShardTerm};

/// The largest upload of one shard. It holds about a million offsets.
const UPLOAD_BYTES_MAX: usize = 64 << 20;

/// The memory of an offset without its metadata.
const OFFSET_BYTES: usize = size_of::<CommittedOffset>();

/// The state of one shard's objects, during one leadership.
#[derive(Debug, Default)]
struct Uploaded {
    /// The digest of the offsets in the latest upload. `None` at the start, and after a failed write.
    digest: Option<u64>,
    /// The objects before this id are obsolete.
    current: Option<ObjectId>,
    /// Whether obsolete objects may exist.
    is_sweep_due: bool,
    /// The time by which a failed write, or one of an earlier coordinator, has landed if it ever does.
    late_sweep_at: Option<Instant>,
}

/// Starts the task, if the broker has tiered storage.
pub(super) fn start(broker: &Arc<Broker>, supervisor: &Supervisor) -> Option<JoinHandle<()>> {
    let (remote, broker) = (broker.replicas.remote.clone()?, Arc::clone(broker));
    let task = move || run(Arc::clone(&broker), Arc::clone(&remote));
    Some(supervisor.spawn("group offsets upload", task))
}

async fn run(broker: Arc<Broker>, remote: Arc<RemoteStorage>) {
    let mut states: BTreeMap<ShardTerm, Uploaded> = BTreeMap::new();
    loop {
        sleep(remote.config.offsets_interval).await;
        let mut previous = std::mem::take(&mut states);
        for shard in broker.groups.shards() {
            let Some(term) = shard.term() else { continue };
            let state =
                states.entry(term).or_insert_with(|| previous.remove(&term).unwrap_or_default());
            let image = broker.cluster.metadata.owned_image();
            let reading = shard.read_all_offsets(term, move |offsets| collect(&image, offsets));
            let Some(collected) = reading.await else { continue };
            let partition = term.partition;
            let Some((upload, digest)) = collected else {
                warn!(%partition, limit = UPLOAD_BYTES_MAX, "group offsets are too large to upload");
                continue;
            };
            if let Err(error) = Box::pin(state.update(&broker, &remote, term, upload, digest)).await
            {
                warn!(%partition, %error, "upload of group offsets failed; retrying at the next interval");
            }
        }
    }
}

/// The offsets for tiered topics, and their digest. `None` if they exceed [`UPLOAD_BYTES_MAX`].
fn collect(
    image: &ClusterImage,
    offsets: impl Iterator<Item = (OffsetCommitKey, OffsetCommitValue)>,
) -> Option<(OffsetsUpload, u64)> {
    let (mut upload, mut bytes) = (OffsetsUpload::default(), 0);
    for (OffsetCommitKey { group, topic, partition }, value) in offsets {
        let OffsetCommitValue { offset, leader_epoch, metadata, topic_id: committed_for, .. } =
            value;
        // The offsets of a deleted topic stay in the view for a while, also if its name is in use again.
        let topic_id = image.topics().get(topic.as_str()).map(|topic| topic.id).filter(|id| {
            [*id, TopicId::ZERO].contains(&committed_for)
                && image.remote_logs().active(*id).is_some()
        });
        let Some(topic_id) = topic_id else { continue };
        let is_new_group = upload.groups.last().is_none_or(|last| last.group_id != group);
        bytes +=
            OFFSET_BYTES + metadata.len() + if is_new_group { group.as_str().len() } else { 0 };
        if bytes > UPLOAD_BYTES_MAX {
            return None;
        }
        upload.push(group, CommittedOffset { topic_id, partition, offset, leader_epoch, metadata });
    }
    let mut hasher = DefaultHasher::new();
    hasher.write(&upload.to_bytes());
    Some((upload, hasher.finish()))
}

impl Uploaded {
    /// Writes the offsets if they have changed, and deletes the earlier uploads.
    async fn update(
        &mut self,
        broker: &Broker,
        remote: &RemoteStorage,
        term: ShardTerm,
        mut upload: OffsetsUpload,
        digest: u64,
    ) -> Result<(), StoreError> {
        let directory = OffsetsDirectory {
            cluster_id: broker.cluster.cluster_id.clone(),
            offsets_topic_id: term.topic_id,
            shard: term.partition,
        };
        let broker_epoch = broker.cluster.broker_epoch();
        if self.digest != Some(digest) && broker_epoch.0 >= 0 {
            let id = remote.bucket.next_id(term.leader_epoch, broker_epoch);
            let was_known = self.digest.take().is_some();
            // A shard without offsets has no object, so a deleted topic leaves none behind.
            if !upload.groups.is_empty() {
                upload.uploaded_at = broker.env.clock.now();
                let key = directory.key(id);
                remote
                    .in_store(
                        broker.cluster.store_identity(),
                        remote.bucket.put(&key, vec![seal(&upload)]),
                    )
                    .await?;
            }
            (self.digest, self.current, self.is_sweep_due) = (Some(digest), Some(id), true);
            if !was_known {
                self.late_sweep_at = Instant::now().checked_add(remote.config.orphan_grace);
            }
        }
        self.is_sweep_due |= self.late_sweep_at.take_if(|at| *at <= Instant::now()).is_some();
        let may_sweep = self.is_sweep_due && !broker.image().recovery().is_open;
        if let Some(current) = self.current.filter(|_| may_sweep) {
            delete_older(&remote.bucket, &directory, current).await?;
            self.is_sweep_due = false;
        }
        Ok(())
    }
}

async fn delete_older(
    bucket: &Bucket,
    directory: &OffsetsDirectory,
    current: ObjectId,
) -> Result<(), StoreError> {
    let (prefix, mut after) = (directory.prefix(), None);
    loop {
        let Listing { mut keys, is_truncated, .. } = bucket.list(&prefix, after.as_deref()).await?;
        after = keys.last().filter(|_| is_truncated).cloned();
        keys.retain(|key| directory.is_older(key, current));
        bucket.delete(&keys).await?;
        if after.is_none() {
            return Ok(());
        }
    }
}

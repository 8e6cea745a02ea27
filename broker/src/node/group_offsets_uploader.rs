//! Uploads the groups' committed offsets for tiered topics to the object store, for `ottla restore`.
//!
//! One task goes through the partitions of `__consumer_offsets` that this broker leads, one at a time. It only reads
//! their views, so commits never wait for the store.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hasher as _},
    sync::{Arc, atomic::Ordering},
};

use base::{
    metrics::count,
    remote_storage::RemoteStorage,
    runtime::{Supervisor, blocking},
};
use metadata::ClusterImage;
use protocol::{
    LeaderEpoch, Offset, Stored as _, TopicId,
    group_record::{OffsetCommitKey, OffsetCommitValue},
    sometimes,
};
use tiering::{
    Ancestry, CommittedOffset, LostOffsets, OffsetsUpload, UploadDirectory, UploadKind, seal,
};
use tokio::{task::JoinHandle, time::sleep};
use tracing::warn;

use super::{
    lost_uploads,
    uploads::{Destination, Failure, Uploaded},
};
use crate::{api::Broker, coordinators::group::ShardTerm};

/// The largest upload of one shard. It holds about a million offsets.
const UPLOAD_BYTES_MAX: usize = 64 << 20;

/// The memory of an offset without its metadata.
const OFFSET_BYTES: usize = size_of::<CommittedOffset>();

/// The most groups that a warning about lost offsets names.
const LOGGED_GROUPS_MAX: usize = 20;

/// Starts the task, if the broker has tiered storage.
pub(super) fn start(broker: &Arc<Broker>, supervisor: &Supervisor) -> Option<JoinHandle<()>> {
    let (remote, broker) = (broker.replicas.remote.clone()?, Arc::clone(broker));
    let task = move || run(Arc::clone(&broker), Arc::clone(&remote));
    Some(supervisor.spawn("group offsets upload", task))
}

/// The state of one shard, during one leadership.
#[derive(Debug, Default)]
struct ShardState {
    uploaded: Uploaded,
    lost: LostOffsets,
    /// Whether `lost` covers each earlier `__consumer_offsets` that the metadata has lost.
    covers_lost_topics: bool,
}

async fn run(broker: Arc<Broker>, remote: Arc<RemoteStorage>) {
    let mut states: BTreeMap<ShardTerm, ShardState> = BTreeMap::new();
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

            // It is read after the offsets, so that a log which reaches it has all of them.
            let Some(position) = shard.view_position(term).await else { continue };
            let directory = UploadDirectory {
                cluster_id: broker.cluster.cluster_id.clone(),
                kind: UploadKind::Offsets,
                topic_id: term.topic_id,
                shard: partition,
            };
            let to = Destination {
                broker: &broker,
                remote: &remote,
                directory,
                leader_epoch: term.leader_epoch,
            };
            let uploaded = Box::pin(state.upload(&to, upload, digest, position)).await;

            // After a failure, the lost offsets may only be unread.
            let has_lost = state.lost.groups().len() > 0;
            if has_lost || uploaded.is_ok() {
                to.report_kept(has_lost).await;
            }
            if let Err(error) = uploaded {
                warn!(%partition, %error, "upload of group offsets failed; retrying at the next interval");
            }
        }

        let groups = states.values().map(|state| state.lost.groups().len()).sum();
        broker.metrics.remote.groups_with_lost_offsets.store(count(groups), Ordering::Relaxed);
    }
}

impl ShardState {
    /// Uploads the shard's own offsets, together with those that only earlier uploads have.
    async fn upload(
        &mut self,
        to: &Destination<'_>,
        mut upload: OffsetsUpload,
        mut digest: u64,
        (last_epoch, end_offset): (LeaderEpoch, Offset),
    ) -> Result<(), Failure> {
        let predecessors = self.uploaded.review::<OffsetsUpload>(to).await?;
        let mut has_read = !predecessors.is_empty();
        for predecessor in predecessors {
            self.lost.add(predecessor.upload, predecessor.ancestry);
            self.uploaded.release(predecessor.id);
        }

        // A predecessor already carries them.
        if !self.covers_lost_topics && !has_read {
            let (kind, shard) = (UploadKind::Offsets, to.directory.shard);
            let search = lost_uploads::find::<OffsetsUpload>(to.broker, to.remote, kind, shard);
            let mut found = Box::pin(search).await?;
            found.sort_by_key(|lost| lost.upload.uploaded_at);
            has_read = !found.is_empty();
            for lost in found {
                self.lost.add(lost.upload, Ancestry::Lost);
            }
        }
        self.covers_lost_topics = true;

        if self.lost.groups().len() > 0 {
            let image = to.broker.cluster.metadata.owned_image();
            let mut lost = std::mem::take(&mut self.lost);
            let merging = blocking::spawn(move || {
                lost.merge_into(&mut upload, |id| image.remote_logs().active(id).is_some());
                (digest_of(&upload), upload, lost)
            });
            (digest, upload, self.lost) = merging.await.expect("merging offsets does not panic");
        }
        if has_read && self.lost.groups().len() > 0 {
            sometimes!("an upload keeps offsets that the coordinator has lost");
            warn!(
                partition = %to.directory.shard,
                groups = self.lost.groups().len(),
                first_groups = ?self.lost.groups().take(LOGGED_GROUPS_MAX).collect::<Vec<_>>(),
                "the object store has committed offsets that the cluster has lost, and keeps them; \
                 `ottla restore --dry-run` shows them, and `ottla group reset-offsets` sets them"
            );
        }

        upload.uploaded_at = to.broker.env.clock.now();
        let descent = self.uploaded.descent(to.metadata_position());
        let object = async move {
            // A shard without offsets has no object, so a deleted topic leaves none behind.
            if upload.groups.is_empty() {
                return None;
            }
            let batch = to.batch_before(end_offset).await;
            upload.descent = descent.up_to(last_epoch, end_offset, batch);
            Some(seal(&upload))
        };
        self.uploaded.update(to, digest, object).await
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
        let committed =
            CommittedOffset { topic_id, partition, offset, leader_epoch, metadata, is_lost: false };
        upload.push(group, committed);
    }
    let digest = digest_of(&upload);
    Some((upload, digest))
}

fn digest_of(upload: &OffsetsUpload) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(&upload.to_bytes());
    hasher.finish()
}

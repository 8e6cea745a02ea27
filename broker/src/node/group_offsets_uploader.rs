//! Uploads the groups' committed offsets for tiered topics to the object store, for `ottla restore`.
//!
//! One task goes through the partitions of `__consumer_offsets` that this broker leads, one at a time. It only reads
//! their views, so commits never wait for the store.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hasher as _},
    sync::Arc,
};

use base::{remote_storage::RemoteStorage, runtime::Supervisor};
use metadata::ClusterImage;
use protocol::{
    Stored as _, TopicId,
    group_record::{OffsetCommitKey, OffsetCommitValue},
};
use tiering::{CommittedOffset, OffsetsUpload, UploadDirectory, UploadKind, seal};
use tokio::{task::JoinHandle, time::sleep};
use tracing::warn;

use super::uploads::Uploaded;
use crate::{api::Broker, coordinators::group::ShardTerm};

/// The largest upload of one shard. It holds about a million offsets.
const UPLOAD_BYTES_MAX: usize = 64 << 20;

/// The memory of an offset without its metadata.
const OFFSET_BYTES: usize = size_of::<CommittedOffset>();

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
            let directory = UploadDirectory {
                cluster_id: broker.cluster.cluster_id.clone(),
                kind: UploadKind::Offsets,
                topic_id: term.topic_id,
                shard: partition,
            };
            let upload = OffsetsUpload { uploaded_at: broker.env.clock.now(), ..upload };
            // A shard without offsets has no object, so a deleted topic leaves none behind.
            let object = async { (!upload.groups.is_empty()).then(|| seal(&upload)) };
            if let Err(error) = Box::pin(state.update(
                &broker,
                &remote,
                (directory, term.leader_epoch),
                digest,
                object,
            ))
            .await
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

//! Finds the uploads of an internal topic that the metadata has lost.
//!
//! After a rollback or a recovery to before its creation, the topic is created again under a new id. Its uploads then
//! have a new directory, whose review never meets the earlier ones. These are only read, and stay in the store.

use base::remote_storage::RemoteStorage;
use metadata::{ClusterImage, HistoryPosition};
use protocol::{PartitionIndex, TopicId, Uuid};
use tiering::{Descent, Upload, UploadDirectory, UploadKind, unseal};
use tokio::time::Instant;
use tracing::warn;

use super::uploads::Failure;
use crate::api::Broker;

/// The most uploads that one search reads. Each earlier life and each deleted topic has left about one.
const READS_MAX: usize = 64;

/// An upload of a topic that the metadata has lost.
pub(super) struct LostUpload<T> {
    pub(super) key: String,
    pub(super) upload: T,
}

/// The uploads for `shard` that this life or an ancestor has written, for a topic that was never deleted and is gone.
pub(super) async fn find<T: Upload>(
    broker: &Broker,
    remote: &RemoteStorage,
    kind: UploadKind,
    shard: PartitionIndex,
) -> Result<Vec<LostUpload<T>>, Failure> {
    // Before the first metadata, every topic would count as lost.
    if broker.image().life().is_none() {
        return Ok(Vec::new());
    }

    let (prefix, mut listed) = (kind.prefix(&broker.cluster.cluster_id), Vec::new());
    let visit = |key: &str| listed.extend(UploadDirectory::parse(key));
    let listing = remote.bucket.visit_keys(&prefix, visit);
    remote.in_store(broker.cluster.store_identity(), listing).await?;
    listed.retain(|(directory, _)| {
        directory.shard == shard && !knows_topic(&broker.image(), directory.topic_id)
    });
    if listed.len() > READS_MAX {
        warn!(
            prefix,
            limit = READS_MAX,
            "too many uploads of earlier topics to look for lost ones in all; delete those that no restore needs"
        );
        listed.truncate(READS_MAX);
    }

    let (mut found, mut kept) = (Vec::new(), Vec::new());
    for (directory, id) in listed {
        let key = directory.key(id);
        let upload = match remote.bucket.get(&key, None, |bytes| unseal::<T>(&bytes)).await {
            Err(error) if error.is_about_object() => continue,
            read => read?,
        };
        if is_own(&broker.image(), upload.descent().life) {
            kept.extend(upload.descent().kept.iter().map(|id| directory.key(*id)));
            found.push((directory.topic_id, LostUpload { key, upload }));
        }
    }
    if found.is_empty() {
        return Ok(Vec::new());
    }

    // A topic that this broker has yet to hear of looks like a lost one.
    broker.read_barrier.wait(Instant::now()).await.map_err(|_| Failure::NotLeader)?;
    let index = broker.cluster.metadata.index();
    let image = broker.cluster.metadata.owned_image();
    found.retain(|(topic_id, lost)| {
        !knows_topic(&image, *topic_id)
            && !image.includes(index, &position_of(lost.upload.descent()))
            && !kept.contains(&lost.key)
    });
    Ok(found.into_iter().map(|(_, lost)| lost).collect())
}

/// The writer's position in the metadata log. Metadata that includes it lacks a topic only after its deletion.
pub(super) fn position_of(descent: &Descent) -> HistoryPosition {
    HistoryPosition {
        index: descent.metadata_index,
        epoch: descent.history_epoch,
        length: descent.history_length,
    }
}

fn knows_topic(image: &ClusterImage, topic_id: TopicId) -> bool {
    image.topics().by_id(topic_id).is_some() || image.deleted_topics().by_id(topic_id).is_some()
}

/// Unlike [`ClusterImage::descends_from`], it needs the writer's name, since no topic id vouches for the upload.
fn is_own(image: &ClusterImage, writer: Uuid) -> bool {
    writer != Uuid::ZERO
        && image.life().is_some_and(|life| life.id == writer || life.ancestors.contains(&writer))
}

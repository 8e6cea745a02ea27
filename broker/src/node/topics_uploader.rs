//! Uploads the list of the cluster's topics while it has a tiered one, so that `ottla restore` can name those that the
//! bucket lacks. The active broker with the lowest id does the work.

use std::{
    hash::{DefaultHasher, Hasher as _},
    sync::Arc,
    time::Duration,
};

use base::{
    config::{BrokerConfig, topic_config},
    remote_storage::RemoteStorage,
    runtime::blocking,
};
use client::warnings::Warnings;
use metadata::{ClusterImage, ConfigResource, SCHEMAS_TOPIC, Topic, config::TopicConfig};
use protocol::{LeaderEpoch, PartitionIndex, Stored as _, Uuid};
use tiering::{
    ConfigEntry, ListedTopic, TopicDescription, TopicsUpload, UploadDirectory, UploadKind, seal,
};
use tokio::time::sleep;
use tracing::warn;

use super::{
    lost_uploads::position_of,
    uploads::{Destination, Failure, Predecessor, Uploaded},
};
use crate::api::{Broker, is_internal};

/// The longest pause between checks for changes. It is below the default interval of the group offsets, so that a new
/// application's state topics are listed by the time that its offsets are uploaded.
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// The digest that stands for no list.
const NO_LIST: u64 = 0;

/// Never returns.
pub(super) async fn run(broker: Arc<Broker>, remote: Arc<RemoteStorage>) {
    let metadata = &broker.cluster.metadata;
    loop {
        metadata
            .watch_until(|image| life_to_list(&broker, image).is_some() && has_store(image))
            .await;
        let Some(life) = life_to_list(&broker, &broker.image()) else { continue };

        tokio::select! {
            biased;
            () = metadata.watch_until(|image| life_to_list(&broker, image) != Some(life)) => {}
            () = Box::pin(upload_changes(&broker, &remote, life)) => {}
        }
    }
}

/// The cluster's life, if this broker is the one to upload its list.
fn life_to_list(broker: &Broker, image: &ClusterImage) -> Option<Uuid> {
    let first = image.brokers().iter().find(|candidate| candidate.is_active())?;
    image.life().filter(|_| first.id == broker.id()).map(|life| life.id)
}

/// Whether the store has a topic that a restore could create.
fn has_store(image: &ClusterImage) -> bool {
    let logs = image.remote_logs();
    logs.store_id().is_some() && logs.all_active().chain(logs.all_trashed()).next().is_some()
}

async fn upload_changes(broker: &Broker, remote: &RemoteStorage, life: Uuid) {
    let directory = UploadDirectory {
        cluster_id: broker.cluster.cluster_id.clone(),
        kind: UploadKind::Topics,
        topic_id: life,
        shard: PartitionIndex(0),
    };
    let to = Destination { broker, remote, directory, leader_epoch: LeaderEpoch(0) };
    let (mut uploader, mut warnings) = (Uploader::default(), Warnings::default());

    loop {
        match Box::pin(uploader.round(&to)).await {
            Ok(()) => warnings.end(),
            Err(error) => {
                if warnings.are_due() {
                    warn!(%error, "upload of the list of topics failed; retrying");
                }
            }
        }
        sleep(remote.config.offsets_interval.min(PAUSE_MAX)).await;
    }
}

#[derive(Default)]
struct Uploader {
    uploaded: Uploaded,
    /// The index of the metadata that `digest` is computed from.
    digested_at: Option<i64>,
    digest: u64,
}

impl Uploader {
    async fn round(&mut self, to: &Destination<'_>) -> Result<(), Failure> {
        let broker = to.broker;
        let predecessors = Box::pin(self.uploaded.review::<TopicsUpload>(to)).await?;

        // The review has passed the read barrier if it found a list. Two writers could delete each other's.
        let index = broker.cluster.metadata.index();
        let image = broker.cluster.metadata.owned_image();
        if life_to_list(broker, &image).is_none() {
            return Ok(());
        }
        for Predecessor { id, upload, .. } in predecessors {
            if names_lost_topic(&upload, &image, index) {
                let key = to.directory.key(id);
                warn!(
                    key,
                    "keeping a list of topics that the metadata has lost in a rollback; `ottla restore --dry-run` \
                     shows which of their records the object store has"
                );
                self.uploaded.keep(id);
            } else {
                self.uploaded.release(id);
            }
        }

        // A cluster without tiered topics leaves no list behind.
        if !has_store(&image) {
            return self.uploaded.update(to, NO_LIST, async { None }).await;
        }

        if self.digested_at != Some(index) {
            let (config, image) = (Arc::clone(&broker.config), Arc::clone(&image));
            let digesting = blocking::spawn(move || digest(list(&config, &image)));
            self.digest = digesting.await.expect("listing topics does not panic");
            self.digested_at = Some(index);
        }

        let header = TopicsUpload {
            uploaded_at: broker.env.clock.now(),
            descent: self.uploaded.descent(image.position(index)),
            topics: Vec::new(),
        };
        let config = Arc::clone(&broker.config);
        let encode = move || seal(&TopicsUpload { topics: list(&config, &image), ..header });
        let object =
            async { Some(blocking::spawn(encode).await.expect("encoding does not panic")) };
        self.uploaded.update(to, self.digest, object).await
    }
}

/// Whether a list comes from metadata that `image`, which is at `index`, does not descend from, and has a topic that
/// `image` lacks. The bucket may still have the offsets of a group that needs that topic.
fn names_lost_topic(upload: &TopicsUpload, image: &ClusterImage, index: i64) -> bool {
    let position = position_of(&upload.descent);
    let is_lost = |listed: &ListedTopic| image.topics().by_id(listed.description.id).is_none();
    !image.includes(index, &position) && upload.topics.iter().any(is_lost)
}

/// The users' topics. The schemas have their own upload.
fn list(config: &BrokerConfig, image: &ClusterImage) -> Vec<ListedTopic> {
    let is_listed = |topic: &&Topic| {
        let is_registry = image.has_registry() && topic.name.as_str() == SCHEMAS_TOPIC;
        !is_internal(&topic.name) && !is_registry
    };
    image.topics().iter().filter(is_listed).map(|topic| describe(config, image, topic)).collect()
}

fn describe(config: &BrokerConfig, image: &ClusterImage, topic: &Topic) -> ListedTopic {
    let name = topic.name.as_str();
    let overrides = image.configs().of(&ConfigResource::topic(name));
    let configs = overrides
        .iter()
        .map(|(name, value)| ConfigEntry { name: name.clone(), value: value.clone() });

    // A reassignment in progress has both the old and the new replicas.
    let first = topic.partition(PartitionIndex(0));
    let replicas = first.map_or(0, |first| first.replicas.len() - first.adding_replicas.len());

    let effective = topic_config::with_layers(config, image, name, TopicConfig::resolve);
    ListedTopic {
        description: TopicDescription {
            id: topic.id,
            name: topic.name.clone(),
            partition_count: i32::try_from(topic.partitions().count()).unwrap_or(i32::MAX),
            replication_factor: i16::try_from(replicas).unwrap_or(i16::MAX),
            configs: configs.collect(),
        },
        is_compacted: effective.cleanup_policy.compact,
        is_tiered: image.remote_logs().active(topic.id).is_some(),
    }
}

fn digest(topics: Vec<ListedTopic>) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(&TopicsUpload { topics, ..TopicsUpload::default() }.to_bytes());
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use tiering::Descent;

    use super::*;

    #[test]
    fn only_a_list_from_lost_metadata_with_an_unknown_topic_is_kept() {
        let image = ClusterImage::default();
        let is_kept = |metadata_index, topic_count| {
            let topics = vec![ListedTopic::default(); topic_count];
            let descent = Descent { metadata_index, ..Descent::default() };
            let upload = TopicsUpload { descent, topics, ..TopicsUpload::default() };
            names_lost_topic(&upload, &image, 10)
        };

        assert!(is_kept(11, 1));
        assert!(!is_kept(10, 1), "the topic was deleted");
        assert!(!is_kept(11, 0));
    }
}

//! Looks up the start and the end of logs at their leaders, for a share group's lag and for the check of
//! altered offsets.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::Duration,
};

use controller::join::join_all;
use futures_util::future::join;
use metadata::ClusterImage;
use protocol::{
    BrokerId, Offset, Timestamp, TopicId,
    api::list_offsets::{
        EARLIEST, LATEST, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
    },
};
use tokio::time::timeout;

use super::{PartitionKey, SharePartitionManager};

/// Without duplicates, which ListOffsets refuses.
type PartitionsByTopic = BTreeMap<TopicId, BTreeSet<protocol::PartitionIndex>>;

impl SharePartitionManager {
    /// The log start offset and the high watermark of each partition whose leader responds.
    pub(crate) async fn log_bounds(
        &self,
        keys: &[PartitionKey],
    ) -> BTreeMap<PartitionKey, Range<Offset>> {
        self.log_bounds_within(keys, self.config.share.write_timeout).await
    }

    /// Like [`Self::log_bounds`], for the leaders that respond within `limit`.
    pub(super) async fn log_bounds_within(
        &self,
        keys: &[PartitionKey],
        limit: Duration,
    ) -> BTreeMap<PartitionKey, Range<Offset>> {
        let image = self.cluster.metadata.owned_image();
        let by_leader = by_leader(&image, keys);
        let lookups = by_leader.iter().map(|(leader, topics)| {
            let list = |timestamp| self.list_offsets(&image, *leader, topics, timestamp, limit);
            join(list(EARLIEST), list(LATEST))
        });
        let mut bounds = BTreeMap::new();
        for (starts, ends) in join_all(lookups).await {
            bounds.extend(
                starts.into_iter().filter_map(|(key, start)| Some((key, start..*ends.get(&key)?))),
            );
        }
        bounds
    }

    /// The high watermark of each partition whose leader responds within `limit`.
    #[cfg(feature = "cli")]
    pub(crate) async fn high_watermarks(
        &self,
        keys: &[PartitionKey],
        limit: Duration,
    ) -> BTreeMap<PartitionKey, Offset> {
        let image = self.cluster.metadata.owned_image();
        let by_leader = by_leader(&image, keys);
        let lookups = by_leader
            .iter()
            .map(|(leader, topics)| self.list_offsets(&image, *leader, topics, LATEST, limit));
        join_all(lookups).await.into_iter().flatten().collect()
    }

    async fn list_offsets(
        &self,
        image: &ClusterImage,
        leader: BrokerId,
        topics: &PartitionsByTopic,
        timestamp: Timestamp,
        limit: Duration,
    ) -> BTreeMap<PartitionKey, Offset> {
        let topic = |(id, indexes): (&TopicId, &BTreeSet<_>)| {
            let partition = |index: &_| ListOffsetsPartition {
                partition_index: *index,
                timestamp,
                ..Default::default()
            };
            let name = image.topics().by_id(*id)?.name.clone();
            Some(ListOffsetsTopic { name, partitions: indexes.iter().map(partition).collect() })
        };
        let request = ListOffsetsRequest {
            topics: topics.iter().filter_map(topic).collect(),
            ..Default::default()
        };
        let response = timeout(limit, self.channel.call(leader, &request)).await;
        let mut offsets = BTreeMap::new();
        for topic in response.into_iter().flatten().flat_map(|response| response.topics) {
            let Some(id) = image.topics().get(topic.name.as_str()).map(|it| it.id) else {
                continue;
            };
            let found = topic.partitions.iter().filter(|it| it.error_code.is_none());
            offsets.extend(found.map(|it| ((id, it.partition_index), it.offset)));
        }
        offsets
    }
}

/// The partitions that have a leader.
fn by_leader(image: &ClusterImage, keys: &[PartitionKey]) -> BTreeMap<BrokerId, PartitionsByTopic> {
    let mut by_leader = BTreeMap::<_, PartitionsByTopic>::new();
    for &(id, index) in keys {
        if let Some(leader) = image.topics().by_id(id).and_then(|it| it.partition(index)?.leader) {
            by_leader.entry(leader).or_default().entry(id).or_default().insert(index);
        }
    }
    by_leader
}

//! The default retention waits for share groups, so that a queue whose consumers are down loses no job.
//!
//! A retention that someone has set never waits. Only a leader decides, since its followers keep what
//! it keeps, and it asks the share coordinators only when it has records to remove.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use metadata::MetadataVersion;
use protocol::{Offset, PartitionIndex, Timestamp, TopicId};
use replica_manager::partition::Partition;
use tracing::warn;

use crate::{api::Broker, coordinators::share::SHARE_STATE_TOPIC};

/// The first offset that a share group has not finished, for each of `partitions` whose retention has
/// to wait at `expiry_time`.
pub(super) async fn find(
    broker: &Broker,
    partitions: &[Arc<Partition>],
    expiry_time: Timestamp,
) -> BTreeMap<(TopicId, PartitionIndex), Offset> {
    // A share coordinator of the last release cannot be asked.
    let image = broker.cluster.metadata.owned_image();
    if image.metadata_version() < MetadataVersion::CURRENT
        || image.topics().get(SHARE_STATE_TOPIC).is_none()
    {
        return BTreeMap::new();
    }

    let (mut due, mut holds) = (Vec::new(), BTreeMap::new());
    for partition in partitions {
        if !partition.waits_for_share_groups() {
            continue;
        }

        // Without a response nothing counts as finished, also if this broker is elected meanwhile.
        holds.insert(partition.key(), Offset(0));
        if partition.has_expired_segments(expiry_time).await {
            due.push(partition.key());
        }
    }
    if due.is_empty() {
        return holds;
    }

    let topic_ids: BTreeSet<_> = due.iter().map(|(topic_id, _)| *topic_id).collect();
    match broker.share_coordinator.starts(&Vec::from_iter(topic_ids)).await {
        Ok(starts) => {
            for key in due {
                match starts.lowest(key) {
                    Some(from) => holds.insert(key, from),
                    None => holds.remove(&key),
                };
            }
        }
        Err(error) => {
            warn!(partitions = due.len(), %error, "retention waits for the share coordinators");
        }
    }
    holds
}

//! Fetching from followers (KIP-392): the leader sends a consumer to an in-sync replica in the
//! consumer's rack, like Kafka's `RackAwareReplicaSelector`.

use std::sync::Arc;

use base::config::ReplicaSelector;
use protocol::{BrokerId, ErrorCode};
use replica_manager::{
    fetch_session::FetchPartition,
    partition::{Partition, ReadSpec},
};

use super::{Fetch, partition_read::PartitionResult};
use crate::api::{Broker, RequestContext};

/// The active brokers in a consumer's rack that have its listener. Empty if this broker is in that
/// rack too, because the leader has each record first.
pub(super) fn brokers_in_rack(
    broker: &Broker,
    context: &RequestContext,
    rack: &str,
) -> Vec<BrokerId> {
    let config = &broker.config;
    if config.replica_selector != ReplicaSelector::RackAware
        || rack.is_empty()
        || config.rack.as_deref() == Some(rack)
    {
        return Vec::new();
    }
    let image = broker.image();
    let in_rack = image.brokers().iter().filter(|other| {
        other.rack.as_deref() == Some(rack)
            && other.is_active()
            && other.endpoint(&context.connection.listener).is_some()
    });
    in_rack.map(|other| other.id).collect()
}

impl Fetch<'_> {
    /// Reads a partition for a consumer, or names the preferred read replica instead.
    pub(super) async fn read_for_consumer(
        &self,
        partition: &Arc<Partition>,
        spec: ReadSpec,
        requested: &FetchPartition,
    ) -> Result<PartitionResult, ErrorCode> {
        let preferred = match self.rack_brokers.as_slice() {
            [] => None,
            brokers => partition.preferred_read_replica(spec.offset, |id| brokers.contains(&id)),
        };
        // The leader still validates the position, which the follower cannot.
        let spec = if preferred.is_some() { spec.without_records() } else { spec };
        let mut result = self.read_bytes(partition, &spec, requested).await?;
        if let Some(preferred) = preferred.filter(|_| !result.redirects()) {
            result.data.preferred_read_replica = preferred;
        }
        Ok(result)
    }
}

//! Validation of a reassignment's target replicas. Only a broker that gains a replica must be usable:
//! one that has the replica already may stay, even if it is down or unregistered.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    BrokerId, ErrorCode, PartitionIndex, TopicId,
    api::alter_partition_reassignments::AlterPartitionReassignmentsRequest,
};

use crate::{BrokerRegistration, ClusterImage, DiskUsage, FullLogDirs, Partition, Refusal};

impl ClusterImage {
    /// The bytes that reassignments in progress still copy to each broker. An adding replica outside
    /// the ISR counts with its partition's whole size, because its progress is not known here.
    #[must_use]
    pub fn incoming_bytes(&self, usage: &DiskUsage) -> BTreeMap<BrokerId, u64> {
        let mut incoming: BTreeMap<BrokerId, u64> = BTreeMap::new();
        for (topic, index, partition) in self.reassigning_partitions() {
            let bytes = usage.partition_bytes.get(&(topic.id, index)).copied().unwrap_or(0);
            for id in partition.adding_replicas.iter().filter(|id| !partition.isr.contains(id)) {
                let total = incoming.entry(*id).or_default();
                *total = total.saturating_add(bytes);
            }
        }
        incoming
    }
}

/// Checks the targets of one request, and sums the bytes that the admitted ones copy.
pub(super) struct TargetCheck<'a> {
    image: &'a ClusterImage,
    usage: &'a DiskUsage,
    full: &'a FullLogDirs,
    allows_factor_change: bool,
    incoming: BTreeMap<BrokerId, u64>,
}

impl<'a> TargetCheck<'a> {
    pub(super) fn new(
        image: &'a ClusterImage,
        request: &AlterPartitionReassignmentsRequest,
        usage: &'a DiskUsage,
        full: &'a FullLogDirs,
    ) -> Self {
        let allows_factor_change = request.allow_replication_factor_change;
        Self { image, usage, full, allows_factor_change, incoming: image.incoming_bytes(usage) }
    }

    /// Validates a partition's target, and reserves the space for its new replicas.
    pub(super) fn admit(
        &mut self,
        key: (TopicId, PartitionIndex),
        partition: &Partition,
        target: &[BrokerId],
    ) -> Result<(), Refusal> {
        if target.is_empty() {
            return Err(invalid("an empty replica list"));
        }
        let bytes = self.usage.partition_bytes.get(&key).copied().unwrap_or(0);
        let is_new = |id: &BrokerId| !partition.replicas.contains(id);
        let mut seen = BTreeSet::new();
        for id in target {
            if !seen.insert(id) {
                return Err(invalid(&format!("the broker {id} more than once")));
            }
            if is_new(id)
                && let Some(reason) = self.obstacle(*id, bytes)
            {
                return Err(invalid(&format!("broker {id}, but {reason}")));
            }
        }
        let (from, to) = (partition.target_replicas().count(), target.len());
        if from != to && !self.allows_factor_change {
            let message = format!("The replication factor is changed from {from} to {to}");
            return Err(Refusal::new(ErrorCode::InvalidReplicationFactor, message));
        }
        for id in target.iter().copied().filter(is_new) {
            let total = self.incoming.entry(id).or_default();
            *total = total.saturating_add(bytes);
        }
        Ok(())
    }

    /// Why a broker cannot take a new replica of `bytes`, if it cannot.
    fn obstacle(&self, id: BrokerId, bytes: u64) -> Option<String> {
        let reason = match self.image.brokers().get(id) {
            None => "no such broker is registered",
            Some(broker) if broker.fenced => "it is fenced",
            Some(broker) if broker.in_controlled_shutdown => "it is shutting down",
            Some(_) if self.image.is_cordoned(id) => "all its log directories are cordoned",
            Some(broker) if self.is_full(broker) => "its log directories are full",
            Some(_) => return self.lack_of_space(id, bytes),
        };
        Some(reason.to_owned())
    }

    /// Whether every directory that takes new replicas is reported as full.
    fn is_full(&self, broker: &BrokerRegistration) -> bool {
        self.full.get(&broker.id).is_some_and(|full| {
            let mut dirs = broker.log_dirs.iter();
            !full.is_empty()
                && dirs.all(|dir| full.contains(dir) || broker.cordoned_log_dirs.contains(dir))
        })
    }

    /// `None` also if the broker has not reported its free space.
    fn lack_of_space(&self, id: BrokerId, bytes: u64) -> Option<String> {
        let free = *self.usage.free_bytes.get(&id)?;
        let incoming = self.incoming.get(&id).copied().unwrap_or(0);
        (incoming.saturating_add(bytes) > free).then(|| {
            format!(
                "it has too little free space: {free} bytes, for a partition of {bytes} bytes and \
                 {incoming} bytes of other reassignments"
            )
        })
    }
}

/// Kafka's error for an invalid target, which starts with the same words.
fn invalid(content: &str) -> Refusal {
    let message = format!("The manual partition assignment includes {content}.");
    Refusal::new(ErrorCode::InvalidReplicaAssignment, message)
}

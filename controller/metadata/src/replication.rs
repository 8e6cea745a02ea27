//! The replication factor and the minimum ISR of a topic for which nobody has stated them.
//!
//! Such a topic gets three replicas, or one on each broker of a smaller cluster, and grows with the
//! cluster. With three replicas, `acks=all` needs two: one broker may then be down, and an
//! acknowledged record still survives the loss of a disk.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{BrokerId, TopicId, TopicName, effective_min_insync_replicas};

use crate::{
    ClusterImage, MetadataVersion, Partition, SCHEMAS_TOPIC, Topic,
    auto_upgrade::supports_current,
    config::{ConfigEntry, ConfigSource, MIN_INSYNC_REPLICAS, Overrides},
    generation::reports::INTERNAL_TOPICS,
    record::TopicGrowthRecord,
};

/// The replication factor of a topic without a stated one, in a cluster with enough brokers.
pub const FULL_REPLICATION_FACTOR: usize = 3;

/// The replication factor of a topic without a stated one, in a cluster with this many brokers.
#[must_use]
pub fn default_replication_factor(brokers: usize) -> usize {
    brokers.clamp(1, FULL_REPLICATION_FACTOR)
}

/// The minimum ISR if `min.insync.replicas` is unset. With two replicas it is 1, or else every
/// restart would stop writes.
#[must_use]
pub fn default_min_insync_replicas(replication_factor: usize) -> usize {
    if replication_factor >= FULL_REPLICATION_FACTOR { 2 } else { 1 }
}

/// The ISR size that a partition needs to commit records. `configured` is `min.insync.replicas`.
#[must_use]
pub fn min_insync_replicas(configured: Option<usize>, replication_factor: usize) -> usize {
    let wanted = configured.unwrap_or_else(|| default_min_insync_replicas(replication_factor));
    effective_min_insync_replicas(wanted, replication_factor)
}

/// The broker key that sets a topic's replication factor, if its creator states none.
#[must_use]
pub fn replication_factor_key(topic: &str) -> &'static str {
    match topic {
        "__consumer_offsets" | SCHEMAS_TOPIC => "offsets.topic.replication.factor",
        "__share_group_state" => "share.coordinator.state.topic.replication.factor",
        "__transaction_state" => "transaction.state.log.replication.factor",
        _ => "default.replication.factor",
    }
}

/// Gives the unset keys of replication among `entries` the values that they have with this
/// replication factor, for DescribeConfigs.
pub fn describe_defaults(entries: &mut [ConfigEntry], replication_factor: usize) {
    let is_factor = |key: &str| {
        INTERNAL_TOPICS.into_iter().chain([""]).any(|topic| replication_factor_key(topic) == key)
    };

    for entry in entries {
        let default = match entry.name.as_str() {
            MIN_INSYNC_REPLICAS
            | "share.coordinator.state.topic.min.isr"
            | "transaction.state.log.min.isr" => default_min_insync_replicas(replication_factor),
            key if is_factor(key) => replication_factor,
            _ => continue,
        };

        if entry.source == ConfigSource::Default {
            entry.value = Some(default.to_string());
        }
        for synonym in &mut entry.synonyms {
            if synonym.source == ConfigSource::Default {
                synonym.value = Some(default.to_string());
            }
        }
    }
}

impl Topic {
    /// The highest replication factor of its partitions. They differ only during a change.
    #[must_use]
    pub fn replication_factor_max(&self) -> usize {
        self.partitions().map(|(_, partition)| partition.replication_factor()).max().unwrap_or(0)
    }
}

impl ClusterImage {
    /// The number of brokers on which a new partition can be placed: the registered ones that are
    /// not cordoned, whether they are up or not, and the [starting ones](Self::starting_brokers).
    #[must_use]
    pub fn usable_brokers(&self) -> usize {
        let registered = self.brokers().iter().filter(|broker| !self.is_cordoned(broker.id));
        registered.count() + self.starting_brokers().count()
    }

    /// The replication factor that a node's static configuration sets for a new topic, if any does.
    /// `own` is that of this node.
    #[must_use]
    pub fn configured_replication_factor(&self, topic: &str, own: &Overrides) -> Option<usize> {
        self.configs().static_value(replication_factor_key(topic), own)?.parse().ok()
    }

    /// The replication factor of a new topic whose creator states none.
    #[must_use]
    pub fn new_replication_factor(&self, topic: &str, own: &Overrides) -> usize {
        let configured = self.configured_replication_factor(topic, own);
        configured.unwrap_or_else(|| default_replication_factor(self.usable_brokers()))
    }

    /// The replication factor to which a topic grows once there are enough brokers. `None` if its
    /// factor is fixed.
    #[must_use]
    pub fn growth_target(&self, topic: &Topic) -> Option<usize> {
        let name = topic.name.as_str();
        if !self.grows(name, topic.id) {
            return None;
        }

        if let Some(source) = self.dead_letter_source(name) {
            return self.topics().get(source).map(Topic::replication_factor_max);
        }

        // A higher default for new topics must not start to copy all the old ones.
        match self.configured_replication_factor(name, &Overrides::new()) {
            Some(factor) if INTERNAL_TOPICS.contains(&name) => Some(factor),
            Some(factor) => Some(factor.min(FULL_REPLICATION_FACTOR)),
            None => Some(FULL_REPLICATION_FACTOR),
        }
    }

    /// The topics that have fewer replicas than they are to have on the active brokers, with that number.
    /// A topic whose replicas share a rack while another has none of them is among these.
    #[must_use]
    pub fn topics_to_grow(&self) -> BTreeMap<TopicName, usize> {
        // The registration of an older release lacks the factors that its configuration sets.
        if !self.brokers().iter().all(|broker| supports_current(&broker.features)) {
            return BTreeMap::new();
        }

        let active = self.brokers().iter().filter(|broker| broker.is_active());
        let open: Vec<_> =
            active.map(|broker| broker.id).filter(|id| !self.is_cordoned(*id)).collect();
        let has_racks = self.brokers().iter().all(|broker| broker.rack.is_some());
        let open_racks =
            if has_racks { self.racks_of(open.iter().copied()) } else { BTreeSet::new() };

        let to_grow = |topic: &Topic| {
            let target = self.growth_target(topic)?;
            let factor = target.min(open.len());
            let must_grow = |partition: &Partition| {
                let count = partition.target_replicas().count();
                count < factor || (count <= target && self.lacks_rack(partition, &open_racks))
            };
            let mut partitions = topic.partitions();
            partitions
                .any(|(_, partition)| must_grow(partition))
                .then(|| (topic.name.clone(), factor))
        };
        self.topics().iter().filter_map(to_grow).collect()
    }

    /// Whether a replica could move into one of `open_racks` that has none, and leave no rack empty.
    fn lacks_rack(&self, partition: &Partition, open_racks: &BTreeSet<&str>) -> bool {
        if open_racks.len() < 2 {
            return false;
        }
        let racks = self.racks_of(partition.target_replicas());
        racks.len() < partition.target_replicas().count() && !open_racks.is_subset(&racks)
    }

    /// The racks of those of the brokers that have one.
    pub(crate) fn racks_of(&self, brokers: impl Iterator<Item = BrokerId>) -> BTreeSet<&str> {
        brokers.filter_map(|id| self.brokers().get(id)?.rack.as_deref()).collect()
    }

    /// The record that sets whether a topic grows. `None` if that changes nothing, or cannot be stored yet.
    pub(crate) fn growth_record(
        &self,
        name: &str,
        topic_id: TopicId,
        grows: bool,
    ) -> Option<TopicGrowthRecord> {
        let can_store = self.metadata_version() >= MetadataVersion::CURRENT;
        (can_store && grows != self.grows(name, topic_id))
            .then_some(TopicGrowthRecord { topic_id, grows })
    }

    /// A coordinator's topic grows unless it is fixed, so that those of older releases do. A dead-letter
    /// topic grows with its source.
    fn grows(&self, name: &str, id: TopicId) -> bool {
        self.growth.get(&id).copied().unwrap_or_else(|| {
            INTERNAL_TOPICS.contains(&name) || self.dead_letter_source(name).is_some()
        })
    }
}

#[cfg(test)]
mod tests;

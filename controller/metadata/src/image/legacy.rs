//! Metadata below `metadata.version` 7: its replay, and its migration.
//!
//! Releases up to 0.4.0 could raise and lower the level. A downgrade dropped the state that the lower
//! level could not encode, without a record of its own, and later records rely on that. So this
//! module is frozen: an old log must replay to the image that its release built. No other module
//! knows these levels.

use std::sync::Arc;

use protocol::{LeaderEpoch, Uuid};

use super::{ClusterImage, Partition, ResourceType, Restorations};
use crate::{
    Feature, MetadataRecord, MetadataVersion,
    history::History,
    loss_notice::LossNotices,
    record::{
        BrokerLag, DamageKind, FeatureLevelRecord, FenceReason, RemoteLogState, ReplicaDamage,
    },
};

/// The highest level of release 0.0.0.
const LEVEL_OF_0_0_0: i16 = 2;
/// The highest level of release 0.1.0.
const LEVEL_OF_0_1_0: i16 = 4;

/// The features that came after 0.0.0: each with its highest level in 0.4.0, and the highest
/// `metadata.version` of the last release that lacked it.
const LATER_FEATURES: [(Feature, i16, i16); 3] = [
    (Feature::SHARE_VERSION, 2, LEVEL_OF_0_1_0),
    (Feature::STREAMS_VERSION, 1, LEVEL_OF_0_1_0),
    (Feature::TRANSACTION_VERSION, 2, LEVEL_OF_0_0_0),
];

impl ClusterImage {
    /// Whether `metadata.version` is finalised below [`MetadataVersion::PREVIOUS`]. Nothing may be
    /// decided on such an image before its [`migration_records`](Self::migration_records).
    #[must_use]
    pub fn needs_migration(&self) -> bool {
        let is_finalised = self.features.level(MetadataVersion::FEATURE) > 0;
        is_finalised && self.metadata_version() < MetadataVersion::PREVIOUS
    }

    /// The records that raise `metadata.version` to [`MetadataVersion::PREVIOUS`]; empty unless the
    /// image [needs them](Self::needs_migration).
    ///
    /// They also enable each of Kafka's features that the release of the old level did not have. Any
    /// other feature keeps its level, which an operator may have lowered. The levels that the
    /// registrations support do not count, because the brokers of the old release have stopped.
    #[must_use]
    pub fn migration_records(&self) -> Vec<MetadataRecord> {
        if self.needs_migration() { self.raising_records() } else { Vec::new() }
    }

    /// This image at [`MetadataVersion::PREVIOUS`] or above, even if it has no finalised level.
    pub(crate) fn migrated(&self) -> Self {
        let mut image = self.clone();
        if self.metadata_version() < MetadataVersion::PREVIOUS {
            self.raising_records().iter().for_each(|record| image.replay(record));
        }
        image
    }

    fn raising_records(&self) -> Vec<MetadataRecord> {
        let old_level = self.metadata_version().level();
        let record = |name: &str, level| FeatureLevelRecord::new(name, level).into();

        let mut records = vec![record(MetadataVersion::FEATURE, MetadataVersion::PREVIOUS.level())];
        for (feature, highest, lacking_up_to) in LATER_FEATURES {
            if old_level <= lacking_up_to && self.features.level(feature.name) < highest {
                records.push(record(feature.name, highest));
            }
        }
        records
    }

    /// Follows every FeatureLevel record. Below level 7 it drops the state that the level could not
    /// encode, and from level 6 it protects the partitions.
    pub(super) fn conform_to_level(&mut self) {
        let level = self.metadata_version().level();
        self.topics_mut().update_partitions(|partition| partition_at(level, partition));

        if level < 7 {
            self.drop_level_7();
        }
        if level < 6 {
            self.drop_level_6();
        }
        if level < 5 {
            self.drop_level_5();
        }
        if level < 3 {
            self.drop_level_3();
        }
        if level < 2 {
            self.drop_level_2();
        }
    }

    /// Level 7 added the trash, lives, loss notices, reachability and the differences of mirrors.
    fn drop_level_7(&mut self) {
        // The deleted topics are purged without a trace.
        let deleted = std::mem::take(&mut self.deleted_topics);
        for topic in deleted.restorable() {
            self.drop_state_of_lost_topic(topic.id);
        }
        self.restorations = Restorations::default();

        for log in Arc::make_mut(&mut self.remote_logs).logs.values_mut().map(Arc::make_mut) {
            log.trashed_in.clear();
            if log.state == RemoteLogState::Trashed {
                log.state = RemoteLogState::Deleting;
            }
        }

        for broker in self.brokers_mut().by_id.values_mut().map(Arc::make_mut) {
            broker.unreachable_from.clear();
        }

        self.life = None;
        self.loss_notices = LossNotices::default();
        self.mirrors_mut().differences.clear();
    }

    /// Level 6 added the findings of mirrors, and the identity of the object store.
    fn drop_level_6(&mut self) {
        let mirrors = self.mirrors_mut();
        mirrors.partitions = Arc::default();
        for mirror in mirrors.by_name.values_mut().map(Arc::make_mut) {
            (mirror.accepted, mirror.promoted) = Default::default();
        }

        for log in Arc::make_mut(&mut self.remote_logs).logs.values_mut().map(Arc::make_mut) {
            log.store_id = Uuid::ZERO;
            log.has_recorded_manifests = false;
            log.source_partitions = None;
        }
    }

    /// Level 5 added the history, the lag of brokers, and remote logs.
    fn drop_level_5(&mut self) {
        self.history = History::default();

        for broker in self.brokers_mut().by_id.values_mut().map(Arc::make_mut) {
            broker.lag = BrokerLag::default();
        }

        // The downgrade was refused unless all of them were purged.
        self.remote_logs = Arc::default();
    }

    /// Level 3 added cordons, fast failover, and the configurations of groups and client metrics.
    fn drop_level_3(&mut self) {
        for broker in self.brokers_mut().by_id.values_mut().map(Arc::make_mut) {
            broker.cordoned_log_dirs.clear();
            broker.slow_log_dirs.clear();
            if broker.fence_reason == FenceReason::Unresponsive {
                broker.fence_reason = FenceReason::Silent;
            }
        }

        let too_new = self.configs.resources().filter(|resource| {
            matches!(resource.kind, ResourceType::ClientMetrics | ResourceType::Group)
        });
        for resource in too_new.cloned().collect::<Vec<_>>() {
            Arc::make_mut(&mut self.configs).remove_resource(&resource);
        }
    }

    /// Level 2 added fence reasons.
    fn drop_level_2(&mut self) {
        for broker in self.brokers_mut().by_id.values_mut().map(Arc::make_mut) {
            broker.fence_reason = FenceReason::Unknown;
        }
    }
}

/// Adapts the partition of a Partition record to a level below 7. Below level 6 it stays as it is.
pub(super) fn conform_new_partition(partition: &mut Partition, level: MetadataVersion) {
    if level.level() >= 6 {
        *partition = partition_at(level.level(), partition);
    }
}

/// The partition after a change to `level`.
fn partition_at(level: i16, before: &Partition) -> Partition {
    let mut partition = before.clone();
    if level >= 6 {
        partition.protect();
    }

    if level < 7 {
        if let Some(manifest) = &mut partition.manifest {
            manifest.has_other_history = false;
            manifest.uncompared_from = LeaderEpoch::default();
        }

        // The replica that an early election left out may still be down.
        partition.lossy_epoch = before.lossy_epoch.max(before.early_election_epoch);
        partition.early_election_epoch = LeaderEpoch::default();
    }
    if level < 6 {
        partition.protected_from = LeaderEpoch::default();
        partition.damage = before.damage.iter().copied().filter_map(damage_at_level_5).collect();
        partition.manifest = None;
    }
    if level < 5 {
        partition.former_elr.clear();
        partition.damage.clear();
        partition.lossy_epoch = LeaderEpoch::default();
    }
    if level < 3 {
        partition.empty_replicas.clear();
    }
    partition
}

/// The same damage at level 5, if that level knows it.
fn damage_at_level_5(damage: ReplicaDamage) -> Option<ReplicaDamage> {
    match damage.kind {
        DamageKind::Hole | DamageKind::LostTail | DamageKind::NoCopy => Some(damage),
        DamageKind::NoSpace => Some(ReplicaDamage { kind: DamageKind::Hole, ..damage }),
        DamageKind::MissingOnLeader | DamageKind::Unwritable => None,
    }
}

#[cfg(test)]
mod tests;

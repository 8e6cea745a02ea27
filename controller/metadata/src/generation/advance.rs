//! Turns a possibly stale image into the first image of a new quorum generation.

use protocol::{BrokerId, Timestamp, Uuid, bug};

use crate::{
    ClusterImage, LeaderRecoveryState, MetadataRecord,
    record::{FenceReason, PartitionRecord, QuorumGeneration, RecoveryRecord, TxnOutcomesRecord},
};

/// How far leader and partition epochs advance in each generation. A coordinator epoch is a leader
/// epoch, so it advances too.
pub const EPOCH_MARGIN: i32 = 1_000_000;
/// How far broker epochs advance in each generation.
pub const BROKER_EPOCH_MARGIN: i64 = 1_000_000;
/// How far the next producer id advances in each generation: the move to a range of the cluster's
/// own, and a million blocks with their gaps.
pub const PRODUCER_ID_MARGIN: i64 = 1_000_000_000_000_000;

/// The parameters of a recovery.
#[derive(Clone, Debug, Default)]
pub struct NewGeneration {
    /// Its number exceeds that of every generation that the cluster has had.
    pub generation: QuorumGeneration,
    /// The current time.
    pub now: Timestamp,
    /// Brokers to wait for, although the image lacks them.
    pub expected_brokers: Vec<BrokerId>,
    /// Brokers not to wait for.
    pub lost_brokers: Vec<BrokerId>,
}

/// Why an image cannot be advanced.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AdvanceError {
    /// The new generation does not supersede the image's.
    #[error("generation {new} does not follow generation {current} of the metadata")]
    NotNewer {
        /// The image's generation.
        current: i32,
        /// The requested generation.
        new: i32,
    },
    /// A counter would be too close to its maximum.
    #[error("{0} cannot advance by the margin of a recovery without overflowing")]
    Overflow(&'static str),
}

impl ClusterImage {
    /// The first image of a new generation. Every broker is fenced and must register again, and
    /// every partition [awaits log reports](Self::awaits_log_reports). Mirrors are paused.
    /// An image of an older release is [migrated](Self::migration_records) first.
    ///
    /// The margins apply once for each generation since the image's own, because each of the
    /// generations in between has applied them too.
    ///
    /// # Errors
    /// [`AdvanceError`].
    pub fn start_generation(&self, new: &NewGeneration) -> Result<Self, AdvanceError> {
        self.migrated().advance(new)
    }

    fn advance(&self, new: &NewGeneration) -> Result<Self, AdvanceError> {
        let (current, number) = (self.generation().number, new.generation.number);
        let steps = number.checked_sub(current).filter(|steps| *steps > 0);
        let steps = steps.ok_or(AdvanceError::NotNewer { current, new: number })?;
        let advance = |value: i64, margin: i64, name| {
            let distance = margin.checked_mul(i64::from(steps));
            let advanced = distance.and_then(|distance| value.checked_add(distance));
            advanced.ok_or(AdvanceError::Overflow(name))
        };
        let mut image = Self::default();
        for mut record in self.to_records() {
            match &mut record {
                MetadataRecord::RegisterBroker(broker) => {
                    let epoch = broker.broker_epoch.0;
                    broker.broker_epoch.0 = advance(epoch, BROKER_EPOCH_MARGIN, "a broker epoch")?;
                    // No process has this id, so none acts on the image before it has registered.
                    broker.incarnation_id = Uuid::ZERO;
                    broker.fenced = true;
                    broker.fence_reason = FenceReason::Starting;
                    broker.in_controlled_shutdown = false;
                    broker.slow_log_dirs.clear();
                    broker.unreachable_from.clear();
                }
                MetadataRecord::LastBrokerEpoch(last) => {
                    let epoch = last.broker_epoch.0;
                    last.broker_epoch.0 = advance(epoch, BROKER_EPOCH_MARGIN, "a broker epoch")?;
                }
                MetadataRecord::Partition(partition) => {
                    reset(partition, steps)?;
                    // A tiered partition's next leader still has to compare its log with the bucket.
                    if self.remote_logs().active(partition.topic_id).is_none() {
                        partition.leader_recovery_state = LeaderRecoveryState::Recovered;
                    }
                }
                // The lost history may have undeleted it for a while.
                MetadataRecord::DeletedTopic(topic) => {
                    for partition in &mut topic.partitions {
                        advance_epochs(partition, steps)?;
                    }
                }
                MetadataRecord::ProducerIds(ids) if !bug!(RecoveryKeepsProducerIds) => {
                    let next = ids.next_producer_id.0;
                    ids.next_producer_id.0 = advance(next, PRODUCER_ID_MARGIN, "the producer id")?;
                }
                // The indexes of the new metadata log may be lower.
                MetadataRecord::LossNotice(notice) => notice.revision = 0,
                // The lost history may have made its topics writable, so the operator decides
                // between a resume and a failover.
                MetadataRecord::Mirror(mirror) => {
                    mirror.epoch = advanced_epoch(mirror.epoch, steps)
                        .ok_or(AdvanceError::Overflow("a mirror's epoch"))?;
                    (mirror.is_paused, mirror.promotion) = (!mirror.is_stopped(), None);
                    mirror.accepted.clear();
                }
                _ => {}
            }
            image.replay(&record);
        }

        // A later transaction's outcome must not pass for one that the lost history had recorded.
        for topic in self.deleted_topics().restorable() {
            let (topic_id, outcomes) = (topic.id, Vec::new());
            image.replay(&TxnOutcomesRecord { topic_id, outcomes, is_incomplete: true }.into());
        }

        // The lost history may have held the upgrade back.
        image.cancel_upgrade();

        image.replay(&self.first_recovery_record(new).into());
        image.replay(&self.recovered_life(new.generation.id, new.now).into());
        Ok(image)
    }

    /// The unregistered brokers that may have the only copy of a partition's committed records.
    #[must_use]
    pub fn unregistered_brokers_relied_on(&self) -> Vec<BrokerId> {
        let partitions = self.topics().iter().flat_map(|topic| topic.partitions());
        let relied_on = partitions.flat_map(|(_, partition)| partition.formerly_complete());
        sorted(relied_on.filter(|id| self.brokers().get(*id).is_none()))
    }

    fn first_recovery_record(&self, new: &NewGeneration) -> RecoveryRecord {
        // An earlier recovery may have been interrupted before its expected brokers registered.
        let mut expected = [&new.expected_brokers[..], &self.recovery().expected_brokers].concat();
        expected.extend(self.unregistered_brokers_relied_on());

        RecoveryRecord {
            generation: new.generation,
            recovered_at: new.now,
            is_open: true,
            is_collecting: true,
            expected_brokers: sorted(expected),
            lost_brokers: sorted(new.lost_brokers.iter().copied()),
            reserved_names: self.recovery().reserved_names.clone(),
            discarded_topics: Vec::new(),
            has_store: false,
        }
    }
}

fn advance_epochs(partition: &mut PartitionRecord, steps: i32) -> Result<(), AdvanceError> {
    partition.leader_epoch.0 = advanced_epoch(partition.leader_epoch.0, steps)
        .ok_or(AdvanceError::Overflow("a leader epoch"))?;
    partition.partition_epoch.0 = advanced_epoch(partition.partition_epoch.0, steps)
        .ok_or(AdvanceError::Overflow("a partition epoch"))?;
    Ok(())
}

/// Advances a partition's epochs, and forgets which of its replicas were complete.
fn reset(partition: &mut PartitionRecord, steps: i32) -> Result<(), AdvanceError> {
    advance_epochs(partition, steps)?;

    let isr = std::mem::take(&mut partition.isr);
    partition.elr = if bug!(RecoveryTrustsStaleIsr) { isr } else { Vec::new() };
    partition.last_known_elr.clear();
    partition.former_elr.clear();
    partition.damage.clear();
    partition.protected_from = Default::default();
    partition.leader = BrokerId::default();
    Ok(())
}

/// Adds `steps` margins. `None` unless one more margin remains for ordinary elections.
pub(crate) fn advanced_epoch(epoch: i32, steps: i32) -> Option<i32> {
    let advanced = epoch.checked_add(EPOCH_MARGIN.checked_mul(steps)?)?;
    advanced.checked_add(EPOCH_MARGIN).map(|_| advanced)
}

pub(super) fn sorted<T: Ord>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut items: Vec<T> = items.into_iter().collect();
    items.sort();
    items.dedup();
    items
}

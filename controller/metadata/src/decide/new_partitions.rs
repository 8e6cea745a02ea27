//! Limits, assignment checks and partition records shared by CreateTopics and CreatePartitions.

use std::collections::BTreeSet;

use protocol::{BrokerId, DirectoryId, ErrorCode, LeaderEpoch, PartitionIndex, TopicId};

use super::Refusal;
use crate::{ClusterImage, record::PartitionRecord};

/// The maximum number of partitions that one request may create, as in Kafka. They are written as
/// one log entry.
pub(super) const PARTITIONS_PER_REQUEST_MAX: usize = 10_000;

/// The maximum number of partitions of a topic, so that the longest topic name plus the partition
/// index fits in a directory name.
const PARTITIONS_PER_TOPIC_MAX: i32 = 100_000;

/// Deducts `partitions` from the request's remaining budget of [`PARTITIONS_PER_REQUEST_MAX`].
pub(super) fn reserve_partitions(budget: &mut usize, partitions: usize) -> Result<(), Refusal> {
    let total = (PARTITIONS_PER_REQUEST_MAX - *budget).saturating_add(partitions);
    *budget = budget.checked_sub(partitions).ok_or_else(|| {
        Refusal::new(
            ErrorCode::PolicyViolation,
            format!(
                "Excessively large number of partitions per request: {total} exceeds the limit \
                 of {PARTITIONS_PER_REQUEST_MAX}."
            ),
        )
    })?;
    Ok(())
}

impl ClusterImage {
    /// Validates the manual assignment of one partition. `replication_factor` is that of the
    /// preceding partitions, if any.
    pub(super) fn check_assignment(
        &self,
        replicas: &[BrokerId],
        replication_factor: Option<usize>,
    ) -> Result<(), Refusal> {
        let invalid =
            |message: String| Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, message));
        if replicas.is_empty() {
            return invalid(
                "The manual partition assignment includes an empty replica list.".into(),
            );
        }
        let mut seen = BTreeSet::new();
        for id in replicas {
            if self.brokers().get(*id).is_none() {
                return invalid(format!(
                    "The manual partition assignment includes broker {id}, but no such broker is \
                     registered."
                ));
            }
            if !seen.insert(id) {
                return invalid(format!(
                    "The manual partition assignment includes the broker {id} more than once."
                ));
            }
        }
        match replication_factor {
            Some(others) if others != replicas.len() => invalid(format!(
                "The manual partition assignment includes a partition with {} replica(s), but this \
                 is not consistent with previous partitions, which have {others} replica(s).",
                replicas.len()
            )),
            _ => Ok(()),
        }
    }

    /// Builds the record of a new partition. The log is empty, so all active replicas start in the
    /// ISR, and the first of them leads.
    pub(super) fn new_partition(
        &self,
        topic_id: TopicId,
        partition: PartitionIndex,
        replicas: Vec<BrokerId>,
    ) -> Result<PartitionRecord, Refusal> {
        if partition.0 >= PARTITIONS_PER_TOPIC_MAX {
            return Err(Refusal::new(
                ErrorCode::InvalidPartitions,
                format!("A topic can't have more than {PARTITIONS_PER_TOPIC_MAX} partitions."),
            ));
        }
        if let Some(id) = replicas.iter().find(|id| self.is_cordoned(**id)) {
            return Err(Refusal::new(
                ErrorCode::InvalidReplicaAssignment,
                format!(
                    "The manual partition assignment includes broker {id}, but all its log \
                     directories are cordoned."
                ),
            ));
        }
        let isr: Vec<_> =
            replicas.iter().copied().filter(|id| self.brokers().is_active(*id)).collect();
        let Some(leader) = isr.first().copied() else {
            return Err(Refusal::new(
                ErrorCode::InvalidReplicaAssignment,
                format!(
                    "All brokers specified in the manual partition assignment for partition \
                     {partition} are fenced or in controlled shutdown."
                ),
            ));
        };
        Ok(PartitionRecord {
            topic_id,
            partition,
            directories: replicas.iter().map(|id| self.only_directory(*id)).collect(),
            replicas,
            isr,
            leader,
            // A batch with a lower epoch would count as mirrored.
            leader_epoch: self
                .mirrors()
                .topic(topic_id)
                .map_or(LeaderEpoch(0), |topic| topic.first_local_epoch),
            ..PartitionRecord::default()
        })
    }

    /// The broker's log directory if it has exactly one. Otherwise zero (unassigned), and the
    /// broker chooses.
    pub(super) fn only_directory(&self, id: BrokerId) -> DirectoryId {
        match self.brokers().get(id).map(|broker| broker.log_dirs.as_slice()) {
            Some([directory]) => *directory,
            _ => DirectoryId::ZERO,
        }
    }
}

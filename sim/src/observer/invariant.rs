//! The invariants that the observer checks against its model, after every event of every node.

pub(super) mod acked_change;
pub(super) mod acked_durable;
pub(super) mod acknowledgement;
pub(super) mod best_copy;
pub(super) mod compaction;
pub(super) mod election_safety;
pub(super) mod epoch_unique;
pub(super) mod epochs;
pub(super) mod high_watermark;
pub(super) mod identity;
pub(super) mod isr_rules;
pub(super) mod last_copy;
pub(super) mod leader_completeness;
pub(super) mod log_matching;
pub(super) mod min_isr;
pub(super) mod mirror;
pub(super) mod no_uncommitted_read;
pub(super) mod on_device;
pub(super) mod order;
pub(super) mod published_prefix;
pub(super) mod reassignment;
pub(super) mod recovered_log;
pub(super) mod remote_log;
pub(super) mod replication_quorum_superset;
pub(super) mod retention;
pub(super) mod same_applied;
pub(super) mod state_order;
pub(super) mod topic_ids;
pub(super) mod truncation_discipline;
pub(super) mod unclean_only_if_allowed;
pub(super) mod voter_memory;

use broker::observer::Event;
use metadata::{ClusterImage, MetadataRecord, Partition as Decided, record::LogComparison};
use protocol::{BrokerId, records::BatchHeader};

use super::{
    disk::DiskLog,
    log::{BatchInfo, Log},
    losses::Election,
    model::Model,
    partition::{Partition, PartitionId},
    replica::{Replica, Role},
};
use crate::property::{Finding, Verdict};

/// An event of a replica, together with the model's state before the event.
pub(crate) struct EventContext<'a> {
    pub(crate) model: &'a Model,
    pub(crate) partition_id: PartitionId,
    pub(crate) broker: BrokerId,
    pub(crate) partition: &'a Partition,
    pub(crate) replica: &'a Replica,
    pub(crate) event: &'a Event<'a>,
    /// The log on the disk for an `Opened` event, or its durable part for a `Synced` event.
    pub(crate) found: Option<&'a DiskLog>,
}

impl<'a> EventContext<'a> {
    /// The log of the replica's leader, if that broker leads in the epoch that the replica follows.
    pub(crate) fn leader(&self) -> Option<&'a Log> {
        let Role::Follower { leader, leader_epoch } = self.replica.role else { return None };
        let leader = self.partition.replicas.get(&leader)?;
        let leads = leader.leading().is_some_and(|leading| leading.leader_epoch == leader_epoch);
        leads.then_some(&leader.log)
    }

    /// Whether the event makes the replica leader in the latest epoch that the controller has
    /// committed.
    pub(crate) fn begins_to_lead(&self) -> bool {
        let Event::Assigned(assignment) = self.event else { return false };
        let epoch = assignment.leader_epoch;
        assignment.leader == self.broker
            && epoch >= self.partition.leader_epoch()
            && self.partition.is_epoch_valid(epoch)
            && self.replica.leading().is_none_or(|leading| leading.leader_epoch != epoch)
    }

    /// Whether every batch is synced before it is acknowledged.
    pub(crate) fn is_synced(&self) -> bool {
        self.model.topics.get(&self.partition_id.topic).is_some_and(|topic| topic.is_synced)
    }

    /// Whether the broker may have deleted a prefix of the log and died before reporting it.
    pub(crate) fn may_lose_prefix(&self) -> bool {
        let topic = self.model.topics.get(&self.partition_id.topic);
        self.is_compacted() || topic.is_none_or(|topic| topic.has_size_retention)
    }

    /// Whether compaction may have removed batches from the middle of the log.
    pub(crate) fn is_compacted(&self) -> bool {
        self.model.is_compacted(self.partition_id)
    }

    /// Whether the replica may discard its whole log, and fetch it again.
    pub(crate) fn may_discard_log(&self) -> bool {
        self.is_compacted() && !self.partition.may_elect(self.broker)
    }

    /// Whether a mirror has copied the batch.
    pub(crate) fn is_mirrored(&self, batch: &BatchInfo) -> bool {
        self.model.is_mirrored(self.partition_id, batch)
    }

    /// The identity of a batch in this log.
    pub(crate) fn batch_info(&self, header: &BatchHeader) -> BatchInfo {
        self.model.batch_info(self.partition_id, header)
    }

    /// The number of the broker's current process.
    pub(crate) fn incarnation(&self) -> u32 {
        self.model.machines.get(&self.broker).map_or(0, |machine| machine.incarnation)
    }
}

/// An entry of the metadata log, as it is applied for the first time. The model already has the
/// entry's configuration changes, but not yet its partition changes.
pub(crate) struct Entry<'a> {
    pub(crate) model: &'a Model,
    pub(crate) records: &'a [MetadataRecord],
    /// The changes that its records make to partitions, in order.
    pub(crate) steps: &'a [PartitionTransition],
    /// The image after the entry.
    pub(crate) image: &'a ClusterImage,
}

/// The change that one record makes to one partition.
#[derive(Clone, Debug)]
pub(crate) struct PartitionTransition {
    /// The index of the record in its entry.
    pub(crate) record: usize,
    pub(crate) partition_id: PartitionId,
    pub(crate) before: Option<Decided>,
    pub(crate) after: Option<Decided>,
    /// Whether a previous member of the ISR or the ELR is still presumed to have its log. It may be
    /// offline, or unregistered.
    has_intact_candidate: bool,
    /// The logs that the controller has compared for an election.
    pub(crate) comparison: LogComparison,
    /// Whether the change elects the first leader after a disaster recovery.
    pub(crate) ends_recovery: bool,
}

impl PartitionTransition {
    /// Describes a change that leads towards `image`. `reregisters` selects the brokers that
    /// register again on the way, and so may have lost data. `is_unregistered` selects those that
    /// have no registration at this change.
    pub(crate) fn new(
        record: usize,
        partition_id: PartitionId,
        before: Option<Decided>,
        after: Option<Decided>,
        image: &ClusterImage,
        reregisters: impl Fn(BrokerId) -> bool,
        is_unregistered: impl Fn(BrokerId) -> bool,
    ) -> Self {
        let is_intact = |broker: &BrokerId| {
            let directory = after.as_ref().and_then(|after| after.directory(*broker));
            let registered = image.brokers().get(*broker);
            !reregisters(*broker)
                && registered.is_some_and(|known| known.has_online(directory.unwrap_or_default()))
        };
        let candidates = before.iter().flat_map(|before| before.isr.iter().chain(&before.elr));
        // An unregistration takes a broker out of the ELR, but gives up none of its records.
        let mut former = before.iter().flat_map(|before| &before.former_elr);
        let has_intact_candidate =
            candidates.into_iter().any(is_intact) || former.any(|broker| is_unregistered(*broker));
        let comparison = LogComparison::None;
        Self {
            record,
            partition_id,
            before,
            after,
            has_intact_candidate,
            comparison,
            ends_recovery: false,
        }
    }

    pub(crate) fn with_comparison(self, comparison: LogComparison) -> Self {
        Self { comparison, ..self }
    }

    /// The kind of election, if the change starts a new leader epoch with a leader.
    pub(crate) fn election(&self) -> Option<Election> {
        let (before, after) = (self.before.as_ref()?, self.after.as_ref()?);
        let leader = after.leader.filter(|_| after.leader_epoch > before.leader_epoch)?;
        // Only the most recent leader qualifies: it may have records that earlier leaders lack.
        let led_last = before.leader.is_none() && before.last_known_elr.first() == Some(&leader);
        Some(if before.isr.contains(&leader) {
            Election::InSync
        } else if before.elr.contains(&leader) {
            Election::Eligible
        } else if self.has_intact_candidate {
            Election::Unclean
        } else if self.comparison == LogComparison::Complete {
            Election::MostComplete
        } else if led_last || self.comparison == LogComparison::Incomplete {
            Election::LastKnown
        } else {
            Election::Unclean
        })
    }
}

/// A check of a replica's event.
pub(crate) type EventCheck = fn(&EventContext<'_>) -> Verdict;

/// A check of a partition's current state.
pub(crate) type PartitionCheck = fn(&Model, PartitionId, &Partition) -> Verdict;

/// A check of a metadata log entry. A finding may name a partition.
pub(crate) type EntryCheck = fn(&Entry<'_>) -> Result<(), (Finding, Option<PartitionId>)>;

/// The checks of every replica event. If several fail, the first one is reported.
pub(crate) const EVENT_CHECKS: &[EventCheck] = &[
    identity::check,
    recovered_log::check,
    on_device::check,
    mirror::check,
    epoch_unique::check,
    log_matching::check,
    order::check,
    truncation_discipline::check,
    min_isr::check,
    best_copy::check,
    remote_log::check,
    acked_durable::check,
    leader_completeness::check,
    replication_quorum_superset::check,
    high_watermark::check,
    retention::check,
    compaction::check,
    no_uncommitted_read::check,
    acknowledgement::check,
];

/// The checks that run whenever a partition's state may have changed.
pub(crate) const PARTITION_CHECKS: &[PartitionCheck] = &[
    acked_durable::check_candidates,
    leader_completeness::check_candidates,
    replication_quorum_superset::check_leader,
];

/// The checks of every metadata log entry.
pub(crate) const ENTRY_CHECKS: &[EntryCheck] = &[
    topic_ids::check,
    epochs::check,
    isr_rules::check,
    reassignment::check,
    unclean_only_if_allowed::check,
    last_copy::check_remote_logs,
];

//! The steps of one partition's reassignment (KIP-455): start, completion and cancellation.
//!
//! During a reassignment, `replicas` holds the target followed by the removing replicas. The
//! effective minimum ISR stays that of the original replicas until completion.
//!
//! Every record that removes a replica also bumps the leader epoch. A broker therefore cannot fetch
//! again, and rejoin the ISR, before it has seen its removal, and no fetch from before it deleted its
//! log counts afterwards.

use protocol::{BrokerId, DirectoryId, PartitionIndex, TopicId, bug};

use crate::{Partition, config::TopicConfig, record::PartitionChangeRecord, replication};

/// A partition with the inputs of its reassignment steps.
pub(crate) struct Reassignment<'a> {
    pub(crate) topic_id: TopicId,
    pub(crate) index: PartitionIndex,
    pub(crate) partition: &'a Partition,
    pub(crate) config: &'a TopicConfig,
    pub(crate) may_lead: &'a dyn Fn(BrokerId) -> bool,
}

impl Reassignment<'_> {
    /// The record that sets the target, also of a reassignment in progress. `None` if nothing
    /// changes. `directory` gives the log directory of a new replica.
    ///
    /// A replica that an earlier target added, and that `target` lacks, is removed at once unless
    /// the partition relies on it. It is then both adding and removing, and leaves in either outcome.
    pub(crate) fn start(
        &self,
        target: &[BrokerId],
        directory: impl Fn(BrokerId) -> DirectoryId,
    ) -> Option<PartitionChangeRecord> {
        let before = self.partition;
        let original = self.original_order();
        let removing = filter(&before.replicas, |id| {
            !target.contains(id) && (original.contains(id) || self.relies_on(*id))
        });
        let replicas = [target, &removing].concat();
        let adding = filter(&replicas, |id| !original.contains(id));
        let is_reassigning = !adding.is_empty() || !removing.is_empty();
        let mut after = self.with_replicas(replicas, directory);
        after.empty_replicas.extend(target.iter().filter(|id| !before.replicas.contains(id)));
        after.previous_replicas = if is_reassigning { original } else { Vec::new() };
        (after.adding_replicas, after.removing_replicas) = (adding, removing);
        self.record(&after)
    }

    /// The record that completes the reassignment, once that lowers neither durability nor
    /// availability:
    /// - every adding replica of the target is in the ISR;
    /// - the target has as many replicas in the ISR as the original replicas have, and as many in ISR
    ///   and ELR together, unless all of its replicas are;
    /// - a partition that meets the minimum ISR still meets it afterwards;
    /// - a target that adds no replica keeps as many copies as a cancellation would have to;
    /// - as in Kafka, a smaller target is entirely in the ISR;
    /// - an ISR member of the target has no hole that a removed replica might fill;
    /// - a replica that stays alone has verified its log, because only the others could repair it. Below the
    ///   minimum ISR that wait would prolong an outage.
    pub(crate) fn complete(&self) -> Option<PartitionChangeRecord> {
        let is_below_min_isr =
            || self.partition.isr.len() < self.partition.effective_min_insync_replicas(self.config);
        self.complete_verified()
            .filter(|_| self.partition.replica_to_verify().is_none() || is_below_min_isr())
    }

    /// Like [`Self::complete`], once [`Partition::replica_to_verify`] has reported its verification.
    pub(crate) fn complete_verified(&self) -> Option<PartitionChangeRecord> {
        let before = self.partition;
        if !before.is_reassigning() {
            return None;
        }
        let target: Vec<_> = before.target_replicas().collect();
        let original: Vec<_> = before.original_replicas().collect();
        let in_sync = |ids: &[BrokerId]| count(ids, |id| before.isr.contains(id));
        let complete = |ids: &[BrokerId]| count(ids, |id| self.partition.is_electable(*id));
        let min_isr =
            replication::min_insync_replicas(self.config.min_insync_replicas, target.len());
        let has_min_isr = before.isr.len() >= before.effective_min_insync_replicas(self.config);
        let adds_replica = target.iter().any(|id| !original.contains(id));
        let is_safe = target.iter().all(|id| original.contains(id) || before.isr.contains(id))
            && in_sync(&target) >= in_sync(&original).min(target.len())
            && complete(&target) >= complete(&original).min(target.len())
            && (in_sync(&target) >= min_isr || !has_min_isr)
            && (adds_replica
                || complete(&target) >= complete(&before.replicas).min(min_isr)
                || bug!(ReversedMoveDropsCopy))
            && (target.len() >= original.len() || in_sync(&target) == target.len())
            && (before.removing_replicas.is_empty()
                || !before.is_protected()
                || !target.iter().all(|id| before.is_damaged(*id) || !before.isr.contains(id)));
        if !is_safe && !bug!(ReassignmentCompletesEarly) {
            return None;
        }
        let after = self.end_with(target);
        after.leader?;
        self.record(&after)
    }

    /// The record that restores the original replicas, in their original order.
    ///
    /// # Errors
    /// The adding replicas that the partition relies on: without them it would have no leader, or
    /// fewer copies of its committed records than the minimum ISR, and fewer than now.
    pub(crate) fn cancel(&self) -> Result<PartitionChangeRecord, Vec<BrokerId>> {
        let before = self.partition;
        let after = self.end_with(self.original_order());
        let needed = filter(&before.adding_replicas, |id| self.relies_on(*id));
        let copies = count(&after.replicas, |id| self.partition.is_electable(*id));
        let min_isr = before.effective_min_insync_replicas(self.config);
        let loses_leader = before.leader.is_some() && after.leader.is_none();
        let is_safe = needed.is_empty() || (copies >= min_isr && !loses_leader);
        if !is_safe && !bug!(CancelDropsLastInSyncReplica) {
            return Err(needed);
        }
        Ok(self.record(&after).expect("a reassignment is in progress"))
    }

    /// The record that removes the replicas of `absent` nodes, which have never been brokers. They hold
    /// no records, so nothing waits for the other replicas, unless a reassignment is in progress.
    pub(crate) fn remove_absent(&self, absent: &[BrokerId]) -> Option<PartitionChangeRecord> {
        let before = self.partition;
        let is_kept = |id: &BrokerId| !absent.contains(id) || self.relies_on(*id);
        let target: Vec<_> = before.target_replicas().filter(is_kept).collect();
        if target.is_empty() || target.len() == before.target_replicas().count() {
            return None;
        }

        if before.is_reassigning() {
            self.start(&target, |_| DirectoryId::ZERO)
        } else {
            self.record(&self.end_with(target))
        }
    }

    /// Whether a replica has all committed records or, if none is known to, may have them.
    fn relies_on(&self, id: BrokerId) -> bool {
        let partition = self.partition;
        if partition.has_no_complete_replica() {
            partition.formerly_complete().any(|replica| replica == id)
        } else {
            partition.is_electable(id)
        }
    }

    /// The replicas from before the reassignment, in their order then.
    fn original_order(&self) -> Vec<BrokerId> {
        let previous = &self.partition.previous_replicas;
        let mut original: Vec<_> = self.partition.original_replicas().collect();
        original.sort_by_key(|id| previous.iter().position(|other| other == id));
        original
    }

    /// The partition on `replicas`, which it has already, with no reassignment in progress.
    fn end_with(&self, replicas: Vec<BrokerId>) -> Partition {
        let mut after = self.with_replicas(replicas, |_| DirectoryId::ZERO);
        after.adding_replicas.clear();
        after.removing_replicas.clear();
        after.previous_replicas.clear();
        // Records are committed from now on, so the ELR would no longer have them all.
        if after.isr.len() >= after.effective_min_insync_replicas(self.config) {
            after.elr.clear();
            after.last_known_elr.clear();
            after.former_elr.clear();
        }
        after
    }

    /// The partition on `replicas`. If they lack the leader, the first of them in the ISR leads.
    fn with_replicas(
        &self,
        replicas: Vec<BrokerId>,
        directory: impl Fn(BrokerId) -> DirectoryId,
    ) -> Partition {
        let before = self.partition;
        let kept = |ids: &[BrokerId]| filter(ids, |id| replicas.contains(id));
        let successor =
            || replicas.iter().copied().find(|id| before.isr.contains(id) && (self.may_lead)(*id));
        let directory = |id: &BrokerId| before.directory(*id).unwrap_or_else(|| directory(*id));
        Partition {
            leader: before.leader.filter(|id| replicas.contains(id)).or_else(successor),
            directories: replicas.iter().map(directory).collect(),
            isr: kept(&before.isr),
            elr: kept(&before.elr),
            last_known_elr: kept(&before.last_known_elr),
            empty_replicas: kept(&before.empty_replicas),
            replicas,
            ..before.clone()
        }
    }

    /// The record that changes the partition to `after`, or `None` if they are equal.
    fn record(&self, after: &Partition) -> Option<PartitionChangeRecord> {
        let before = self.partition;
        let changed = |field: fn(&Partition) -> &Vec<BrokerId>| {
            (field(after) != field(before)).then(|| field(after).clone())
        };
        let removes_replica = before.replicas.iter().any(|id| !after.replicas.contains(id));
        let record = PartitionChangeRecord {
            topic_id: self.topic_id,
            partition: self.index,
            leader: (removes_replica || after.leader != before.leader)
                .then(|| after.leader.unwrap_or_default()),
            replicas: changed(|partition| &partition.replicas),
            directories: (after.replicas != before.replicas).then(|| after.directories.clone()),
            adding_replicas: changed(|partition| &partition.adding_replicas),
            removing_replicas: changed(|partition| &partition.removing_replicas),
            previous_replicas: changed(|partition| &partition.previous_replicas),
            empty_replicas: changed(|partition| &partition.empty_replicas),
            isr: changed(|partition| &partition.isr),
            elr: changed(|partition| &partition.elr),
            last_known_elr: changed(|partition| &partition.last_known_elr),
            former_elr: changed(|partition| &partition.former_elr),
            ..PartitionChangeRecord::default()
        };
        (!record.is_empty()).then_some(record)
    }
}

fn filter(ids: &[BrokerId], keep: impl Fn(&BrokerId) -> bool) -> Vec<BrokerId> {
    ids.iter().copied().filter(keep).collect()
}

fn count(ids: &[BrokerId], matches: impl Fn(&BrokerId) -> bool) -> usize {
    ids.iter().copied().filter(matches).count()
}

#[cfg(test)]
mod tests;

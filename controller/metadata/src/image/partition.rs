//! The controller's state of one partition: replicas, ISR, ELR, leader and epochs.

use std::collections::BTreeSet;

use protocol::{BrokerId, DirectoryId, LeaderEpoch, PartitionEpoch, PartitionIndex, TopicId};

use crate::{
    config::TopicConfig,
    record::{
        DamageKind, LeaderRecoveryState, LogComparison, PartitionChangeRecord, PartitionRecord,
        RecordedManifest, ReplicaDamage,
    },
};

/// The state of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    /// The assigned replicas. The first one is the preferred leader.
    pub replicas: Vec<BrokerId>,
    /// The log directory of each of `replicas`; zero if unassigned.
    pub directories: Vec<DirectoryId>,
    /// The members of `replicas` that a reassignment is adding (KIP-455).
    pub adding_replicas: Vec<BrokerId>,
    /// The members of `replicas` that a reassignment removes when it completes. A replica is also in
    /// `adding_replicas` if only an earlier target had it.
    pub removing_replicas: Vec<BrokerId>,
    /// The value of `replicas` before the reassignment in progress, which a cancellation restores.
    /// Empty if there is none.
    pub previous_replicas: Vec<BrokerId>,
    /// The replicas that started with an empty log, as new replicas or on a replaced disk, and have
    /// not been in the ISR since. An election that may lose records takes them last.
    pub empty_replicas: Vec<BrokerId>,
    /// The in-sync replicas.
    pub isr: Vec<BrokerId>,
    /// The eligible leader replicas (KIP-966). They left the ISR while it was below the minimum, so
    /// they have all committed records.
    pub elr: Vec<BrokerId>,
    /// The last known leader, recorded when the ISR became empty. If that replica has since lost
    /// its log, this lists all replicas in the order in which they may be elected instead.
    pub last_known_elr: Vec<BrokerId>,
    /// The replicas that left the ISR or the ELR, below the minimum ISR, because they may have lost
    /// data. Each had all committed records, so a record that conflicts with its log is uncommitted.
    pub former_elr: Vec<BrokerId>,
    /// The records that replicas know they lack, ordered by broker.
    pub damage: Vec<ReplicaDamage>,
    /// The epoch of the last leader that was elected although it may lack records; -1 if none. A
    /// replica that truncates older records sets them aside.
    pub lossy_epoch: LeaderEpoch,
    /// The leader epoch of the last lossy election, disaster recovery or upgrade to `metadata.version` 6;
    /// -1 below that level. No committed record of this or a later epoch may be truncated.
    pub protected_from: LeaderEpoch,
    /// The epoch of the last leader that was elected without a missing replica's report, because a
    /// synced log proved it complete; -1 if none. A disk that was rolled
    /// back voids that proof unnoticed, so a replica that truncates older records sets them aside.
    pub early_election_epoch: LeaderEpoch,
    /// Set before any replica relies on a manifest of tiered storage.
    pub manifest: Option<Box<RecordedManifest>>,
    /// The leader, or `None` if the partition is offline.
    pub leader: Option<BrokerId>,
    /// Incremented by every record that sets the leader.
    pub leader_epoch: LeaderEpoch,
    /// Incremented by every change to the partition.
    pub partition_epoch: PartitionEpoch,
    /// Whether the leader was elected uncleanly and hasn't recovered yet.
    pub leader_recovery_state: LeaderRecoveryState,
}

/// Orders the replicas as leaders, best first. Failing writes is worse than failing reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Impairment {
    fails_writes: bool,
    /// Whether the replica fails the reads of some offsets.
    fails_reads: bool,
}

impl Impairment {
    pub(crate) fn fails_requests(self) -> bool {
        self.fails_writes || self.fails_reads
    }
}

impl Partition {
    /// The log directory of the replica on `broker`: zero if unassigned, and `None` if the broker
    /// is not a replica.
    #[must_use]
    pub fn directory(&self, broker: BrokerId) -> Option<DirectoryId> {
        let position = self.replicas.iter().position(|replica| *replica == broker)?;
        self.directories.get(position).copied()
    }

    /// The effective minimum ISR size, which depends on the replication factor.
    /// Brokers use the same function, so that they agree with the controller. Adding replicas do not
    /// count, or the start of a reassignment could stop writes until they have caught up.
    #[must_use]
    pub fn effective_min_insync_replicas(&self, config: &TopicConfig) -> usize {
        let replicas = self.replication_factor();
        crate::replication::min_insync_replicas(config.min_insync_replicas, replicas)
    }

    /// The number of replicas, without those that a reassignment is adding.
    #[must_use]
    pub fn replication_factor(&self) -> usize {
        self.replicas.len().saturating_sub(self.adding_replicas.len())
    }

    /// Whether the ISR is smaller than the replication factor. As in Kafka, an adding replica that is
    /// catching up does not make a partition under-replicated.
    #[must_use]
    pub fn is_under_replicated(&self) -> bool {
        self.isr.len() < self.replication_factor()
    }

    /// The replicas in the order in which an election that may lose records takes them.
    pub(crate) fn replicas_with_empty_last(&self) -> impl Iterator<Item = BrokerId> {
        let others = self.replicas.iter().filter(|id| !self.empty_replicas.contains(id));
        others.chain(&self.empty_replicas).copied()
    }

    /// Whether a replica lacks records that another may have.
    #[must_use]
    pub fn is_damaged(&self, broker: BrokerId) -> bool {
        [DamageKind::Hole, DamageKind::NoSpace, DamageKind::LostTail]
            .iter()
            .any(|kind| self.has_damage(broker, *kind))
    }

    /// Whether a replica has reported this kind of damage.
    #[must_use]
    pub fn has_damage(&self, broker: BrokerId, kind: DamageKind) -> bool {
        self.damage.iter().any(|it| (it.broker, it.kind) == (broker, kind))
    }

    /// Whether its damage keeps a replica out of the ISR, even if writes then stop. Holes do not affect new records.
    #[must_use]
    pub fn is_barred_from_isr(&self, broker: BrokerId) -> bool {
        self.has_damage(broker, DamageKind::LostTail)
            || (!self.is_protected() && self.is_damaged(broker))
    }

    /// The requests that a replica would fail as the leader.
    pub(crate) fn impairment(&self, broker: BrokerId) -> Impairment {
        Impairment {
            fails_writes: self.has_damage(broker, DamageKind::Unwritable),
            fails_reads: self.is_protected() && self.is_damaged(broker),
        }
    }

    /// Whether a replica is in the ISR or the ELR.
    #[must_use]
    pub fn is_electable(&self, broker: BrokerId) -> bool {
        self.isr.contains(&broker) || self.elr.contains(&broker)
    }

    /// Whether a replica may drop committed records only for a recorded reason: see `protected_from`.
    #[must_use]
    pub fn is_protected(&self) -> bool {
        self.protected_from >= LeaderEpoch(0)
    }

    /// Whether no replica is known to have all committed records.
    #[must_use]
    pub fn has_no_complete_replica(&self) -> bool {
        self.leader.is_none() && self.isr.is_empty() && self.elr.is_empty()
    }

    /// The replicas that had all committed records until they left the ISR or the ELR, and may still
    /// have them. One may be listed twice.
    pub fn formerly_complete(&self) -> impl Iterator<Item = BrokerId> {
        let last_known_leader = self.last_known_elr.first().filter(|_| self.leader.is_none());
        self.former_elr.iter().chain(last_known_leader).copied()
    }

    /// Whether the record elects a leader that may lack committed records.
    pub(crate) fn is_lossy_election(&self, record: &PartitionChangeRecord) -> bool {
        let leader = record.leader.and_then(some_broker);
        leader.is_some_and(|id| !self.is_electable(id))
            && record.comparison != LogComparison::Complete
    }

    /// The leader has all committed records of this and later epochs. A replica must set aside older
    /// records that the leader lacks, since they may have been acknowledged.
    #[must_use]
    pub fn set_aside_before(&self) -> LeaderEpoch {
        self.lossy_epoch.max(self.early_election_epoch)
    }

    /// Whether a reassignment is in progress.
    #[must_use]
    pub fn is_reassigning(&self) -> bool {
        !self.adding_replicas.is_empty() || !self.removing_replicas.is_empty()
    }

    /// The replicas after the reassignment in progress, or all replicas if there is none.
    pub fn target_replicas(&self) -> impl Iterator<Item = BrokerId> {
        self.replicas.iter().copied().filter(|id| !self.removing_replicas.contains(id))
    }

    /// The replica whose log is about to become the only copy. The reassignment waits until it has verified that log.
    #[must_use]
    pub fn replica_to_verify(&self) -> Option<BrokerId> {
        let leaves_one =
            self.is_protected() && self.is_reassigning() && self.target_replicas().count() == 1;
        self.target_replicas().find(|id| leaves_one && !self.adding_replicas.contains(id))
    }

    /// The replicas before the reassignment in progress, or all replicas if there is none.
    pub fn original_replicas(&self) -> impl Iterator<Item = BrokerId> {
        self.replicas.iter().copied().filter(|id| !self.adding_replicas.contains(id))
    }

    /// Whether the preferred (first) replica is the leader.
    #[must_use]
    pub fn has_preferred_leader(&self) -> bool {
        self.leader.is_some() && self.leader == self.replicas.first().copied()
    }

    /// Applies a change record. This is the only place where the epochs are incremented.
    pub(crate) fn change(&mut self, record: &PartitionChangeRecord) {
        let is_lossy = self.is_lossy_election(record);
        if let Some(isr) = &record.isr {
            self.isr.clone_from(isr);
        }
        if let Some(replicas) = &record.replicas {
            self.replicas.clone_from(replicas);
        }
        if let Some(directories) = &record.directories {
            self.directories.clone_from(directories);
        }
        if let Some(adding) = &record.adding_replicas {
            self.adding_replicas.clone_from(adding);
        }
        if let Some(removing) = &record.removing_replicas {
            self.removing_replicas.clone_from(removing);
        }
        if let Some(previous) = &record.previous_replicas {
            self.previous_replicas.clone_from(previous);
        }
        if let Some(empty) = &record.empty_replicas {
            self.empty_replicas.clone_from(empty);
        }

        self.empty_replicas.retain(|id| !self.isr.contains(id));
        if let Some(state) = record.leader_recovery_state {
            self.leader_recovery_state = state;
        }
        if let Some(elr) = &record.elr {
            self.elr.clone_from(elr);
        }
        if let Some(last_known_elr) = &record.last_known_elr {
            self.last_known_elr.clone_from(last_known_elr);
        }
        if let Some(former_elr) = &record.former_elr {
            self.former_elr.clone_from(former_elr);
        }
        if let Some(damage) = &record.damage {
            self.damage.clone_from(damage);
        }

        self.former_elr.retain(|id| self.replicas.contains(id));
        self.damage.retain(|damage| self.replicas.contains(&damage.broker));
        self.manifest = record.manifest.map(Box::new).or_else(|| self.manifest.take());
        self.lossy_epoch = record.lossy_epoch.unwrap_or(self.lossy_epoch);
        self.early_election_epoch =
            record.early_election_epoch.unwrap_or(self.early_election_epoch);

        if let Some(leader) = record.leader {
            self.leader = some_broker(leader);
            self.leader_epoch = LeaderEpoch(self.leader_epoch.0 + 1);
        }
        self.leader_epoch = self.leader_epoch.max(record.leader_epoch_min.unwrap_or_default());
        if is_lossy && self.is_protected() {
            self.protected_from = self.leader_epoch;
        }

        self.partition_epoch = PartitionEpoch(self.partition_epoch.0 + 1);
        self.check();
    }

    /// Protects the records of the current leader epoch and later ones, unless earlier ones already are.
    pub(super) fn protect(&mut self) {
        if !self.is_protected() {
            self.protected_from = self.leader_epoch;
        }
    }

    /// Asserts the partition's invariants.
    ///
    /// # Panics
    /// If an invariant is violated.
    pub(super) fn check(&self) {
        if let Some(violation) = self.violation() {
            panic!("{violation}: {self:?}");
        }
    }

    /// The first invariant that the partition violates.
    pub(crate) fn violation(&self) -> Option<&'static str> {
        let replicas: BTreeSet<_> = self.replicas.iter().collect();
        let isr: BTreeSet<_> = self.isr.iter().collect();
        let elr: BTreeSet<_> = self.elr.iter().collect();
        let mut listed =
            self.adding_replicas.iter().chain(&self.removing_replicas).chain(&self.empty_replicas);

        let invariants = [
            (!replicas.is_empty(), "partition has no replicas"),
            (replicas.len() == self.replicas.len(), "duplicate replica"),
            (
                self.directories.len() == self.replicas.len(),
                "directory count differs from replica count",
            ),
            (isr.len() == self.isr.len(), "duplicate ISR member"),
            (isr.is_subset(&replicas), "ISR member is not a replica"),
            (elr.is_subset(&replicas), "ELR member is not a replica"),
            (elr.is_disjoint(&isr), "ELR and ISR overlap"),
            (
                listed.all(|id| replicas.contains(id)),
                "adding, removing or empty replica is not a replica",
            ),
            (self.leader.is_none_or(|leader| isr.contains(&leader)), "leader is not in the ISR"),
        ];
        invariants.into_iter().find(|(holds, _)| !holds).map(|(_, violation)| violation)
    }

    pub(crate) fn to_record(
        &self,
        topic_id: TopicId,
        partition: PartitionIndex,
    ) -> PartitionRecord {
        PartitionRecord {
            topic_id,
            partition,
            replicas: self.replicas.clone(),
            directories: self.directories.clone(),
            adding_replicas: self.adding_replicas.clone(),
            removing_replicas: self.removing_replicas.clone(),
            previous_replicas: self.previous_replicas.clone(),
            empty_replicas: self.empty_replicas.clone(),
            isr: self.isr.clone(),
            leader: self.leader.unwrap_or_default(),
            leader_epoch: self.leader_epoch,
            partition_epoch: self.partition_epoch,
            leader_recovery_state: self.leader_recovery_state,
            elr: self.elr.clone(),
            last_known_elr: self.last_known_elr.clone(),
            former_elr: self.former_elr.clone(),
            damage: self.damage.clone(),
            lossy_epoch: self.lossy_epoch,
            protected_from: self.protected_from,
            early_election_epoch: self.early_election_epoch,
            manifest: self.manifest.as_deref().copied(),
        }
    }
}

impl From<&PartitionRecord> for Partition {
    fn from(record: &PartitionRecord) -> Self {
        Self {
            replicas: record.replicas.clone(),
            directories: record.directories.clone(),
            adding_replicas: record.adding_replicas.clone(),
            removing_replicas: record.removing_replicas.clone(),
            previous_replicas: record.previous_replicas.clone(),
            empty_replicas: record.empty_replicas.clone(),
            isr: record.isr.clone(),
            elr: record.elr.clone(),
            last_known_elr: record.last_known_elr.clone(),
            former_elr: record.former_elr.clone(),
            damage: record.damage.clone(),
            lossy_epoch: record.lossy_epoch,
            protected_from: record.protected_from,
            early_election_epoch: record.early_election_epoch,
            manifest: record.manifest.map(Box::new),
            leader: some_broker(record.leader),
            leader_epoch: record.leader_epoch,
            partition_epoch: record.partition_epoch,
            leader_recovery_state: record.leader_recovery_state,
        }
    }
}

/// Converts a record's broker id, in which -1 means none.
fn some_broker(id: BrokerId) -> Option<BrokerId> {
    (id != BrokerId::default()).then_some(id)
}

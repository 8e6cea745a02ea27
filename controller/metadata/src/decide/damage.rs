//! Damage reports: a broker lists the records that its replicas know they lack.
//!
//! A replica with holes leaves the ISR and the ELR, unless it is their last member or writes would
//! stop without it. A replica that has lost the end of its log always leaves. A leader hands over
//! to a less impaired ISR member. If it lacks committed records that a follower has, it loses its
//! role, and a comparison of the logs elects the next leader.

use std::collections::BTreeMap;

use protocol::{BrokerEpoch, BrokerId, LeaderEpoch, PartitionIndex, TopicId};

use super::full_log_dirs::{FullLogDirs, has_free_space};
use crate::reassignment::Reassignment;
use crate::{
    ClusterImage, Decision, MetadataRecord, Partition, Settings,
    config::TopicConfig,
    election::ElectionTrigger,
    record::{DamageKind, PartitionChangeRecord, ReplicaDamage},
};

/// The most ranges that a partition lists for one replica.
pub const DAMAGED_RANGES_MAX: usize = 16;

protocol::wire_struct! {
    /// The damage of one replica.
    DamagedLog {
        topic_id: TopicId { 0.. },
        partition: PartitionIndex { 0.. },
        ranges: Vec<ReplicaDamage> { 0.. },
        /// The leader epoch that the replica is in.
        leader_epoch: LeaderEpoch { 0.., tag 0 },
        /// Whether the replica has read its whole log, as [`Partition::replica_to_verify`].
        is_verified: bool { 0.., tag 1 },
    }
}

impl ClusterImage {
    /// Replaces the damage of all replicas on a broker with that in `logs`.
    pub fn record_damage(
        &self,
        id: BrokerId,
        epoch: BrokerEpoch,
        logs: &[DamagedLog],
        full: &FullLogDirs,
        settings: &Settings,
    ) -> Decision<()> {
        let mut decision = Decision::unchanged(());
        if self.check_broker_epoch(id, epoch).is_err() {
            return decision;
        }

        let reported: BTreeMap<_, _> =
            logs.iter().map(|log| ((log.topic_id, log.partition), log)).collect();
        for topic in self.topics().iter() {
            let hosted =
                topic.partitions().filter(|(_, partition)| partition.replicas.contains(&id));
            for (index, before) in hosted {
                let log = reported.get(&(topic.id, index)).copied();
                if log.is_none() && before.damage.is_empty() {
                    continue;
                }

                let change = PartitionChangeRecord {
                    topic_id: topic.id,
                    partition: index,
                    ..Default::default()
                };
                let mut after = before.clone();
                let config = self.topic_config(topic, settings);

                // The damage is recorded first, because the elections below depend on it.
                let damage = with_damage(before, id, log.map_or(&[], |log| &log.ranges));
                if damage != before.damage {
                    let record = PartitionChangeRecord { damage: Some(damage), ..change.clone() };
                    after.change(&record);
                    decision.records.push(record.into());
                }

                let changes = self.changes_after_damage(change, &after, &config, id, log, full);
                decision.records.extend(changes.into_iter().map(MetadataRecord::from));
            }
        }
        decision
    }

    /// The changes of leader, ISR and assignment that follow from the report of replica `id`.
    /// `partition` already has the reported damage, and `change` only names it.
    fn changes_after_damage(
        &self,
        change: PartitionChangeRecord,
        partition: &Partition,
        config: &TopicConfig,
        id: BrokerId,
        log: Option<&DamagedLog>,
        full: &FullLogDirs,
    ) -> Vec<PartitionChangeRecord> {
        let topic_id = change.topic_id;
        let index = change.partition;
        let reevaluate = ElectionTrigger::Reevaluate;

        // A refusal from an earlier leader epoch says nothing about the current leader.
        let refuses_leader = partition.has_damage(id, DamageKind::MissingOnLeader)
            && partition.leader.is_some_and(|leader| leader != id)
            && log.is_some_and(|log| log.leader_epoch == partition.leader_epoch);
        if refuses_leader {
            return vec![start_comparison(partition, id, change)];
        }

        // The replica leaves the ISR and the ELR, as it would after an unclean shutdown.
        if must_leave(partition, id, config) {
            let trigger = ElectionTrigger::UncleanShutdown(id);
            return self.changes_of(topic_id, index, partition, config, &trigger);
        }

        if partition.leader == Some(id)
            && let Some(successor) = self.less_impaired(&reevaluate, partition, id)
            && has_free_space(partition, successor, full)
            && self.is_reachable(partition, successor)
        {
            return vec![PartitionChangeRecord { leader: Some(successor), ..change }];
        }

        // A reassignment may have waited for this replica's verification, or for a repair.
        if partition.replica_to_verify() == Some(id) && log.is_some_and(|log| log.is_verified) {
            let may_lead = |id| reevaluate.may_lead(self.brokers(), partition, id);
            let reassignment =
                Reassignment { topic_id, index, partition, config, may_lead: &may_lead };
            return Vec::from_iter(reassignment.complete_verified());
        }
        if partition.is_reassigning() {
            return self.changes_of(topic_id, index, partition, config, &reevaluate);
        }

        Vec::new()
    }

    /// The least impaired ISR member that may lead, if it would serve clients better than replica
    /// `id`.
    pub(crate) fn less_impaired(
        &self,
        trigger: &ElectionTrigger,
        partition: &Partition,
        id: BrokerId,
    ) -> Option<BrokerId> {
        let is_better = |other: &BrokerId| {
            partition.impairment(*other) < partition.impairment(id)
                && trigger.may_lead(self.brokers(), partition, *other)
        };
        let better = partition.isr.iter().copied().filter(is_better);
        better.min_by_key(|other| partition.impairment(*other))
    }
}

/// The partition's damage, with that of one broker replaced.
fn with_damage(
    partition: &Partition,
    broker: BrokerId,
    ranges: &[ReplicaDamage],
) -> Vec<ReplicaDamage> {
    let others = partition.damage.iter().filter(|range| range.broker != broker).copied();
    let own =
        ranges.iter().take(DAMAGED_RANGES_MAX).map(|range| ReplicaDamage { broker, ..*range });

    let mut damage: Vec<_> = others.chain(own).collect();
    damage.sort_by_key(|range| range.broker);
    damage
}

/// The change that removes the leader and empties the ISR and the ELR, so that the logs are
/// compared.
///
/// Any follower whose high watermark lagged may have truncated its log, so none counts as complete
/// any more.
fn start_comparison(
    partition: &Partition,
    refusing: BrokerId,
    change: PartitionChangeRecord,
) -> PartitionChangeRecord {
    let was_complete = partition.is_electable(refusing) || partition.former_elr.contains(&refusing);
    PartitionChangeRecord {
        leader: Some(BrokerId::default()),
        isr: Some(Vec::new()),
        elr: Some(Vec::new()),
        last_known_elr: Some(vec![refusing]),
        former_elr: Some(Vec::from_iter(was_complete.then_some(refusing))),
        ..change
    }
}

/// Whether its damage takes replica `id` out of the ISR and the ELR.
fn must_leave(partition: &Partition, id: BrokerId, config: &TopicConfig) -> bool {
    let Partition { isr, elr, .. } = partition;
    let is_spare = if isr.contains(&id) {
        let members_needed = if partition.is_protected() {
            partition.effective_min_insync_replicas(config)
        } else {
            1
        };
        isr.len() > members_needed
    } else if elr.contains(&id) {
        isr.len() + elr.len() > 1
    } else {
        return false;
    };

    partition.has_damage(id, DamageKind::LostTail) || (partition.is_damaged(id) && is_spare)
}

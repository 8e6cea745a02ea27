//! A broker reports the records that its replicas know they lack.
//!
//! A replica with holes leaves the ISR and the ELR, unless it is their last member or writes would stop without
//! it. A replica that has lost the end of its log always leaves. A leader hands over to a less impaired ISR
//! member, and loses its role to a comparison of the logs if a follower has committed records that it lacks.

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
        if !self.compares_logs() || self.check_broker_epoch(id, epoch).is_err() {
            return decision;
        }
        let reported: BTreeMap<_, _> =
            logs.iter().map(|log| ((log.topic_id, log.partition), log)).collect();
        for topic in self.topics().iter() {
            for (index, before) in topic.partitions().filter(|(_, it)| it.replicas.contains(&id)) {
                let log = reported.get(&(topic.id, index));
                if log.is_none() && before.damage.is_empty() {
                    continue;
                }
                let change = PartitionChangeRecord {
                    topic_id: topic.id,
                    partition: index,
                    ..Default::default()
                };
                let (mut after, config) = (before.clone(), self.topic_config(topic, settings));
                let damage = with_damage(before, id, log.map_or(&[], |log| &log.ranges));
                if damage != before.damage {
                    let record = PartitionChangeRecord { damage: Some(damage), ..change.clone() };
                    after.change(&record);
                    decision.records.push(record.into());
                }
                let refuses_leader = after.has_damage(id, DamageKind::MissingOnLeader)
                    && after.leader.is_some_and(|leader| leader != id)
                    && log.is_some_and(|log| log.leader_epoch == after.leader_epoch);
                let successor = self
                    .less_impaired(&ElectionTrigger::Reevaluate, &after, id)
                    .filter(|it| after.leader == Some(id) && has_free_space(&after, *it, full));
                let changes = if refuses_leader {
                    vec![start_comparison(&after, id, change)]
                } else if must_leave(&after, id, &config) {
                    self.changes_of(
                        topic.id,
                        index,
                        &after,
                        &config,
                        &ElectionTrigger::UncleanShutdown(id),
                    )
                } else if successor.is_some() {
                    vec![PartitionChangeRecord { leader: successor, ..change }]
                } else if after.replica_to_verify() == Some(id)
                    && log.is_some_and(|log| log.is_verified)
                {
                    let may_lead =
                        &|id| ElectionTrigger::Reevaluate.may_lead(self.brokers(), &after, id);
                    let (topic_id, partition, config) = (topic.id, &after, &config);
                    Vec::from_iter(
                        Reassignment { topic_id, index, partition, config, may_lead }
                            .complete_verified(),
                    )
                } else if after.is_reassigning() {
                    self.changes_of(topic.id, index, &after, &config, &ElectionTrigger::Reevaluate)
                } else {
                    Vec::new()
                };
                decision.records.extend(changes.into_iter().map(MetadataRecord::from));
            }
        }
        decision
    }

    /// The least impaired ISR member that may lead, if it would serve clients better than replica `id`.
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
        partition.isr.iter().copied().filter(is_better).min_by_key(|it| partition.impairment(*it))
    }
}

/// The partition's damage, with that of one broker replaced.
fn with_damage(
    partition: &Partition,
    broker: BrokerId,
    ranges: &[ReplicaDamage],
) -> Vec<ReplicaDamage> {
    let others = partition.damage.iter().filter(|it| it.broker != broker).copied();
    let own = ranges.iter().take(DAMAGED_RANGES_MAX).map(|it| ReplicaDamage { broker, ..*it });
    let own =
        own.filter_map(|it| if partition.is_protected() { Some(it) } else { it.unprotected() });
    let mut damage: Vec<_> = others.chain(own).collect();
    damage.sort_by_key(|it| it.broker);
    damage
}

/// Any follower whose high watermark lagged may have truncated its log, so none counts as complete any more.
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

fn must_leave(partition: &Partition, id: BrokerId, config: &TopicConfig) -> bool {
    let Partition { isr, elr, .. } = partition;
    let is_spare = match (isr.contains(&id), elr.contains(&id)) {
        (true, _) if partition.is_protected() => {
            isr.len() > partition.effective_min_insync_replicas(config)
        }
        (true, _) => isr.len() > 1,
        (false, true) => isr.len() + elr.len() > 1,
        (false, false) => return false,
    };
    partition.has_damage(id, DamageKind::LostTail) || (partition.is_damaged(id) && is_spare)
}

//! A broker reports the records that its replicas know they lack.
//!
//! A damaged replica leaves the ISR and the ELR. The last member stays if it only has holes: it is the
//! best copy left, and it fills them from other replicas while it leads. A replica that has lost the end
//! of its log always leaves, because as a leader it would make the others truncate theirs.

use std::collections::BTreeMap;

use protocol::{BrokerEpoch, BrokerId, PartitionIndex, TopicId};

use crate::{
    ClusterImage, Decision, MetadataRecord, Partition, Settings,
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
    }
}

impl ClusterImage {
    /// Replaces the damage of all replicas on a broker with that in `logs`.
    pub fn record_damage(
        &self,
        id: BrokerId,
        epoch: BrokerEpoch,
        logs: &[DamagedLog],
        settings: &Settings,
    ) -> Decision<()> {
        let mut decision = Decision::unchanged(());
        if !self.compares_logs() || self.check_broker_epoch(id, epoch).is_err() {
            return decision;
        }
        let reported: BTreeMap<_, _> =
            logs.iter().map(|log| ((log.topic_id, log.partition), &log.ranges)).collect();
        for topic in self.topics().iter() {
            for (index, before) in topic.partitions().filter(|(_, it)| it.replicas.contains(&id)) {
                let ranges = reported.get(&(topic.id, index));
                if ranges.is_none() && before.damage.is_empty() {
                    continue;
                }
                let mut after = before.clone();
                let damage = with_damage(before, id, ranges.map_or(&[], |ranges| ranges));
                if damage != before.damage {
                    let (topic_id, damage) = (topic.id, Some(damage));
                    let record = PartitionChangeRecord {
                        topic_id,
                        partition: index,
                        damage,
                        ..Default::default()
                    };
                    after.change(&record);
                    decision.records.push(record.into());
                }
                if must_leave(&after, id) {
                    let (config, trigger) =
                        (self.topic_config(topic, settings), ElectionTrigger::UncleanShutdown(id));
                    let changes = self.changes_of(topic.id, index, &after, &config, &trigger);
                    decision.records.extend(changes.into_iter().map(MetadataRecord::from));
                }
            }
        }
        decision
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
    let mut damage: Vec<_> = others.chain(own).collect();
    damage.sort_by_key(|it| it.broker);
    damage
}

fn must_leave(partition: &Partition, id: BrokerId) -> bool {
    let Partition { isr, elr, damage, .. } = partition;
    let members = match (isr.contains(&id), elr.contains(&id)) {
        (true, _) => isr.len(),
        (false, true) => isr.len() + elr.len(),
        (false, false) => return false,
    };
    damage.iter().any(|it| it.broker == id && it.kind == DamageKind::LostTail)
        || (partition.is_damaged(id) && members > 1)
}

//! The damage and repair of replicas, as events for operators.

use std::fmt;

use protocol::{PartitionIndex, TopicName};

use crate::{
    ClusterImage, MetadataRecord,
    record::{DamageKind, ReplicaDamage},
};

/// A range of a replica became damaged, or no longer is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DamageEvent {
    /// The topic's name.
    pub topic: TopicName,
    /// The partition's index.
    pub partition: PartitionIndex,
    /// The replica and its range.
    pub damage: ReplicaDamage,
    /// Whether the damage is gone.
    pub is_over: bool,
}

impl fmt::Display for DamageEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { topic, partition, damage, is_over } = self;
        let before = if *is_over { "was: " } else { "" };
        write!(f, "{topic}-{partition} ({before}{damage})")
    }
}

impl ClusterImage {
    /// The events that applying `record` to this image causes.
    pub(crate) fn damage_events(&self, record: &MetadataRecord) -> Vec<DamageEvent> {
        let MetadataRecord::PartitionChange(record) = record else { return Vec::new() };
        let Some(after) = &record.damage else { return Vec::new() };
        let Some(topic) = self.topics().by_id(record.topic_id) else { return Vec::new() };
        let before = topic.partition(record.partition).map_or(&[][..], |it| &it.damage);
        // A range that shrinks during its repair keeps its end.
        let is_same = |a: &ReplicaDamage, b: &ReplicaDamage| {
            (a.broker, a.end_offset) == (b.broker, b.end_offset)
        };
        let new = after
            .iter()
            .filter(|it| !before.iter().any(|old| is_same(it, old) && it.kind == old.kind));
        let over = before.iter().filter(|old| !after.iter().any(|it| is_same(it, old)));
        let event = |damage: &ReplicaDamage, is_over| DamageEvent {
            topic: topic.name.clone(),
            partition: record.partition,
            damage: *damage,
            is_over,
        };
        // A leader does not get its lost records back.
        let leader = topic.partition(record.partition).and_then(|it| it.leader);
        let over = over.map(|it| match it.kind {
            DamageKind::LostTail
                if leader == Some(it.broker) && it.start_offset < it.end_offset =>
            {
                ReplicaDamage { kind: DamageKind::NoCopy, ..*it }
            }
            _ => *it,
        });
        over.map(|it| event(&it, true)).chain(new.map(|it| event(it, false))).collect()
    }
}

//! The partitions for which a share group has state at the share coordinator.
//!
//! A change of that state has three steps: the group records it, the caller sends it to the share
//! coordinator once that record is committed, and the group records its completion. Any coordinator
//! can therefore finish it. Each change has a *sequence*, the log offset at which it was decided, by
//! which the share coordinator ignores a repeated or late request.

use std::collections::BTreeMap;

use protocol::{
    Offset, TopicId, TopicName, bug,
    group_record::{
        DeletingTopic, MirroredStart, ShareGroupStatePartitionMetadataValue, TopicPartitionsInfo,
    },
};

use crate::{
    Topic,
    consumer_group::assignment::{Assignment, Partition},
    share::{NO_SEQUENCE, NO_START_OFFSET},
};

/// A recorded change of a share-partition's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "the fields are those of the requests")]
pub enum StateChange {
    /// The state is created or replaced.
    Initialize { start_offset: Offset, sequence: i64 },
    /// The state is deleted.
    Delete { sequence: i64 },
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct StatePartitions {
    /// Each partition's unfinished change; `None` if it is initialized.
    pub(super) entries: BTreeMap<Partition, Option<StateChange>>,
    pub(super) names: BTreeMap<TopicId, TopicName>,
    /// The start offsets that a mirror has copied last; `None` once an administrator has set another.
    pub(super) mirrored: BTreeMap<Partition, Option<Offset>>,
}

impl StatePartitions {
    pub(super) fn changes(&self) -> impl Iterator<Item = (Partition, StateChange)> {
        self.entries.iter().filter_map(|(partition, change)| Some((*partition, (*change)?)))
    }

    /// The partitions of a topic, except those that are being deleted.
    pub(super) fn live(
        &self,
        id: TopicId,
    ) -> impl Iterator<Item = (&Partition, &Option<StateChange>)> {
        let of_topic = self.entries.range((id, i32::MIN.into())..=(id, i32::MAX.into()));
        of_topic.filter(|(_, change)| !matches!(change, Some(StateChange::Delete { .. })))
    }

    /// The partitions of a topic that can be assigned.
    pub(super) fn initialized(&self, id: TopicId) -> Assignment {
        self.live(id).filter(|(_, change)| change.is_none()).map(|(at, _)| *at).collect()
    }

    /// Starts to initialize the partitions of a topic that have no state.
    pub(super) fn initialize_missing(&mut self, topic: &Topic, sequence: i64) {
        let known: Assignment = self.live(topic.id).map(|(partition, _)| *partition).collect();
        // KAFKA-20742: under `latest`, a new partition of a known topic would lose its first records.
        let is_reset = known.is_empty() || bug!(NewSharePartitionStartsAtLatest);
        let start_offset = if is_reset { NO_START_OFFSET } else { Offset(0) };
        for partition in (0..topic.partitions).map(|index| (topic.id, index.into())) {
            if !known.contains(&partition) {
                self.initialize(partition, &topic.name, start_offset, sequence);
            }
        }
    }

    /// Starts to create or replace a partition's state.
    pub(super) fn initialize(
        &mut self,
        partition: Partition,
        name: &TopicName,
        start_offset: Offset,
        sequence: i64,
    ) {
        self.entries.insert(partition, Some(StateChange::Initialize { start_offset, sequence }));
        self.names.insert(partition.0, name.clone());
    }

    /// Starts to delete the state of the topics for which `is_deleted` holds.
    pub(super) fn delete(&mut self, is_deleted: impl Fn(TopicId) -> bool, sequence: i64) {
        self.mirrored.retain(|(topic_id, _), _| !is_deleted(*topic_id));
        for ((topic_id, _), change) in &mut self.entries {
            if is_deleted(*topic_id) && !matches!(change, Some(StateChange::Delete { .. })) {
                *change = Some(StateChange::Delete { sequence });
            }
        }
    }

    /// Completes a change, unless a later one has replaced it.
    pub(super) fn complete(&mut self, partition: Partition, change: StateChange) {
        if self.entries.get(&partition) == Some(&Some(change)) {
            match change {
                StateChange::Initialize { .. } => self.entries.insert(partition, None),
                StateChange::Delete { .. } => self.entries.remove(&partition),
            };
        }
    }

    pub(super) fn to_record(&self) -> ShareGroupStatePartitionMetadataValue {
        let mut grouped = BTreeMap::<_, Vec<_>>::new();
        for ((topic_id, index), change) in &self.entries {
            grouped.entry((*topic_id, *change)).or_default().push(*index);
        }
        let mut value = ShareGroupStatePartitionMetadataValue::default();
        for ((topic_id, change), partitions) in grouped {
            let topic_name = self.names.get(&topic_id).cloned().unwrap_or_default();
            let (list, start_offset, sequence) = match change {
                None => (&mut value.initialized_topics, NO_START_OFFSET, NO_SEQUENCE),
                Some(StateChange::Initialize { start_offset, sequence }) => {
                    (&mut value.initializing_topics, start_offset, sequence)
                }
                Some(StateChange::Delete { sequence }) => {
                    let topic = DeletingTopic { topic_id, topic_name, sequence, partitions };
                    value.deleting_topics.push(topic);
                    continue;
                }
            };
            list.push(TopicPartitionsInfo {
                topic_id,
                topic_name,
                partitions,
                sequence,
                start_offset,
            });
        }
        for (&(topic_id, partition), start) in &self.mirrored {
            value.mirrored_starts.push(MirroredStart {
                topic_id,
                partition,
                offset: start.unwrap_or(NO_START_OFFSET),
            });
        }
        value
    }

    pub(super) fn from_record(value: &ShareGroupStatePartitionMetadataValue) -> Self {
        let mut state = Self::default();
        let mut add = |id: TopicId, name: &TopicName, indexes: &[_], change| {
            state.names.insert(id, name.clone());
            state.entries.extend(indexes.iter().map(|index| ((id, *index), change)));
        };
        for topic in &value.initialized_topics {
            add(topic.topic_id, &topic.topic_name, &topic.partitions, None);
        }
        for topic in &value.initializing_topics {
            let TopicPartitionsInfo { start_offset, sequence, .. } = *topic;
            let change = StateChange::Initialize { start_offset, sequence };
            add(topic.topic_id, &topic.topic_name, &topic.partitions, Some(change));
        }
        for topic in &value.deleting_topics {
            let change = StateChange::Delete { sequence: topic.sequence };
            add(topic.topic_id, &topic.topic_name, &topic.partitions, Some(change));
        }
        for &MirroredStart { topic_id, partition, offset } in &value.mirrored_starts {
            state.mirrored.insert((topic_id, partition), (offset >= Offset(0)).then_some(offset));
        }
        state
    }
}

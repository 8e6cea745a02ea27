//! The start and the end of a reassignment, as events for operators.

use std::fmt;

use protocol::{BrokerId, PartitionIndex, TopicName};

use crate::{ClusterImage, Event, MetadataRecord};

/// A reassignment started, completed or was cancelled. Displays as `orders-0 from 1,2 to 2,3`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReassignmentEvent {
    /// The stage that the reassignment reached.
    pub stage: ReassignmentStage,
    /// The topic's name.
    pub topic: TopicName,
    /// The partition index.
    pub partition: PartitionIndex,
    /// The replicas before the reassignment.
    pub original: Vec<BrokerId>,
    /// The target replicas.
    pub target: Vec<BrokerId>,
}

/// A stage of a reassignment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReassignmentStage {
    /// It started, or got another target.
    Started,
    /// The partition has its target replicas.
    Completed,
    /// The partition has its original replicas again.
    Cancelled,
}

impl fmt::Display for ReassignmentEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [original, target] = [&self.original, &self.target]
            .map(|ids| ids.iter().map(BrokerId::to_string).collect::<Vec<_>>().join(","));
        write!(f, "{}-{} from {original} to {target}", self.topic, self.partition)
    }
}

impl ClusterImage {
    /// The events that applying `record` to this image causes. The end of a reassignment may also
    /// change the leader.
    pub fn events(&self, record: &MetadataRecord) -> impl Iterator<Item = Event> + use<> {
        self.reassignment_event(record)
            .map(Event::Reassignment)
            .into_iter()
            .chain(self.damage_events(record).into_iter().map(Event::Damage))
            .chain(self.event(record))
    }

    fn reassignment_event(&self, record: &MetadataRecord) -> Option<ReassignmentEvent> {
        let MetadataRecord::PartitionChange(record) = record else { return None };
        let lists = [&record.replicas, &record.adding_replicas, &record.removing_replicas];
        lists.into_iter().flatten().next()?;
        let topic = self.topics().by_id(record.topic_id)?;
        let before = topic.partition(record.partition)?;
        let mut after = before.clone();
        after.change(record);
        let has_same_target = before.target_replicas().eq(after.target_replicas());
        let (stage, moving) = match (before.is_reassigning(), after.is_reassigning()) {
            (_, true) if !has_same_target => (ReassignmentStage::Started, &after),
            (true, false) if has_same_target => (ReassignmentStage::Completed, before),
            (true, false) => (ReassignmentStage::Cancelled, before),
            _ => return None,
        };
        Some(ReassignmentEvent {
            stage,
            topic: topic.name.clone(),
            partition: record.partition,
            original: moving.previous_replicas.clone(),
            target: moving.target_replicas().collect(),
        })
    }
}

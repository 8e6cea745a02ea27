//! Decides from the metadata whether a log leaves service, and why. Does no I/O.
//!
//! A log is erased only on evidence: its topic is purged, or a leader has its records. Any other log
//! that leaves goes to the trash.

use metadata::{ClusterImage, Topic};
use protocol::{BrokerId, TopicId, TopicPartition, bug};
use replica::{DropReason, RemainingReplicas};
use storage::trash::TrashReason;

use super::identity::Identity;
use crate::Key;

/// The decision about a log that is not open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    Stays,
    Trashed(TrashReason),
    Erased,
}

/// An image, as one broker reads it. The image must contain this process's registration, so that it
/// is newer than any assignment under which the logs were written.
#[derive(Clone, Copy)]
pub(crate) struct Assignments<'a> {
    pub(crate) image: &'a ClusterImage,
    pub(crate) broker: BrokerId,
}

impl Assignments<'_> {
    /// The reason to remove an open log that the image no longer assigns to this broker under `name`.
    /// An earlier image did, so a topic that this one lacks was deleted.
    pub(crate) fn drop_reason(self, name: &TopicPartition, topic_id: TopicId) -> DropReason {
        let Some(topic) = self.image.topics().by_id(topic_id) else {
            return match self.deletion_reason(name, topic_id) {
                Some(TrashReason::TopicReplaced) => DropReason::Replaced,
                Some(_) => DropReason::TopicDeleted,
                None => DropReason::TopicPurged,
            };
        };

        match topic.partition(name.partition) {
            Some(state) if topic.name == name.topic && !state.replicas.contains(&self.broker) => {
                DropReason::Unassigned(state.into())
            }
            // The topic was deleted and undeleted. The log returns from the trash when it is opened.
            _ => DropReason::TopicDeleted,
        }
    }

    /// Decides about a log that is not open. `purged` is a topic whose deletion this process has seen,
    /// and that cannot be undeleted. `has_log` tells whether this broker has a log of that name.
    pub(super) fn fate(
        self,
        name: &TopicPartition,
        identity: Identity,
        purged: Option<TopicId>,
        has_log: impl Fn(&TopicPartition) -> bool,
    ) -> Fate {
        let namesake = self.image.topics().get(name.topic.as_str());
        let replica_count = namesake
            .and_then(|topic| topic.partition(name.partition))
            .filter(|state| state.replicas.contains(&self.broker))
            .map(|state| state.replicas.len());
        let unexplained = Fate::Trashed(match replica_count {
            Some(_) => TrashReason::WrongTopicId,
            None => TrashReason::Stray,
        });

        let topic_id = match (identity, replica_count) {
            (Identity::Topic(id), _) => id,
            (Identity::Blank, Some(_)) => return Fate::Stays,
            // No replica could replace it, so it stays offline until the operator has decided.
            (Identity::Unknown, Some(1)) => return Fate::Stays,
            (Identity::Blank | Identity::Unknown, _) => return unexplained,
        };

        if let Some(topic) = self.image.topics().by_id(topic_id) {
            return self.fate_in_topic(name, topic, has_log).unwrap_or(unexplained);
        }

        let is_deleted =
            self.image.deleted_topics().by_id(topic_id).is_some() || purged == Some(topic_id);
        match self.deletion_reason(name, topic_id) {
            Some(reason) => Fate::Trashed(reason),
            None if is_deleted => Fate::Erased,
            None => unexplained,
        }
    }

    /// Decides about a log whose topic exists. `None` if the metadata does not explain the log.
    fn fate_in_topic(
        self,
        name: &TopicPartition,
        topic: &Topic,
        has_log: impl Fn(&TopicPartition) -> bool,
    ) -> Option<Fate> {
        let state = topic.partition(name.partition)?;
        let is_assigned = state.replicas.contains(&self.broker);

        if topic.name != name.topic {
            let own_name = TopicPartition { topic: topic.name.clone(), partition: name.partition };
            let is_undeleted = self.image.restorations().topic(topic.id).is_some();
            return if is_undeleted || (is_assigned && !has_log(&own_name)) {
                // It returns from the trash under its topic's name.
                Some(Fate::Trashed(TrashReason::TopicDeleted))
            } else {
                is_assigned.then_some(Fate::Trashed(TrashReason::Duplicate))
            };
        }

        if is_assigned || bug!(RemovedReplicaKeepsLog) {
            return Some(Fate::Stays);
        }
        Some(RemainingReplicas::from(state).trash_reason(None).map_or(Fate::Erased, Fate::Trashed))
    }

    /// The reason for a deleted topic's entries; `None` unless it can be undeleted.
    fn deletion_reason(self, name: &TopicPartition, topic_id: TopicId) -> Option<TrashReason> {
        if !self.image.deleted_topics().is_restorable(topic_id) {
            return None;
        }

        let successor = self.image.topics().get(name.topic.as_str());
        let is_replaced =
            successor.is_some_and(|topic| self.image.restorations().topic(topic.id).is_some());
        Some(if is_replaced { TrashReason::TopicReplaced } else { TrashReason::TopicDeleted })
    }

    /// Whether a replica without a log starts from the entry of its topic's deletion. One that a
    /// reassignment adds copies its leader instead.
    pub(super) fn restores(self, (topic_id, index): Key) -> bool {
        self.image.topics().partition(topic_id, index).is_some_and(|state| {
            state.replicas.contains(&self.broker)
                && (state.leader.is_none() || !state.adding_replicas.contains(&self.broker))
        })
    }
}

#[cfg(test)]
pub(super) mod tests;

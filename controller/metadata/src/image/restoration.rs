//! The facts that brokers need to take a log back from the trash: the entry to adopt, the leader
//! epoch at which the restored records end, and the outcomes of the transactions that are open in
//! them.

use std::sync::Arc;

use protocol::{LeaderEpoch, PartitionIndex, ProducerId, TopicId, TopicName, Uuid};
use rpds::RedBlackTreeMapSync as Tree;

use crate::{
    MetadataRecord,
    record::{RestoredPartition, RestoredTopicRecord, TxnOutcome, TxnOutcomesRecord},
};

/// The existing topics whose logs come from the trash, and the outcomes of those and of the
/// restorable deleted topics.
///
/// A topic's facts are dropped a week after its restoration, once all its replicas are in sync.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Restorations {
    topics: Tree<TopicId, Arc<RestoredTopicRecord>>,
    by_former_name: Tree<(TopicName, TopicId), Arc<RestoredTopicRecord>>,
    outcomes: Tree<TopicId, TopicOutcomes>,
    outcome_count: usize,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct TopicOutcomes {
    /// By partition, producer, and the leader epoch of the deletion.
    markers: Tree<(PartitionIndex, ProducerId, LeaderEpoch), TxnOutcome>,
    is_incomplete: bool,
}

impl Restorations {
    /// The latest restoration of an existing topic.
    #[must_use]
    pub fn topic(&self, id: TopicId) -> Option<&RestoredTopicRecord> {
        self.topics.get(&id).map(|topic| &**topic)
    }

    /// The latest restoration of an existing partition.
    #[must_use]
    pub fn partition(&self, id: TopicId, index: PartitionIndex) -> Option<RestoredPartition> {
        self.topic(id)?.partition(index)
    }

    /// The restored topics, sorted by id.
    pub fn iter(&self) -> impl Iterator<Item = &RestoredTopicRecord> {
        self.topics.values().map(|topic| &**topic)
    }

    /// The undeleted topics that had this name, and have another now.
    pub(crate) fn by_former_name<'a>(
        &'a self,
        name: &TopicName,
    ) -> impl Iterator<Item = &'a RestoredTopicRecord> + use<'a> {
        let all_ids = (name.clone(), Uuid::ZERO)..=(name.clone(), Uuid([u8::MAX; 16]));
        self.by_former_name.range(all_ids).map(|(_, topic)| &**topic)
    }

    /// The outcome of the producer's transaction whose first batch has the leader epoch `began_in`.
    ///
    /// A topic can be deleted several times, each time with another open transaction of the
    /// producer. The epoch selects the first deletion that followed the batch.
    #[must_use]
    pub fn outcome(
        &self,
        (id, index): (TopicId, PartitionIndex),
        producer_id: ProducerId,
        began_in: LeaderEpoch,
    ) -> Option<TxnOutcome> {
        let later = (index, producer_id, began_in)..=(index, producer_id, LeaderEpoch(i32::MAX));
        self.outcomes.get(&id)?.markers.range(later).next().map(|(_, outcome)| *outcome)
    }

    /// A partition's outcomes, sorted by producer and deletion.
    pub fn outcomes(&self, id: TopicId, index: PartitionIndex) -> impl Iterator<Item = TxnOutcome> {
        let first = (index, ProducerId(i64::MIN), LeaderEpoch(i32::MIN));
        let last = (index, ProducerId(i64::MAX), LeaderEpoch(i32::MAX));
        let of_topic = self.outcomes.get(&id).into_iter();
        of_topic.flat_map(move |topic| topic.markers.range(first..=last)).map(|(_, marker)| *marker)
    }

    /// Whether a limit or a disaster recovery may have left out some of a topic's outcomes.
    #[must_use]
    pub fn lacks_outcomes(&self, id: TopicId) -> bool {
        self.outcomes.get(&id).is_some_and(|topic| topic.is_incomplete)
    }

    /// The number of outcomes of all topics.
    #[must_use]
    pub fn outcome_count(&self) -> usize {
        self.outcome_count
    }

    /// The number of one topic's outcomes.
    pub(crate) fn outcome_count_of(&self, id: TopicId) -> usize {
        self.outcomes.get(&id).map_or(0, |topic| topic.markers.size())
    }

    /// The part of a snapshot that has the restorations. It must follow the existing and the deleted
    /// topics.
    pub(super) fn to_records(&self) -> impl Iterator<Item = MetadataRecord> {
        let outcomes = self.outcomes.iter().map(|(id, topic)| TxnOutcomesRecord {
            topic_id: *id,
            outcomes: topic.markers.values().copied().collect(),
            is_incomplete: topic.is_incomplete,
        });
        self.iter().cloned().map(MetadataRecord::from).chain(outcomes.map(MetadataRecord::from))
    }

    pub(super) fn set_topic(&mut self, record: &RestoredTopicRecord) {
        self.remove_topic(record.topic_id);

        let topic = Arc::new(record.clone());
        for name in &record.former_names {
            self.by_former_name.insert_mut((name.clone(), record.topic_id), Arc::clone(&topic));
        }
        self.topics.insert_mut(record.topic_id, topic);
    }

    pub(super) fn remove_topic(&mut self, id: TopicId) {
        let Some(topic) = self.topics.get(&id) else { return };
        for name in &topic.former_names {
            self.by_former_name.remove_mut(&(name.clone(), id));
        }
        self.topics.remove_mut(&id);
    }

    pub(super) fn add_outcomes(&mut self, record: &TxnOutcomesRecord) {
        let mut topic = self.outcomes.get(&record.topic_id).cloned().unwrap_or_default();
        self.outcome_count -= topic.markers.size();

        for outcome in &record.outcomes {
            let key = (outcome.partition, outcome.producer_id, outcome.leader_epoch);
            topic.markers.insert_mut(key, *outcome);
        }
        topic.is_incomplete |= record.is_incomplete;

        self.outcome_count += topic.markers.size();
        self.outcomes.insert_mut(record.topic_id, topic);
    }

    pub(super) fn remove_outcomes(&mut self, id: TopicId) {
        self.outcome_count -= self.outcome_count_of(id);
        self.outcomes.remove_mut(&id);
    }
}

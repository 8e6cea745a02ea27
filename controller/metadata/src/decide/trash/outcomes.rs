//! RecordTxnOutcomes: keeps the markers that a deleted topic misses, for its undelete.
//!
//! A producer has at most one open transaction in a partition. It is the first of the producer's to end
//! after the deletion; later ones belong to a topic that has taken over the name.
//!
//! A transaction knows its partitions by name. So it concerns the topics in the trash that had one of
//! its names, and the undeleted topics that have another name now.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    ErrorCode, LeaderEpoch, PartitionIndex, ProducerId, TopicId, TopicPartition,
    api::record_txn_outcomes::{
        OUTCOMES_PER_REQUEST_MAX, RecordTxnOutcomesRequest, RecordTxnOutcomesResponse,
    },
};

use crate::{
    ClusterImage, Decision, MetadataRecord,
    record::{TxnOutcome, TxnOutcomesRecord},
};

/// The most outcomes of one topic, so that it cannot use up those of the cluster.
pub(super) const OUTCOMES_PER_TOPIC_MAX: usize = 50_000;
/// The most outcomes in the metadata.
const OUTCOMES_MAX: usize = 250_000;

/// A partition that may have a transaction open, but does not get the marker that is sent by name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MissedPartition {
    /// A topic in the trash, or one that was undeleted under another name.
    pub topic_id: TopicId,
    /// The partition's index.
    pub index: PartitionIndex,
    /// Its leader epoch at the latest deletion.
    pub deleted_in: LeaderEpoch,
}

impl ClusterImage {
    /// The partitions for which a producer's transaction on `name` has yet to record its outcome.
    #[must_use]
    pub fn partitions_without_outcome(
        &self,
        name: &TopicPartition,
        producer_id: ProducerId,
    ) -> Vec<MissedPartition> {
        let (deleted, restorations) = (self.deleted_topics(), self.restorations());
        if deleted.restorable_count() == 0 && restorations.iter().next().is_none() {
            return Vec::new();
        }

        let trashed =
            deleted.by_name(name.topic.as_str()).chain(deleted.by_former_name(&name.topic));
        let trashed = trashed.filter_map(|topic| Some((topic.id, topic.state()?.next_producer_id)));
        let renamed = restorations.by_former_name(&name.topic);
        let renamed = renamed.map(|topic| (topic.topic_id, topic.next_producer_id));

        let mut missed = Vec::new();
        for (topic_id, next_producer_id) in trashed.chain(renamed) {
            let key @ (_, index) = (topic_id, name.partition);
            if producer_id < next_producer_id
                && !restorations.lacks_outcomes(topic_id)
                && let Some(deleted_in) = self.epoch_at_deletion(key)
                && restorations.outcome(key, producer_id, deleted_in).is_none()
            {
                missed.push(MissedPartition { topic_id, index, deleted_in });
            }
        }
        missed
    }

    /// Decides a RecordTxnOutcomes request. A limit never fails it, because the transaction has to
    /// end anyway: the topic is marked as lacking outcomes instead.
    pub fn record_txn_outcomes(
        &self,
        request: &RecordTxnOutcomesRequest,
    ) -> Decision<RecordTxnOutcomesResponse> {
        let mut response = RecordTxnOutcomesResponse::default();
        if request.outcomes.len() > OUTCOMES_PER_REQUEST_MAX {
            response.error_code = ErrorCode::PolicyViolation;
            return Decision::unchanged(response);
        }

        let restorations = self.restorations();
        let mut records: BTreeMap<TopicId, TxnOutcomesRecord> = BTreeMap::new();
        let mut listed = BTreeSet::new();
        let mut total = restorations.outcome_count();

        for reported in &request.outcomes {
            let key @ (topic_id, partition) = (reported.topic_id, reported.partition_index);
            let (producer_id, leader_epoch) = (reported.producer_id, reported.leader_epoch);
            if self.epoch_at_deletion(key).is_none_or(|latest| leader_epoch > latest) {
                continue;
            }

            let is_first = listed.insert((key, producer_id, leader_epoch))
                && restorations.outcome(key, producer_id, leader_epoch).is_none();
            if !is_first || restorations.lacks_outcomes(topic_id) {
                continue;
            }

            let record = records
                .entry(topic_id)
                .or_insert_with(|| TxnOutcomesRecord { topic_id, ..Default::default() });
            let of_topic = restorations.outcome_count_of(topic_id) + record.outcomes.len();
            if total >= OUTCOMES_MAX || of_topic >= OUTCOMES_PER_TOPIC_MAX {
                record.is_incomplete = true;
                continue;
            }

            total += 1;
            record.outcomes.push(TxnOutcome {
                partition,
                producer_id,
                leader_epoch,
                producer_epoch: reported.producer_epoch,
                is_committed: reported.is_committed,
                coordinator_epoch: reported.coordinator_epoch,
            });
        }

        Decision { records: records.into_values().map(MetadataRecord::from).collect(), response }
    }

    /// The leader epoch of a deleted or undeleted partition at its latest deletion.
    fn epoch_at_deletion(&self, (id, index): (TopicId, PartitionIndex)) -> Option<LeaderEpoch> {
        if let Some(restored) = self.restorations().partition(id, index) {
            return Some(LeaderEpoch(restored.first_leader_epoch.0 - 1));
        }

        let state = self.deleted_topics().by_id(id)?.state()?;
        Some(state.topic.partition(index)?.leader_epoch)
    }
}

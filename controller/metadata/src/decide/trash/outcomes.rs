//! RecordTxnOutcomes: keeps the markers that a deleted topic misses, for its undelete.
//!
//! A producer has at most one open transaction in a partition. It is the first of the producer's to end
//! after the deletion; later ones belong to a topic that has taken over the name.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    ErrorCode, LeaderEpoch, PartitionIndex, TopicId,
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

impl ClusterImage {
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
            let producer_id = reported.producer_id;
            let Some(leader_epoch) = self.epoch_at_deletion(key) else { continue };

            let is_first = listed.insert((key, producer_id))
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

        let topics = BTreeSet::from_iter(request.outcomes.iter().map(|outcome| outcome.topic_id));
        response.undeleted_topics =
            topics.into_iter().filter(|id| self.topics().by_id(*id).is_some()).collect();
        Decision { records: records.into_values().map(MetadataRecord::from).collect(), response }
    }

    /// A partition's leader epoch at its latest deletion. An undeleted topic counts too, because an
    /// outcome may be on its way during the undelete, and still arrive before the election.
    fn epoch_at_deletion(&self, (id, index): (TopicId, PartitionIndex)) -> Option<LeaderEpoch> {
        if let Some(restored) = self.restorations().partition(id, index) {
            return Some(LeaderEpoch(restored.first_leader_epoch.0 - 1));
        }

        let state = self.deleted_topics().by_id(id)?.state()?;
        Some(state.topic.partition(index)?.leader_epoch)
    }
}

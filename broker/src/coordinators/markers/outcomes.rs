//! Has the controller record a transaction's outcome for the topics that cannot take its marker: those
//! in the trash, and those that were undeleted while it ran, which may have another name now.

use std::{
    collections::BTreeSet,
    sync::{Arc, Weak},
};

use base::cluster::ClusterView;
use coordinator::transaction::may_precede_undelete;
use metadata::ClusterImage;
use protocol::{
    LeaderEpoch, PartitionIndex, Timestamp, TopicId, TopicPartition, Uuid,
    api::record_txn_outcomes::{OUTCOMES_PER_REQUEST_MAX, RecordTxnOutcomesRequest, TxnOutcome},
    sometimes,
    sync::Mutex,
};

use super::sender::EndedTransaction;

/// A partition that misses the marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct MissedPartition {
    topic_id: TopicId,
    index: PartitionIndex,
    /// Its leader epoch at the deletion.
    deleted_in: LeaderEpoch,
}

#[derive(Debug)]
pub(super) struct OutcomeRecorder {
    cluster: Arc<ClusterView>,
    /// Saves each transaction a visit to all restored topics.
    last_undelete: Mutex<LastUndelete>,
}

#[derive(Debug, Default)]
struct LastUndelete {
    image: Weak<ClusterImage>,
    restored_at: Option<Timestamp>,
}

impl OutcomeRecorder {
    pub(super) fn new(cluster: Arc<ClusterView>) -> Self {
        Self { cluster, last_undelete: Mutex::default() }
    }

    /// The partitions that may have the transaction open under one of `names`, and have no outcome
    /// for its producer in `image`.
    pub(super) fn unrecorded(
        &self,
        image: &Arc<ClusterImage>,
        transaction: &EndedTransaction,
        names: &BTreeSet<TopicPartition>,
    ) -> BTreeSet<MissedPartition> {
        let mut missed = self.undeleted(image, transaction.started_at, names);
        if image.deleted_topics().restorable_count() > 0 {
            missed.extend(names.iter().flat_map(|name| deleted(image, name)));
        }

        let restorations = image.restorations();
        let producer_id = transaction.marker.producer_id;
        missed.retain(|&MissedPartition { topic_id, index, deleted_in }| {
            !restorations.lacks_outcomes(topic_id)
                && restorations.outcome((topic_id, index), producer_id, deleted_in).is_none()
        });
        missed
    }

    /// Records the outcome. The error is the cause for the log.
    pub(super) async fn record(
        &self,
        image: &ClusterImage,
        transaction: &EndedTransaction,
        missed: &BTreeSet<MissedPartition>,
    ) -> Result<(), String> {
        // A coordinator that was deposed before the deletion could pass an old outcome off as that of
        // the producer's next transaction. The image that shows the deletion shows its successor too.
        let EndedTransaction { marker, coordinator, .. } = transaction;
        let topic = image.topics().get(coordinator.topic.as_str());
        let state = topic.and_then(|topic| topic.partition(coordinator.partition));
        if state.is_none_or(|state| state.leader_epoch.0 != marker.coordinator_epoch) {
            return Err("the metadata shows another coordinator epoch".to_owned());
        }

        let outcome = |missed: &MissedPartition| TxnOutcome {
            topic_id: missed.topic_id,
            partition_index: missed.index,
            producer_id: marker.producer_id,
            producer_epoch: marker.producer_epoch,
            is_committed: marker.committed,
            coordinator_epoch: marker.coordinator_epoch,
        };
        let outcomes: Vec<_> = missed.iter().map(outcome).collect();
        for outcomes in outcomes.chunks(OUTCOMES_PER_REQUEST_MAX) {
            let request = RecordTxnOutcomesRequest { outcomes: outcomes.to_vec() };
            let response = self.cluster.channel.call(&request, |it| it.error_code).await;
            let error_code = response.map_err(|error| error.to_string())?.error_code;
            if !error_code.is_none() {
                return Err(error_code.to_string());
            }
        }

        sometimes!("the outcome of a transaction is recorded for a deleted topic");
        Ok(())
    }

    /// The partitions with one of the indexes of `names`, in the topics that were undeleted since the
    /// transaction began. A partition that has one of the names gets an ordinary marker instead.
    fn undeleted(
        &self,
        image: &Arc<ClusterImage>,
        started_at: Timestamp,
        names: &BTreeSet<TopicPartition>,
    ) -> BTreeSet<MissedPartition> {
        let mut missed = BTreeSet::new();
        let is_since = |restored_at| may_precede_undelete(started_at, restored_at);
        if !self.last_undelete(image).is_some_and(is_since) {
            return missed;
        }

        let indexes: BTreeSet<_> = names.iter().map(|name| name.partition).collect();
        for restored in image.restorations().iter().filter(|topic| is_since(topic.restored_at)) {
            let Some(topic) = image.topics().by_id(restored.topic_id) else { continue };
            for &index in &indexes {
                let name = TopicPartition { topic: topic.name.clone(), partition: index };
                if let Some(partition) = restored.partition(index)
                    && partition.entry_id == Uuid::ZERO
                    && !names.contains(&name)
                {
                    let deleted_in = LeaderEpoch(partition.first_leader_epoch.0 - 1);
                    missed.insert(MissedPartition { topic_id: topic.id, index, deleted_in });
                }
            }
        }
        missed
    }

    fn last_undelete(&self, image: &Arc<ClusterImage>) -> Option<Timestamp> {
        image.restorations().iter().next()?;

        let mut last = self.last_undelete.lock();
        if !std::ptr::eq(last.image.as_ptr(), Arc::as_ptr(image)) {
            let restored_at = image.restorations().iter().map(|topic| topic.restored_at).max();
            *last = LastUndelete { image: Arc::downgrade(image), restored_at };
        }
        last.restored_at
    }
}

/// The partitions in the trash that had this name.
fn deleted(image: &ClusterImage, name: &TopicPartition) -> Vec<MissedPartition> {
    let index = name.partition;
    let topics = image.deleted_topics().by_name(name.topic.as_str());
    let partitions = topics.filter_map(|topic| {
        let deleted_in = topic.state()?.topic.partition(index)?.leader_epoch;
        Some(MissedPartition { topic_id: topic.id, index, deleted_in })
    });
    partitions.collect()
}

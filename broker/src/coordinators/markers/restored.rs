//! Ends the transactions that are open in a log that has come back from the trash.
//!
//! A recorded outcome is written before any other batch or marker of its producer. Nothing waits for
//! its replication: a later leader that lacks the marker finds the transaction open, and writes it again.

use std::sync::Arc;

use coordinator::transaction::Ending;
use metadata::ClusterImage;
use protocol::{
    BrokerId, ErrorCode, ProducerId, Timestamp, TransactionProtocol, Uuid, bug, sometimes,
};
use replica_manager::{
    Partitions,
    partition::{ActiveProducer, Partition, TransactionMarker},
};
use tracing::{info, warn};

/// A transaction that was open when its log went to the trash.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OpenTransaction {
    pub(crate) producer: ActiveProducer,
    /// `None` while the transaction may still be running.
    pub(crate) ending: Option<Ending>,
}

impl OpenTransaction {
    /// The partitions that may have one: those that have come back from the trash, and that `leader` leads.
    pub(crate) fn candidates(
        image: &ClusterImage,
        hosted: &Partitions,
        leader: BrokerId,
    ) -> Vec<Arc<Partition>> {
        let mut candidates = Vec::new();
        for restored in image.restorations().iter() {
            let Some(topic) = image.topics().by_id(restored.topic_id) else { continue };
            for (index, _) in topic.partitions().filter(|(_, state)| state.leader == Some(leader)) {
                candidates.extend(hosted.by_id(image, topic.id, index).ok());
            }
        }
        candidates
    }

    /// Those of a partition that this broker leads.
    pub(crate) fn all(image: &ClusterImage, partition: &Partition) -> Vec<Self> {
        let key @ (topic_id, index) = partition.key();
        let restorations = image.restorations();
        let Some(restored) = restorations.partition(topic_id, index) else {
            return Vec::new();
        };
        // `trash restore` creates another topic, which no transaction has joined.
        let is_new_topic = restored.entry_id != Uuid::ZERO;

        let mut all = Vec::new();
        for open in partition.restored_transactions(restored.first_leader_epoch) {
            let ActiveProducer { producer_id, producer_epoch: open_epoch, .. } = open.producer;
            let ending = open.began_in.and_then(|began_in| {
                if is_new_topic || bug!(UndeleteIgnoresOutcomes) {
                    return Some(Ending::unknown(open_epoch));
                }

                let own = restorations.outcome(key, producer_id, began_in).and_then(|outcome| {
                    let (producer_epoch, committed) =
                        (outcome.producer_epoch, outcome.is_committed);
                    Ending { producer_epoch, committed, is_known: true }
                        .for_transaction_in(open_epoch)
                });

                // If outcomes are missing, a running transaction may be a later one, whose commit
                // would include the aborted records of this one.
                let lacks_outcomes = restorations.lacks_outcomes(topic_id);
                own.or_else(|| lacks_outcomes.then(|| Ending::unknown(open_epoch)))
            });
            all.push(Self { producer: open.producer, ending });
        }
        all
    }

    /// The producer's transaction, if it has ended but lacks its marker.
    pub(crate) fn ended(
        image: &ClusterImage,
        partition: &Partition,
        producer_id: ProducerId,
    ) -> Option<Self> {
        let mut all = Self::all(image, partition).into_iter();
        all.find(|open| open.producer.producer_id == producer_id && open.ending.is_some())
    }

    /// Appends the marker. Without an ending, the caller must know that the transaction is over.
    pub(crate) async fn end(
        self,
        partition: &Arc<Partition>,
        now: Timestamp,
    ) -> Result<(), ErrorCode> {
        let ActiveProducer { producer_id, producer_epoch: open_epoch, .. } = self.producer;
        let Ending { producer_epoch, committed, is_known } =
            self.ending.unwrap_or_else(|| Ending::unknown(open_epoch));
        let marker = TransactionMarker {
            producer_id,
            producer_epoch,
            committed,
            coordinator_epoch: self.producer.coordinator_epoch.max(0),
            protocol: TransactionProtocol::V1,
        };
        if !partition.end_restored_transaction(self.producer, marker, now).await? {
            return Ok(());
        }

        sometimes!("a restored log commits a transaction", committed);
        let partition = partition.name();
        let first_offset = self.producer.transaction_first_offset.unwrap_or_default();
        if is_known {
            info!(%partition, %producer_id, %first_offset, committed, "ended a transaction of a restored log");
        } else {
            warn!(%partition, %producer_id, %first_offset, "aborted a transaction of a restored log: its outcome is unknown");
        }
        Ok(())
    }
}

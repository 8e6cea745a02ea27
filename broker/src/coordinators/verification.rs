//! A partition leader's question to the transaction coordinator, before the first write of a
//! transaction to the partition (KIP-890).
//!
//! A write to a partition that is not in the transaction would never get a marker, and would block
//! `read_committed` consumers for ever. In protocol 1 the leader verifies that the producer has added
//! the partition. In protocol 2 it adds the partition itself.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use client::net::Net;
use protocol::{
    BrokerId, ErrorCode, TopicPartition,
    api::add_partitions_to_txn::{
        AddPartitionsToTxnRequest, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
    },
    bug,
};
use tracing::debug;

use super::transaction::{AddPartitions, TransactionCoordinator, partition_for};
use crate::{
    cluster::{BrokerChannel, ClusterView},
    config::BrokerConfig,
};

/// The partitions that may not be written, with the reason.
pub(crate) type Rejections = BTreeMap<TopicPartition, ErrorCode>;

#[derive(Debug)]
pub(crate) struct TransactionVerifier {
    cluster: Arc<ClusterView>,
    local: Arc<TransactionCoordinator>,
    channel: BrokerChannel,
}

impl TransactionVerifier {
    pub(crate) fn new(
        config: &BrokerConfig,
        net: Arc<dyn Net>,
        cluster: Arc<ClusterView>,
        local: Arc<TransactionCoordinator>,
    ) -> Self {
        let channel = BrokerChannel::new(config, Arc::clone(&cluster), net, "txn-verification");
        Self { cluster, local, channel }
    }

    /// Asks the coordinator, on whichever broker it runs. `marker_epoch` is the highest coordinator
    /// epoch of the producer's markers in the partitions. A rejection is one of:
    ///
    /// - TRANSACTION_ABORTABLE: the partition is not in the transaction;
    /// - INVALID_PRODUCER_EPOCH, INVALID_PRODUCER_ID_MAPPING, INVALID_TXN_STATE: the coordinator
    ///   does not accept the producer;
    /// - CONCURRENT_TRANSACTIONS: the previous transaction is still completing;
    /// - COORDINATOR_NOT_AVAILABLE: there was no answer.
    pub(crate) async fn verify(&self, request: AddPartitions, marker_epoch: i32) -> Rejections {
        if !request.protocol.is_v2() && bug!(ProduceSkipsVerification) {
            return Rejections::new();
        }
        let mut rejections = match self.coordinator(&request, marker_epoch) {
            Ok(broker) if broker == self.cluster.node_id => {
                let verify_only = !request.protocol.is_v2();
                add_or_verify(&self.local, request, verify_only).await
            }
            Ok(broker) => self.ask(broker, request).await,
            Err(error) => reject_all(request.partitions, error),
        };
        for error in rejections.values_mut() {
            *error = error_for_producer(*error);
        }
        rejections
    }

    /// A coordinator older than one that has written a marker is never asked: it could confirm the
    /// transaction that this marker has ended.
    fn coordinator(
        &self,
        request: &AddPartitions,
        marker_epoch: i32,
    ) -> Result<BrokerId, ErrorCode> {
        let image = self.cluster.metadata.image();
        let partition = partition_for(&image, &request.transactional_id)
            .and_then(|at| image.topics().get(at.topic.as_str())?.partition(at.partition));
        let current = partition.filter(|partition| partition.leader_epoch.0 >= marker_epoch);
        current.and_then(|partition| partition.leader).ok_or(ErrorCode::CoordinatorNotAvailable)
    }

    async fn ask(&self, broker: BrokerId, request: AddPartitions) -> Rejections {
        let transaction = AddPartitionsToTxnTransaction {
            transactional_id: request.transactional_id,
            producer_id: request.producer_id,
            producer_epoch: request.producer_epoch,
            verify_only: !request.protocol.is_v2(),
            topics: by_topic(&request.partitions),
        };
        let message =
            AddPartitionsToTxnRequest { transactions: vec![transaction], ..Default::default() };
        // Only an explicit success admits a partition.
        let mut rejections = reject_all(request.partitions, ErrorCode::CoordinatorNotAvailable);
        let results = match self.channel.call(broker, &message).await {
            Ok(response) => response.results_by_transaction,
            Err(error) => {
                debug!(%broker, %error, "transaction verification failed");
                Vec::new()
            }
        };
        for topic in results.into_iter().flat_map(|result| result.topic_results) {
            for result in topic.results_by_partition {
                let (topic, partition) = (topic.name.clone(), result.partition_index);
                let name = TopicPartition { topic, partition };
                if rejections.remove(&name).is_some() && !result.partition_error_code.is_none() {
                    rejections.insert(name, result.partition_error_code);
                }
            }
        }
        rejections
    }
}

/// Adds or verifies partitions on this broker's coordinator.
pub(crate) async fn add_or_verify(
    coordinator: &TransactionCoordinator,
    request: AddPartitions,
    verify_only: bool,
) -> Rejections {
    let partitions = request.partitions.clone();
    let missing = match verify_only {
        true => coordinator.verify_partitions(request).await,
        false => coordinator.add_partitions(request).await.map(|()| BTreeSet::new()),
    };
    match missing {
        Ok(missing) => reject_all(missing, ErrorCode::TransactionAbortable),
        Err(error) => reject_all(partitions, error),
    }
}

pub(crate) fn reject_all(partitions: BTreeSet<TopicPartition>, error: ErrorCode) -> Rejections {
    partitions.into_iter().map(|partition| (partition, error)).collect()
}

fn error_for_producer(error: ErrorCode) -> ErrorCode {
    match error {
        // PRODUCER_FENCED is fatal, but the transaction may only have timed out (KIP-588).
        ErrorCode::ProducerFenced => ErrorCode::InvalidProducerEpoch,
        ErrorCode::TransactionAbortable
        | ErrorCode::InvalidProducerEpoch
        | ErrorCode::InvalidProducerIdMapping
        | ErrorCode::InvalidTxnState
        | ErrorCode::ConcurrentTransactions => error,
        ErrorCode::InvalidRequest => ErrorCode::InvalidProducerIdMapping,
        // The coordinator has moved, is loading, or does not know the topic yet.
        error if error.is_retriable() => ErrorCode::CoordinatorNotAvailable,
        ErrorCode::OperationNotAttempted => ErrorCode::CoordinatorNotAvailable,
        _ => ErrorCode::TransactionAbortable,
    }
}

fn by_topic(partitions: &BTreeSet<TopicPartition>) -> Vec<AddPartitionsToTxnTopic> {
    let mut topics = BTreeMap::<_, Vec<_>>::new();
    for name in partitions {
        topics.entry(name.topic.clone()).or_default().push(name.partition);
    }
    let topic = |(name, partitions)| AddPartitionsToTxnTopic { name, partitions };
    topics.into_iter().map(topic).collect()
}

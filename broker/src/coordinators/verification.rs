//! A partition leader's question to the transaction coordinator, before the first write of a
//! transaction to the partition (KIP-890).
//!
//! A write to a partition that is not in the transaction would never get a marker, and would block
//! `read_committed` consumers for ever. In protocol 1 the leader verifies that the producer has added
//! the partition. In protocol 2 it adds the partition itself.

mod running;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use base::{
    cluster::{BrokerChannel, ClusterView},
    config::BrokerConfig,
};
use client::net::Net;
use protocol::{
    BrokerId, ErrorCode, ProducerEpoch, ProducerId, Sequence, Timestamp, TopicPartition,
    TransactionProtocol,
    api::add_partitions_to_txn::{
        AddPartitionsToTxnRequest, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
    },
    bug,
};
use replica_manager::partition::{Partition, VerificationGuard};
use tracing::debug;

use super::transaction::{AddPartitions, TransactionCoordinator, partition_for};

/// The partitions that may not be written, with the reason.
pub(crate) type Rejections = BTreeMap<TopicPartition, ErrorCode>;

/// A partition on which a transaction is not open yet, with the guard for its first append.
#[derive(Debug)]
pub(crate) struct GuardedPartition {
    partition: Arc<Partition>,
    first_sequence: Sequence,
    started: Timestamp,
    pub(crate) guard: VerificationGuard,
}

impl GuardedPartition {
    /// Takes a guard. `None` if the transaction is open on the partition.
    ///
    /// Errors: as [`Partition::start_verification`].
    pub(crate) fn start(
        partition: Arc<Partition>,
        (id, epoch): (ProducerId, ProducerEpoch),
        first_sequence: Sequence,
        now: Timestamp,
    ) -> Result<Option<Self>, ErrorCode> {
        let guard = partition.start_verification(id, epoch, first_sequence, now)?;
        Ok(guard.map(|guard| Self { partition, first_sequence, started: now, guard }))
    }

    pub(crate) fn name(&self) -> &TopicPartition {
        self.partition.name()
    }

    /// Replaces a guard that is no longer valid, and returns whether it did.
    fn renew(&mut self, id: ProducerId, epoch: ProducerEpoch) -> bool {
        match self.partition.start_verification(id, epoch, self.first_sequence, self.started) {
            Ok(Some(guard)) => std::mem::replace(&mut self.guard, guard) != guard,
            // The append decides, with the old guard.
            Ok(None) | Err(_) => false,
        }
    }
}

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

    /// Asks the coordinator about the `guarded` partitions, on whichever broker it runs. A rejection
    /// is one of:
    ///
    /// - TRANSACTION_ABORTABLE: the partition is not in the transaction;
    /// - INVALID_PRODUCER_EPOCH, INVALID_PRODUCER_ID_MAPPING, INVALID_TXN_STATE: the coordinator
    ///   does not accept the producer;
    /// - CONCURRENT_TRANSACTIONS: the previous transaction is still completing;
    /// - COORDINATOR_NOT_AVAILABLE: there was no answer.
    pub(crate) async fn verify(
        &self,
        transactional_id: &str,
        (producer_id, producer_epoch): (ProducerId, ProducerEpoch),
        protocol: TransactionProtocol,
        guarded: &mut [&mut GuardedPartition],
    ) -> Rejections {
        let ask = |guarded: &[&mut GuardedPartition]| {
            let marker_epoch =
                guarded.iter().map(|it| it.guard.coordinator_epoch()).fold(-1, i32::max);
            let request = AddPartitions {
                transactional_id: transactional_id.into(),
                producer_id,
                producer_epoch,
                partitions: guarded.iter().map(|it| it.name().clone()).collect(),
                protocol,
                connection: None,
            };
            self.ask_coordinator(request, marker_epoch)
        };
        let rejections = ask(guarded).await;
        // The coordinator holds the question until the previous transaction has completed, whose
        // markers void the guards. Asking again here saves the client a backoff and a metadata request.
        let mut is_renewed = false;
        if protocol.is_v2() && rejections.is_empty() {
            for partition in &mut *guarded {
                is_renewed |= partition.renew(producer_id, producer_epoch);
            }
        }
        if is_renewed { ask(guarded).await } else { rejections }
    }

    /// `marker_epoch` is the highest coordinator epoch of the producer's markers in the partitions.
    async fn ask_coordinator(&self, request: AddPartitions, marker_epoch: i32) -> Rejections {
        if !request.protocol.is_v2() && bug!(ProduceSkipsVerification) {
            return Rejections::new();
        }
        let mut rejections = match self.coordinator(&request, marker_epoch) {
            Ok(broker) if broker == self.cluster.node_id => {
                let verify_only = !request.protocol.is_v2();
                add_or_verify(&self.local, request, verify_only).await
            }
            Ok(broker) => self.ask_remote(broker, request).await,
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

    async fn ask_remote(&self, broker: BrokerId, request: AddPartitions) -> Rejections {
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

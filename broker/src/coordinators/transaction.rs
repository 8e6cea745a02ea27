//! The transaction coordinator: runs the `coordinator` crate's transactions on the coordinator
//! runtime, with `__transaction_state` as their log.
//!
//! All errors are those of each API's newest version.

mod hold;
mod list;
mod marker_task;
mod shard;
mod view;

use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use base::{
    cluster::{ClusterView, ProducerIds},
    config::BrokerConfig,
    runtime::Env,
};
use client::env::Clock;
use coordinator::transaction::{ProducerIdAndEpoch, Request, Response, TransactionRecord};
use metadata::ClusterImage;
use protocol::{
    ErrorCode, ProducerEpoch, ProducerId, Timestamp, TopicPartition, TransactionProtocol,
    TransactionalId,
    api::{describe_transactions::TransactionState, end_txn::EndTxnRequest},
};
use replica_manager::partition::Partition;
use tokio::sync::Semaphore;

use super::{
    markers::MarkerSender,
    runtime::{CoordinatorRuntime, Shard, ShardContext, Work},
};
pub(crate) use coordinator::transaction::ConnectionId;
pub(crate) use hold::Held;
use hold::Holds;
use shard::{OutcomeCounts, TransactionShard, TransactionShardConfig};

/// How long a request waits for its record to be committed, before the client is told to retry.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// A request to add partitions to a transaction, or to verify that they are in it.
#[derive(Clone, Debug)]
pub(crate) struct AddPartitions {
    pub(crate) transactional_id: TransactionalId,
    pub(crate) producer_id: ProducerId,
    pub(crate) producer_epoch: ProducerEpoch,
    pub(crate) partitions: BTreeSet<TopicPartition>,
    pub(crate) protocol: TransactionProtocol,
    /// The producer's connection; `None` if a partition leader asks.
    pub(crate) connection: Option<ConnectionId>,
}

/// The transactions that this broker coordinates now, and those it has ended since it started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct TransactionStats {
    pub(crate) ongoing: u64,
    pub(crate) prepared: u64,
    /// The start of the oldest ongoing or prepared transaction.
    pub(crate) oldest_open: Option<Timestamp>,
    pub(crate) commits: u64,
    /// Includes the timeouts.
    pub(crate) aborts: u64,
    pub(crate) timeouts: u64,
}

#[derive(Debug)]
pub(crate) struct TransactionCoordinator {
    runtime: CoordinatorRuntime<TransactionShard>,
    cluster: Arc<ClusterView>,
    producer_ids: Arc<ProducerIds>,
    clock: Arc<dyn Clock>,
    outcomes: Arc<OutcomeCounts>,
    /// A permit for each ListTransactions request that may read the idle ids.
    full_scans: Semaphore,
    holds: Holds,
}

impl TransactionCoordinator {
    pub(crate) fn new(
        config: &BrokerConfig,
        env: &Env,
        cluster: Arc<ClusterView>,
        producer_ids: Arc<ProducerIds>,
        markers: Arc<MarkerSender>,
    ) -> Self {
        let outcomes = Arc::default();
        let shard_config = TransactionShardConfig {
            transactions: config.transactions.coordinator,
            cluster: Arc::clone(&cluster),
            markers,
            outcomes: Arc::clone(&outcomes),
        };
        let context = ShardContext {
            clock: Arc::clone(&cluster.clock),
            active_controller: Arc::clone(&cluster.active_controller),
            broker_session_timeout: config.broker_session_timeout,
            serves_without_quorum: false,
            commit_timeout: COMMIT_TIMEOUT,
        };
        Self {
            runtime: CoordinatorRuntime::new(shard_config, context, Arc::clone(&env.stores)),
            cluster,
            producer_ids,
            clock: Arc::clone(&env.clock),
            outcomes,
            full_scans: Semaphore::new(list::FULL_SCANS_MAX),
            holds: Holds::new(config.transactions.hold_length_max),
        }
    }

    /// See [`CoordinatorRuntime::destroy_store_if_unused`].
    pub(crate) fn destroy_store_if_unused(&self, log_dir: &std::path::Path) {
        self.runtime.destroy_store_if_unused(log_dir);
    }

    /// See [`CoordinatorRuntime::update_partitions`].
    pub(crate) fn update_partitions(&self, hosted: &[Arc<Partition>]) {
        self.runtime.update_partitions(hosted);
    }

    /// See [`CoordinatorRuntime::stop`]. Markers that are still being sent are cancelled.
    pub(crate) async fn stop(&self) {
        self.runtime.stop().await;
    }

    pub(crate) async fn init_producer_id(
        &self,
        id: TransactionalId,
        timeout_ms: i32,
        expected: Option<(ProducerId, ProducerEpoch)>,
    ) -> Result<(ProducerId, ProducerEpoch), ErrorCode> {
        let expected = expected.map(|(id, epoch)| ProducerIdAndEpoch { id, epoch });
        self.next_producer(id, |unused_producer_id| Request::InitProducerId {
            timeout_ms,
            expected,
            unused_producer_id,
        })
        .await
    }

    /// # Errors
    /// Among others, POLICY_VIOLATION if the transaction's record would be too large for the log.
    pub(crate) async fn add_partitions(&self, request: AddPartitions) -> Result<(), ErrorCode> {
        let AddPartitions { partitions, protocol, connection, .. } = request;
        let producer =
            ProducerIdAndEpoch { id: request.producer_id, epoch: request.producer_epoch };
        let add = Request::AddPartitions { producer, partitions, protocol, connection };
        self.missing_partitions(request.transactional_id, add).await.map(drop)
    }

    /// The partitions of the request that are not in the ongoing transaction.
    pub(crate) async fn verify_partitions(
        &self,
        request: AddPartitions,
    ) -> Result<BTreeSet<TopicPartition>, ErrorCode> {
        let producer =
            ProducerIdAndEpoch { id: request.producer_id, epoch: request.producer_epoch };
        let verify = Request::VerifyPartitions { producer, partitions: request.partitions };
        self.missing_partitions(request.transactional_id, verify).await
    }

    /// Completes when the outcome is committed, which is before the markers are written.
    ///
    /// # Errors
    /// Among others, NETWORK_EXCEPTION for a protocol 1 request from a connection that the producer
    /// has replaced. The caller closes that connection.
    pub(crate) async fn end_transaction(
        &self,
        request: EndTxnRequest,
        protocol: TransactionProtocol,
        connection: ConnectionId,
    ) -> Result<(ProducerId, ProducerEpoch), ErrorCode> {
        let EndTxnRequest { transactional_id, producer_id, producer_epoch, committed } = request;
        let producer = ProducerIdAndEpoch { id: producer_id, epoch: producer_epoch };
        self.next_producer(transactional_id, |unused_producer_id| Request::EndTxn {
            producer,
            committed,
            protocol,
            connection,
            unused_producer_id,
        })
        .await
    }

    pub(crate) async fn describe(&self, id: TransactionalId) -> TransactionState {
        let found = match self.shard_for(&id) {
            Ok(shard) => shard.serve(Work::Short, |shard, _| shard.get(&id)).await.flatten(),
            Err(error) => Err(error),
        };
        match found.and_then(|found| found.ok_or(ErrorCode::TransactionalIdNotFound)) {
            Ok(metadata) => metadata.describe(id),
            Err(error_code) => {
                TransactionState { error_code, transactional_id: id, ..Default::default() }
            }
        }
    }

    pub(crate) async fn stats(&self) -> TransactionStats {
        let mut stats = TransactionStats {
            commits: self.outcomes.commits.load(Ordering::Relaxed),
            aborts: self.outcomes.aborts.load(Ordering::Relaxed),
            timeouts: self.outcomes.timeouts.load(Ordering::Relaxed),
            ..TransactionStats::default()
        };
        for shard in self.runtime.shards() {
            let counting = shard.inspect(|shard| {
                let open = shard.open_counts();
                stats.ongoing += open.ongoing;
                stats.prepared += open.prepared;
                stats.oldest_open = stats.oldest_open.into_iter().chain(shard.oldest_open()).min();
            });
            counting.await;
        }
        stats
    }

    /// Runs an InitProducerId or an EndTxn. A producer id is allocated only if it needs one.
    async fn next_producer(
        &self,
        id: TransactionalId,
        request: impl Fn(Option<ProducerId>) -> Request,
    ) -> Result<(ProducerId, ProducerEpoch), ErrorCode> {
        let mut response = self.submit(id.clone(), request(None)).await?;
        if response == Response::NeedsProducerId {
            let unused = self.producer_ids.next().await?;
            response = self.submit(id, request(Some(unused))).await?;
        }
        match response {
            Response::Producer(producer) => Ok((producer.id, producer.epoch)),
            Response::Error(error) => Err(error),
            other => unreachable!("{other:?} in response to InitProducerId or EndTxn"),
        }
    }

    /// Runs an add or a verification.
    async fn missing_partitions(
        &self,
        id: TransactionalId,
        request: Request,
    ) -> Result<BTreeSet<TopicPartition>, ErrorCode> {
        match self.submit(id, request).await? {
            Response::MissingPartitions(missing) => Ok(missing),
            Response::Error(error) => Err(error),
            other => unreachable!("{other:?} in response to AddPartitionsToTxn"),
        }
    }

    async fn submit(&self, id: TransactionalId, request: Request) -> Result<Response, ErrorCode> {
        let shard = self.shard_for(&id)?;
        shard
            .submit(Work::Short, |shard, request_id, now| {
                shard.handle(request_id, id, request, now)
            })
            .await
    }

    fn shard_for(&self, id: &TransactionalId) -> Result<Arc<Shard<TransactionShard>>, ErrorCode> {
        if !TransactionRecord::is_valid_id(id) {
            return Err(ErrorCode::InvalidRequest);
        }
        self.runtime.shard_for(&self.cluster.metadata.image(), id.as_str())
    }
}

/// The partition whose leader coordinates a transactional id, if the transaction state topic exists.
pub(crate) fn partition_for(image: &ClusterImage, id: &TransactionalId) -> Option<TopicPartition> {
    CoordinatorRuntime::<TransactionShard>::partition_for(image, id.as_str())
}

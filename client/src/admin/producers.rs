//! The producer state of partitions, from their leaders, and the abort of a transaction on one
//! partition (KIP-664).

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use protocol::{
    BrokerId, ErrorCode, Offset, ProducerEpoch, ProducerId, Timestamp, TopicPartition,
    api::{
        describe_producers::{DescribeProducersRequest, ProducerState, TopicRequest},
        write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest},
    },
};

use super::{Admin, missing_from_response, should_retry};
use crate::{by_topic::by_topic, cluster::Pool, error::Error};

/// The maximum number of partitions in one DescribeProducers request, which bounds its response.
const PARTITIONS_PER_REQUEST_MAX: usize = 1000;

/// The WriteTxnMarkers version that allows a marker at the producer's current epoch.
const ABORT_VERSION: i16 = 1;

/// The producers of each partition, or why they are unknown.
pub type PartitionProducers = BTreeMap<TopicPartition, Result<Vec<ProducerState>, Error>>;

/// A transaction that has records in a partition, and no marker yet.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OpenTransaction {
    /// The partition.
    pub partition: TopicPartition,
    /// The producer id.
    pub producer_id: ProducerId,
    /// The producer's latest epoch in this partition.
    pub producer_epoch: ProducerEpoch,
    /// The coordinator epoch of the producer's last marker in this partition, or -1.
    pub coordinator_epoch: i32,
    /// The offset of its first record. `read_committed` consumers stop there.
    pub first_offset: Offset,
    /// The timestamp of the producer's last record.
    pub last_timestamp: Timestamp,
}

impl OpenTransaction {
    /// The open transaction of one of a partition's producers, if it has one.
    #[must_use]
    pub fn of(partition: &TopicPartition, producer: &ProducerState) -> Option<Self> {
        let first_offset = Some(producer.current_txn_start_offset).filter(|first| first.0 >= 0)?;
        Some(Self {
            partition: partition.clone(),
            producer_id: producer.producer_id,
            producer_epoch: ProducerEpoch(producer.producer_epoch.try_into().ok()?),
            coordinator_epoch: producer.coordinator_epoch,
            first_offset,
            last_timestamp: producer.last_timestamp,
        })
    }
}

impl Admin {
    /// Describes the idempotent and transactional producers that the partitions' leaders know.
    ///
    /// # Errors
    /// If no broker responds. Errors of single partitions and leaders are in the result.
    pub async fn describe_producers(
        &self,
        partitions: &BTreeSet<TopicPartition>,
    ) -> Result<PartitionProducers, Error> {
        let pool = self.pool();
        let mut results = PartitionProducers::new();
        let mut remaining = partitions.clone();
        let mut retries = self.cluster.retries(self.cluster.options().retry_for);
        while !remaining.is_empty() {
            let mut retriable = None;
            for (partition, result) in self.try_describe_producers(&pool, &remaining).await? {
                match &result {
                    Err(error) if should_retry(error) => retriable = Some(error.clone()),
                    _ => _ = remaining.remove(&partition),
                }
                results.insert(partition, result);
            }
            let Some(error) = retriable else { break };
            if retries.back_off(error).await.is_err() {
                break;
            }
        }
        Ok(results)
    }

    /// Makes one attempt, with current metadata: a former leader would respond too, as a follower.
    async fn try_describe_producers(
        &self,
        pool: &Pool,
        partitions: &BTreeSet<TopicPartition>,
    ) -> Result<PartitionProducers, Error> {
        let names: BTreeSet<_> = partitions.iter().map(|at| at.topic.clone()).collect();
        let topics = self.describe_topics(&Vec::from_iter(names)).await?;
        let leader = |at: &TopicPartition| {
            let topic = topics[&at.topic].as_ref().map_err(Error::clone)?;
            let error = |code| Error::from_code(code, at, None);
            let partition = topic.partitions.get(&at.partition);
            let partition = partition.ok_or_else(|| error(ErrorCode::UnknownTopicOrPartition))?;
            partition.leader.ok_or_else(|| error(ErrorCode::LeaderNotAvailable))
        };
        let mut results = PartitionProducers::new();
        let mut by_leader: BTreeMap<BrokerId, Vec<TopicPartition>> = BTreeMap::new();
        for partition in partitions {
            match leader(partition) {
                Ok(leader) => by_leader.entry(leader).or_default().push(partition.clone()),
                Err(error) => _ = results.insert(partition.clone(), Err(error)),
            }
        }
        let mut requests = Vec::new();
        for (leader, partitions) in &by_leader {
            for chunk in partitions.chunks(PARTITIONS_PER_REQUEST_MAX) {
                requests.push(describe_on(pool, *leader, chunk));
            }
        }
        results.extend(join_all(requests).await.into_iter().flatten());
        Ok(results)
    }

    /// Appends an abort marker for a transaction to its partition, without its coordinator.
    ///
    /// Use it only for a [hanging](Admin::find_hanging_transactions) transaction. Any other may
    /// still commit in its other partitions; end that with [`Admin::fence_producer`].
    ///
    /// # Errors
    /// INVALID_PRODUCER_EPOCH or TRANSACTION_COORDINATOR_FENCED if the partition has seen a newer
    /// epoch since it was described, or if its leader does not respond.
    pub async fn abort_transaction(&self, transaction: &OpenTransaction) -> Result<(), Error> {
        let at = &transaction.partition;
        let topic = WritableTxnMarkerTopic {
            name: at.topic.clone(),
            partition_indexes: vec![at.partition],
            ..WritableTxnMarkerTopic::default()
        };
        let marker = WritableTxnMarker {
            producer_id: transaction.producer_id,
            producer_epoch: transaction.producer_epoch,
            transaction_result: false,
            topics: vec![topic],
            // 0 fences no coordinator.
            coordinator_epoch: transaction.coordinator_epoch.max(0),
            ..Default::default()
        };
        let (pool, request) = (self.pool(), WriteTxnMarkersRequest { markers: vec![marker] });
        let abort = || async {
            self.cluster.invalidate(&at.topic);
            let leader = self.cluster.leader_without_creating(at).await?;
            let connection = pool.connection(leader.id).await?;
            let version = connection
                .version_within::<WriteTxnMarkersRequest>(ABORT_VERSION..=ABORT_VERSION)?;
            let response = connection.call_at(&request, version).await?;
            let result = response.markers.first().and_then(|marker| marker.topics.first());
            let result = result.and_then(|topic| topic.partitions.first());
            Error::check(result.ok_or_else(|| missing_from_response(at))?.error_code, at, None)
        };
        self.cluster.retry(abort).await
    }
}

/// Sends one DescribeProducers request. Returns a result for each of `partitions`.
async fn describe_on(
    pool: &Pool,
    leader: BrokerId,
    partitions: &[TopicPartition],
) -> PartitionProducers {
    let topics = by_topic(partitions.iter().map(|at| (at, at.partition)));
    let topics = topics.map(|(name, partition_indexes)| TopicRequest { name, partition_indexes });
    let request = DescribeProducersRequest { topics: topics.collect() };
    let exchange = async { pool.connection(leader).await?.call(&request).await };
    let response = match exchange.await {
        Ok(response) => response,
        Err(error) => {
            return partitions.iter().map(|at| (at.clone(), Err(error.clone()))).collect();
        }
    };
    let mut described = PartitionProducers::new();
    for topic in response.topics {
        for entry in topic.partitions {
            let at = TopicPartition { topic: topic.name.clone(), partition: entry.partition_index };
            let checked = Error::check(entry.error_code, &at, entry.error_message.as_deref());
            described.insert(at, checked.map(|()| entry.active_producers));
        }
    }
    let result = |at: &TopicPartition| {
        (at.clone(), described.remove(at).unwrap_or_else(|| Err(missing_from_response(at))))
    };
    partitions.iter().map(result).collect()
}

//! Sends the transaction manager's requests, at the versions that select its protocol.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    sync::Arc,
};

use protocol::{
    ErrorCode, GenerationId, GroupId, MemberId, Message, ProducerId, TopicPartition,
    TransactionProtocol,
    api::{
        add_offsets_to_txn::AddOffsetsToTxnRequest,
        add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic},
        end_txn::EndTxnRequest,
        init_producer_id::InitProducerIdRequest,
        produce::ProduceRequest,
        txn_offset_commit::{
            TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
        },
    },
    sync::Mutex,
};

use super::{
    TransactionOptions,
    manager::{Failure, PendingOffsets, Request, Response},
};
use crate::{
    by_topic::by_topic,
    cluster::{Cluster, Pool},
    connection::{Connection, api_versions_request},
    coordinator::Coordinator,
    error::Error,
    producer::batch::ProducerIdAndEpoch,
};

/// The feature whose finalized level allows protocol 2.
const TRANSACTION_VERSION: &str = "transaction.version";

/// The first InitProducerId version that can bump an epoch (KIP-360).
const EPOCH_BUMP_FROM: i16 = 3;

/// The last AddPartitionsToTxn version for producers. Later versions are for brokers.
const ADD_PARTITIONS_MAX: i16 = 3;

/// The first TxnOffsetCommit version that names the group member (KIP-447).
const MEMBER_FROM: i16 = 3;

/// The last TxnOffsetCommit version with topic names.
const OFFSETS_BY_NAME_MAX: i16 = 5;

/// The part of `versions` that selects `protocol`, given the first version of protocol 2.
pub(in crate::producer) fn versions_for(
    protocol: TransactionProtocol,
    versions: RangeInclusive<i16>,
    v2_from: i16,
) -> RangeInclusive<i16> {
    let (first, last) = versions.into_inner();
    if protocol.is_v2() { v2_from..=last } else { first..=last.min(v2_from - 1) }
}

/// The coordinators of a transactional producer.
pub(in crate::producer) struct Coordinators {
    cluster: Cluster,
    options: TransactionOptions,
    /// Separate from the connections for Produce, whose responses may be slow and come in order.
    pool: Arc<Pool>,
    transaction: Arc<Coordinator>,
    /// The coordinator of the group whose offsets were committed last.
    group: Mutex<Option<(GroupId, Arc<Coordinator>)>>,
}

impl Coordinators {
    pub(in crate::producer) fn new(cluster: Cluster, options: TransactionOptions) -> Self {
        let pool = Arc::new(Pool::new(cluster.clone()));
        let id = options.transactional_id.clone();
        let transaction = Arc::new(Coordinator::of_transaction(cluster.clone(), pool.clone(), id));
        Self { cluster, options, pool, transaction, group: Mutex::default() }
    }

    /// Makes one attempt, including the lookup of the coordinator.
    pub(in crate::producer) async fn send(
        &self,
        request: &Request,
        producer: ProducerIdAndEpoch,
        protocol: TransactionProtocol,
    ) -> Result<Response, Failure> {
        let coordinator = match request {
            Request::CommitOffsets(pending) => self.of_group(&pending.group.group_id),
            _ => self.transaction.clone(),
        };
        let mut was_sent = false;
        let exchange = coordinator.call(|connection| {
            was_sent = true;
            Exchange { options: &self.options, connection, producer, protocol }.run(request)
        });
        let result = exchange.await;
        result.map_err(|error| Failure { error, was_sent })
    }

    fn of_group(&self, group_id: &GroupId) -> Arc<Coordinator> {
        let mut last = self.group.lock();
        last.take_if(|(last_id, _)| last_id != group_id);
        let (_, coordinator) = last.get_or_insert_with(|| {
            let new = Coordinator::new(self.cluster.clone(), self.pool.clone(), group_id.clone());
            (group_id.clone(), Arc::new(new))
        });
        coordinator.clone()
    }
}

/// One request and its response.
struct Exchange<'a> {
    options: &'a TransactionOptions,
    connection: Connection,
    producer: ProducerIdAndEpoch,
    protocol: TransactionProtocol,
}

impl Exchange<'_> {
    async fn run(self, request: &Request) -> Result<Response, Error> {
        let mut response = Response::default();
        match request {
            Request::InitProducerId => {
                response.protocol = Some(self.select_protocol().await?);
                response.producer = Some(self.init_producer_id().await?);
            }
            Request::CheckProtocol => response.protocol = Some(self.select_protocol().await?),
            Request::AddPartitions(partitions) => self.add_partitions(partitions).await?,
            Request::AddOffsets(group_id) => self.add_offsets(group_id).await?,
            Request::CommitOffsets(pending) => self.commit_offsets(pending).await?,
            Request::End { commit } => response.producer = self.end(*commit).await?,
        }
        Ok(response)
    }

    /// The newest protocol that the options, the broker and the finalized features allow.
    async fn select_protocol(&self) -> Result<TransactionProtocol, Error> {
        use TransactionProtocol as Protocol;
        let has_v2 = self.serves::<ProduceRequest>(Protocol::PRODUCE_V2_FROM)
            && self.serves::<TxnOffsetCommitRequest>(Protocol::TXN_OFFSET_COMMIT_V2_FROM)
            && self.serves::<EndTxnRequest>(Protocol::END_TXN_V2_FROM);
        if !has_v2 || !self.options.protocol_max.is_v2() {
            return Ok(Protocol::V1);
        }
        // The features may have changed since the connection's handshake.
        let response = self.connection.call(&api_versions_request()).await?;
        Error::check(response.error_code, "ApiVersions", None)?;
        let mut features = response.finalized_features.iter();
        let feature = features.find(|feature| feature.name == TRANSACTION_VERSION);
        Ok(Protocol::from_level(feature.map_or(0, |feature| feature.max_version_level)))
    }

    fn serves<R: protocol::Request>(&self, from: i16) -> bool {
        self.connection.version_within::<R>(from..=*R::VERSIONS.end()).is_ok()
    }

    async fn init_producer_id(&self) -> Result<ProducerIdAndEpoch, Error> {
        let TransactionOptions { transactional_id, timeout, .. } = self.options;
        let request = InitProducerIdRequest {
            transactional_id: Some(transactional_id.to_string()),
            transaction_timeout_ms: i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX),
            producer_id: self.producer.id,
            producer_epoch: self.producer.epoch,
        };
        // A bump that does not name its epoch would let a fenced producer fence its successor.
        let first = if self.producer.id == ProducerId::default() { 0 } else { EPOCH_BUMP_FROM };
        let response = self.call(&request, first..=*InitProducerIdRequest::VERSIONS.end()).await?;
        self.check(response.error_code)?;
        Ok(ProducerIdAndEpoch { id: response.producer_id, epoch: response.producer_epoch })
    }

    async fn add_partitions(&self, partitions: &BTreeSet<TopicPartition>) -> Result<(), Error> {
        let topics = by_topic(partitions.iter().map(|at| (at, at.partition)));
        let topics = topics.map(|(name, partitions)| AddPartitionsToTxnTopic { name, partitions });
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.options.transactional_id.clone(),
            v3_and_below_producer_id: self.producer.id,
            v3_and_below_producer_epoch: self.producer.epoch,
            v3_and_below_topics: topics.collect(),
            ..Default::default()
        };
        let response = self.call(&request, 0..=ADD_PARTITIONS_MAX).await?;
        let results = response.results_by_topic_v3_and_below.iter().flat_map(|topic| {
            topic.results_by_partition.iter().map(|result| {
                let (topic, partition) = (topic.name.clone(), result.partition_index);
                (TopicPartition { topic, partition }, result.partition_error_code)
            })
        });
        check_partitions(partitions.iter(), results)
    }

    async fn add_offsets(&self, group_id: &GroupId) -> Result<(), Error> {
        let request = AddOffsetsToTxnRequest {
            transactional_id: self.options.transactional_id.clone(),
            producer_id: self.producer.id,
            producer_epoch: self.producer.epoch,
            group_id: group_id.clone(),
        };
        self.check(self.connection.call(&request).await?.error_code)
    }

    async fn commit_offsets(&self, pending: &PendingOffsets) -> Result<(), Error> {
        let PendingOffsets { group, offsets } = pending;
        let partitions = offsets.iter().map(|(at, committed)| {
            let partition = TxnOffsetCommitRequestPartition {
                partition_index: at.partition,
                committed_offset: committed.offset,
                committed_leader_epoch: committed.leader_epoch,
                committed_metadata: Some(committed.metadata.clone()),
            };
            (at, partition)
        });
        let topic = |(name, partitions)| TxnOffsetCommitRequestTopic {
            name,
            partitions,
            ..Default::default()
        };
        let request = TxnOffsetCommitRequest {
            transactional_id: self.options.transactional_id.clone(),
            group_id: group.group_id.clone(),
            producer_id: self.producer.id,
            producer_epoch: self.producer.epoch,
            generation_id_or_member_epoch: group.generation_id.0,
            member_id: group.member_id.clone(),
            group_instance_id: group.instance_id.clone(),
            topics: by_topic(partitions).map(topic).collect(),
        };
        // An older version would silently omit the member, and so its fencing.
        let is_member = group.generation_id != GenerationId::default()
            || group.member_id != MemberId::default();
        let versions = if is_member { MEMBER_FROM } else { 0 }..=OFFSETS_BY_NAME_MAX;
        let v2_from = TransactionProtocol::TXN_OFFSET_COMMIT_V2_FROM;
        let response = self.call(&request, versions_for(self.protocol, versions, v2_from)).await?;
        let results = response.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|result| {
                let (topic, partition) = (topic.name.clone(), result.partition_index);
                (TopicPartition { topic, partition }, result.error_code)
            })
        });
        check_partitions(offsets.keys(), results)
    }

    /// Sends EndTxn. In protocol 2, returns the id and epoch for the next transaction.
    async fn end(&self, committed: bool) -> Result<Option<ProducerIdAndEpoch>, Error> {
        let request = EndTxnRequest {
            transactional_id: self.options.transactional_id.clone(),
            producer_id: self.producer.id,
            producer_epoch: self.producer.epoch,
            committed,
        };
        let v2_from = TransactionProtocol::END_TXN_V2_FROM;
        let versions = versions_for(self.protocol, EndTxnRequest::VERSIONS, v2_from);
        let response = self.call(&request, versions).await?;
        self.check(response.error_code)?;
        let next = ProducerIdAndEpoch { id: response.producer_id, epoch: response.producer_epoch };
        Ok(Some(next).filter(|next| next.id != ProducerId::default()))
    }

    async fn call<R: protocol::Request>(
        &self,
        request: &R,
        versions: RangeInclusive<i16>,
    ) -> Result<R::Response, Error> {
        let version = self.connection.version_within::<R>(versions)?;
        self.connection.call_at(request, version).await
    }

    fn check(&self, code: ErrorCode) -> Result<(), Error> {
        Error::check(code, format_args!("transactional id {}", self.options.transactional_id), None)
    }
}

/// Checks that every requested partition succeeded. Of several errors, returns a final one before a
/// retriable one, and either before OPERATION_NOT_ATTEMPTED, which only points to the others.
fn check_partitions<'a>(
    mut requested: impl Iterator<Item = &'a TopicPartition>,
    results: impl Iterator<Item = (TopicPartition, ErrorCode)>,
) -> Result<(), Error> {
    let results: BTreeMap<_, _> = results.collect();
    let failed = results.iter().filter(|(_, code)| !code.is_none());
    let rank = |code: ErrorCode| (code == ErrorCode::OperationNotAttempted, code.is_retriable());
    if let Some((partition, code)) = failed.min_by_key(|(_, code)| rank(**code)) {
        return Err(Error::from_code(*code, partition, None));
    }
    match requested.find(|partition| !results.contains_key(*partition)) {
        Some(partition) => {
            let message = "the partition is missing from the response";
            Err(Error::from_code(ErrorCode::UnknownServerError, partition, Some(message)))
        }
        None => Ok(()),
    }
}

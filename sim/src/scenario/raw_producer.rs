//! A transactional producer that sends raw requests, for sequences that the library avoids.

use anyhow::{Context, Result, ensure};
use client::{Cluster, cluster::Pool};
use protocol::{
    ErrorCode, GroupId, Offset, ProducerEpoch, ProducerId, Request, Sequence, Timestamp,
    TopicPartition, TransactionProtocol,
    api::{
        add_offsets_to_txn::AddOffsetsToTxnRequest,
        add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic},
        end_txn::EndTxnRequest,
        init_producer_id::InitProducerIdRequest,
        produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData},
        txn_offset_commit::{
            TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
        },
        write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest},
    },
    records::{BatchBuilder, BatchOptions},
};
use tokio::time::{Instant, sleep};

use super::transaction_fixture::{RETRY_PAUSE, RETRY_TIME_MAX, TransactionFixture};
use crate::{env::true_time, world::World};

const TRANSACTIONAL_ID: &str = "raw";

/// Longer than any directed scenario, so that no transaction times out.
const TRANSACTION_TIMEOUT_MS: i32 = 600_000;

/// A producer of the fixture's partition. A clone keeps the id, the epoch and the sequence, so it
/// can repeat an earlier request.
#[derive(Clone, Debug)]
pub(super) struct RawProducer {
    fixture: TransactionFixture,
    protocol: TransactionProtocol,
    pub(super) producer_id: ProducerId,
    pub(super) producer_epoch: ProducerEpoch,
    sequence: Sequence,
}

impl RawProducer {
    pub(super) async fn init(
        fixture: &TransactionFixture,
        protocol: TransactionProtocol,
    ) -> Result<Self> {
        let request = InitProducerIdRequest {
            transactional_id: Some(TRANSACTIONAL_ID.to_owned()),
            transaction_timeout_ms: TRANSACTION_TIMEOUT_MS,
            ..Default::default()
        };
        let (code, response) =
            call(fixture, &fixture.state_partition, &request, 5, |it| it.error_code).await?;
        expect_success(code)?;
        let (producer_id, producer_epoch) = (response.producer_id, response.producer_epoch);
        Ok(Self {
            fixture: fixture.clone(),
            protocol,
            producer_id,
            producer_epoch,
            sequence: Sequence(0),
        })
    }

    /// Writes a record in the current transaction, which it begins if necessary.
    pub(super) async fn write(&mut self, value: &str) -> Result<()> {
        if !self.protocol.is_v2() {
            self.add_partition().await?;
        }
        expect_success(self.produce(value).await?)?;
        self.sequence = self.sequence.plus(1);
        Ok(())
    }

    pub(super) async fn add_partition(&self) -> Result<()> {
        let Self { fixture, producer_id, producer_epoch, .. } = self;
        let TopicPartition { topic, partition } = fixture.partition.clone();
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: TRANSACTIONAL_ID.into(),
            v3_and_below_producer_id: *producer_id,
            v3_and_below_producer_epoch: *producer_epoch,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic {
                name: topic,
                partitions: vec![partition],
            }],
            ..Default::default()
        };
        let (code, _) = call(fixture, &fixture.state_partition, &request, 3, |response| {
            response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
        })
        .await?;
        expect_success(code)
    }

    /// Sends Produce with the next sequence.
    pub(super) async fn produce(&self, value: &str) -> Result<ErrorCode> {
        let options = BatchOptions {
            producer_id: self.producer_id,
            producer_epoch: self.producer_epoch,
            base_sequence: self.sequence,
            transactional: true,
            ..BatchOptions::default()
        };
        let at = &self.fixture.partition;
        let request = produce_request(at, true_time(), None, value, &options);
        let version = self.version(TransactionProtocol::PRODUCE_V2_FROM);
        let called = call(&self.fixture, at, &request, version, produce_error);
        Ok(called.await?.0)
    }

    /// Commits a group's offset of the fixture's partition in the current transaction.
    pub(super) async fn send_offset(
        &self,
        group_id: &GroupId,
        committed_offset: Offset,
    ) -> Result<()> {
        let Self { ref fixture, producer_id, producer_epoch, .. } = *self;
        if !self.protocol.is_v2() {
            let request = AddOffsetsToTxnRequest {
                transactional_id: TRANSACTIONAL_ID.into(),
                producer_id,
                producer_epoch,
                group_id: group_id.clone(),
            };
            expect_success(
                call(fixture, &fixture.state_partition, &request, 4, |it| it.error_code).await?.0,
            )?;
        }
        let TopicPartition { topic: name, partition: partition_index } = fixture.partition.clone();
        let partitions = vec![TxnOffsetCommitRequestPartition {
            partition_index,
            committed_offset,
            ..Default::default()
        }];
        let request = TxnOffsetCommitRequest {
            transactional_id: TRANSACTIONAL_ID.into(),
            group_id: group_id.clone(),
            producer_id,
            producer_epoch,
            topics: vec![TxnOffsetCommitRequestTopic { name, partitions, ..Default::default() }],
            ..Default::default()
        };
        let version = self.version(TransactionProtocol::TXN_OFFSET_COMMIT_V2_FROM);
        let called = call(fixture, &fixture.offsets_partition, &request, version, |it| {
            it.topics[0].partitions[0].error_code
        });
        expect_success(called.await?.0)
    }

    /// Sends EndTxn, which must succeed, and adopts the id and the epoch of a protocol 2 response.
    pub(super) async fn end(&mut self, committed: bool) -> Result<()> {
        let Self { ref fixture, producer_id, producer_epoch, .. } = *self;
        let request = EndTxnRequest {
            transactional_id: TRANSACTIONAL_ID.into(),
            producer_id,
            producer_epoch,
            committed,
        };
        let version = self.version(TransactionProtocol::END_TXN_V2_FROM);
        let (code, response) =
            call(fixture, &fixture.state_partition, &request, version, |it| it.error_code).await?;
        expect_success(code)?;
        if self.protocol.is_v2() {
            (self.producer_id, self.producer_epoch) =
                (response.producer_id, response.producer_epoch);
            self.sequence = Sequence(0);
        }
        Ok(())
    }

    /// Sends the partition's leader an abort marker with the producer's current epoch, as a Kafka
    /// coordinator of this epoch would.
    pub(super) async fn send_abort_marker(&self, coordinator_epoch: i32) -> Result<ErrorCode> {
        let at = &self.fixture.partition;
        let marker = WritableTxnMarker {
            producer_id: self.producer_id,
            producer_epoch: self.producer_epoch,
            transaction_result: false,
            topics: vec![WritableTxnMarkerTopic {
                name: at.topic.clone(),
                partition_indexes: vec![at.partition],
                ..Default::default()
            }],
            coordinator_epoch,
            transaction_version: self.protocol.level(),
            ..Default::default()
        };
        let request = WriteTxnMarkersRequest { markers: vec![marker] };
        let called = call(&self.fixture, at, &request, 2, |it| {
            it.markers[0].topics[0].partitions[0].error_code
        });
        Ok(called.await?.0)
    }

    /// The first version of protocol 2, or the last of protocol 1.
    fn version(&self, v2_from: i16) -> i16 {
        if self.protocol.is_v2() { v2_from } else { v2_from - 1 }
    }
}

/// A Produce request with one record, for acks=all.
pub(super) fn produce_request(
    at: &TopicPartition,
    timestamp: Timestamp,
    key: Option<&[u8]>,
    value: &str,
    options: &BatchOptions,
) -> ProduceRequest {
    let mut builder = BatchBuilder::new();
    builder.append(timestamp, key, Some(value.as_bytes()), &[]);
    let records = Some(builder.finish(options));
    let partition_data = vec![PartitionProduceData { index: at.partition, records }];
    let topic = TopicProduceData { name: at.topic.clone(), partition_data, ..Default::default() };
    ProduceRequest {
        transactional_id: options.transactional.then(|| TRANSACTIONAL_ID.to_owned()),
        acks: -1,
        timeout_ms: 4_000,
        topic_data: vec![topic],
    }
}

/// The error code of a Produce to one partition.
pub(super) fn produce_error(response: &ProduceResponse) -> ErrorCode {
    response.responses[0].partition_responses[0].error_code
}

/// Like [`call_leader`], in the fixture's cluster.
pub(super) async fn call<R: Request>(
    fixture: &TransactionFixture,
    to_leader_of: &TopicPartition,
    request: &R,
    version: i16,
    code_of: impl Fn(&R::Response) -> ErrorCode,
) -> Result<(ErrorCode, R::Response)> {
    call_leader((&fixture.world, &fixture.cluster), to_leader_of, request, version, code_of).await
}

/// Sends a request to the leader of a partition, on a new connection each time, until the error
/// code is not one of a failover or of a transition in progress.
pub(super) async fn call_leader<R: Request>(
    (world, cluster): (&World, &Cluster),
    to_leader_of: &TopicPartition,
    request: &R,
    version: i16,
    code_of: impl Fn(&R::Response) -> ErrorCode,
) -> Result<(ErrorCode, R::Response)> {
    use ErrorCode::{
        ConcurrentTransactions, CoordinatorLoadInProgress, CoordinatorNotAvailable, NotCoordinator,
        NotEnoughReplicas, NotLeaderOrFollower, RequestTimedOut,
    };
    let deadline = Instant::now() + RETRY_TIME_MAX;
    loop {
        let (pool, leader) = (Pool::new(cluster.clone()), world.leader(to_leader_of).await?);
        let result = async { pool.connection(leader.id()).await?.call_at(request, version).await };
        let result = result.await.map(|response| (code_of(&response), response));
        let is_retriable = result.as_ref().map_or(true, |(code, _)| {
            matches!(
                code,
                ConcurrentTransactions
                    | CoordinatorLoadInProgress
                    | CoordinatorNotAvailable
                    | NotCoordinator
                    | NotEnoughReplicas
                    | NotLeaderOrFollower
                    | RequestTimedOut
            )
        });
        if !is_retriable || Instant::now() >= deadline {
            return result.context(R::NAME);
        }
        if cluster.brokers().iter().all(|it| it.id != leader.id()) {
            let _failures = cluster.refresh(&[]).await;
        }
        sleep(RETRY_PAUSE).await;
    }
}

fn expect_success(code: ErrorCode) -> Result<()> {
    ensure!(code == ErrorCode::None, "the request failed with {code:?}");
    Ok(())
}

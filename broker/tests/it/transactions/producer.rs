//! A transactional producer that sends one request per call, to partition 0 of one topic.

use protocol::{
    ErrorCode, Offset, PartitionIndex, ProducerEpoch, ProducerId, Sequence, TransactionProtocol,
    api::{
        add_offsets_to_txn::AddOffsetsToTxnRequest,
        add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic},
        describe_transactions::DescribeTransactionsRequest,
        end_txn::EndTxnRequest,
        find_coordinator::{FindCoordinatorRequest, KEY_GROUP, KEY_TRANSACTION},
        init_producer_id::InitProducerIdRequest,
        produce::ProduceRequest,
        txn_offset_commit::{
            TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
        },
        write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest},
    },
    records::BatchOptions,
};

use crate::{
    client::{Client, Topic, produce_request},
    cluster::wait_for,
    node::TestNode,
    records::batch_with,
};

pub(super) const GROUP: &str = "billing";

fn is_final(error: ErrorCode) -> bool {
    !error.is_retriable() && error != ErrorCode::ConcurrentTransactions
}

/// Repeats a request while its error is one that every client retries.
pub(super) async fn settled(mut call: impl AsyncFnMut() -> ErrorCode) -> ErrorCode {
    wait_for("the request gets a final answer", async || {
        Some(call().await).filter(|error| is_final(*error))
    })
    .await
}

/// Finds a key's coordinator. Returns its node id and a connection to it.
pub(super) async fn coordinator(node: &TestNode, key_type: i8, key: &str) -> (i32, Client) {
    let request = FindCoordinatorRequest { key: key.to_owned(), key_type, ..Default::default() };
    let found = wait_for("a coordinator is found", async || {
        Some(node.connect().await.call(3, &request).await).filter(|it| it.error_code.is_none())
    })
    .await;
    (found.node_id.0, Client::connect(found.port.try_into().unwrap()).await)
}

pub(super) struct Producer {
    pub(super) transactional_id: String,
    pub(super) protocol: TransactionProtocol,
    pub(super) id: ProducerId,
    pub(super) epoch: ProducerEpoch,
    pub(super) sequence: i32,
    pub(super) coordinator: Client,
}

impl Producer {
    pub(super) async fn init(node: &TestNode, id: &str, protocol: TransactionProtocol) -> Self {
        Self::with_timeout(node, id, protocol, 600_000).await
    }

    pub(super) async fn with_timeout(
        node: &TestNode,
        id: &str,
        protocol: TransactionProtocol,
        timeout_ms: i32,
    ) -> Self {
        let (_, mut coordinator) = coordinator(node, KEY_TRANSACTION, id).await;
        let request = init_request(id, timeout_ms);
        let response = wait_for("InitProducerId is served", async || {
            Some(coordinator.call(5, &request).await).filter(|it| is_final(it.error_code))
        })
        .await;
        assert_eq!(response.error_code, ErrorCode::None);
        let (transactional_id, id, epoch) =
            (id.to_owned(), response.producer_id, response.producer_epoch);
        Self { transactional_id, protocol, id, epoch, sequence: 0, coordinator }
    }

    /// The highest version of an API in the producer's protocol.
    fn version(&self, v2_from: i16) -> i16 {
        v2_from - i16::from(!self.protocol.is_v2())
    }

    pub(super) fn add_request(
        &self,
        topic: &Topic,
        partitions: &[i32],
    ) -> AddPartitionsToTxnRequest {
        let partitions = partitions.iter().copied().map(PartitionIndex).collect();
        AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.transactional_id.as_str().into(),
            v3_and_below_producer_id: self.id,
            v3_and_below_producer_epoch: self.epoch,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic {
                name: topic.name.clone(),
                partitions,
            }],
            ..Default::default()
        }
    }

    pub(super) async fn add_at(&mut self, version: i16, topic: &Topic) -> ErrorCode {
        let request = self.add_request(topic, &[0]);
        settled(async || {
            let response = self.coordinator.call(version, &request).await;
            response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
        })
        .await
    }

    pub(super) fn batch_options(&self) -> BatchOptions {
        BatchOptions {
            producer_id: self.id,
            producer_epoch: self.epoch,
            base_sequence: Sequence(self.sequence),
            transactional: true,
            ..BatchOptions::default()
        }
    }

    /// Produces without adding the partition first.
    pub(super) async fn produce_at(
        &mut self,
        version: i16,
        leader: &TestNode,
        topic: &Topic,
        value: &str,
    ) -> ErrorCode {
        let batch = batch_with(&[value], &self.batch_options());
        let request = ProduceRequest {
            transactional_id: Some(self.transactional_id.clone()),
            ..produce_request(-1, topic, &[(0, batch)])
        };
        let mut leader = leader.connect().await;
        let error = settled(async || {
            leader.call(version, &request).await.responses[0].partition_responses[0].error_code
        })
        .await;
        self.sequence += i32::from(error.is_none());
        error
    }

    /// Writes one value in the current transaction.
    pub(super) async fn send(&mut self, leader: &TestNode, topic: &Topic, value: &str) {
        if !self.protocol.is_v2() {
            assert_eq!(self.add_at(3, topic).await, ErrorCode::None);
        }
        let version = self.version(TransactionProtocol::PRODUCE_V2_FROM);
        assert_eq!(self.produce_at(version, leader, topic, value).await, ErrorCode::None);
    }

    pub(super) async fn add_offsets_at(&mut self, version: i16) -> ErrorCode {
        let request = AddOffsetsToTxnRequest {
            transactional_id: self.transactional_id.as_str().into(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            group_id: GROUP.into(),
        };
        settled(async || self.coordinator.call(version, &request).await.error_code).await
    }

    /// Sends TxnOffsetCommit without AddOffsetsToTxn.
    pub(super) async fn commit_offset_at(
        &mut self,
        version: i16,
        node: &TestNode,
        topic: &Topic,
        offset: i64,
    ) -> ErrorCode {
        let partition = TxnOffsetCommitRequestPartition {
            committed_offset: Offset(offset),
            ..Default::default()
        };
        let (name, topic_id) = (topic.name.clone(), topic.id);
        let request = TxnOffsetCommitRequest {
            transactional_id: self.transactional_id.as_str().into(),
            group_id: GROUP.into(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            topics: vec![TxnOffsetCommitRequestTopic {
                name,
                topic_id,
                partitions: vec![partition],
            }],
            ..Default::default()
        };
        settled(async || {
            let (_, mut group) = coordinator(node, KEY_GROUP, GROUP).await;
            group.call(version, &request).await.topics[0].partitions[0].error_code
        })
        .await
    }

    /// Sends an offset of [`GROUP`] in the current transaction.
    pub(super) async fn send_offset(&mut self, node: &TestNode, topic: &Topic, offset: i64) {
        if !self.protocol.is_v2() {
            assert_eq!(self.add_offsets_at(4).await, ErrorCode::None);
        }
        let version = self.version(TransactionProtocol::TXN_OFFSET_COMMIT_V2_FROM);
        assert_eq!(self.commit_offset_at(version, node, topic, offset).await, ErrorCode::None);
    }

    pub(super) fn end_request(&self, committed: bool) -> EndTxnRequest {
        let transactional_id = self.transactional_id.as_str().into();
        EndTxnRequest {
            transactional_id,
            producer_id: self.id,
            producer_epoch: self.epoch,
            committed,
        }
    }

    pub(super) async fn end_at(&mut self, version: i16, committed: bool) -> ErrorCode {
        let request = self.end_request(committed);
        settled(async || {
            let response = self.coordinator.call(version, &request).await;
            if response.producer_id.0 >= 0 && response.error_code.is_none() {
                (self.id, self.epoch, self.sequence) =
                    (response.producer_id, response.producer_epoch, 0);
            }
            response.error_code
        })
        .await
    }

    pub(super) async fn end(&mut self, committed: bool) {
        let version = self.version(TransactionProtocol::END_TXN_V2_FROM);
        assert_eq!(self.end_at(version, committed).await, ErrorCode::None);
    }

    /// Waits until the coordinator reports a state for the producer's id.
    pub(super) async fn wait_for_state(&mut self, state: &str) {
        let transactional_ids = vec![self.transactional_id.as_str().into()];
        let request = DescribeTransactionsRequest { transactional_ids };
        wait_for(&format!("the transaction is {state}"), async || {
            let response = self.coordinator.call(0, &request).await;
            (response.transaction_states[0].transaction_state == state).then_some(())
        })
        .await;
    }

    /// An abort marker for the producer, as an operator would send it.
    pub(super) fn abort_marker(&self, topic: &Topic) -> WritableTxnMarker {
        let (name, partition_indexes) = (topic.name.clone(), vec![PartitionIndex(0)]);
        WritableTxnMarker {
            producer_id: self.id,
            producer_epoch: self.epoch,
            topics: vec![WritableTxnMarkerTopic { name, partition_indexes, ..Default::default() }],
            ..Default::default()
        }
    }
}

pub(super) fn init_request(id: &str, transaction_timeout_ms: i32) -> InitProducerIdRequest {
    let transactional_id = Some(id.to_owned());
    InitProducerIdRequest { transactional_id, transaction_timeout_ms, ..Default::default() }
}

pub(super) async fn write_marker(node: &TestNode, marker: WritableTxnMarker) -> ErrorCode {
    let request = WriteTxnMarkersRequest { markers: vec![marker] };
    node.connect().await.call(2, &request).await.markers[0].topics[0].partitions[0].error_code
}

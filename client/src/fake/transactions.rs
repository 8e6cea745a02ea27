//! The fake broker's transaction APIs. They record each request and respond as a test scripts them;
//! they keep no transaction state and write no markers.

use std::collections::VecDeque;

use bytes::Bytes;
use protocol::{
    ApiKey, ErrorCode, Offset, ProducerEpoch, Reader, RequestHeader,
    api::{
        add_offsets_to_txn::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse},
        add_partitions_to_txn::{
            AddPartitionsToTxnPartitionResult, AddPartitionsToTxnRequest,
            AddPartitionsToTxnResponse, AddPartitionsToTxnTopic, AddPartitionsToTxnTopicResult,
        },
        describe_producers::{
            DescribeProducersRequest, DescribeProducersResponse, PartitionResponse, ProducerState,
            TopicResponse,
        },
        end_txn::{EndTxnRequest, EndTxnResponse},
        list_transactions::{ListTransactionsRequest, ListTransactionsResponse},
        txn_offset_commit::{
            TxnOffsetCommitRequest, TxnOffsetCommitRequestTopic, TxnOffsetCommitResponse,
            TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
        },
    },
};

use super::{FakeBroker, wire::respond};

#[derive(Debug, Default)]
pub(super) struct Transactions {
    /// The finalized `transaction.version`, if any.
    pub(super) level: Option<i16>,
    requests: Vec<(ApiKey, i16)>,
    errors: VecDeque<(ApiKey, ErrorCode)>,
    first_offsets: VecDeque<i64>,
}

impl FakeBroker {
    pub(crate) fn set_transaction_version(&self, level: i16) {
        self.state().transactions.level = Some(level);
    }

    /// Fails the next requests of these APIs, in this order.
    pub(crate) fn fail_transaction_requests(
        &self,
        errors: impl IntoIterator<Item = (ApiKey, ErrorCode)>,
    ) {
        self.state().transactions.errors.extend(errors);
    }

    /// Makes each DescribeProducers report an open transaction at the next of these offsets, or none
    /// for -1. No coordinator has the transaction.
    pub(crate) fn report_open_transactions(&self, first_offsets: &[i64]) {
        self.state().transactions.first_offsets.extend(first_offsets);
    }

    /// The API and version of each Produce, InitProducerId and transaction request since the last call.
    pub(crate) fn take_producer_requests(&self) -> Vec<(ApiKey, i16)> {
        std::mem::take(&mut self.state().transactions.requests)
    }

    pub(super) fn record_producer_request(&self, api: ApiKey, header: &RequestHeader) {
        self.state().transactions.requests.push((api, header.api_version));
    }

    pub(super) fn handle_transaction_request(
        &self,
        api: ApiKey,
        header: &RequestHeader,
        from: Reader,
    ) -> Vec<Bytes> {
        self.record_producer_request(api, header);
        let Transactions { errors, first_offsets, .. } = &mut self.state().transactions;
        let is_next = errors.front().is_some_and(|(failing, _)| *failing == api);
        let error = if is_next { errors.pop_front() } else { None };
        let error_code = error.map_or(ErrorCode::None, |(_, code)| code);
        match api {
            ApiKey::AddPartitionsToTxn => respond(header, from, |r| add_partitions(r, error_code)),
            ApiKey::AddOffsetsToTxn => respond(header, from, |_: AddOffsetsToTxnRequest| {
                AddOffsetsToTxnResponse { error_code, ..Default::default() }
            }),
            ApiKey::TxnOffsetCommit => respond(header, from, |r| commit_offsets(r, error_code)),
            ApiKey::DescribeProducers => {
                let first_offset = Offset(first_offsets.pop_front().unwrap());
                respond(header, from, |r| describe_producers(r, first_offset))
            }
            ApiKey::ListTransactions => respond(header, from, |_: ListTransactionsRequest| {
                ListTransactionsResponse { error_code, ..Default::default() }
            }),
            // Versions below 5 do not encode the bumped epoch.
            _ => respond(header, from, |request: EndTxnRequest| EndTxnResponse {
                error_code,
                producer_id: request.producer_id,
                producer_epoch: ProducerEpoch(request.producer_epoch.0 + 1),
                ..Default::default()
            }),
        }
    }
}

fn add_partitions(
    request: AddPartitionsToTxnRequest,
    partition_error_code: ErrorCode,
) -> AddPartitionsToTxnResponse {
    let result = |partition_index| AddPartitionsToTxnPartitionResult {
        partition_index,
        partition_error_code,
    };
    let topic = |topic: AddPartitionsToTxnTopic| AddPartitionsToTxnTopicResult {
        name: topic.name,
        results_by_partition: topic.partitions.into_iter().map(result).collect(),
    };
    let topics = request.v3_and_below_topics.into_iter().map(topic).collect();
    AddPartitionsToTxnResponse { results_by_topic_v3_and_below: topics, ..Default::default() }
}

fn commit_offsets(
    request: TxnOffsetCommitRequest,
    error_code: ErrorCode,
) -> TxnOffsetCommitResponse {
    let result = |partition_index| TxnOffsetCommitResponsePartition { partition_index, error_code };
    let topic = |topic: TxnOffsetCommitRequestTopic| TxnOffsetCommitResponseTopic {
        name: topic.name,
        topic_id: topic.topic_id,
        partitions: topic.partitions.iter().map(|entry| result(entry.partition_index)).collect(),
    };
    let topics = request.topics.into_iter().map(topic).collect();
    TxnOffsetCommitResponse { topics, ..Default::default() }
}

/// Describes one producer in the request's first partition.
fn describe_producers(
    mut request: DescribeProducersRequest,
    current_txn_start_offset: Offset,
) -> DescribeProducersResponse {
    let topic = request.topics.remove(0);
    let partition = PartitionResponse {
        partition_index: topic.partition_indexes[0],
        active_producers: vec![ProducerState { current_txn_start_offset, ..Default::default() }],
        ..Default::default()
    };
    let topics = vec![TopicResponse { name: topic.name, partitions: vec![partition] }];
    DescribeProducersResponse { topics, ..Default::default() }
}

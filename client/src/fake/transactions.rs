//! The fake broker's transaction APIs. They record each request and respond as a test scripts them;
//! they keep no transaction state and write no markers.

use std::collections::VecDeque;

use bytes::Bytes;
use protocol::{
    ApiKey, ErrorCode, ProducerEpoch, Reader, RequestHeader,
    api::{
        add_offsets_to_txn::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse},
        add_partitions_to_txn::{
            AddPartitionsToTxnPartitionResult, AddPartitionsToTxnRequest,
            AddPartitionsToTxnResponse, AddPartitionsToTxnTopic, AddPartitionsToTxnTopicResult,
        },
        end_txn::{EndTxnRequest, EndTxnResponse},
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

    /// The API and version of each request that a producer has sent since the last call.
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
        let errors = &mut self.state().transactions.errors;
        let is_next = errors.front().is_some_and(|(failing, _)| *failing == api);
        let error = if is_next { errors.pop_front() } else { None };
        let error_code = error.map_or(ErrorCode::None, |(_, code)| code);
        match api {
            ApiKey::AddPartitionsToTxn => respond(header, from, |r| add_partitions(r, error_code)),
            ApiKey::AddOffsetsToTxn => respond(header, from, |_: AddOffsetsToTxnRequest| {
                AddOffsetsToTxnResponse { error_code, ..Default::default() }
            }),
            ApiKey::TxnOffsetCommit => respond(header, from, |r| commit_offsets(r, error_code)),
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

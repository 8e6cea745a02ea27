//! Builds the response that refuses a whole request with one error code, as Kafka's
//! `getErrorResponse` does. The broker never sees that request, so it has no effect.

use bytes::{Bytes, BytesMut};
use protocol::{
    ApiKey, BrokerId, DecodeError, ErrorCode, GenerationId, Message, Offset, Reader, Request,
    RequestHeader, ResponseHeader,
    api::{
        add_offsets_to_txn::*, add_partitions_to_txn::*, consumer_group_heartbeat::*,
        create_topics::*, delete_topics::*, end_txn::*, fetch::*, find_coordinator::*,
        heartbeat::*, init_producer_id::*, join_group::*, leave_group::*, list_offsets::*,
        metadata::*, offset_commit::*, offset_fetch::*, produce::*, sync_group::*,
        txn_offset_commit::*,
    },
};

/// A struct with these fields, and defaults for the others.
macro_rules! with_defaults {
    ($type:ident { $($fields:tt)* }) => {{
        #[allow(clippy::needless_update)]
        $type { $($fields)*, ..$type::default() }
    }};
}

macro_rules! apis {
    ($($key:ident => $build:expr,)*) => {
        /// The APIs that have an error response.
        pub(super) const APIS: &[ApiKey] = &[$(ApiKey::$key),*];

        /// The response's frame, given the request after the part that [`RequestHeader::read`]
        /// takes. `None` for a malformed request, which is left to the broker.
        fn build(header: &RequestHeader, rest: Reader, error: ErrorCode) -> Option<Bytes> {
            match ApiKey::try_from(header.api_key).ok()? {
                $(ApiKey::$key => respond(header, rest, error, $build).ok(),)*
                _ => None,
            }
        }
    };
}

apis! {
    Produce => produce,
    Fetch => fetch,
    ListOffsets => list_offsets,
    Metadata => metadata,
    OffsetCommit => offset_commit,
    OffsetFetch => offset_fetch,
    FindCoordinator => find_coordinator,
    JoinGroup => join_group,
    Heartbeat => |_: HeartbeatRequest, error_code| with_defaults!(HeartbeatResponse { error_code }),
    LeaveGroup => |_: LeaveGroupRequest, error_code| with_defaults!(LeaveGroupResponse { error_code }),
    SyncGroup => |_: SyncGroupRequest, error_code| with_defaults!(SyncGroupResponse { error_code }),
    ConsumerGroupHeartbeat => |_: ConsumerGroupHeartbeatRequest, error_code| {
        with_defaults!(ConsumerGroupHeartbeatResponse { error_code })
    },
    InitProducerId => |_: InitProducerIdRequest, error_code| {
        with_defaults!(InitProducerIdResponse { error_code })
    },
    AddPartitionsToTxn => add_partitions_to_txn,
    AddOffsetsToTxn => |_: AddOffsetsToTxnRequest, error_code| {
        with_defaults!(AddOffsetsToTxnResponse { error_code })
    },
    TxnOffsetCommit => txn_offset_commit,
    EndTxn => |_: EndTxnRequest, error_code| with_defaults!(EndTxnResponse { error_code }),
    CreateTopics => create_topics,
    DeleteTopics => delete_topics,
}

/// The way to fail one request.
pub(super) enum Failure {
    /// The proxy sends this response.
    Response(Bytes),
    /// An incremental Fetch names no partition that could have the error. After this response the client sends a full
    /// one, which the broker's unchanged session does not disturb.
    NewSession(Bytes),
    /// Java ignores a Metadata response without brokers. The node gets this request, which creates no topic, and its
    /// response goes through [`fail_topics`].
    Metadata(Bytes),
}

/// `None` for a request whose response has no place for the error, such as one without partitions.
pub(super) fn failure(header: &RequestHeader, rest: &Reader, error: ErrorCode) -> Option<Failure> {
    let respond = |error| build(header, rest.clone(), error);
    match ApiKey::try_from(header.api_key).ok()? {
        ApiKey::Fetch
            if !is_session_error(error)
                && decode::<FetchRequest>(header, rest.clone()).ok()?.session_epoch > 0 =>
        {
            respond(ErrorCode::FetchSessionIdNotFound).map(Failure::NewSession)
        }
        ApiKey::Metadata if error != ErrorCode::RebootstrapRequired => {
            let request: MetadataRequest = decode(header, rest.clone()).ok()?;
            let request = MetadataRequest { allow_auto_topic_creation: false, ..request };
            Some(Failure::Metadata(encode(header, &request)))
        }
        _ => respond(error)
            .filter(|it| Some(it) != respond(ErrorCode::None).as_ref())
            .map(Failure::Response),
    }
}

/// Gives the error to each topic of a Metadata response. `None` if it has none.
pub(super) fn fail_topics(frame: &Bytes, version: i16, error: ErrorCode) -> Option<Bytes> {
    rewrite(frame, version, |mut response: MetadataResponse| {
        for topic in &mut response.topics {
            (topic.error_code, topic.partitions) = (error, Vec::new());
        }
        (!response.topics.is_empty()).then_some(response)
    })
}

/// Changes a response of the node. `None` if it is malformed, or `change` returns none.
pub(super) fn rewrite<Response: Message>(
    frame: &Bytes,
    version: i16,
    change: impl FnOnce(Response) -> Option<Response>,
) -> Option<Bytes> {
    let mut reader = Reader::new(frame.clone());
    let header = ResponseHeader::read::<Response>(&mut reader, version).ok()?;
    let response = change(Response::read(&mut reader, version).ok()?)?;

    let mut changed = BytesMut::new();
    header.write::<Response>(version, &mut changed);
    response.write(version, &mut changed);
    Some(changed.freeze())
}

fn is_session_error(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::FetchSessionIdNotFound
            | ErrorCode::InvalidFetchSessionEpoch
            | ErrorCode::FetchSessionTopicIdError
    )
}

/// Decodes the rest of a request.
pub(super) fn decode<R: Request>(
    header: &RequestHeader,
    mut rest: Reader,
) -> Result<R, DecodeError> {
    header.finish(&mut rest, R::context(header.api_version).flexible)?;
    R::read(&mut rest, header.api_version)
}

/// The frame of a request.
pub(super) fn encode<R: Request>(header: &RequestHeader, request: &R) -> Bytes {
    let mut frame = BytesMut::new();
    header.write::<R>(&mut frame);
    request.write(header.api_version, &mut frame);
    frame.freeze()
}

fn respond<R: Request>(
    header: &RequestHeader,
    rest: Reader,
    error: ErrorCode,
    build: impl FnOnce(R, ErrorCode) -> R::Response,
) -> Result<Bytes, DecodeError> {
    let (response, mut frame) = (build(decode(header, rest)?, error), BytesMut::new());
    let (correlation_id, version) = (header.correlation_id, header.api_version);
    ResponseHeader { correlation_id }.write::<R::Response>(version, &mut frame);
    response.write(version, &mut frame);
    Ok(frame.freeze())
}

fn map<A, B>(items: impl IntoIterator<Item = A>, convert: impl FnMut(A) -> B) -> Vec<B> {
    items.into_iter().map(convert).collect()
}

pub(super) fn produce(request: ProduceRequest, error_code: ErrorCode) -> ProduceResponse {
    let responses = map(request.topic_data, |topic| TopicProduceResponse {
        name: topic.name,
        topic_id: topic.topic_id,
        partition_responses: map(topic.partition_data, |PartitionProduceData { index, .. }| {
            with_defaults!(PartitionProduceResponse { index, error_code, base_offset: Offset(-1) })
        }),
    });
    with_defaults!(ProduceResponse { responses })
}

fn fetch(request: FetchRequest, error_code: ErrorCode) -> FetchResponse {
    if is_session_error(error_code) {
        return with_defaults!(FetchResponse { error_code });
    }
    let responses = map(request.topics, |topic| FetchableTopicResponse {
        topic: topic.topic,
        topic_id: topic.topic_id,
        partitions: map(topic.partitions, |FetchPartition { partition, .. }| {
            let (high_watermark, records) = (Offset(-1), Some(Bytes::new()));
            with_defaults!(PartitionData {
                partition_index: partition,
                error_code,
                high_watermark,
                records
            })
        }),
    });
    with_defaults!(FetchResponse { responses })
}

fn list_offsets(request: ListOffsetsRequest, error_code: ErrorCode) -> ListOffsetsResponse {
    let topics = map(request.topics, |topic| ListOffsetsTopicResponse {
        name: topic.name,
        partitions: map(topic.partitions, |ListOffsetsPartition { partition_index, .. }| {
            with_defaults!(ListOffsetsPartitionResponse { partition_index, error_code })
        }),
    });
    with_defaults!(ListOffsetsResponse { topics })
}

fn metadata(request: MetadataRequest, error_code: ErrorCode) -> MetadataResponse {
    let topics =
        map(request.topics.unwrap_or_default(), |MetadataRequestTopic { topic_id, name }| {
            with_defaults!(MetadataResponseTopic { error_code, name, topic_id })
        });
    with_defaults!(MetadataResponse { topics, error_code })
}

fn offset_commit(request: OffsetCommitRequest, error_code: ErrorCode) -> OffsetCommitResponse {
    let topics = map(request.topics, |topic| OffsetCommitResponseTopic {
        name: topic.name,
        topic_id: topic.topic_id,
        partitions: map(topic.partitions, |partition| OffsetCommitResponsePartition {
            partition_index: partition.partition_index,
            error_code,
        }),
    });
    with_defaults!(OffsetCommitResponse { topics })
}

/// Each version writes only its own fields, here and below. Version 1 has no group-level error.
fn offset_fetch(request: OffsetFetchRequest, error_code: ErrorCode) -> OffsetFetchResponse {
    let topics = map(request.topics.unwrap_or_default(), |topic| OffsetFetchResponseTopic {
        name: topic.name,
        topic_id: topic.topic_id,
        partitions: map(topic.partition_indexes, |partition_index| {
            let committed_offset = Offset(-1);
            with_defaults!(OffsetFetchResponsePartition {
                partition_index,
                committed_offset,
                error_code
            })
        }),
    });
    let groups = map(request.groups, |OffsetFetchRequestGroup { group_id, .. }| {
        with_defaults!(OffsetFetchResponseGroup { group_id, error_code })
    });
    with_defaults!(OffsetFetchResponse { topics, groups, error_code })
}

fn find_coordinator(
    request: FindCoordinatorRequest,
    error_code: ErrorCode,
) -> FindCoordinatorResponse {
    let (node_id, port) = (BrokerId(-1), -1);
    let coordinators = map(request.coordinator_keys, |key| {
        with_defaults!(Coordinator { key, node_id, port, error_code })
    });
    with_defaults!(FindCoordinatorResponse { coordinators, node_id, port, error_code })
}

fn join_group(request: JoinGroupRequest, error_code: ErrorCode) -> JoinGroupResponse {
    let (generation_id, member_id) = (GenerationId(-1), request.member_id);
    with_defaults!(JoinGroupResponse { error_code, generation_id, member_id })
}

fn add_partitions_to_txn(
    request: AddPartitionsToTxnRequest,
    error_code: ErrorCode,
) -> AddPartitionsToTxnResponse {
    let results = map(request.v3_and_below_topics, |topic| AddPartitionsToTxnTopicResult {
        name: topic.name,
        results_by_partition: map(topic.partitions, |partition_index| {
            AddPartitionsToTxnPartitionResult { partition_index, partition_error_code: error_code }
        }),
    });
    with_defaults!(AddPartitionsToTxnResponse {
        results_by_topic_v3_and_below: results,
        error_code
    })
}

fn txn_offset_commit(
    request: TxnOffsetCommitRequest,
    error_code: ErrorCode,
) -> TxnOffsetCommitResponse {
    let topics = map(request.topics, |topic| TxnOffsetCommitResponseTopic {
        name: topic.name,
        topic_id: topic.topic_id,
        partitions: map(topic.partitions, |partition| TxnOffsetCommitResponsePartition {
            partition_index: partition.partition_index,
            error_code,
        }),
    });
    with_defaults!(TxnOffsetCommitResponse { topics })
}

fn create_topics(request: CreateTopicsRequest, error_code: ErrorCode) -> CreateTopicsResponse {
    let topics = map(request.topics, |CreatableTopic { name, .. }| {
        with_defaults!(CreatableTopicResult { name, error_code })
    });
    with_defaults!(CreateTopicsResponse { topics })
}

fn delete_topics(request: DeleteTopicsRequest, error_code: ErrorCode) -> DeleteTopicsResponse {
    let named =
        map(request.topic_names, |name| with_defaults!(DeleteTopicState { name: Some(name) }));
    let responses =
        map(request.topics.into_iter().chain(named), |DeleteTopicState { name, topic_id }| {
            with_defaults!(DeletableTopicResult { name, topic_id, error_code })
        });
    with_defaults!(DeleteTopicsResponse { responses })
}

#[cfg(test)]
mod tests {
    use protocol::{CorrelationId, PartitionIndex};

    use super::*;

    const ERROR: ErrorCode = ErrorCode::KafkaStorageError;

    /// At every version, the response decodes and has the error.
    fn check<R: Request>(request: &R) -> ApiKey {
        for api_version in R::VERSIONS {
            let (api_key, correlation_id) = (R::KEY as i16, CorrelationId(7));
            let header = RequestHeader { api_key, api_version, correlation_id, client_id: None };
            let mut rest = Reader::new(encode(&header, request));
            let header = RequestHeader::read(&mut rest).unwrap();

            let mut response = Reader::new(build(&header, rest, ERROR).unwrap());
            let read = ResponseHeader::read::<R::Response>(&mut response, api_version).unwrap();
            assert_eq!(read.correlation_id, correlation_id);
            let text = format!("{:?}", R::Response::read(&mut response, api_version).unwrap());
            assert!(text.contains(&format!("{ERROR:?}")), "version {api_version}: {text}");
        }
        R::KEY
    }

    #[test]
    fn every_version_of_every_api_carries_the_error() {
        macro_rules! one {
            ($type:ident.$field:ident) => {
                vec![with_defaults!($type { $field: vec![Default::default()] })]
            };
        }
        let (partitions, name) = (vec![PartitionIndex(0)], protocol::TopicName::from("a"));
        let checked = [
            check(&with_defaults!(ProduceRequest {
                topic_data: one!(TopicProduceData.partition_data)
            })),
            check(&with_defaults!(FetchRequest { topics: one!(FetchTopic.partitions) })),
            check(&with_defaults!(ListOffsetsRequest {
                topics: one!(ListOffsetsTopic.partitions)
            })),
            check(&with_defaults!(MetadataRequest { topics: Some(vec![Default::default()]) })),
            check(&with_defaults!(OffsetCommitRequest {
                topics: one!(OffsetCommitRequestTopic.partitions)
            })),
            check(&with_defaults!(OffsetFetchRequest {
                topics: Some(one!(OffsetFetchRequestTopic.partition_indexes)),
                groups: vec![Default::default()]
            })),
            check(&with_defaults!(FindCoordinatorRequest {
                coordinator_keys: vec![String::new()]
            })),
            check(&JoinGroupRequest::default()),
            check(&HeartbeatRequest::default()),
            check(&LeaveGroupRequest::default()),
            check(&SyncGroupRequest::default()),
            check(&ConsumerGroupHeartbeatRequest::default()),
            check(&InitProducerIdRequest::default()),
            check(&with_defaults!(AddPartitionsToTxnRequest {
                v3_and_below_topics: vec![AddPartitionsToTxnTopic {
                    name: name.clone(),
                    partitions
                }]
            })),
            check(&AddOffsetsToTxnRequest::default()),
            check(&with_defaults!(TxnOffsetCommitRequest {
                topics: one!(TxnOffsetCommitRequestTopic.partitions)
            })),
            check(&EndTxnRequest::default()),
            check(&with_defaults!(CreateTopicsRequest { topics: vec![Default::default()] })),
            check(&with_defaults!(DeleteTopicsRequest {
                topics: vec![Default::default()],
                topic_names: vec![name]
            })),
        ];
        assert_eq!(checked, APIS);
    }

    #[test]
    fn malformed_request_gets_no_response() {
        let (api_key, correlation_id) = (ApiKey::Produce as i16, CorrelationId(7));
        for api_version in [9, 99] {
            let header = RequestHeader { api_key, api_version, correlation_id, client_id: None };
            assert_eq!(build(&header, Reader::new(Bytes::from_static(&[0, 9])), ERROR), None);
        }
    }
}

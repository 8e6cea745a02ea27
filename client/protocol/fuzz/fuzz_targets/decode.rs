//! Decodes arbitrary bytes as a message at every version, or as record batches. Decoding must not
//! panic, and a decoded message must round-trip.
//!
//! The first byte selects the type to decode.

#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use protocol::{
    Message, Reader, Request, RequestHeader,
    api::{
        add_offsets_to_txn::AddOffsetsToTxnRequest,
        add_partitions_to_txn::AddPartitionsToTxnRequest, allocate_producer_ids::*,
        api_versions::*, broker_heartbeat::*, broker_registration::*, consumer_group_describe::*,
        consumer_group_heartbeat::*, create_partitions::*, create_topics::*, delete_groups::*,
        delete_topics::*, describe_cluster::*, describe_configs::*, describe_groups::*,
        describe_producers::DescribeProducersRequest,
        describe_transactions::DescribeTransactionsRequest, end_txn::EndTxnRequest, envelope::*,
        fetch::*, find_coordinator::*, heartbeat::*, incremental_alter_configs::*,
        init_producer_id::*, join_group::*, leave_group::*, list_groups::*, list_offsets::*,
        list_transactions::ListTransactionsRequest, metadata::*, offset_commit::*,
        offset_delete::*, offset_fetch::*, offset_for_leader_epoch::*, produce::*,
        sasl_authenticate::*, sasl_handshake::*, sync_group::*,
        txn_offset_commit::TxnOffsetCommitRequest, write_txn_markers::WriteTxnMarkersRequest,
    },
    records::{Batch, Batches, validate},
};

fuzz_target!(|bytes: &[u8]| {
    let Some((&kind, bytes)) = bytes.split_first() else { return };
    let bytes = Bytes::copy_from_slice(bytes);
    match kind {
        0 => both::<ProduceRequest>(bytes),
        1 => both::<FetchRequest>(bytes),
        2 => both::<ListOffsetsRequest>(bytes),
        3 => both::<MetadataRequest>(bytes),
        4 => both::<FindCoordinatorRequest>(bytes),
        5 => both::<ApiVersionsRequest>(bytes),
        6 => both::<CreateTopicsRequest>(bytes),
        7 => both::<DeleteTopicsRequest>(bytes),
        8 => both::<InitProducerIdRequest>(bytes),
        9 => both::<OffsetForLeaderEpochRequest>(bytes),
        10 => both::<DescribeConfigsRequest>(bytes),
        11 => both::<CreatePartitionsRequest>(bytes),
        12 => both::<IncrementalAlterConfigsRequest>(bytes),
        13 => both::<EnvelopeRequest>(bytes),
        14 => both::<DescribeClusterRequest>(bytes),
        15 => both::<BrokerRegistrationRequest>(bytes),
        16 => both::<BrokerHeartbeatRequest>(bytes),
        17 => both::<AllocateProducerIdsRequest>(bytes),
        18 => both::<JoinGroupRequest>(bytes),
        19 => both::<SyncGroupRequest>(bytes),
        20 => both::<HeartbeatRequest>(bytes),
        21 => both::<LeaveGroupRequest>(bytes),
        22 => both::<OffsetCommitRequest>(bytes),
        23 => both::<OffsetFetchRequest>(bytes),
        24 => both::<OffsetDeleteRequest>(bytes),
        25 => both::<DeleteGroupsRequest>(bytes),
        26 => both::<DescribeGroupsRequest>(bytes),
        27 => both::<ListGroupsRequest>(bytes),
        28 => both::<ConsumerGroupHeartbeatRequest>(bytes),
        29 => both::<ConsumerGroupDescribeRequest>(bytes),
        30 => both::<AddPartitionsToTxnRequest>(bytes),
        31 => both::<AddOffsetsToTxnRequest>(bytes),
        32 => both::<EndTxnRequest>(bytes),
        33 => both::<WriteTxnMarkersRequest>(bytes),
        34 => both::<TxnOffsetCommitRequest>(bytes),
        35 => both::<DescribeProducersRequest>(bytes),
        36 => both::<DescribeTransactionsRequest>(bytes),
        37 => both::<ListTransactionsRequest>(bytes),
        50 => both::<SaslHandshakeRequest>(bytes),
        51 => both::<SaslAuthenticateRequest>(bytes),
        100 => header(bytes),
        _ => record_batches(&bytes),
    }
});

fn both<R: Request>(bytes: Bytes) {
    for version in R::VERSIONS {
        there_and_back::<R>(bytes.clone(), version);
        there_and_back::<R::Response>(bytes.clone(), version);
    }
}

fn there_and_back<M: Message>(bytes: Bytes, version: i16) {
    let Ok(message) = M::read(&mut Reader::new(bytes), version) else { return };
    let mut written = Vec::new();
    message.write(version, &mut written);
    let mut reader = Reader::new(written.into());
    assert_eq!(M::read(&mut reader, version), Ok(message));
    assert_eq!(reader.remaining(), 0);
}

fn header(bytes: Bytes) {
    for flexible in [false, true] {
        let mut reader = Reader::new(bytes.clone());
        if let Ok(header) = RequestHeader::read(&mut reader) {
            let _ = header.finish(&mut reader, flexible);
        }
    }
}

fn record_batches(bytes: &Bytes) {
    for batch in Batches::new(bytes).map_while(Result::ok) {
        let (_, bytes) = batch;
        let _ = validate(bytes);
    }
    if let Ok(batch) = Batch::decode(bytes, 1 << 20) {
        for record in batch.records().map_while(Result::ok) {
            for _ in record.headers() {}
        }
    }
}

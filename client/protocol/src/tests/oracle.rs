//! The oracle is the `kafka-protocol` crate, which is generated from Kafka's schemas. At every
//! version that it supports, each message must have the same bytes and field names as ours.

use std::any::type_name;

use bytes::{Bytes, BytesMut};
use kafka_protocol::{error::ResponseError, protocol as their};
use proptest::{
    collection::vec,
    prelude::any,
    test_runner::{Config, TestRunner},
};

use super::{
    every_message::{Visitor, visit_every_message},
    generate::{Choices, Generate},
};
use crate::{
    ApiKey, Chunks, ErrorCode, Message, PartitionIndex, Reader, TopicName, Uuid,
    api::{
        list_offsets::*, offset_commit::*, offset_fetch::*, txn_offset_commit::*,
        write_txn_markers::*,
    },
};

/// The number of random values per message and version, in addition to the minimal and full ones.
const CASES: u32 = 24;

struct Agree {
    /// The message versions that the oracle does not support yet.
    unknown: Vec<(&'static str, i16)>,
}

impl Visitor for Agree {
    fn visit<Ours, Theirs>(&mut self)
    where
        Ours: Message + Generate,
        Theirs: their::Message + their::Encodable + their::Decodable + std::fmt::Debug,
    {
        assert_eq!(*Ours::VERSIONS.start(), Theirs::VERSIONS.min, "{}", Ours::NAME);
        for version in Ours::VERSIONS {
            if version > Theirs::VERSIONS.max {
                self.unknown.push((Ours::NAME, version));
                continue;
            }
            agree::<Ours, Theirs>(Choices::minimal(), version);
            agree::<Ours, Theirs>(Choices::full(), version);
            for depth in 0..4 {
                agree::<Ours, Theirs>(Choices::wide(depth, 200), version);
            }
            let config = Config { cases: CASES, failure_persistence: None, ..Config::default() };
            TestRunner::new(config)
                .run(&vec(any::<u8>(), 0..500), |bytes| {
                    agree::<Ours, Theirs>(Choices::random(bytes), version);
                    Ok(())
                })
                .unwrap_or_else(|failure| panic!("{} v{version}: {failure}", Ours::NAME));
        }
    }
}

/// Checks one value: the oracle decodes it, re-encodes the same bytes, and has the same field
/// names.
fn agree<Ours, Theirs>(mut choices: Choices, version: i16)
where
    Ours: Message + Generate,
    Theirs: their::Message + their::Encodable + their::Decodable + std::fmt::Debug,
{
    let name = format!("{} v{version}", Ours::NAME);
    let ours = Ours::generate(&mut choices, version);
    let mut chunks = Chunks::default();
    ours.write(version, &mut chunks);
    let bytes = Bytes::from(chunks.finish().concat());
    assert_eq!(bytes.len(), ours.size(Ours::context(version)), "{name}: encoded size");

    let mut left = bytes.clone();
    let theirs = Theirs::decode(&mut left, version)
        .unwrap_or_else(|error| panic!("{name}: the oracle cannot decode {ours:?}: {error}"));
    assert_eq!(left.len(), 0, "{name}: the oracle left trailing bytes of {ours:?}");
    // The oracle preserves Ottla's own tagged fields as unknown tags.
    let mut names = field_names_without(&ours, OWN_TAGGED_FIELDS);
    match Ours::KEY {
        // The oracle has a separate struct, without topic ids, for the single-group versions.
        ApiKey::OffsetFetch if version <= 7 => names.retain(|name| name != "topic_id"),
        // The oracle predates these fields, and the new name of one.
        ApiKey::WriteTxnMarkers => names.retain(|name| name != "transaction_version"),
        ApiKey::DescribeLogDirs => names.retain(|name| name != "is_cordoned"),
        ApiKey::BrokerHeartbeat => {
            // All but the first are nested in `log_dir_latencies`.
            let ours = ["cordoned_log_dirs", "directory", "recent_micros", "baseline_micros"];
            names.retain(|name| !ours.contains(&name.as_str()));
        }
        ApiKey::CreateTopics => {
            // Nested in `restore`.
            let ours = [
                "source",
                "owned",
                "leader_epoch",
                "next_producer_id",
                "source_partitions",
                "source_index",
                "start_offset",
                "end_offset",
            ];
            names.retain(|name| !ours.contains(&name.as_str()));
        }
        ApiKey::ApiVersions => names.retain(|name| name != "cluster_id" && name != "node_id"),
        ApiKey::DeleteGroups => names.retain(|name| name != "error_message"),
        ApiKey::AddRaftVoter => names.retain(|name| name != "ack_when_committed"),
        ApiKey::ShareFetch => {
            names.retain(|name| name != "share_acquire_mode" && name != "is_renew_ack")
        }
        ApiKey::ShareAcknowledge => {
            names.retain(|name| name != "is_renew_ack" && name != "acquisition_lock_timeout_ms");
        }
        ApiKey::WriteShareGroupState | ApiKey::ReadShareGroupStateSummary => {
            names.retain(|name| name != "delivery_complete_count");
        }
        ApiKey::DescribeShareGroupOffsets => names.retain(|name| name != "lag"),
        ApiKey::TxnOffsetCommit => {
            names.retain(|name| name != "topic_id");
            names.iter_mut().for_each(|name| *name = name.replace("_or_member_epoch", ""));
        }
        _ => {}
    }
    let mut their_names = field_names(&theirs);
    // Only the withdrawn version 0 has this field.
    their_names.retain(|name| Ours::KEY != ApiKey::ShareFetch || name != "partition_max_bytes");
    assert_eq!(their_names, names, "{name}: field names");

    let mut again = BytesMut::new();
    theirs.encode(&mut again, version).unwrap();
    assert_eq!(again, bytes, "{name}: the oracle's encoding of {theirs:?}");
    let mut reader = Reader::new(again.freeze());
    assert_eq!(Ours::read(&mut reader, version), Ok(ours), "{name}: decoded value");
    assert_eq!(reader.remaining(), 0, "{name}: trailing bytes");
}

/// The field names in a value's `Debug` output. If the bytes are equal, equal names in the same
/// order show that no two fields of one type are swapped.
///
/// The oracle does not record in which versions a field is nullable.
pub(super) fn field_names(value: &impl std::fmt::Debug) -> Vec<String> {
    field_names_without(value, &[])
}

/// Like [`field_names`], without some fields and those nested in them.
fn field_names_without(value: &impl std::fmt::Debug, skipped: &[&str]) -> Vec<String> {
    let (mut names, mut skipped_depth) = (Vec::new(), usize::MAX);
    for line in format!("{value:#?}").lines() {
        let depth = line.len() - line.trim_start().len();
        let Some((name, _)) = line.trim_start().split_once(": ").filter(|_| depth <= skipped_depth)
        else {
            continue;
        };
        let is_skipped = skipped.contains(&name) || ORACLE_ONLY_FIELDS.contains(&name);
        skipped_depth = if is_skipped { depth } else { usize::MAX };
        if !is_skipped && name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_') {
            names.push(name.to_owned());
        }
    }
    names
}

/// Tagged fields that Kafka does not define.
const OWN_TAGGED_FIELDS: &[&str] = &[
    "full_log_dirs",
    "stalled_partitions",
    "loading_partitions",
    "purged_remote_logs",
    "unconfirmed_peers",
    "log_dir_latencies",
    "is_full",
    "set_aside",
    "is_atomic",
    "refusal_reason",
    "catch_up",
    "is_stale",
    "election_defaults",
    "lists_other_logins",
    "other_logins",
    "produced_bytes",
    "tombstones_removed_before",
    "log_start_reason",
    "arrived_at",
    "trashed_from",
    "trashed_until",
    "deleted_before",
    "retention_change",
    "sequence",
    "leader_epochs",
    "coordinator_partitions",
    "started_at",
    "expected_topic_ids",
    "coordinator_topic_id",
    "coordinator_partition",
    "log_epochs",
    "create_timestamp",
    "defaults_to_earliest",
    "truncate_to",
    "archiving_batches",
    "pending_dead_letters",
    "is_stopped",
    "software_version",
    "software_commit",
    "initial_voters",
    "tiered_start",
    "restore",
];

/// Fields that only the oracle has: its unknown tags, and those of InitProducerId v6 (KIP-939),
/// which Kafka 4.2 does not advertise.
const ORACLE_ONLY_FIELDS: &[&str] = &[
    "unknown_tagged_fields",
    "keep_prepared_txn",
    "ongoing_txn_producer_id",
    "ongoing_txn_producer_epoch",
];

#[test]
fn every_message_matches_the_oracle_byte_for_byte() {
    let mut agree = Agree { unknown: Vec::new() };
    visit_every_message(&mut agree);
    let unknown = [
        // Adds a sentinel timestamp, but no field (KIP-1023).
        ("ListOffsetsRequest", 11),
        ("ListOffsetsResponse", 11),
        // Topics by id.
        ("OffsetCommitRequest", 10),
        ("OffsetFetchRequest", 10),
        // The expected cluster and node (KIP-1242).
        ("ApiVersionsRequest", 5),
        ("ApiVersionsResponse", 5),
        // The marker's transaction version (KIP-1228).
        ("WriteTxnMarkersRequest", 2),
        ("WriteTxnMarkersResponse", 2),
        // Topics by id (KIP-1319).
        ("TxnOffsetCommitRequest", 6),
        ("TxnOffsetCommitResponse", 6),
        // Cordoned log directories (KIP-1066).
        ("DescribeLogDirsRequest", 5),
        ("DescribeLogDirsResponse", 5),
        // An error message for each group.
        ("DeleteGroupsRequest", 3),
        ("DeleteGroupsResponse", 3),
        // Cordoned log directories.
        ("BrokerHeartbeatRequest", 2),
        ("BrokerHeartbeatResponse", 2),
        // Acquire modes (KIP-1206) and lock renewal (KIP-1222).
        ("ShareFetchRequest", 2),
        ("ShareFetchResponse", 2),
        ("ShareAcknowledgeRequest", 2),
        ("ShareAcknowledgeResponse", 2),
        // `ack_when_committed` (KIP-1186).
        ("AddRaftVoterRequest", 1),
        ("AddRaftVoterResponse", 1),
        // Lag (KIP-1226).
        ("WriteShareGroupStateRequest", 1),
        ("WriteShareGroupStateResponse", 1),
        ("ReadShareGroupStateSummaryRequest", 1),
        ("ReadShareGroupStateSummaryResponse", 1),
        ("DescribeShareGroupOffsetsRequest", 1),
        ("DescribeShareGroupOffsetsResponse", 1),
    ];
    assert_eq!(agree.unknown, unknown);
}

#[test]
fn api_versions_5_and_delete_groups_3_append_their_fields() {
    use crate::api::{api_versions::ApiVersionsRequest, delete_groups::*};
    fn bytes(message: &impl Message, version: i16) -> Vec<u8> {
        let mut bytes = Vec::new();
        message.write(version, &mut bytes);
        bytes
    }
    assert_eq!(bytes(&ApiVersionsRequest::default(), 5), b"\x01\x01\0\xff\xff\xff\xff\0");
    let (cluster_id, node_id) = (Some("c".to_owned()), crate::BrokerId(7));
    let request = ApiVersionsRequest { cluster_id, node_id, ..Default::default() };
    assert_eq!(bytes(&request, 5), b"\x01\x01\x02c\0\0\0\x07\0");

    let error_message = Some("m".to_owned());
    let result = DeletableGroupResult { group_id: "g".into(), error_message, ..Default::default() };
    let response = DeleteGroupsResponse { results: vec![result], ..Default::default() };
    assert_eq!(bytes(&response, 3), b"\0\0\0\0\x02\x02g\0\0\x02m\0\0");
}

#[test]
fn list_offsets_11_is_written_as_10() {
    fn same<M: Message + Generate>() {
        let message = M::generate(&mut Choices::full(), 11);
        let (mut ten, mut eleven) = (Vec::new(), Vec::new());
        message.write(10, &mut ten);
        message.write(11, &mut eleven);
        assert_eq!(ten, eleven, "{}", type_name::<M>());
    }
    same::<ListOffsetsRequest>();
    same::<ListOffsetsResponse>();
}

#[test]
fn write_txn_markers_2_appends_the_transaction_version_to_each_marker() {
    let marker = WritableTxnMarker { transaction_version: 2, ..Default::default() };
    let request = WriteTxnMarkersRequest { markers: vec![marker] };
    let (mut one, mut two) = (Vec::new(), Vec::new());
    request.write(1, &mut one);
    request.write(2, &mut two);
    // The empty tagged fields of the marker and of the request follow it.
    one.insert(one.len() - 2, 2);
    assert_eq!(one, two);
}

/// The last version equals the one before, except that a topic id replaces the name.
#[test]
fn offset_apis_name_topics_by_id_in_their_last_version() {
    fn same<M: Message>(by_name: &M, by_id: &M) {
        let (version, mut before, mut last) = (*M::VERSIONS.end(), Vec::new(), Vec::new());
        by_name.write(version - 1, &mut before);
        by_id.write(version, &mut last);
        let at = before.windows(7).position(|bytes| bytes == b"\x07orders").unwrap();
        before.splice(at..at + 7, [7; 16]);
        assert_eq!(before, last, "{}", M::NAME);
        assert_eq!(M::read(&mut Reader::new(last.into()), version).as_ref(), Ok(by_id));
    }
    let (name, topic_id) = (TopicName::from("orders"), Uuid([7; 16]));

    let commit = |topic| OffsetCommitRequest { topics: vec![topic], ..Default::default() };
    let partitions = vec![OffsetCommitRequestPartition::default()];
    let topic = OffsetCommitRequestTopic { partitions, ..Default::default() };
    same(
        &commit(OffsetCommitRequestTopic { name: name.clone(), ..topic.clone() }),
        &commit(OffsetCommitRequestTopic { topic_id, ..topic }),
    );

    let commit = |topic| TxnOffsetCommitRequest { topics: vec![topic], ..Default::default() };
    same(
        &commit(TxnOffsetCommitRequestTopic { name: name.clone(), ..Default::default() }),
        &commit(TxnOffsetCommitRequestTopic { topic_id, ..Default::default() }),
    );

    let fetch = |topic| OffsetFetchRequest {
        groups: vec![OffsetFetchRequestGroup { topics: Some(vec![topic]), ..Default::default() }],
        ..Default::default()
    };
    let partition_indexes = vec![PartitionIndex(3)];
    let topic = OffsetFetchRequestTopic { partition_indexes, ..Default::default() };
    same(
        &fetch(OffsetFetchRequestTopic { name, ..topic.clone() }),
        &fetch(OffsetFetchRequestTopic { topic_id, ..topic }),
    );
}

#[test]
fn error_codes_agree_with_the_oracle() {
    for code in -10..1000 {
        let ours = ErrorCode::from(code);
        assert_eq!(ours.code(), code);
        match ResponseError::try_from_code(code) {
            None => assert_eq!(ours, ErrorCode::None),
            // The oracle predates Kafka 4.4's codes.
            Some(ResponseError::Unknown(134..=136)) => assert!(!ours.is_retriable(), "{ours}"),
            Some(ResponseError::Unknown(_)) => {
                assert_eq!(ours, ErrorCode::Other(code));
            }
            Some(theirs) => {
                assert_eq!(format!("{ours:?}"), format!("{theirs:?}"), "{code}");
                assert_eq!(ours.is_retriable(), theirs.is_retriable(), "{ours}");
            }
        }
    }
}

//! Checks each record type against bytes spelled out field by field from Kafka's schemas.

use super::*;
use crate::{
    GenerationId, GroupEpoch, LeaderEpoch, MemberEpoch, Offset, PartitionIndex, Uuid,
    tests::generate::{Choices, Generate},
};

const TOPIC_ID: Uuid = Uuid([7; 16]);

/// Checks encoding and decoding of a record and of its tombstone.
fn check<V: Clone>(
    record: impl Fn(Option<V>) -> CoordinatorRecord,
    value: V,
    key_fields: &[&[u8]],
    value_fields: &[&[u8]],
) {
    let (key, bytes) = (Bytes::from(key_fields.concat()), Bytes::from(value_fields.concat()));
    for (record, bytes) in [(record(Some(value)), Some(bytes)), (record(None), None)] {
        assert_eq!(record.to_bytes(), (key.clone(), bytes.clone()));
        assert_eq!(CoordinatorRecord::from_bytes(key.clone(), bytes), Ok(record));
    }
}

fn orders_0_and_2() -> Vec<TopicPartitions> {
    let partitions = vec![PartitionIndex(0), PartitionIndex(2)];
    vec![TopicPartitions { topic_id: TOPIC_ID, partitions, assignment_epochs: None }]
}

/// The encoding of `orders_0_and_2`: one topic, its id, two partitions, no tags.
const ORDERS_0_AND_2: &[&[u8]] = &[b"\x02", &TOPIC_ID.0, b"\x03\0\0\0\0\0\0\0\x02", b"\0"];

#[test]
fn offset_commit_is_written_at_version_4() {
    let key =
        OffsetCommitKey { group: "g".into(), topic: "orders".into(), partition: PartitionIndex(3) };
    check(
        |value| CoordinatorRecord::OffsetCommit(key.clone(), value),
        OffsetCommitValue {
            offset: Offset(258),
            leader_epoch: LeaderEpoch(5),
            metadata: "m".to_owned(),
            commit_timestamp: Timestamp(9),
            topic_id: TOPIC_ID,
            ..OffsetCommitValue::default()
        },
        &[b"\0\x01", b"\0\x01g", b"\0\x06orders", b"\0\0\0\x03"],
        &[
            b"\0\x04",
            b"\0\0\0\0\0\0\x01\x02", // offset
            b"\0\0\0\x05",           // leaderEpoch
            b"\x02m",                // metadata
            b"\0\0\0\0\0\0\0\x09",   // commitTimestamp
            b"\x01\0\x10",           // one tag: 0, of 16 bytes
            &TOPIC_ID.0,             // topicId
        ],
    );
}

#[test]
fn expiring_offset_commit_is_written_at_version_1() {
    check(
        |value| CoordinatorRecord::OffsetCommit(OffsetCommitKey::default(), value),
        OffsetCommitValue {
            offset: Offset(258),
            metadata: "m".to_owned(),
            commit_timestamp: Timestamp(9),
            expire_timestamp: Timestamp(10),
            ..OffsetCommitValue::default()
        },
        &[b"\0\x01", b"\0\0", b"\0\0", b"\0\0\0\0"],
        &[
            b"\0\x01",
            b"\0\0\0\0\0\0\x01\x02", // offset
            b"\0\x01m",              // metadata
            b"\0\0\0\0\0\0\0\x09",   // commitTimestamp
            b"\0\0\0\0\0\0\0\x0a",   // expireTimestamp
        ],
    );
}

#[test]
fn classic_group_is_written_at_version_3() {
    let member = MemberMetadata {
        member_id: "a".into(),
        group_instance_id: Some("i".into()),
        client_id: "c".to_owned(),
        client_host: "/h".to_owned(),
        rebalance_timeout: 1,
        session_timeout: 2,
        subscription: Bytes::from_static(b"s"),
        assignment: Bytes::new(),
    };
    check(
        |value| CoordinatorRecord::GroupMetadata(GroupMetadataKey { group: "g".into() }, value),
        GroupMetadataValue {
            protocol_type: "consumer".to_owned(),
            generation: GenerationId(4),
            protocol: Some("range".to_owned()),
            leader: None,
            current_state_timestamp: Timestamp(9),
            members: vec![member],
        },
        &[b"\0\x02", b"\0\x01g"],
        &[
            b"\0\x03",
            b"\0\x08consumer",     // protocolType
            b"\0\0\0\x04",         // generation
            b"\0\x05range",        // protocol
            b"\xff\xff",           // leader
            b"\0\0\0\0\0\0\0\x09", // currentStateTimestamp
            b"\0\0\0\x01",         // members
            b"\0\x01a",            // memberId
            b"\0\x01i",            // groupInstanceId
            b"\0\x01c",            // clientId
            b"\0\x02/h",           // clientHost
            b"\0\0\0\x01",         // rebalanceTimeout
            b"\0\0\0\x02",         // sessionTimeout
            b"\0\0\0\x01s",        // subscription
            b"\0\0\0\0",           // assignment
        ],
    );
}

#[test]
fn consumer_group_metadata_matches_kafka() {
    let key = ConsumerGroupMetadataKey { group_id: "g".into() };
    check(
        |value| CoordinatorRecord::ConsumerGroupMetadata(key.clone(), value),
        ConsumerGroupMetadataValue {
            epoch: GroupEpoch(4),
            metadata_hash: 258,
            ..Default::default()
        },
        &[b"\0\x03", b"\0\x01g"],
        // Epoch; one tag: 0, of 8 bytes, MetadataHash.
        &[b"\0\0", b"\0\0\0\x04", b"\x01\0\x08", b"\0\0\0\0\0\0\x01\x02"],
    );
}

#[test]
fn partition_metadata_matches_kafka() {
    let key = ConsumerGroupPartitionMetadataKey { group_id: "g".into() };
    let racks = vec!["r".to_owned()];
    check(
        |value| CoordinatorRecord::ConsumerGroupPartitionMetadata(key.clone(), value),
        ConsumerGroupPartitionMetadataValue {
            topics: vec![TopicMetadata {
                topic_id: TOPIC_ID,
                topic_name: "orders".into(),
                num_partitions: 6,
                partition_metadata: vec![PartitionMetadata { partition: PartitionIndex(5), racks }],
            }],
        },
        &[b"\0\x04", b"\0\x01g"],
        &[
            b"\0\0",
            b"\x02",       // Topics
            &TOPIC_ID.0,   // TopicId
            b"\x07orders", // TopicName
            b"\0\0\0\x06", // NumPartitions
            b"\x02",       // PartitionMetadata
            b"\0\0\0\x05", // Partition
            b"\x02\x02r",  // Racks
            b"\0\0\0",     // no tags, three times
        ],
    );
}

#[test]
fn member_metadata_matches_kafka() {
    let key = ConsumerGroupMemberMetadataKey { group_id: "g".into(), member_id: "a".into() };
    let protocol = ClassicProtocol { name: "range".to_owned(), metadata: Bytes::from_static(b"s") };
    check(
        |value| CoordinatorRecord::ConsumerGroupMemberMetadata(key.clone(), value),
        ConsumerGroupMemberMetadataValue {
            instance_id: Some("i".into()),
            rack_id: None,
            client_id: "c".to_owned(),
            client_host: "/h".to_owned(),
            subscribed_topic_names: vec!["orders".into()],
            subscribed_topic_regex: None,
            rebalance_timeout_ms: 1,
            server_assignor: Some("uniform".to_owned()),
            classic_member_metadata: Some(ClassicMemberMetadata {
                session_timeout_ms: 2,
                supported_protocols: vec![protocol],
            }),
        },
        &[b"\0\x05", b"\0\x01g", b"\0\x01a"],
        &[
            b"\0\0",
            b"\x02i",          // InstanceId
            b"\0",             // RackId
            b"\x02c",          // ClientId
            b"\x03/h",         // ClientHost
            b"\x02\x07orders", // SubscribedTopicNames
            b"\0",             // SubscribedTopicRegex
            b"\0\0\0\x01",     // RebalanceTimeoutMs
            b"\x08uniform",    // ServerAssignor
            b"\x01\0\x10",     // one tag: 0, of 16 bytes
            b"\x01",           // ClassicMemberMetadata is not null
            b"\0\0\0\x02",     // SessionTimeoutMs
            b"\x02",           // SupportedProtocols
            b"\x06range",      // Name
            b"\x02s",          // Metadata
            b"\0\0",           // no tags, twice
        ],
    );
}

#[test]
fn target_assignment_metadata_matches_kafka() {
    let key = ConsumerGroupTargetAssignmentMetadataKey { group_id: "g".into() };
    check(
        |value| CoordinatorRecord::ConsumerGroupTargetAssignmentMetadata(key.clone(), value),
        ConsumerGroupTargetAssignmentMetadataValue { assignment_epoch: GroupEpoch(4) },
        &[b"\0\x06", b"\0\x01g"],
        &[b"\0\0", b"\0\0\0\x04", b"\0"],
    );
}

#[test]
fn target_assignment_matches_kafka() {
    let key =
        ConsumerGroupTargetAssignmentMemberKey { group_id: "g".into(), member_id: "a".into() };
    check(
        |value| CoordinatorRecord::ConsumerGroupTargetAssignmentMember(key.clone(), value),
        ConsumerGroupTargetAssignmentMemberValue { topic_partitions: orders_0_and_2() },
        &[b"\0\x07", b"\0\x01g", b"\0\x01a"],
        &[b"\0\0", &ORDERS_0_AND_2.concat(), b"\0"],
    );
}

#[test]
fn current_assignment_matches_kafka() {
    let key =
        ConsumerGroupCurrentMemberAssignmentKey { group_id: "g".into(), member_id: "a".into() };
    check(
        |value| CoordinatorRecord::ConsumerGroupCurrentMemberAssignment(key.clone(), value),
        ConsumerGroupCurrentMemberAssignmentValue {
            member_epoch: MemberEpoch(4),
            previous_member_epoch: MemberEpoch(3),
            state: MEMBER_UNREVOKED_PARTITIONS,
            assigned_partitions: Vec::new(),
            partitions_pending_revocation: orders_0_and_2(),
        },
        &[b"\0\x08", b"\0\x01g", b"\0\x01a"],
        &[
            b"\0\0",
            b"\0\0\0\x04",            // MemberEpoch
            b"\0\0\0\x03",            // PreviousMemberEpoch
            b"\x01",                  // State
            b"\x01",                  // AssignedPartitions
            &ORDERS_0_AND_2.concat(), // PartitionsPendingRevocation
            b"\0",
        ],
    );
}

#[test]
fn assignment_epochs_are_a_tagged_field_of_each_topic() {
    let key =
        ConsumerGroupCurrentMemberAssignmentKey { group_id: "g".into(), member_id: "a".into() };
    let mut assigned_partitions = orders_0_and_2();
    assigned_partitions[0].assignment_epochs = Some(vec![MemberEpoch(1), MemberEpoch(4)]);
    check(
        |value| CoordinatorRecord::ConsumerGroupCurrentMemberAssignment(key.clone(), value),
        ConsumerGroupCurrentMemberAssignmentValue {
            member_epoch: MemberEpoch(4),
            previous_member_epoch: MemberEpoch(3),
            state: MEMBER_STABLE,
            assigned_partitions,
            partitions_pending_revocation: Vec::new(),
        },
        &[b"\0\x08", b"\0\x01g", b"\0\x01a"],
        &[
            b"\0\0",
            b"\0\0\0\x04",                 // MemberEpoch
            b"\0\0\0\x03",                 // PreviousMemberEpoch
            b"\0",                         // State
            &ORDERS_0_AND_2[..3].concat(), // AssignedPartitions
            b"\x01\0\x09",                 // one tag: 0, of 9 bytes
            b"\x03\0\0\0\x01\0\0\0\x04",   // AssignmentEpochs
            b"\x01",                       // PartitionsPendingRevocation
            b"\0",
        ],
    );
}

#[test]
fn regular_expression_matches_kafka() {
    let key = ConsumerGroupRegularExpressionKey {
        group_id: "g".into(),
        regular_expression: "o.*".to_owned(),
    };
    check(
        |value| CoordinatorRecord::ConsumerGroupRegularExpression(key.clone(), value),
        ConsumerGroupRegularExpressionValue {
            topics: vec!["orders".into()],
            version: 258,
            timestamp: Timestamp(9),
        },
        &[b"\0\x10", b"\0\x01g", b"\0\x03o.*"],
        &[b"\0\0", b"\x02\x07orders", b"\0\0\0\0\0\0\x01\x02", b"\0\0\0\0\0\0\0\x09", b"\0"],
    );
}

#[test]
fn offset_key_of_type_0_is_rewritten_as_type_1() {
    let key = Bytes::from_static(b"\0\0\0\x01g\0\x06orders\0\0\0\x03");
    let (written, _) = CoordinatorRecord::from_bytes(key.clone(), None).unwrap().to_bytes();
    assert_eq!((&written[..2], &written[2..]), (&b"\0\x01"[..], &key[2..]));
}

#[test]
fn unknown_record_type_is_reported() {
    for (key, unknown) in [(&b"\0\x09\0\x01g"[..], 9), (b"\xff\xff", 0xffff)] {
        let read = CoordinatorRecord::from_bytes(Bytes::from_static(key), None);
        assert_eq!(read, Err(DecodeError::UnknownType(unknown)));
    }
}

#[test]
fn older_versions_round_trip_and_newer_are_rejected() {
    fn versions_of<V: Versioned + Generate + PartialEq + std::fmt::Debug>() {
        for version in V::VERSIONS {
            let value = V::generate(&mut Choices::full(), version);
            let bytes = value.to_bytes(version);
            for end in 0..bytes.len() {
                assert!(V::from_bytes(bytes.slice(..end)).is_err());
            }
            assert_eq!(V::from_bytes(bytes), Ok(value));
        }
        let newer = V::VERSIONS.end() + 1;
        let bytes = Bytes::from([&newer.to_be_bytes()[..], &[0; 100]].concat());
        assert_eq!(V::from_bytes(bytes), Err(DecodeError::UnsupportedVersion(newer)));
    }
    versions_of::<OffsetCommitValue>();
    versions_of::<GroupMetadataValue>();
}

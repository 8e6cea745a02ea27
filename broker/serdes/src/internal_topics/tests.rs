//! Tests on records that the `protocol` crate encodes.

use proptest::{collection::vec, prelude::*};
use protocol::{
    Offset, PartitionIndex, ProducerId, Timestamp, Uuid,
    api::read_share_group_state::{DELIVERY_STATE_ARCHIVED, StateBatch},
    consumer_protocol::ConsumerProtocolSubscription,
    group_record::*,
};
use serde_json::{Value, json};

use super::{InternalTopic::*, *};

fn value_of(topic: InternalTopic, key: &[u8], value: &[u8]) -> Value {
    serde_json::from_str(&topic.decode(Part::Value, key, value).unwrap()).unwrap()
}

#[test]
fn offset_commit_has_its_type_and_fields_in_order() {
    let topic = InternalTopic::named("__consumer_offsets").unwrap();
    let (group, partition) = ("g\"\n".into(), PartitionIndex(2));
    let key = OffsetCommitKey { group, topic: "orders".into(), partition }.to_bytes(1);
    let value = OffsetCommitValue {
        offset: Offset(i64::MAX),
        commit_timestamp: Timestamp(5),
        topic_id: Uuid::LOST,
        ..Default::default()
    };
    assert_eq!(
        topic.decode(Part::Key, &key, &key).unwrap(),
        r#"{"type":"OffsetCommit","group":"g\"\n","topic":"orders","partition":2}"#
    );
    assert_eq!(
        topic.decode(Part::Value, &key, &value.to_bytes(4)).unwrap(),
        r#"{"type":"OffsetCommit","offset":9223372036854775807,"leader_epoch":-1,"metadata":"","commit_timestamp":5,"expire_timestamp":-1,"topic_id":"AAAAAAAAAAAAAAAAAAAAAQ","is_copied":false,"rewound_from":0}"#
    );
    assert!(InternalTopic::named("orders").is_none());
}

#[test]
fn every_group_record_type_is_decoded() {
    let mut known = 0;
    for record_type in 0..100_i16 {
        // Zeros are a valid key of any type, at the right length.
        let keys =
            (0..16).map(|length| [&record_type.to_be_bytes()[..], &vec![0; length]].concat());
        for key in keys {
            let Ok(record) = CoordinatorRecord::from_bytes(key.clone().into(), None) else {
                continue;
            };
            let json = ConsumerOffsets.decode(Part::Key, &key, &key).unwrap();
            let json: Value = serde_json::from_str(&json).unwrap();
            assert_eq!(json["type"].as_str(), format!("{record:?}").split('(').next());
            known += 1;
        }
    }
    assert!(known >= 22, "{known}");
}

#[test]
fn subscription_is_decoded_only_for_consumers() {
    let subscription =
        ConsumerProtocolSubscription { topics: vec!["orders".into()], ..Default::default() };
    let (subscription, assignment) = (subscription.to_bytes(0), Bytes::from_static(b"\xff"));
    let member = MemberMetadata { subscription, assignment, ..Default::default() };
    let member_of = |protocol_type: &str| {
        let (protocol_type, members) = (protocol_type.to_owned(), vec![member.clone()]);
        let value = GroupMetadataValue { protocol_type, members, ..Default::default() };
        let key = GroupMetadataKey::default().to_bytes(2);
        value_of(ConsumerOffsets, &key, &value.to_bytes(3))["members"][0].take()
    };
    assert_eq!(member_of("consumer")["subscription"]["topics"], json!(["orders"]));
    assert_eq!(member_of("consumer")["assignment"], "/w==");
    assert!(member_of("connect")["subscription"].is_string());
}

#[test]
fn states_have_names() {
    let key = TransactionLogKey { transactional_id: "t".into() }.to_bytes(0);
    for (transaction_status, shown) in [(4, json!("CompleteCommit")), (-1, json!(-1))] {
        let producer_id = ProducerId(7);
        let value = TransactionLogValue { producer_id, transaction_status, ..Default::default() };
        let json = value_of(TransactionState, &key, &value.to_bytes(1));
        assert_eq!((&json["producer_id"], &json["transaction_status"]), (&json!(7), &shown));
    }

    let batch = StateBatch { delivery_state: DELIVERY_STATE_ARCHIVED, ..Default::default() };
    let value = ShareSnapshotValue { state_batches: vec![batch], ..Default::default() }.to_bytes(0);
    let json = value_of(ShareGroupState, &ShareSnapshotKey::default().to_bytes(0), &value);
    assert_eq!(json["type"], "ShareSnapshot");
    assert_eq!(json["state_batches"][0]["delivery_state"], "Archived");

    let key = ConsumerGroupCurrentMemberAssignmentKey::default().to_bytes(8);
    let state = MEMBER_UNRELEASED_PARTITIONS;
    let value = ConsumerGroupCurrentMemberAssignmentValue { state, ..Default::default() };
    assert_eq!(
        value_of(ConsumerOffsets, &key, &value.to_bytes(0))["state"],
        "UnreleasedPartitions"
    );
}

#[test]
fn unknown_types_and_versions_are_named() {
    for (topic, key, error) in [
        (ConsumerOffsets, &b"\0\x63"[..], "the key has the unknown record type 99"),
        (ShareGroupState, b"\0\x01", "the key has the unknown record type 1"),
        (TransactionState, b"\0\0\0\0", "the value of record type 0 has the unknown version 9"),
        (TransactionState, b"\0\0\0\0x", "it is not a valid record of type 0: 1 trailing bytes"),
        (ConsumerOffsets, b"", "the key is too short to name a record type"),
    ] {
        assert_eq!(topic.decode(Part::Value, key, b"\0\x09").unwrap_err(), error);
    }
}

proptest! {
    #[test]
    fn arbitrary_value_is_refused_or_becomes_json(
        record_type in 0..24_u8,
        bytes in vec(prop_oneof![4 => 0..2_u8, 1 => any::<u8>()], 0..40),
    ) {
        let (key, value) = ([0, record_type, 0, 0, 0, 0], [&[0, 0], &bytes[..]].concat());
        for key in [&key[..4], &key] {
            for end in 0..value.len() {
                if let Ok(json) = ConsumerOffsets.decode(Part::Value, key, &value[..end]) {
                    prop_assert!(serde_json::from_str::<Value>(&json).is_ok(), "{json}");
                }
            }
        }
    }
}

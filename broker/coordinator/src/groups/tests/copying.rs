//! Tests of the offsets that a mirror copies into a group.

use std::time::Duration;

use protocol::{
    ErrorCode, GenerationId, GroupId, LeaderEpoch, Offset, PartitionIndex, ProducerId, Timestamp,
    TopicId, TopicPartition, Uuid,
    api::{
        list_groups::ListGroupsRequest,
        txn_offset_commit::{
            TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
        },
    },
    group_record::{
        CoordinatorRecord, OffsetCommitValue, ShareGroupMetadataKey, ShareGroupMetadataValue,
    },
};

use crate::{
    CopyConflict::{self, Ahead, InUse, OtherType},
    RequestId, Response, SourceOffset,
    scenario::{Client, Consumer, GROUP, Scenario},
};

const TOPIC_ID: TopicId = Uuid([7; 16]);

fn source(offset: i64, high_watermark: i64) -> SourceOffset {
    SourceOffset {
        partition: TopicPartition { topic: "orders".into(), partition: PartitionIndex(0) },
        topic_id: TOPIC_ID,
        offset: Offset(offset),
        metadata: "m".to_owned(),
        high_watermark: Offset(high_watermark),
    }
}

fn non_member() -> Client {
    Client { generation_id: GenerationId(-1), ..Client::new("stranger") }
}

impl Scenario {
    fn send_copy(&mut self, copy: SourceOffset, read_at: Timestamp) -> RequestId {
        let (id, group) = (self.next_request_id(), GroupId::from(GROUP));
        let read = (vec![copy], read_at);
        let effects = self.groups.copy_offsets(id, &group, read, &self.offsets, self.now);
        self.apply(effects);
        id
    }

    fn copy_result(
        &mut self,
        request_id: RequestId,
    ) -> Option<Result<Option<CopyConflict>, ErrorCode>> {
        match self.take_response(request_id)? {
            Response::OffsetCopy(result) => Some(result),
            other => panic!("expected the response to a copy, got {other:?}"),
        }
    }

    /// Returns the result, the number of new records, and the group's offset.
    fn copy(&mut self, copy: SourceOffset) -> (Option<CopyConflict>, usize, Option<i64>) {
        self.advance_time(Duration::from_millis(1));
        let before = self.log.len();
        let request_id = self.send_copy(copy, self.now.timestamp);
        let result = self.copy_result(request_id).unwrap().unwrap();
        (result, self.log.len() - before, self.committed("orders").map(|offset| offset.0))
    }
}

#[test]
fn copy_creates_a_group_with_a_marked_offset() {
    let mut group = Scenario::new();
    assert_eq!(group.copy(source(5, 9)), (None, 1, Some(5)));
    let (key, value) = group.log[0].to_bytes();
    let Ok(CoordinatorRecord::OffsetCommit(_, value)) = CoordinatorRecord::from_bytes(key, value)
    else {
        panic!("expected an offset record: {:?}", group.log)
    };
    let expected = OffsetCommitValue {
        offset: Offset(5),
        leader_epoch: LeaderEpoch(-1),
        metadata: "m".to_owned(),
        commit_timestamp: group.now.timestamp,
        expire_timestamp: Timestamp(-1),
        topic_id: TOPIC_ID,
        is_copied: true,
        rewound_from: Offset(0),
    };
    assert_eq!(value, Some(expected));
    assert_eq!(group.groups.list_groups(&ListGroupsRequest::default()).count(), 1);
}

#[test]
fn copied_offset_follows_the_source_and_costs_no_record_while_unchanged() {
    let mut group = Scenario::new();
    assert_eq!(group.copy(source(5, 9)), (None, 1, Some(5)));
    group.fail_over();
    assert_eq!(group.copy(source(5, 9)), (None, 0, Some(5)));
    assert_eq!(group.copy(source(2, 9)), (None, 1, Some(2)));
    let other_metadata = SourceOffset { metadata: "n".to_owned(), ..source(2, 9) };
    assert_eq!(group.copy(other_metadata), (None, 1, Some(2)));
}

#[test]
fn high_watermark_caps_a_copy_but_does_not_lower_it() {
    let mut group = Scenario::new();
    assert_eq!(group.copy(source(20, 9)), (None, 1, Some(9)));
    assert_eq!(group.copy(source(20, 4)), (None, 0, Some(9)));
    assert_eq!(group.copy(source(20, 12)), (None, 1, Some(12)));
}

#[test]
fn local_commit_is_only_raised() {
    let mut group = Scenario::new();
    assert_eq!(group.commit(&non_member(), "orders", 7), ErrorCode::None);
    assert_eq!(group.copy(source(5, 9)), (Some(Ahead), 0, Some(7)));
    assert_eq!(group.copy(source(20, 6)), (None, 0, Some(7)));
    assert_eq!(group.copy(source(8, 9)), (None, 1, Some(8)));
}

#[test]
fn delayed_copy_keeps_a_commit_that_followed_its_read() {
    let mut group = Scenario::new();
    let read_at = group.now.timestamp;
    group.advance_time(Duration::from_secs(1));
    assert_eq!(group.commit(&non_member(), "orders", 1), ErrorCode::None);
    group.advance_time(Duration::from_secs(1));
    let request_id = group.send_copy(source(5, 9), read_at);
    assert_eq!(group.copy_result(request_id), Some(Ok(Some(InUse))));
    assert_eq!(group.committed("orders"), Some(Offset(1)));
}

#[test]
fn group_with_members_is_left_alone_and_reported_while_behind() {
    let (mut group, mut a) = (Scenario::new(), Client::new("a"));
    group.form_group(&mut [&mut a]);
    assert_eq!(group.copy(source(5, 9)), (Some(InUse), 0, None));
    assert_eq!(group.commit(&a, "orders", 5), ErrorCode::None);
    assert_eq!(group.copy(source(5, 9)), (None, 0, Some(5)));
    assert_eq!(group.copy(source(6, 9)), (Some(InUse), 0, Some(5)));
    group.leave(&a);
    assert_eq!(group.copy(source(6, 9)), (None, 1, Some(6)));
}

#[test]
fn consumer_group_takes_over_the_copied_offsets() {
    let (mut group, mut a) = (Scenario::with_topics(&[("orders", 1)]), Consumer::new("a"));
    group.copy(source(5, 9));
    group.reconcile(&mut [&mut a]);
    assert_eq!(group.copy(source(2, 9)), (Some(InUse), 0, Some(5)));
    assert_eq!(group.leave_with_epoch(&a, -1), ErrorCode::None);
    assert_eq!(group.copy(source(2, 9)), (None, 1, Some(2)));
}

#[test]
fn share_group_gets_no_offsets() {
    let mut group = Scenario::new();
    let key = ShareGroupMetadataKey { group_id: GROUP.into() };
    let value = Some(ShareGroupMetadataValue::default());
    group.groups.replay(&CoordinatorRecord::ShareGroupMetadata(key, value));
    let request_id = group.send_copy(source(5, 9), group.now.timestamp);
    assert_eq!(group.copy_result(request_id), Some(Ok(Some(OtherType))));
    assert_eq!(group.committed("orders"), None);
}

#[test]
fn copy_does_not_override_an_open_local_transaction() {
    let (mut group, producer_id) = (Scenario::new(), ProducerId(1));
    let partition =
        TxnOffsetCommitRequestPartition { committed_offset: Offset(8), ..Default::default() };
    let partitions = vec![partition];
    let topic =
        TxnOffsetCommitRequestTopic { name: "orders".into(), partitions, topic_id: TOPIC_ID };
    let request = TxnOffsetCommitRequest {
        group_id: GROUP.into(),
        producer_id,
        topics: vec![topic],
        ..Default::default()
    };
    group.send_txn_commit(3, request);
    assert_eq!(group.copy(source(5, 9)), (Some(InUse), 0, None));
    group.end_transaction(producer_id, true);
    assert_eq!(group.copy(source(5, 9)), (Some(Ahead), 0, Some(8)));
}

#[test]
fn offset_of_a_deleted_topic_is_replaced() {
    let mut group = Scenario::new();
    group.copy(source(8, 9));
    let recreated = SourceOffset { topic_id: Uuid([8; 16]), ..source(8, 3) };
    assert_eq!(group.copy(recreated), (None, 1, Some(3)));
}

#[test]
fn unchanged_copy_is_refreshed_long_before_it_expires() {
    let mut group = Scenario::new();
    let retention = group.config.offsets_retention;
    group.copy(source(5, 9));
    group.advance_time(retention / 5);
    assert_eq!(group.copy(source(5, 9)), (None, 1, Some(5)));
    group.advance_time(retention * 9 / 10);
    assert_eq!(group.committed("orders"), Some(Offset(5)));
}

#[test]
fn unchanged_copy_waits_for_the_commit_of_the_earlier_one() {
    let mut group = Scenario::new();
    group.is_lagging = true;
    let first = group.send_copy(source(5, 9), group.now.timestamp);
    let second = group.send_copy(source(5, 9), group.now.timestamp);
    assert_eq!((group.log.len(), group.copy_result(second)), (1, None));
    group.fail_over_with_loss();
    for request_id in [first, second] {
        assert_eq!(group.copy_result(request_id), Some(Err(ErrorCode::NotCoordinator)));
    }
}

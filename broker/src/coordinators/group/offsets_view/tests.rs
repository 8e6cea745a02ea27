//! Tests of reading offsets and groups from the offsets view.
use coordinator::Groups;
use protocol::{
    Offset, PartitionIndex, TopicName,
    api::list_groups::ListGroupsRequest,
    group_record::{GroupMetadataValue, OffsetCommitValue},
};

use super::*;

fn view() -> OffsetsView {
    OffsetsView(Arc::new(View::in_memory()))
}

fn topic_partition(topic: &str, partition: i32) -> TopicPartition {
    TopicPartition { topic: TopicName::from(topic), partition: PartitionIndex(partition) }
}

fn commit(group: &str, partition: &TopicPartition, offset: Option<i64>) -> CoordinatorRecord {
    let TopicPartition { topic, partition } = partition.clone();
    let key = OffsetCommitKey { group: GroupId::from(group), topic, partition };
    let value = |offset| OffsetCommitValue {
        offset: Offset(offset),
        expire_timestamp: protocol::Timestamp(-1),
        ..Default::default()
    };
    CoordinatorRecord::OffsetCommit(key, offset.map(value))
}

fn apply(view: &OffsetsView, end: i64, records: &[CoordinatorRecord]) {
    view.0.commit(end, records.iter().map(CoordinatorRecord::to_bytes).collect());
}

fn offsets(view: &OffsetsView, group: &str) -> Vec<(TopicPartition, i64)> {
    let group = GroupId::from(group);
    let offsets = view.offsets(&group);
    offsets.map(|found| found.map(|(at, value)| (at, value.offset.0)).unwrap()).collect()
}

fn names(groups: &Groups) -> Vec<String> {
    let everything = ListGroupsRequest::default();
    let all = groups.list_groups(&everything);
    all.map(|group| group.group_id.as_str().to_owned()).collect()
}

#[test]
fn latest_commit_of_each_partition_wins() {
    let view = view();
    apply(
        &view,
        3,
        &[
            commit("a", &topic_partition("t", 0), Some(1)),
            commit("a", &topic_partition("t", 1), Some(5)),
        ],
    );
    apply(
        &view,
        5,
        &[
            commit("a", &topic_partition("t", 0), Some(2)),
            commit("a", &topic_partition("t", 1), None),
        ],
    );
    assert_eq!(offsets(&view, "a"), [(topic_partition("t", 0), 2)]);
    let found =
        |partition| view.offset(&GroupId::from("a"), &topic_partition("t", partition)).unwrap();
    assert_eq!(found(0).map(|value| value.offset), Some(Offset(2)));
    assert_eq!(found(1), None);
}

#[test]
fn group_ids_with_a_common_prefix_stay_separate() {
    let view = view();
    let records = ["a", "ab", "a\u{0}", "", "\u{ff}"]
        .map(|group| commit(group, &topic_partition("t", 0), Some(7)));
    apply(&view, 5, &records);
    for group in ["a", "ab", "a\u{0}", "", "\u{ff}"] {
        assert_eq!(offsets(&view, group), [(topic_partition("t", 0), 7)], "{group:?}");
    }
    assert!(offsets(&view, "b").is_empty());
}

#[test]
fn group_loads_from_its_metadata_or_any_offset() {
    let view = view();
    let many = (0..i32::try_from(2 * SCAN_MAX.get()).unwrap() + 1)
        .map(|i| commit("a", &topic_partition("t", i), Some(1)));
    let metadata = CoordinatorRecord::GroupMetadata(
        GroupMetadataKey { group: GroupId::from("c") },
        Some(GroupMetadataValue { protocol_type: "consumer".to_owned(), ..Default::default() }),
    );
    let records: Vec<_> =
        many.chain([commit("b", &topic_partition("t", 0), Some(1)), metadata]).collect();
    apply(&view, 5, &records);
    assert_eq!(offsets(&view, "a").len(), 2 * SCAN_MAX.get() + 1);
    assert_eq!(names(&view.groups(GroupConfig::default()).unwrap()), ["a", "b", "c"]);
}

#[test]
fn all_offsets_are_listed_group_by_group() {
    let (view, first, second) = (view(), topic_partition("t", 0), topic_partition("t", 1));
    let rows = [("b", &first, 1), ("a", &second, 2), ("c", &first, 3), ("a", &first, 4)];
    apply(&view, 4, &rows.map(|(group, at, offset)| commit(group, at, Some(offset))));
    apply(&view, 5, &[commit("c", &first, None)]);
    let row = |(key, value): (OffsetCommitKey, OffsetCommitValue)| {
        format!("{} {} {}", key.group, key.partition, value.offset)
    };
    let all: Vec<_> = view.all_offsets().map(|found| row(found.unwrap())).collect();
    assert_eq!(all, ["a 0 4", "a 1 2", "b 0 1"]);
}

#[test]
fn parked_offsets_are_loaded_but_not_listed() {
    let (view, group) = (view(), GroupId::from("a"));
    let parked = |partition| {
        let topic_id = protocol::Uuid([7; 16]);
        let key = ParkedOffsetKey { group: group.clone(), topic_id, partition };
        CoordinatorRecord::ParkedOffset(key, Some(Default::default()))
    };
    let records = [0, 1].map(PartitionIndex).map(parked);
    apply(&view, 2, &records);

    let name = OffsetRecord::of(&records[0]).unwrap().partition.topic;
    assert_eq!(view.topic_offsets(&group, &name).count(), 2);
    assert_eq!(offsets(&view, "a"), []);
    assert_eq!(view.all_offsets().count(), 0);

    let groups = view.groups(GroupConfig::default()).unwrap();
    assert!(groups.has_parked_offsets(&group));
    assert!(names(&groups).is_empty());
}

//! Tests of the plan. The manifests are those of `test_data`, whose segments have ten records each.

use super::*;
use crate::{
    CommittedOffset, ConfigEntry, Entry, EpochStart, log_prefix,
    test_data::{id, manifest, paged},
};

fn prefix(topic: u8) -> String {
    log_prefix("old", Uuid([topic; 16]), 0)
}

/// A partition of `orders`, which has three, under the topic id `topic`.
fn orders(topic: u8, partition: i32, segments: u8, written_at: i64) -> Manifest {
    Manifest {
        prefix: prefix(topic),
        partition: PartitionIndex(partition),
        written_at: Timestamp(written_at),
        topic: TopicDescription {
            id: Uuid([topic; 16]),
            name: "orders".into(),
            partition_count: 3,
            replication_factor: 2,
            configs: Vec::new(),
        },
        ..manifest(segments)
    }
}

fn inventory(manifests: &[Manifest]) -> Inventory {
    let mut inventory = Inventory::default();
    manifests.iter().for_each(|manifest| inventory.add_manifest(manifest));
    inventory
}

fn only_topic(inventory: &Inventory, owns_objects: bool) -> TopicPlan {
    let mut plan = inventory.plan(owns_objects, |_| true);
    assert_eq!((plan.topics.len(), plan.damaged.len()), (1, 0), "{plan:?}");
    plan.topics.remove(0)
}

/// An upload with a group, topic, partition, offset and leader epoch in each row.
fn upload(uploaded_at: i64, rows: &[(&str, u8, i32, i64, i32)]) -> OffsetsUpload {
    let mut upload =
        OffsetsUpload { uploaded_at: Timestamp(uploaded_at), ..OffsetsUpload::default() };
    for &(group, topic, partition, offset, epoch) in rows {
        let offset = CommittedOffset {
            topic_id: Uuid([topic; 16]),
            partition: PartitionIndex(partition),
            offset: Offset(offset),
            leader_epoch: LeaderEpoch(epoch),
            metadata: "note".to_owned(),
            is_lost: false,
        };
        upload.push(group.into(), offset);
    }
    upload
}

/// The group, partition, offset and leader epoch of each planned offset.
fn offsets(plan: &Plan) -> Vec<(&str, i32, i64, i32)> {
    let mut rows = Vec::new();
    for (group, offsets) in &plan.groups {
        for (at, it) in offsets {
            assert_eq!((at.topic.as_str(), it.metadata.as_str()), ("orders", "note"));
            rows.push((group.as_str(), at.partition.0, it.offset.0, it.leader_epoch.0));
        }
    }
    rows
}

#[test]
fn partitions_return_with_their_tiered_range_or_empty() {
    let (paged, _) = paged(9, 4);
    let mut first = Manifest { pages: paged.pages, segments: paged.segments, ..orders(1, 0, 9, 5) };
    first.advance_start(Offset(42), None);
    let topic = only_topic(&inventory(&[first, orders(1, 2, 0, 5)]), false);
    let expected = PartitionPlan {
        start_offset: Offset(42),
        end_offset: Offset(90),
        last_epoch: LeaderEpoch(16),
        last_timestamp: Some(Timestamp(9000)),
        bytes: 500,
    };
    assert_eq!(topic.partitions, [Some(expected), None, Some(PartitionPlan::default())]);
    assert_eq!((topic.source, topic.replication_factor), (prefix(1), 2));
}

#[test]
fn epochs_and_producer_ids_start_above_the_old_ones() {
    let epoch = |manifests: &[Manifest]| only_topic(&inventory(manifests), false).leader_epoch.0;
    assert_eq!(epoch(&[Manifest { id: id(7, 0), ..orders(1, 0, 1, 5) }, orders(1, 1, 1, 5)]), 8);
    assert_eq!(epoch(&[orders(1, 0, 9, 5)]), 17, "a record's epoch is the highest");
    let mut other = Manifest { producer_id_max: ProducerId(77), ..orders(2, 0, 1, 5) };
    other.topic.name = "other".into();
    let plan =
        inventory(&[other, orders(1, 0, 1, 5)]).plan(false, |name| name.as_str() == "orders");
    let floors: Vec<_> = plan.topics.iter().map(|topic| topic.next_producer_id.0).collect();
    assert_eq!(floors, [77 + PRODUCER_ID_MARGIN], "the ids of all topics count");
}

#[test]
fn latest_description_gives_the_configs_without_the_throttles() {
    let described = |partition, written_at, count, retention: &str| {
        let mut manifest = orders(1, partition, 1, written_at);
        let entry =
            |name: &str, value: &str| ConfigEntry { name: name.into(), value: value.into() };
        manifest.topic.partition_count = count;
        manifest.topic.configs =
            vec![entry(DROPPED_CONFIGS[0], "0:1"), entry("retention.ms", retention)];
        manifest
    };
    // The last one is from a broker whose clock is ahead.
    let manifests = [described(0, 5, 4, "1"), described(1, 6, 4, "2"), described(2, 99, 3, "3")];
    let topic = only_topic(&inventory(&manifests), false);
    let configs: Vec<_> =
        topic.configs.iter().map(|(key, value)| format!("{key}={value}")).collect();
    assert_eq!(
        configs,
        [
            "cleanup.policy=delete",
            "remote.storage.enable=true",
            "retention.bytes=-1",
            "retention.ms=2"
        ]
    );
    assert_eq!(topic.partitions.len(), 4);
}

#[test]
fn most_recently_written_log_of_a_name_wins() {
    let manifests =
        [orders(1, 0, 1, 5), orders(2, 0, 1, 1), orders(2, 1, 1, 9), orders(3, 0, 1, 7)];
    let topic = only_topic(&inventory(&manifests), true);
    assert_eq!((topic.source, topic.owned), (prefix(2), vec![prefix(2)]));
    assert_eq!(topic.superseded, [prefix(1), prefix(3)]);
}

#[test]
fn chosen_log_is_restored_in_place_of_a_later_one() {
    let older = orders(1, 0, 4, 5);
    let mut inventory = inventory(&[older.clone(), orders(2, 0, 1, 9)]);
    inventory.add_deletion(&prefix(1), Some(&deletion_after(&older)));
    inventory.choose(&prefix(1));
    inventory.choose(&prefix(7));

    let plan = inventory.plan(false, |_| false);
    let [topic] = &plan.topics[..] else { panic!("{plan:?}") };
    assert_eq!(topic.source, prefix(1));
    assert_eq!(topic.superseded, [prefix(2)]);
}

#[test]
fn origins_are_owned_only_if_the_source_owned_them() {
    let owned = ["old/t".to_owned()];
    let Manifest { origins, .. } = manifest(1).inherited_by("b/t", &[]).inherited_by("c/t", &owned);
    let inventory = inventory(&[Manifest { origins, ..orders(1, 0, 1, 5) }]);
    assert_eq!(only_topic(&inventory, true).owned, ["old/t".to_owned(), prefix(1)]);
    assert!(only_topic(&inventory, false).owned.is_empty());
}

#[test]
fn damaged_manifest_fails_its_topic_and_no_older_log_stands_in() {
    let mut intact = orders(4, 0, 1, 5);
    intact.topic.name = "intact".into();
    let beyond_count = orders(5, 3, 1, 5);
    let mut inventory = inventory(&[orders(1, 0, 1, 1), orders(2, 0, 1, 9), intact, beyond_count]);
    inventory.add_damaged(&prefix(2), "bad CRC".to_owned());
    inventory.add_damaged(&prefix(3), "bad CRC".to_owned());
    inventory.add_offsets(upload(1, &[("billing", 2, 0, 5, 0)]));
    let plan = inventory.plan(false, |_| true);
    assert_eq!(plan.topics.iter().map(|it| it.name.as_str()).collect::<Vec<_>>(), ["intact"]);
    let damaged: Vec<_> = plan.damaged.into_iter().map(|it| (it.name, it.source)).collect();
    assert_eq!(damaged, [(None, prefix(3)), (None, prefix(5)), (Some("orders".into()), prefix(2))]);
    assert!(plan.groups.is_empty());
}

#[test]
fn offsets_are_matched_by_topic_id_and_lowered_to_the_end() {
    // Partition 0 ends at 30, with epoch 4.
    let mut inventory = inventory(&[orders(1, 0, 1, 1), orders(2, 0, 3, 9)]);
    inventory.add_offsets(upload(
        20,
        &[
            ("ahead", 2, 0, 31, 4),
            ("ahead", 2, 1, 8, 0),
            ("ahead", 2, 3, 8, 0),
            ("at-end", 2, 0, 30, 4),
            ("later-epoch", 2, 0, 30, 5),
            ("of-deleted-topic", 1, 0, 5, 0),
        ],
    ));
    inventory.add_offsets(upload(10, &[("at-end", 2, 0, 1, 0)]));
    let expected = [
        ("ahead", 0, 30, -1),
        ("ahead", 1, 0, -1),
        ("at-end", 0, 30, 4),
        ("later-epoch", 0, 30, -1),
    ];
    assert_eq!(offsets(&inventory.plan(false, |_| true)), expected);
}

#[test]
fn restored_topic_is_recognised_after_it_has_deleted_the_sources_manifests() {
    let mut own = orders(2, 0, 3, 9).inherited_by("new/t", &[prefix(2)]);
    (own.id, own.topic.id) = (id(6, 1), Uuid([9; 16]));
    let segment = Entry { start_offset: Offset(30), end_offset: Offset(40), ..own.segments[0] };
    own.append(
        segment,
        Offset(40),
        &[EpochStart { epoch: LeaderEpoch(6), start_offset: Offset(30) }],
    );
    let mut inventory = inventory(&[orders(1, 0, 1, 99)]);
    inventory.add_offsets(upload(1, &[("billing", 2, 0, 35, 4)]));
    inventory.add_existing(&own, "another");
    assert!(!only_topic(&inventory, true).is_restored);
    inventory.add_existing(&own, "old");
    let topic = only_topic(&inventory, true);
    assert_eq!((topic.is_restored, topic.source), (true, prefix(2)));
    assert_eq!(topic.partitions[0].map(|it| (it.end_offset.0, it.bytes)), Some((30, 300)));
    assert_eq!(offsets(&inventory.plan(true, |_| true)), [("billing", 0, 30, -1)]);
}

#[test]
fn missing_objects_and_manifests_are_named_and_the_rest_returns() {
    let mut inventory = Inventory::default();
    inventory.add_audited(orders(1, 0, 9, 5), &[Offset(0)..Offset(20), Offset(40)..Offset(50)]);
    for prefix in &[prefix(1), prefix(2)] {
        inventory.add_without_manifest(Directory { prefix, partition: PartitionIndex(1) });
    }
    let topic = only_topic(&inventory, true);
    let only = SourcePartition {
        source_index: PartitionIndex(0),
        start_offset: Offset(20),
        end_offset: Offset(90),
    };
    let RestoreSource { owned, source_partitions, .. } = topic.restore_source();
    assert_eq!((owned.len(), source_partitions, topic.losses.len()), (0, Some(vec![only]), 3));
    assert_eq!(inventory.plan(true, |_| true).without_manifests, [prefix(2)]);
    assert_eq!(
        [604_809_000, 604_809_001].map(|now| topic.is_expired(Timestamp(now))),
        [false, true]
    );
}

#[test]
fn second_run_compares_the_restored_records_with_the_source() {
    let second_run = |restored: Range<i64>, start| {
        let (mut inventory, mut own) =
            (inventory(&[orders(1, 0, 3, 5)]), orders(1, 0, 3, 9).inherited_by("new/t", &[]));
        let (start_offset, end_offset) = (Offset(restored.start), Offset(restored.end));
        inventory.set_restored(
            &prefix(1),
            Some(&[SourcePartition { source_index: PartitionIndex(0), start_offset, end_offset }]),
        );
        own.advance_start(Offset(start), None);
        inventory.add_existing(&own, "old");
        let topic = only_topic(&inventory, true);
        (topic.losses.len(), topic.is_expired(Timestamp(0)))
    };
    assert_eq!(second_run(0..30, 10), (0, false), "ordinary retention");
    assert_eq!(
        [second_run(10..30, 10), second_run(0..20, 0), second_run(0..30, 30)],
        [(1, false), (1, false), (0, true)]
    );
}

/// The marker of a deletion that came after `manifest`, the highest of partition 0.
fn deletion_after(manifest: &Manifest) -> DeletionMarker {
    DeletionMarker { deleted_at: Timestamp(9), leader_epochs: vec![manifest.id.leader_epoch; 3] }
}

#[test]
fn topic_in_the_trash_is_restored_only_on_request() {
    let manifest = orders(1, 0, 2, 5);
    let mut inventory = inventory(std::slice::from_ref(&manifest));
    inventory.add_deletion(&prefix(1), Some(&deletion_after(&manifest)));
    let plan = inventory.plan(false, |_| true);
    assert_eq!((plan.topics, plan.deleted), (vec![], vec!["orders".into()]));

    inventory.revive("orders".into());
    assert_eq!(only_topic(&inventory, false).source, prefix(1));
}

#[test]
fn replaced_topic_yields_to_the_older_one_that_was_undeleted() {
    let replaced = orders(2, 0, 2, 7);
    let mut inventory = inventory(&[orders(1, 0, 2, 5), replaced.clone()]);
    inventory.add_deletion(&prefix(2), Some(&deletion_after(&replaced)));
    assert_eq!(only_topic(&inventory, false).source, prefix(1));

    inventory.revive("orders".into());
    assert_eq!(only_topic(&inventory, false).source, prefix(2));
}

#[test]
fn manifest_of_a_later_leader_voids_a_deletion_marker() {
    let before = orders(1, 0, 2, 5);
    let mut after = orders(1, 1, 2, 7);
    after.id.leader_epoch.0 += 1;
    after.topic.name = "rescued".into();

    let mut inventory = inventory(&[before.clone(), after]);
    inventory.add_deletion(&prefix(1), Some(&deletion_after(&before)));
    assert_eq!(only_topic(&inventory, false).name.as_str(), "rescued");
}

#[test]
fn partition_ends_with_its_last_complete_segment() {
    let mut inventory = Inventory::default();
    inventory.add_audited(orders(1, 0, 9, 5), &[Offset(20)..Offset(30), Offset(70)..Offset(90)]);
    inventory.add_offsets(upload(1, &[("billing", 1, 0, 85, 16)]));

    let topic = only_topic(&inventory, false);
    let expected = PartitionPlan {
        start_offset: Offset(0),
        end_offset: Offset(70),
        last_epoch: LeaderEpoch(12),
        last_timestamp: Some(Timestamp(7000)),
        bytes: 700,
    };
    assert_eq!((topic.partitions[0], topic.is_truncated), (Some(expected), true));
    assert!(topic.losses[1].ends_with("70 to 90, and ends before them"), "{:?}", topic.losses);
    assert_eq!(offsets(&inventory.plan(false, |_| true)), [("billing", 0, 70, -1)]);
}

/// A list of topics, whose ids count from 1.
fn topic_list(uploaded_at: i64, names: &[&str]) -> TopicsUpload {
    let listed = |(id, name): (u8, &&str)| ListedTopic {
        description: TopicDescription {
            id: Uuid([id; 16]),
            name: (*name).into(),
            ..TopicDescription::default()
        },
        ..ListedTopic::default()
    };
    let topics = (1..).zip(names).map(listed).collect();
    TopicsUpload { uploaded_at: Timestamp(uploaded_at), topics, ..TopicsUpload::default() }
}

fn absent(plan: &Plan) -> Vec<&str> {
    plan.absent.iter().map(|listed| listed.description.name.as_str()).collect()
}

/// Each group that lacks state, with one of the topics in each row.
fn lacking_state(plan: &Plan) -> Vec<(&str, &str)> {
    let mut rows = Vec::new();
    for (group, topics) in &plan.lacking_state {
        rows.extend(topics.iter().map(|topic| (group.as_str(), topic.as_str())));
    }
    rows
}

#[test]
fn latest_list_names_the_topics_without_a_log() {
    let mut inventory = inventory(&[orders(1, 0, 1, 5)]);
    assert_eq!(inventory.plan(false, |_| true).topics_listed_at, None);

    inventory.add_topics(id(0, 1), topic_list(9, &["orders", "prices", "users"]));
    inventory.add_topics(id(0, 2), topic_list(8, &["orders", "deleted"]));
    let plan = inventory.plan(false, |_| true);
    assert_eq!(plan.topics_listed_at, Some(Timestamp(9)));
    assert_eq!(absent(&plan), ["prices", "users"]);
    assert_eq!(absent(&inventory.plan(false, |name| name.as_str() == "users")), ["users"]);
}

#[test]
fn list_from_before_a_rollback_adds_the_lost_topics() {
    let mut latest = topic_list(9, &["orders", "prices"]);
    latest.descent.kept = vec![id(0, 7)];

    let mut inventory = inventory(&[orders(1, 0, 1, 5)]);
    inventory.add_topics(id(0, 1), latest);
    inventory.add_topics(id(0, 7), topic_list(8, &["orders", "prices", "lost"]));
    assert_eq!(absent(&inventory.plan(false, |_| true)), ["lost", "prices"]);
}

#[test]
fn list_of_another_life_is_ignored_unless_it_shares_a_topic() {
    let listed_at = |topic| {
        let mut list = topic_list(9, &["orders"]);
        list.descent.life = Uuid([5; 16]);
        let mut inventory = inventory(&[orders(topic, 0, 1, 5)]);
        inventory.add_topics(id(0, 1), list);
        inventory.plan(false, |_| true).topics_listed_at
    };
    assert_eq!([1, 2].map(listed_at), [Some(Timestamp(9)), None]);
}

#[test]
fn older_log_of_its_name_does_not_hide_an_absent_topic() {
    let mut inventory = inventory(&[orders(7, 0, 1, 5)]);
    inventory.add_topics(id(0, 1), topic_list(9, &["orders"]));
    assert_eq!(absent(&inventory.plan(false, |_| true)), ["orders"]);
}

#[test]
fn group_lacks_the_streams_topics_of_its_id_that_do_not_return() {
    let mut tiered = orders(2, 0, 1, 5);
    tiered.topic.name = "join-left-repartition".into();
    let mut inventory = inventory(&[orders(1, 0, 1, 5), tiered]);
    let groups = ["join", "total", "totals", "totals-v2"].map(|group| (group, 1, 0, 5, 0));
    inventory.add_offsets(upload(1, &groups));
    inventory.add_topics(
        id(0, 1),
        topic_list(
            9,
            &[
                "orders",
                "join-left-repartition",
                "total-changelog",
                "total-per-day",
                "totals-v2-counts-changelog",
                "unknown-counts-changelog",
            ],
        ),
    );

    let counts = ("totals-v2", "totals-v2-counts-changelog");
    assert_eq!(lacking_state(&inventory.plan(false, |_| true)), [counts]);
    let only_orders = inventory.plan(false, |name| name.as_str() == "orders");
    assert_eq!(lacking_state(&only_orders), [("join", "join-left-repartition"), counts]);
}

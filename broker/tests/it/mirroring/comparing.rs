//! The comparison with the source, the acceptance of its differences, and an operator's changes to the copy.

use std::collections::BTreeMap;

use ::client::{ConfigResource, admin::ConfigChange};
use protocol::{
    ErrorCode, Offset,
    api::{
        describe_mirrors::{ACCEPTED, BLOCKING, MirrorComparison, WARNING},
        manage_mirror::{ALTER, ManageMirrorRequest, PAUSE, PROMOTE, RESUME},
        metadata::{MetadataRequest, MetadataRequestTopic},
    },
};

use super::{
    Mirror, NAME, admin, append, assert_copied, batch, commit, committed, create_topic,
    delete_records, delete_topic, entry, find_topic, first_partition, request, start, start_with,
    wait_for,
};

fn differences(comparison: &MirrorComparison) -> Vec<(&str, i8)> {
    comparison.differences.iter().map(|it| (it.name.as_str(), it.severity)).collect()
}

impl Mirror {
    async fn wait_for_difference(&self, name: &str, severity: i8) {
        self.wait_until(name, |it| differences(&it.comparison).contains(&(name, severity))).await;
    }

    async fn accept(&self, action: i8, name: &str) {
        self.send(ManageMirrorRequest { accepted: vec![name.to_owned()], ..request(action) }).await;
    }
}

#[tokio::test]
async fn promotion_needs_each_blocking_difference_by_name_and_keeps_its_counts() {
    let (source, destination) = start().await;
    commit(&source, "billing-eu", "orders", 1).await;
    create_topic(&source, "taken", &["theirs"]).await;
    create_topic(&destination, "taken", &["ours"]).await;
    let mirror =
        Mirror::create(&source, &destination, &[("mirror.groups.include", "billing-*")]).await;
    mirror.wait_for_difference("no-groups", BLOCKING).await;
    let dry_run =
        mirror.0.check_mirror_promotion(NAME, ".*", &["no-groups".to_owned()]).await.unwrap();
    assert_eq!(
        differences(&dry_run.comparison),
        [("topic:taken", BLOCKING), ("excluded-groups", ACCEPTED), ("no-groups", ACCEPTED)]
    );

    mirror.accept(PROMOTE, "topic:taken").await;
    mirror.wait_until_promotion_waits_for("no-groups").await;
    mirror.accept(PROMOTE, "no-groups").await;
    mirror.wait_until_stopped().await;
    let counts = mirror.describe().await.promoted.counts;
    let counts = Vec::from_iter(counts.iter().map(|it| (it.kind.as_str(), it.copied, it.left_out)));
    assert_eq!(
        counts,
        [("topics", 1, 1), ("records", 2, 0), ("groups", 0, 1), ("configs", 0, 0), ("acls", 0, 0)]
    );
}

#[tokio::test]
async fn finding_outlasts_a_crash_until_it_is_accepted() {
    let (source, destination) = start().await;
    let mirror = Mirror::create(&source, &destination, &[]).await;
    assert_copied(&source, &destination, "orders", (0, 2)).await;
    mirror.act(PAUSE).await;
    let destination = destination.restart().await;
    append(&source, "orders", batch(&["expired"])).await;
    append(&source, "orders", batch(&["kept"])).await;
    delete_records(&source, "orders", 3).await.unwrap();
    mirror.act(RESUME).await;
    assert_copied(&source, &destination, "orders", (3, 4)).await;
    let _destination = destination.kill().await.start().await;
    mirror.wait_for_difference("skipped:orders", WARNING).await;
    mirror.accept(ALTER, "skipped:orders").await;
    mirror.wait_for_partition("orders", |it| it.lag_records == 0 && it.skipped_offsets == 0).await;
}

#[tokio::test]
async fn blocking_differences_outlast_the_source_and_a_crash() {
    let (source, destination) = start().await;
    create_topic(&source, "taken", &["theirs"]).await;
    create_topic(&destination, "taken", &["ours"]).await;
    let mirror = Mirror::create(&source, &destination, &[]).await;
    assert_copied(&source, &destination, "orders", (0, 2)).await;
    delete_topic(&source, "orders").await;
    create_topic(&source, "orders", &["new"]).await;
    let expected = ["failed-copy:orders", "topic:taken"];
    mirror
        .wait_until("both differences are stored", |described| {
            let stored = described.stored_differences.iter().flatten();
            stored.map(|difference| difference.name.as_str()).eq(expected)
        })
        .await;

    let _source = source.kill().await;
    let _destination = destination.kill().await.start().await;
    for name in expected {
        mirror.wait_for_difference(name, BLOCKING).await;
    }
}

#[tokio::test]
async fn reset_holds_through_the_replay_and_conflicts_once_the_source_goes_on() {
    let (source, destination) = start().await;
    append(&source, "orders", batch(&["c"])).await;
    commit(&source, "billing", "orders", 2).await;
    let mirror = Mirror::create(&source, &destination, &[]).await;
    let reaches = async |offset| {
        wait_for("the offset is copied", async || {
            committed(&destination, "billing", "orders").await.filter(|it| *it == offset)
        })
        .await
    };
    let delete =
        async || mirror.0.delete_consumer_groups(&["billing".into()]).await.pop_first().unwrap().1;
    reaches(2).await;
    assert_eq!(delete().await.unwrap_err().code(), Some(ErrorCode::PolicyViolation));
    commit(&destination, "billing", "orders", 0).await;
    commit(&destination, "billing", "orders", 1).await;
    mirror.wait_for_difference("group:billing", WARNING).await;
    commit(&source, "billing", "orders", 3).await;
    mirror.wait_for_difference("group:billing", BLOCKING).await;
    assert_eq!(committed(&destination, "billing", "orders").await, Some(1));
    delete().await.unwrap();
    reaches(3).await;
}

#[tokio::test]
async fn share_group_follows_until_its_start_is_set_here() {
    let small = ["share.coordinator.state.topic.num.partitions=1"];
    let (source, destination) = start_with(&small, &small).await;
    create_topic(&source, "orders", &["a", "b"]).await;
    let (at, group) = (first_partition("orders"), "workers".into());
    let set = async |node, offset| {
        admin(node)
            .await
            .alter_share_group_offsets(&group, &[(at.clone(), Offset(offset))].into())
            .await
            .unwrap()
    };
    let mirror = Mirror::create(&source, &destination, &[]).await;
    let copied =
        async || mirror.0.list_share_group_offsets(&group).await.ok()?.get(&at)?.start_offset;
    for offset in [2, 1] {
        set(&source, offset).await;
        wait_for("the start is copied", async || copied().await.filter(|it| it.0 == offset)).await;
    }
    set(&destination, 0).await;
    mirror.act(PROMOTE).await;
    mirror.wait_until_stopped().await;
    assert_eq!(copied().await, Some(Offset(0)));
    assert_eq!(differences(&mirror.describe().await.promoted), [("group:workers", WARNING)]);
}

#[tokio::test]
async fn changes_that_the_mirror_would_undo_or_ignore_are_refused() {
    let (source, destination) = start().await;
    let mirror = Mirror::create(
        &source,
        &destination,
        &[("mirror.metadata.refresh.interval.ms", "3600000")],
    )
    .await;
    assert_copied(&source, &destination, "orders", (0, 2)).await;
    let changes = BTreeMap::from([(
        ConfigResource::Topic("orders".into()),
        vec![ConfigChange::set("retention.ms", "5")],
    )]);
    let refusal = mirror
        .0
        .incremental_alter_configs(&changes, false)
        .await
        .unwrap()
        .pop_first()
        .unwrap()
        .1
        .unwrap_err();
    assert!(refusal.to_string().contains("sets retention.ms"), "{refusal}");

    create_topic(&source, "theirs", &["a"]).await;
    let topics = ["theirs", "ours"]
        .map(|it| MetadataRequestTopic { name: Some(it.into()), ..Default::default() });
    let lookup = MetadataRequest {
        topics: Some(topics.into()),
        allow_auto_topic_creation: true,
        ..Default::default()
    };
    wait_for("the free name is created", async || {
        destination.connect().await.call(12, &lookup).await;
        find_topic(&destination, "ours").await
    })
    .await;
    assert!(find_topic(&destination, "theirs").await.is_none());

    let exclusion = ManageMirrorRequest {
        configs: vec![entry("mirror.topics.exclude", Some("ord.*"))],
        ..request(ALTER)
    };
    assert!(mirror.0.manage_mirror(&exclusion).await.unwrap_err().to_string().contains("orders"));
    mirror.send(ManageMirrorRequest { deletes_topics: true, ..exclusion }).await;
    assert_copied(&source, &destination, "theirs", (0, 1)).await;
    assert!(find_topic(&destination, "orders").await.is_none());
}

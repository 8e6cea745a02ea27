//! Conditions that stop a copy. Each is refused or reported, and the copy stays readable.

use std::sync::Arc;

use protocol::api::manage_mirror::{PAUSE, PROMOTE, RESUME};
use simdisk::SimDisk;

use super::{
    Log, Mirror, SETTINGS, admin, append, assert_copied, begin, consume, create_topic, creation,
    delete_records, delete_topic, let_mirror_run, problems, start, start_with, topic,
};
use crate::{
    cluster::wait_for,
    node::{Host, TestNode, files, free_port},
    records::batch,
};

#[tokio::test]
async fn loops_and_topics_of_the_same_name_are_left_alone() {
    let (source, destination) = start().await;
    let itself = admin(&source).await.manage_mirror(&creation(&source, &[])).await.unwrap_err();
    assert!(itself.to_string().contains("loop"), "{itself}");
    let mut unreachable = creation(&source, &[]);
    let address = format!("127.0.0.1:{}", free_port());
    unreachable.configs[0].value = Some(address.clone());
    let refusal = admin(&destination).await.manage_mirror(&unreachable).await.unwrap_err();
    assert!(refusal.to_string().contains(&address), "{refusal}");

    create_topic(&source, "taken", &["theirs"]).await;
    create_topic(&destination, "taken", &["ours"]).await;
    let mirror = Mirror::create(&source, &destination, &[]).await;
    assert_copied(&source, &destination, "orders", (0, 2)).await;
    assert_eq!(
        mirror.wait_for_problem("another topic of that name").await.topic,
        Some("taken".into())
    );
    append(&destination, "taken", batch(&["local"])).await;
    assert_eq!(consume(&destination, "taken", "local").await, ["ours", "local"]);

    // A mirror in the other direction finds both names taken.
    let back = Mirror::create(&destination, &source, &[]).await;
    back.wait_until("both topics are problems", |it| it.problems.len() == 2).await;
    assert_eq!(back.describe().await.topics, []);
    append(&source, "orders", batch(&["c"])).await;
    assert_copied(&source, &destination, "orders", (0, 3)).await;

    mirror.act(PROMOTE).await;
    mirror.wait_until_promotion_waits_for("taken").await;
}

#[tokio::test]
async fn deleted_and_recreated_source_topic_is_reported_and_can_be_copied_again() {
    let (source, destination) = start().await;
    let mirror = Mirror::create(&source, &destination, &[]).await;
    let first = assert_copied(&source, &destination, "orders", (0, 2)).await;
    delete_topic(&source, "orders").await;
    mirror.wait_for_problem("no longer exists").await;
    // The new topic has a batch at the copy's end offset.
    create_topic(&source, "orders", &["x", "y"]).await;
    append(&source, "orders", batch(&["z"])).await;
    let problem = mirror.wait_for_problem("created again").await;
    assert!(problem.remedy.contains("delete"), "{problem:?}");
    assert_eq!(Log::read(&destination, "orders", 0).await, Some(first));

    delete_topic(&destination, "orders").await;
    assert_copied(&source, &destination, "orders", (0, 3)).await;
    mirror.wait_until("no problem is left", |it| problems(it).is_empty()).await;
}

#[tokio::test]
async fn another_cluster_at_the_address_is_not_copied() {
    let (source, destination) = start().await;
    let mirror = Mirror::create(&source, &destination, &[]).await;
    let first = assert_copied(&source, &destination, "orders", (0, 2)).await;
    let host = source.kill().await;
    host.wipe();
    let other = host.start().await;
    create_topic(&other, "orders", &["x", "y"]).await;
    append(&other, "orders", batch(&["z"])).await;
    create_topic(&other, "new", &["a"]).await;

    let other_id = admin(&other).await.describe_cluster().await.unwrap().cluster_id;
    let problem = mirror.wait_for_problem(&other_id).await;
    let_mirror_run().await;
    let described = mirror.describe().await;
    assert!(problem.cause.contains(&described.source_cluster_id), "{problem:?}");
    assert_eq!(described.topics.len(), 1);
    assert_eq!(Log::read(&destination, "orders", 0).await, Some(first));
}

#[tokio::test]
async fn source_that_has_lost_copied_records_fails_the_partition() {
    // The source syncs nothing, and no checkpoint shows it its loss.
    let settings =
        ["ottla.log.sync.enable=false", "replica.high.watermark.checkpoint.interval.ms=3600000"];
    let (source, destination) = start_with(&settings, &[]).await;
    create_topic(&source, "orders", &["a", "b"]).await;
    let mirror = Mirror::create(&source, &destination, &[]).await;
    let size = source.log_size("orders", 0);
    append(&source, "orders", batch(&["lost"])).await;
    let first = assert_copied(&source, &destination, "orders", (0, 3)).await;
    mirror.act(PAUSE).await;

    // A power loss takes the second batch, and other records get its offset.
    let segment = files(&source.partition_dir("orders", 0), ".log").remove(0);
    let host = source.kill().await;
    std::fs::File::options().write(true).open(segment).unwrap().set_len(size).unwrap();
    let source = host.start().await;
    assert_eq!(append(&source, "orders", batch(&["other"])).await, 2);
    append(&source, "orders", batch(&["next"])).await;
    mirror.act(RESUME).await;
    mirror.wait_for_problem("does not continue the copy").await;
    assert_eq!(Log::read(&destination, "orders", 0).await, Some(first));
    mirror.act(PROMOTE).await;
    mirror.wait_until_promotion_waits_for("orders-0").await;
}

#[tokio::test]
async fn offsets_that_expire_during_a_pause_are_counted_and_skipped() {
    let (source, destination) = start().await;
    let mut open = begin(&source, "app", "orders", "open").await;
    let mirror = Mirror::create(&source, &destination, &[]).await;
    assert_copied(&source, &destination, "orders", (0, 3)).await;
    mirror.act(PAUSE).await;
    let destination = destination.restart().await;
    // The mirror never sees the marker.
    open.abort().await.unwrap();
    Log::wait_for(&source, "orders", 0, (0, 4)).await;
    append(&source, "orders", batch(&["expired"])).await;
    append(&source, "orders", batch(&["kept"])).await;
    delete_records(&source, "orders", 5).await.unwrap();

    mirror.act(RESUME).await;
    assert_eq!(assert_copied(&source, &destination, "orders", (5, 6)).await.last_stable_offset, 6);
    assert_eq!(consume(&destination, "orders", "kept").await, ["kept"]);
    let partition = mirror.wait_for_partition("orders", |it| it.lag_records == 0).await;
    assert_eq!((partition.skipped_offsets, partition.open_transactions), (2, 0));
    destination.log().wait_for_line(&["WARN", "orders-0", "the source has deleted records"]).await;
}

#[tokio::test]
async fn almost_full_disk_stops_the_copy_but_not_the_deletion_of_records() {
    let disk = SimDisk::new(1);
    let settings = [SETTINGS, &["ottla.log.dir.free.bytes.min=1000000"]].concat();
    let host = Host::with_disk(Arc::new(disk.clone()), &settings);
    let (source, destination) =
        tokio::join!(Box::pin(TestNode::start(SETTINGS)), Box::pin(host.start()));
    create_topic(&source, "orders", &["a", "b"]).await;
    create_topic(&destination, "probe", &["a"]).await;
    let mirror = Mirror::create(&source, &destination, &[]).await;
    assert_copied(&source, &destination, "orders", (0, 2)).await;
    disk.limit_free_space(900_000);
    let (probe, mut client) = (topic(&destination, "probe").await, destination.connect().await);
    wait_for("produce is refused", async || {
        (!client.produce(&probe, batch(&["b"])).await.error_code.is_none()).then_some(())
    })
    .await;

    append(&source, "orders", batch(&["c"])).await;
    mirror.wait_for_problem("almost full").await;
    delete_records(&source, "orders", 2).await.unwrap();
    Log::wait_for(&destination, "orders", 0, (2, 2)).await;
    disk.restore_capacity();
    assert_copied(&source, &destination, "orders", (2, 3)).await;
}

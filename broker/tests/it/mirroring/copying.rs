//! The copy of a partition has the source's bytes at the source's offsets.

use protocol::{
    Offset, Timestamp,
    api::{
        describe_configs::RESOURCE_TOPIC, describe_mirrors::MirrorPartition,
        list_offsets::EARLIEST_LOCAL, manage_mirror::PROMOTE,
    },
    records::{BatchBuilder, BatchOptions, Compression},
};

use super::{
    Log, Mirror, SETTINGS, admin, append, assert_copied, begin, consume, create_topic,
    delete_records, start, start_with, topic,
};
use crate::{
    cluster::{
        leader_and_isr, start_three, wait_for, wait_for_brokers, wait_for_isr, wait_for_new_leader,
    },
    dynamic_keys::change,
    node::{TestNode, files},
    records::{batch, batch_at, batch_of_size, compressed, headers, now, records},
};

#[tokio::test]
async fn batches_keep_their_bytes_offsets_and_timestamps() {
    let (source, destination) = start().await;
    let an_hour_ago = Timestamp(now().0 - 3_600_000);
    append(&source, "orders", batch_at(an_hour_ago, "old")).await;
    // The restart raises the source's leader epoch.
    let source = source.restart().await;
    for compression in Compression::ALL {
        append(&source, "orders", compressed(&["c", "d"], compression)).await;
    }
    let stamping = [("message.timestamp.type", "LogAppendTime")];
    source.connect().await.create_topic("stamped", 1, &stamping).await;
    append(&source, "stamped", batch(&["a"])).await;

    // These keys would refuse or change a producer's batches.
    let strict = [
        ("mirror.topic.config.compression.type", "gzip"),
        ("mirror.topic.config.max.message.bytes", "70"),
        ("mirror.topic.config.message.timestamp.before.max.ms", "1"),
    ];
    let mirror = Mirror::create(&source, &destination, &strict).await;
    let log = assert_copied(&source, &destination, "orders", (0, 13)).await;
    let headers = headers(Some(&log.bytes()));
    assert_eq!(headers[1].max_timestamp, an_hour_ago);
    assert!(headers[1].partition_leader_epoch < headers[2].partition_leader_epoch);
    assert_copied(&source, &destination, "stamped", (0, 1)).await;

    append(&source, "orders", batch(&["later"])).await;
    assert_copied(&source, &destination, "orders", (0, 14)).await;
    assert_eq!(consume(&destination, "orders", "later").await.len(), 14);
    let is_complete = |it: &MirrorPartition| (it.source_end_offset.0, it.lag_ms) == (14, 0);
    let partition = mirror.wait_for_partition("orders", is_complete).await;
    assert_eq!((partition.high_watermark.0, partition.lag_records), (14, 0));
    assert_eq!((partition.skipped_offsets, partition.problem), (0, None));
}

#[tokio::test]
async fn transactions_keep_their_outcome_and_stay_open_across_a_crash() {
    // The local coordinator knows none of these transactions.
    let (source, destination) =
        start_with(&[], &["ottla.transaction.hanging.check.interval.ms=20"]).await;
    create_topic(&source, "orders", &["plain"]).await;
    Mirror::create(&source, &destination, &[]).await;
    begin(&source, "one", "orders", "committed").await.commit().await.unwrap();
    begin(&source, "two", "orders", "aborted").await.abort().await.unwrap();
    Log::wait_for(&source, "orders", 0, (0, 5)).await;
    let mut open = begin(&source, "three", "orders", "open").await;
    append(&source, "orders", batch(&["last"])).await;
    let log = assert_copied(&source, &destination, "orders", (0, 7)).await;
    assert_eq!(log.last_stable_offset, 5);

    let destination = destination.kill().await.start().await;
    assert_eq!(Log::wait_for(&destination, "orders", 0, (0, 7)).await, log);
    assert_eq!(consume(&destination, "orders", "committed").await, ["plain", "committed"]);
    open.commit().await.unwrap();
    assert_eq!(assert_copied(&source, &destination, "orders", (0, 8)).await.last_stable_offset, 8);
    let values = consume(&destination, "orders", "last").await;
    assert_eq!(values, ["plain", "committed", "open", "last"]);
    assert_eq!(destination.log().find_line(&["hanging transaction"]), None);
}

#[tokio::test]
async fn gaps_of_compaction_are_kept() {
    let cleaning =
        ["log.cleaner.backoff.ms=20", "replica.high.watermark.checkpoint.interval.ms=20"];
    let (source, destination) = start_with(&cleaning, &["log.cleaner.enable=false"]).await;
    let mut client = source.connect().await;
    let configs = [("internal.segment.bytes", "1150"), ("min.cleanable.dirty.ratio", "0")];
    client.create_topic("prices", 1, &configs).await;
    for keys in ["b", "abc", "b", "b"] {
        let mut builder = BatchBuilder::new();
        for key in keys.bytes() {
            builder.append(now(), Some(&[key]), Some(b"value"), &[]);
        }
        append(&source, "prices", builder.finish(&BatchOptions::default())).await;
    }
    // This batch closes the only segment that is compacted.
    append(&source, "prices", batch_of_size(1000)).await;
    change(&mut client, (RESOURCE_TOPIC, "prices"), "cleanup.policy", Some("compact")).await;
    wait_for("the source is compacted", async || {
        let log = Log::read(&source, "prices", 0).await?;
        let offsets = records(Some(&log.bytes())).into_iter().map(|record| record.offset);
        offsets.eq([1, 3, 5, 6].map(Offset)).then_some(())
    })
    .await;

    let mirror = Mirror::create(&source, &destination, &[]).await;
    assert_copied(&source, &destination, "prices", (0, 7)).await;
    mirror.act(PROMOTE).await;
    mirror.wait_until_stopped().await;
    assert_eq!(append(&destination, "prices", batch(&["local"])).await, 7);
}

#[tokio::test]
async fn log_start_follows_the_source_also_into_a_batch_and_to_the_end() {
    let (source, destination) = start_with(&[], &[]).await;
    for (name, start) in [("inside", 3), ("expired", 4), ("later", 0)] {
        create_topic(&source, name, &["a", "b"]).await;
        append(&source, name, batch(&["c", "d"])).await;
        delete_records(&source, name, start).await.unwrap();
    }
    let mirror = Mirror::create(&source, &destination, &[]).await;
    assert_copied(&source, &destination, "later", (0, 4)).await;
    delete_records(&source, "later", 1).await.unwrap();
    let expected = [("inside", 3), ("expired", 4), ("later", 1)];
    for (name, start) in expected {
        assert_copied(&source, &destination, name, (start, 4)).await;
        // A first copy has missed nothing.
        let partition = mirror.wait_for_partition(name, |it| it.lag_records == 0).await;
        assert_eq!(partition.skipped_offsets, 0, "{name}");
    }
    assert_eq!(consume(&destination, "inside", "d").await, ["d"]);

    let destination = destination.restart().await;
    append(&source, "inside", batch(&["e"])).await;
    assert_copied(&source, &destination, "inside", (3, 5)).await;
    mirror.act(PROMOTE).await;
    mirror.wait_until_stopped().await;
    assert_eq!(append(&destination, "expired", batch(&["local"])).await, 4);
    assert_eq!(consume(&destination, "expired", "local").await, ["local"]);
}

#[tokio::test]
async fn copy_continues_on_a_new_leader_and_the_old_one_catches_up() {
    let (source, mut nodes) =
        tokio::join!(Box::pin(TestNode::start(SETTINGS)), Box::pin(start_three(SETTINGS)));
    create_topic(&source, "orders", &["a", "b"]).await;
    append(&source, "orders", batch(&["c"])).await;
    delete_records(&source, "orders", 2).await.unwrap();
    let mut open = begin(&source, "app", "orders", "open").await;
    for node in &nodes {
        wait_for_brokers(node, &[1, 2, 3]).await;
    }
    Mirror::create(&source, &nodes[0], &[("mirror.replication.factor", "3")]).await;
    let orders = topic(&nodes[0], "orders").await;
    let index = |id: i32| usize::try_from(id - 1).unwrap();
    let (first, _) = leader_and_isr(&nodes[0], &orders, 0).await.unwrap();
    assert_copied(&source, &nodes[index(first)], "orders", (2, 4)).await;

    let stopped = nodes.remove(index(first)).stop().await;
    let second = wait_for_new_leader(&nodes[0], &orders, 0, first).await;
    open.commit().await.unwrap();
    Log::wait_for(&source, "orders", 0, (2, 5)).await;
    // The next batch has a new epoch of the source.
    let source = source.restart().await;
    append(&source, "orders", batch(&["d"])).await;
    nodes.insert(index(first), stopped.start().await);
    assert_copied(&source, &nodes[index(second)], "orders", (2, 6)).await;
    wait_for_isr(&nodes[index(second)], &orders, 0, &[1, 2, 3]).await;

    let (mirror, leader) = (Mirror(admin(&nodes[0]).await), &nodes[index(second)]);
    mirror.act(PROMOTE).await;
    mirror.wait_until_stopped().await;
    assert_eq!(append(leader, "orders", batch(&["local"])).await, 6);
    assert_eq!(consume(leader, "orders", "local").await, ["c", "open", "d", "local"]);
    let batches = Log::wait_for(leader, "orders", 0, (2, 7)).await.bytes();
    for node in &nodes {
        let segments = files(&node.partition_dir("orders", 0), ".log");
        let stored = Vec::from_iter(segments.iter().flat_map(|it| std::fs::read(it).unwrap()));
        assert!(stored.ends_with(&batches), "the replicas have different bytes");
    }
}

#[tokio::test]
async fn tiered_topic_is_copied_from_one_bucket_into_another() {
    let buckets = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [from, to] = [&buckets[0], &buckets[1]]
        .map(|bucket| format!("ottla.remote.storage.url=file://{}", bucket.path().display()));
    let tiering = |url| {
        ["remote.log.storage.system.enable=true", "remote.log.manager.task.interval.ms=20", url]
    };
    let (source, destination) = start_with(&tiering(from.as_str()), &tiering(to.as_str())).await;
    let configs = [
        ("remote.storage.enable", "true"),
        ("internal.segment.bytes", "1150"),
        ("local.retention.bytes", "1"),
    ];
    source.connect().await.create_topic("history", 1, &configs).await;
    let wait_until_offloaded = async |node: &TestNode, below: i64| {
        let (history, mut client) = (topic(node, "history").await, node.connect().await);
        wait_for("the closed segments are only in the bucket", async || {
            let local = client.list_offset(11, &history, EARLIEST_LOCAL).await;
            (local.offset.0 >= below).then_some(())
        })
        .await;
    };
    // Each batch fills a segment.
    for _ in 0..4 {
        append(&source, "history", batch_of_size(700)).await;
    }
    wait_until_offloaded(&source, 3).await;

    let own = configs.map(|(key, value)| (format!("mirror.topic.config.{key}"), value));
    let own = own.each_ref().map(|(key, value)| (key.as_str(), *value));
    let mirror = Mirror::create(&source, &destination, &own).await;
    Log::wait_for(&destination, "history", 0, (0, 4)).await;
    append(&source, "history", batch_of_size(700)).await;
    wait_until_offloaded(&destination, 4).await;
    assert_copied(&source, &destination, "history", (0, 5)).await;

    let destination = destination.restart().await;
    delete_records(&source, "history", 2).await.unwrap();
    let copied = assert_copied(&source, &destination, "history", (2, 5)).await;
    mirror.act(PROMOTE).await;
    mirror.wait_until_stopped().await;
    assert_eq!(append(&destination, "history", batch_of_size(700)).await, 5);
    wait_until_offloaded(&destination, 5).await;
    let promoted = Log::wait_for(&destination, "history", 0, (2, 6)).await;
    assert_eq!(promoted.batches[..3], copied.batches);
}

//! `retention.bytes` and `retention.ms` over both tiers.

use protocol::{
    ErrorCode, Offset, Timestamp,
    api::{
        describe_configs::RESOURCE_BROKER,
        describe_trash::{DescribeTrashRequest, SCANNED},
        list_offsets::{EARLIEST, EARLIEST_LOCAL},
        purge_trash::PurgeTrashRequest,
    },
};
use tiering::ObjectKey;

use super::{
    ONLY_TAIL_IS_LOCAL, assert_readable, create_offloaded, create_tiered, fetch, fill, fill_at,
    let_tasks_run, offset, set, start,
    store::{Fault, MemoryStore},
    wait_for_offset,
};
use crate::{
    client::{Client, Topic},
    dynamic_keys::{change, eventually},
    node::files,
    records::{batch, now},
    retention::trash,
};

const HOUR_MS: i64 = 3_600_000;

/// Has retention go by timestamps, and erase what it removes.
async fn retain_like_kafka(client: &mut Client) {
    for (key, value) in
        [("ottla.retention.trash.ms", "0"), ("ottla.retention.from.arrival", "false")]
    {
        change(client, (RESOURCE_BROKER, ""), key, Some(value)).await;
    }
}

/// Waits until `start` is the log start offset, and no segment below it is in the bucket.
async fn wait_for_expiry(client: &mut Client, store: &MemoryStore, topic: &Topic, start: i64) {
    wait_for_offset(client, topic, EARLIEST, start).await;
    assert_eq!(fetch(client, topic, start - 1).await.error_code, ErrorCode::OffsetOutOfRange);
    eventually("the expired segments are deleted", async || {
        let segments = store.objects(topic, "/data/");
        segments.keys().all(|key| ObjectKey::parse(key).unwrap().start_offset >= Offset(start))
    })
    .await;
}

#[tokio::test]
async fn size_retention_counts_a_segment_in_both_tiers_once() {
    let (node, mut client, store) = start().await;
    retain_like_kafka(&mut client).await;
    let topic = create_tiered(&mut client, "t", &[("local.retention.bytes", "1500")]).await;
    fill(&mut client, &topic, 0..55).await;
    wait_for_offset(&mut client, &topic, EARLIEST_LOCAL, 40).await;

    // The last 25 records have 2,775 bytes. The log then starts in the middle of a page.
    set(&mut client, &topic, "retention.bytes", "2500").await;
    wait_for_expiry(&mut client, &store, &topic, 30).await;

    let node = node.kill().await.start().await;
    let mut client = node.connect().await;
    let_tasks_run().await;
    assert_eq!(offset(&mut client, &topic, EARLIEST).await, 30);
    assert_readable(&mut client, &topic, 30..55).await;
    assert_eq!(fetch(&mut client, &topic, 50).await.log_start_offset, Offset(30));
    assert_eq!(client.produce(&topic, batch(&["a"])).await.log_start_offset, Offset(30));
}

#[tokio::test]
async fn time_retention_deletes_remote_segments_and_then_the_active_one() {
    let (node, mut client, store) = start().await;
    retain_like_kafka(&mut client).await;
    let topic = create_tiered(&mut client, "t", &[ONLY_TAIL_IS_LOCAL]).await;
    fill_at(&mut client, &topic, 0..15, Timestamp(now().0 - 4 * HOUR_MS)).await;
    fill_at(&mut client, &topic, 15..55, Timestamp(now().0 - 2 * HOUR_MS)).await;
    wait_for_offset(&mut client, &topic, EARLIEST_LOCAL, 50).await;

    set(&mut client, &topic, "retention.ms", &(3 * HOUR_MS).to_string()).await;
    wait_for_expiry(&mut client, &store, &topic, 10).await;
    assert_readable(&mut client, &topic, 10..55).await;

    set(&mut client, &topic, "retention.ms", &HOUR_MS.to_string()).await;
    wait_for_expiry(&mut client, &store, &topic, 55).await;
    eventually("the pages are deleted", async || store.objects(&topic, "/page/").is_empty()).await;
    eventually("the local log is empty", async || node.log_size("t", 0) == 0).await;
    fill(&mut client, &topic, 55..70).await;
    wait_for_offset(&mut client, &topic, EARLIEST_LOCAL, 65).await;
    assert_readable(&mut client, &topic, 55..70).await;
}

#[tokio::test]
async fn local_time_retention_rolls_and_copies_an_idle_active_segment() {
    let (_node, mut client, _store) = start().await;
    let topic = create_tiered(&mut client, "t", &[("local.retention.ms", "1")]).await;
    fill(&mut client, &topic, 0..3).await;
    wait_for_offset(&mut client, &topic, EARLIEST_LOCAL, 3).await;
    assert_readable(&mut client, &topic, 0..3).await;
}

#[tokio::test]
async fn tiered_backfill_stays_for_its_retention() {
    let (node, mut client, _store) = start().await;
    let topic = create_tiered(&mut client, "t", &[ONLY_TAIL_IS_LOCAL]).await;
    fill_at(&mut client, &topic, 0..25, Timestamp(now().0 - 1000 * HOUR_MS)).await;
    eventually("a segment is only in the bucket", async || {
        offset(&mut client, &topic, EARLIEST_LOCAL).await >= 20
    })
    .await;

    let node = node.restart().await;
    let mut client = node.connect().await;
    let_tasks_run().await;
    assert_readable(&mut client, &topic, 0..25).await;
}

#[tokio::test]
async fn lowered_retention_keeps_the_objects_for_a_download_until_a_purge() {
    let (node, mut client, store) = start().await;
    let topic = create_offloaded(&mut client, "t", 55).await;
    let objects = store.objects(&topic, "/data/");

    set(&mut client, &topic, "retention.bytes", "1500").await;
    wait_for_offset(&mut client, &topic, EARLIEST, 40).await;
    let node = node.restart().await;
    let mut client = node.connect().await;
    eventually("the entry is listed", async || trash(&node).await.len() == 1).await;
    let_tasks_run().await;
    assert_eq!(store.objects(&topic, "/data/"), objects);

    let entry_ids = vec![trash(&node).await[0].entry_id];
    let scan = DescribeTrashRequest { topic_ids: None, entry_ids: entry_ids.clone(), scan: true };
    eventually("the entry is downloaded", async || {
        client.call(0, &scan).await.directories[0].entries[0].certainty == SCANNED
    })
    .await;
    let entry = trash(&node).await.remove(0);
    assert_eq!((entry.first_offset, entry.log_end_offset), (Offset(0), Offset(40)));
    let segment = files(entry.path.as_ref(), ".log").remove(0);
    assert_eq!(std::fs::metadata(segment).unwrap().len(), 40 * 111);

    let purged = client.call(0, &PurgeTrashRequest { entry_ids, validate_only: false }).await;
    assert_eq!(purged.entries[0].error_code, ErrorCode::None);
    wait_for_expiry(&mut client, &store, &topic, 40).await;
    assert_eq!(trash(&node).await, []);
}

#[tokio::test]
async fn trash_yields_to_a_store_that_another_topic_finds_full() {
    let (node, mut client, store) = start().await;
    let topic = create_offloaded(&mut client, "t", 55).await;
    let other = create_tiered(&mut client, "other", &[]).await;
    set(&mut client, &topic, "retention.bytes", "1500").await;
    eventually("the entry is listed", async || trash(&node).await.len() == 1).await;

    store.set_fault(Some(Fault::Full(0)));
    fill(&mut client, &other, 0..15).await;
    wait_for_expiry(&mut client, &store, &topic, 40).await;
    assert_eq!(trash(&node).await, []);
}

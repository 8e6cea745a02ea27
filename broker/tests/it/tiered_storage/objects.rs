//! The objects in the bucket: none is left behind, and a missing or damaged one is never skipped.

use bytes::Bytes;
use protocol::{
    ErrorCode, Timestamp,
    api::list_offsets::{EARLIEST_LOCAL, EARLIEST_PENDING_UPLOAD, LATEST},
};

use super::{
    ONLY_TAIL_IS_LOCAL, admin_port, assert_readable, create_offloaded, create_tiered, fetch, fill,
    fill_at, has_records, let_tasks_run, start,
    store::{Fault, MemoryStore, Operation},
    wait_for_offset,
};
use crate::{
    client::Topic,
    dynamic_keys::eventually,
    node::files,
    operators::wait_for_metrics,
    records::{now, overwrite},
    topics,
};

/// The first part of the segment that starts at `offset`, or its index.
fn object(store: &MemoryStore, topic: &Topic, offset: i64, suffix: &str) -> (String, Bytes) {
    let objects = store.objects(topic, &format!("/data/{offset:020}-"));
    objects.into_iter().find(|(key, _)| key.ends_with(suffix)).unwrap()
}

fn flip(bytes: &Bytes, at: usize) -> Bytes {
    overwrite(bytes, at, &[bytes[at] ^ 1])
}

#[tokio::test]
async fn missing_or_damaged_object_is_an_error_until_it_is_back() {
    let (_node, mut client, store) = start().await;
    let topic = create_tiered(&mut client, "t", &[ONLY_TAIL_IS_LOCAL]).await;
    let time = now();
    fill_at(&mut client, &topic, 0..10, Timestamp(time.0 - 1)).await;
    fill_at(&mut client, &topic, 10..65, time).await;
    wait_for_offset(&mut client, &topic, EARLIEST_LOCAL, 60).await;
    let broken = [(10, ".log"), (20, ".log"), (30, ".aux"), (40, ".aux")];
    let objects = broken.map(|(offset, suffix)| object(&store, &topic, offset, suffix));
    for pair in objects.chunks(2) {
        store.set_object(&pair[0].0, None);
        // In a part, this byte is in the base offset, which a batch's own CRC does not cover.
        store.set_object(&pair[1].0, Some(flip(&pair[1].1, 7)));
    }

    for (offset, _) in broken {
        let data = fetch(&mut client, &topic, offset).await;
        let outcome = (data.error_code, has_records(&data));
        assert_eq!(outcome, (ErrorCode::KafkaStorageError, false), "at offset {offset}");
    }
    let found = client.list_offset(11, &topic, time).await;
    assert_eq!(found.error_code, ErrorCode::KafkaStorageError, "found {}", found.offset);
    assert_readable(&mut client, &topic, 0..10).await;
    assert_readable(&mut client, &topic, 50..65).await;

    objects.into_iter().for_each(|(key, content)| store.set_object(&key, Some(content)));
    assert_readable(&mut client, &topic, 0..65).await;
}

#[tokio::test]
async fn failed_upload_and_deleted_topic_leave_no_objects_and_idle_partition_makes_no_requests() {
    let (node, mut client, store) = start().await;
    let topic = create_offloaded(&mut client, "t", 15).await;
    store.set_fault(Some(Fault::Deny(Operation::Put, ".aux")));
    fill(&mut client, &topic, 15..25).await;
    eventually("the upload has stored a part", async || store.objects(&topic, ".log").len() > 2)
        .await;
    // The next leader's upload has other keys.
    let host = node.kill().await;
    store.set_fault(None);
    let node = host.start().await;
    let mut client = node.connect().await;
    wait_for_offset(&mut client, &topic, EARLIEST_LOCAL, 20).await;
    eventually("only a manifest and two segments remain", async || {
        ["/manifest/", ".aux", ".log"].map(|it| store.objects(&topic, it).len()) == [1, 2, 4]
    })
    .await;
    assert_readable(&mut client, &topic, 0..25).await;

    let requests = || store.requests(&topic.id.to_string());
    eventually("the partition makes no requests", async || {
        let before = requests();
        let_tasks_run().await;
        requests() == before
    })
    .await;

    store.set_fault(Some(Fault::Deny(Operation::Delete, "")));
    let before = requests();
    topics::purge(&mut client, &topic).await;
    eventually("a deletion has failed and is retried", async || requests() > before + 10).await;
    store.set_fault(None);
    eventually("the objects are deleted", async || store.objects(&topic, "").is_empty()).await;
}

#[tokio::test]
async fn bucket_without_its_manifests_stops_tiering_and_deletes_nothing() {
    let (node, mut client, store) = start().await;
    let topic = create_offloaded(&mut client, "t", 25).await;
    let host = node.stop().await;
    let manifests = store.objects(&topic, "/manifest/");
    manifests.keys().for_each(|key| store.set_object(key, None));
    let objects = store.objects(&topic, "");

    let node = host.start().await;
    let mut client = node.connect().await;
    wait_for_offset(&mut client, &topic, LATEST, 25).await;
    fill(&mut client, &topic, 25..45).await;
    wait_for_metrics(&[admin_port(&node)], &[("ottla_remote_problem_partitions", 1)]).await;
    let_tasks_run().await;
    assert_eq!(store.objects(&topic, ""), objects);
    assert_readable(&mut client, &topic, 20..45).await;
    let error = client.fetch(&topic, 0).await.error_code;
    assert!(error.is_retriable(), "{error}");

    manifests.into_iter().for_each(|(key, content)| store.set_object(&key, Some(content)));
    wait_for_offset(&mut client, &topic, EARLIEST_LOCAL, 40).await;
    assert_readable(&mut client, &topic, 0..45).await;
}

#[tokio::test]
async fn only_replica_repairs_a_damaged_segment_from_the_bucket() {
    let (node, mut client, _store) = start().await;
    let topic = create_tiered(&mut client, "t", &[]).await;
    fill(&mut client, &topic, 0..25).await;
    wait_for_offset(&mut client, &topic, EARLIEST_PENDING_UPLOAD, 20).await;
    let segment = files(&node.partition_dir("t", 0), ".log").remove(1);
    let host = node.stop().await;
    let intact = Bytes::from(std::fs::read(&segment).unwrap());
    std::fs::write(&segment, flip(&intact, 430)).unwrap();

    let node = host.start().await;
    assert_readable(&mut node.connect().await, &topic, 0..25).await;
    wait_for_metrics(&[admin_port(&node)], &[("ottla_log_repairs_total", 1)]).await;
    assert_eq!(std::fs::read(&segment).unwrap(), intact);
}

//! A node whose disks are put back from a snapshot, while its bucket has later records.

use std::{collections::BTreeMap, fs, path::PathBuf};

use protocol::api::list_offsets::LATEST;

use super::{store::Fault, *};
use crate::{dynamic_keys::eventually, operators::wait_for_metrics};

const DIVERGED: &str = "ottla_remote_diverged_partitions";

/// The directories and files of a stopped node. A directory has no content.
fn snapshot(host: &Host) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
    let (mut found, mut pending) = (BTreeMap::new(), vec![host.log_dir(), host.metadata_dir()]);
    while let Some(path) = pending.pop() {
        let content = if path.is_dir() {
            pending.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
            None
        } else {
            Some(fs::read(&path).unwrap())
        };
        found.insert(path, content);
    }
    found
}

fn put_back(host: &Host, snapshot: BTreeMap<PathBuf, Option<Vec<u8>>>) {
    host.wipe();
    for (path, content) in snapshot {
        match content {
            Some(content) => fs::write(path, content).unwrap(),
            None => fs::create_dir_all(path).unwrap(),
        }
    }
}

/// A stopped node with the offsets up to 15, whose bucket has those up to 40. The restart between
/// the two states has taken the leader epoch that the next start takes again. Its retention
/// would delete the first records, had it not been raised since.
async fn rolled_back() -> (Host, Topic, Arc<MemoryStore>) {
    rolled_back_with_start(0).await
}

/// Like [`rolled_back`], and the bucket's records start at `log_start`.
async fn rolled_back_with_start(log_start: i64) -> (Host, Topic, Arc<MemoryStore>) {
    let (node, mut client, store) = start().await;
    let topic = create_offloaded(&mut client, "t", 15).await;
    set(&mut client, &topic, "retention.bytes", "2000").await;
    let host = node.stop().await;
    let earlier = snapshot(&host);

    let node = host.start().await;
    let mut client = node.connect().await;
    wait_for_offset(&mut client, &topic, LATEST, 15).await;
    set(&mut client, &topic, "retention.bytes", "-1").await;
    fill(&mut client, &topic, 15..45).await;
    wait_for_offset(&mut client, &topic, EARLIEST_LOCAL, 40).await;
    if log_start > 0 {
        assert_eq!(delete_records(&mut client, &topic, log_start, 30_000).await, Ok(log_start));
    }
    let host = node.stop().await;

    put_back(&host, earlier);
    (host, topic, store)
}

#[tokio::test]
async fn log_that_is_behind_continues_after_the_bucket_whenever_that_responds() {
    for fault in [None, Some(Fault::Fail)] {
        let (host, topic, store) = rolled_back().await;
        store.set_fault(fault);
        let node = host.start().await;
        let mut client = node.connect().await;
        let first_end = offset(&mut client, &topic, LATEST).await;
        assert_eq!(first_end, if fault.is_some() { 15 } else { 40 });

        store.set_fault(None);
        wait_for_offset(&mut client, &topic, LATEST, 40).await;
        fill(&mut client, &topic, 40..55).await;
        wait_for_offset(&mut client, &topic, EARLIEST_LOCAL, 50).await;
        assert_readable(&mut client, &topic, 0..55).await;
        wait_for_metrics(&[admin_port(&node)], &[(DIVERGED, 0)]).await;
    }
}

#[tokio::test]
async fn records_acknowledged_during_an_outage_stay_and_so_do_the_buckets() {
    // The log ends below the tiered offset, or has passed it in the same leader epoch.
    for end in [25, 55] {
        let (host, topic, store) = rolled_back().await;
        let old_segments = store.objects(&topic, "/data/");
        store.set_fault(Some(Fault::Fail));
        let node = host.start().await;
        let mut client = node.connect().await;
        wait_for_offset(&mut client, &topic, LATEST, 15).await;
        fill(&mut client, &topic, 15..end).await;
        let acknowledged = fetch(&mut client, &topic, 15).await.records.unwrap();

        store.set_fault(None);
        wait_for_offset(&mut client, &topic, EARLIEST_LOCAL, end - 5).await;
        wait_for_metrics(&[admin_port(&node)], &[(DIVERGED, 1)]).await;
        assert_readable(&mut client, &topic, 0..end).await;
        let served = fetch(&mut client, &topic, 15).await.records.unwrap();
        let first = |batches: &[u8]| tiering::BatchDigest::of_each(batches).next().unwrap();
        assert_eq!(first(&served), first(&acknowledged));

        let other = store.objects(&topic, ".diverged.1/");
        assert_eq!(other.len(), 1, "{:?}", other.keys());
        other.keys().for_each(|key| store.set_object(key, None));
        wait_for_metrics(&[admin_port(&node)], &[(DIVERGED, 0)]).await;
        let_tasks_run().await;
        let segments = store.objects(&topic, "/data/");
        assert!(old_segments.iter().all(|(key, content)| segments.get(key) == Some(content)));
    }
}

#[tokio::test]
async fn only_records_acknowledged_during_an_outage_outlast_a_restart_below_the_buckets_start() {
    for (written_end, served_end) in [(15, 40), (25, 25)] {
        let (host, topic, store) = rolled_back_with_start(30).await;
        store.set_fault(Some(Fault::Fail));
        let node = host.start().await;
        let mut client = node.connect().await;
        wait_for_offset(&mut client, &topic, LATEST, 15).await;

        // They are older than the bucket's, so their timestamps prove nothing.
        fill_at(&mut client, &topic, 15..written_end, Timestamp(now().0 - 600_000)).await;
        let_tasks_run().await;
        let host = node.stop().await;

        store.set_fault(None);
        let node = host.start().await;
        let mut client = node.connect().await;
        wait_for_offset(&mut client, &topic, LATEST, served_end).await;
        if written_end == served_end {
            wait_for_metrics(&[admin_port(&node)], &[(DIVERGED, 1)]).await;
            assert_eq!(offset(&mut client, &topic, LATEST).await, written_end);
        }
    }
}

#[tokio::test]
async fn raised_retention_returns_although_the_records_and_the_epochs_agree() {
    let (node, mut client, store) = start().await;
    let topic = create_offloaded(&mut client, "t", 15).await;
    set(&mut client, &topic, "retention.bytes", "2000").await;
    let host = node.stop().await;
    let earlier = snapshot(&host);

    let node = host.start().await;
    let mut client = node.connect().await;
    wait_for_offset(&mut client, &topic, LATEST, 15).await;
    set(&mut client, &topic, "retention.bytes", "987654321").await;
    eventually("a manifest has the raised retention", async || {
        let manifests = store.objects(&topic, "/manifest/");
        manifests.values().any(|bytes| bytes.windows(9).any(|text| text == b"987654321"))
    })
    .await;
    let host = node.stop().await;
    put_back(&host, earlier);

    // A start without the store uses up the leader epoch of that manifest.
    store.set_fault(Some(Fault::Fail));
    let node = host.start().await;
    wait_for_offset(&mut node.connect().await, &topic, LATEST, 15).await;
    let host = node.stop().await;

    store.set_fault(None);
    let node = host.start().await;
    let mut client = node.connect().await;
    wait_for_offset(&mut client, &topic, LATEST, 15).await;
    fill(&mut client, &topic, 15..45).await;
    wait_for_offset(&mut client, &topic, EARLIEST_LOCAL, 40).await;
    let_tasks_run().await;
    assert_eq!(offset(&mut client, &topic, EARLIEST).await, 0);
}

//! A store that fails, hangs or refuses stops neither producers nor reads of the tail.

use std::time::Duration;

use protocol::{
    ErrorCode, Offset,
    api::{
        fetch::FetchRequest,
        list_offsets::{EARLIEST, EARLIEST_LOCAL, LATEST},
    },
};
use tokio::time::sleep;

use super::{
    ONLY_TAIL_IS_LOCAL, admin_port, assert_readable, create_offloaded, create_tiered,
    delete_records, fill, has_records, let_tasks_run, offset, set, start,
    store::{Fault, Operation},
    tier_offsets, value_at, wait_for_offset,
};
use crate::{
    client::{Client, Topic, fetch_request},
    operators::wait_for_metrics,
    records::values,
};

const LAG_SEGMENTS: &str = "kafka_server_brokertopicmetrics_remotecopylagsegments";
const LAG_BYTES: &str = "kafka_server_brokertopicmetrics_remotecopylagbytes";

/// Fetches offset 0 of `remote`, which needs the store, and then of `local`. The wait is longer than
/// the client's timeout.
async fn assert_fetch_does_not_wait_for_the_store(
    client: &mut Client,
    remote: &Topic,
    local: &Topic,
) {
    let mut request =
        FetchRequest { min_bytes: 1, max_wait_ms: 600_000, ..fetch_request(remote, &[(0, 0)]) };
    request.topics.extend(fetch_request(local, &[(0, 0)]).topics);
    let response = client.call(18, &request).await;
    let [remote, local] = [0, 1].map(|topic| &response.responses[topic].partitions[0]);
    assert_eq!(values(local.records.as_ref())[0], (Offset(0), value_at(0)));
    assert!(!has_records(remote));
    let error = remote.error_code;
    assert!(error.is_none() || error.is_retriable(), "{error}");
}

#[tokio::test]
async fn produce_and_tail_reads_go_on_and_nothing_local_is_deleted() {
    let (node, mut client, store) = start().await;
    let (ports, denied) = ([admin_port(&node)], Fault::Deny(Operation::Put, ""));
    for (name, fault) in [("failing", Fault::Fail), ("hanging", Fault::Hang), ("denied", denied)] {
        let old = create_offloaded(&mut client, name, 25).await;
        store.set_fault(Some(fault));
        let new = create_tiered(&mut client, &format!("new-{name}"), &[ONLY_TAIL_IS_LOCAL]).await;
        fill(&mut client, &old, 25..55).await;
        fill(&mut client, &new, 0..15).await;
        assert_readable(&mut client, &old, 20..55).await;
        assert_readable(&mut client, &new, 0..15).await;
        if fault != denied {
            assert_fetch_does_not_wait_for_the_store(&mut client, &old, &new).await;
        }
        wait_for_metrics(&ports, &[(LAG_SEGMENTS, 4), (LAG_BYTES, 4 * 1110)]).await;
        let_tasks_run().await;
        assert_eq!(tier_offsets(&mut client, &old).await, [0, 20, 19, 20], "{name}");

        store.set_fault(None);
        wait_for_offset(&mut client, &old, EARLIEST_LOCAL, 50).await;
        wait_for_offset(&mut client, &new, EARLIEST_LOCAL, 10).await;
        wait_for_metrics(&ports, &[(LAG_SEGMENTS, 0), (LAG_BYTES, 0)]).await;
        assert_readable(&mut client, &old, 0..55).await;
    }
}

#[tokio::test]
async fn leader_that_starts_during_an_outage_serves_the_tail_and_resets_no_consumer() {
    let (node, mut client, store) = start().await;
    let topic = create_offloaded(&mut client, "t", 25).await;
    store.set_fault(Some(Fault::Hang));
    let node = node.restart().await;
    let mut client = node.connect().await;
    wait_for_offset(&mut client, &topic, LATEST, 25).await;
    fill(&mut client, &topic, 25..35).await;
    assert_readable(&mut client, &topic, 20..35).await;
    for fault in [Fault::Hang, Fault::Fail] {
        store.set_fault(Some(fault));
        let data = client.fetch(&topic, 0).await;
        assert!(!has_records(&data));
        assert_ne!(data.error_code, ErrorCode::OffsetOutOfRange);
        let deleted = delete_records(&mut client, &topic, 5, 100).await;
        assert!(deleted.is_err_and(ErrorCode::is_retriable), "{deleted:?}");
    }

    store.set_fault(None);
    wait_for_offset(&mut client, &topic, EARLIEST_LOCAL, 30).await;
    assert_eq!(delete_records(&mut client, &topic, 5, 10_000).await, Ok(5));
    assert_readable(&mut client, &topic, 5..35).await;
}

#[tokio::test]
async fn crashed_only_replica_leads_without_the_store_unless_it_may_have_lost_records() {
    let (node, mut client, store) = start().await;
    let topic = create_offloaded(&mut client, "t", 25).await;
    store.set_fault(Some(Fault::Hang));
    let node = node.kill().await.start().await;
    let mut client = node.connect().await;
    wait_for_offset(&mut client, &topic, LATEST, 25).await;
    fill(&mut client, &topic, 25..28).await;

    // A copy of the directory may be an older one.
    let (log, host) = (node.partition_dir("t", 0), node.kill().await);
    std::fs::copy(log.join("boot-checkpoint"), log.join("copy")).unwrap();
    std::fs::rename(log.join("copy"), log.join("boot-checkpoint")).unwrap();
    let node = host.start().await;
    sleep(Duration::from_secs(3)).await;
    let offline = "kafka_controller_kafkacontroller_offlinepartitionscount";
    wait_for_metrics(&[admin_port(&node)], &[(offline, 1)]).await;
    store.set_fault(None);
    wait_for_metrics(&[admin_port(&node)], &[(offline, 0)]).await;
    assert_readable(&mut node.connect().await, &topic, 0..28).await;
}

#[tokio::test]
async fn retention_frees_a_full_store_also_under_a_new_leader() {
    let (mut node, mut client, store) = start().await;
    let topic = create_offloaded(&mut client, "t", 95).await;
    store.set_fault(Some(Fault::Full(18)));
    set(&mut client, &topic, "retention.bytes", "8000").await;
    wait_for_offset(&mut client, &topic, EARLIEST, 20).await;
    node = node.restart().await;
    let mut client = node.connect().await;
    assert_eq!(offset(&mut client, &topic, EARLIEST).await, 20);
    assert_readable(&mut client, &topic, 20..95).await;
    fill(&mut client, &topic, 95..105).await;
    set(&mut client, &topic, "retention.bytes", "2000").await;
    wait_for_offset(&mut client, &topic, EARLIEST_LOCAL, 100).await;
    assert_readable(&mut client, &topic, 80..105).await;
}

//! Wall clocks that are skewed by ten minutes, or jump. Only timestamps are affected: liveness,
//! leadership and ISR membership use the monotonic clock, and retention the majority's time.

use std::{
    sync::{
        Arc,
        atomic::{AtomicI64, Ordering},
    },
    time::Duration,
};

use client::env::{Clock, SystemClock};
use protocol::{
    ErrorCode, LeaderEpoch, Offset, Timestamp,
    api::{
        describe_replicas::DescribeReplicasRequest, list_offsets::EARLIEST,
        offset_commit::OffsetCommitRequestPartition,
    },
};

use crate::{
    client::{Topic, produce_request},
    cluster::{
        self, active_controller, create_on, leader_and_isr, produce, produce_until_acknowledged,
        read, wait_for, wait_for_brokers, wait_for_isr, wait_for_new_leader,
    },
    groups::{SINGLE_NODE, commit_as_non_member, list_groups, wait_for_coordinator},
    node::{Host, TestNode},
    records::{batch_at, headers, now},
};

const TEN_MINUTES_MS: i64 = 600_000;

/// The system clock plus an adjustable offset.
#[derive(Clone, Debug, Default)]
struct SkewedClock {
    offset_ms: Arc<AtomicI64>,
}

impl SkewedClock {
    fn set(&self, offset_ms: i64) {
        self.offset_ms.store(offset_ms, Ordering::Relaxed);
    }
}

impl Clock for SkewedClock {
    fn now(&self) -> Timestamp {
        Timestamp(SystemClock.now().0 + self.offset_ms.load(Ordering::Relaxed))
    }
}

/// Starts three nodes. Node 1's clock is ten minutes ahead, node 2's ten minutes behind, and node
/// 3's correct.
async fn start_with_skewed_clocks(settings: &[&str]) -> (Vec<TestNode>, Vec<SkewedClock>) {
    let mut hosts = cluster::formatted_hosts(settings);
    let mut clocks = Vec::new();
    for (host, offset_ms) in hosts.iter_mut().zip([TEN_MINUTES_MS, -TEN_MINUTES_MS, 0]) {
        let clock = SkewedClock::default();
        clock.set(offset_ms);
        clocks.push(clock.clone());
        host.override_env(move |env| env.clock = Arc::new(clock.clone()));
    }
    let nodes = cluster::start(hosts).await;
    wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
    (nodes, clocks)
}

/// Creates three partitions with three replicas each, led by brokers 1, 2 and 3.
async fn create_led_by_each(nodes: &[TestNode], name: &str, configs: &[(&str, &str)]) -> Topic {
    let replicas: [&[i32]; 3] = [&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]];
    let topic = create_on(&nodes[0], name, &replicas, configs).await;
    for (index, leader) in (0..).zip(nodes) {
        produce_until_acknowledged(leader, &topic, index, "first").await;
    }
    topic
}

async fn produce_at(
    node: &TestNode,
    topic: &Topic,
    index: i32,
    timestamp: Timestamp,
) -> (ErrorCode, Option<String>) {
    let request = produce_request(-1, topic, &[(index, batch_at(timestamp, "timed"))]);
    let mut response = node.connect().await.call(13, &request).await;
    let response = response.responses.remove(0).partition_responses.remove(0);
    (response.error_code, response.error_message)
}

#[tokio::test]
async fn clock_skew_and_jumps_fence_no_broker_and_lose_no_record() {
    let settings = ["log.retention.check.interval.ms=100", "log.retention.hours=1"];
    let (nodes, clocks) = start_with_skewed_clocks(&settings).await;
    let topic = create_led_by_each(&nodes, "t", &[]).await;
    let active = active_controller(&nodes[0]).await;

    nodes[0].log().wait_for_line(&["WARN", "clock is ahead of"]).await;
    nodes[1].log().wait_for_line(&["WARN", "clock is behind"]).await;

    // Every clock jumps forward and back, including the active controller's.
    for offset_ms in [TEN_MINUTES_MS, -TEN_MINUTES_MS, 0] {
        for clock in &clocks {
            clock.set(offset_ms);
            for (index, leader) in (0..).zip(&nodes) {
                produce_until_acknowledged(leader, &topic, index, "jump").await;
            }
        }
    }
    for (index, leader) in (0..).zip(&nodes) {
        let state = leader_and_isr(leader, &topic, index).await;
        assert_eq!(state, Some((index + 1, vec![1, 2, 3])));
        let values = read(leader, &topic, index).await;
        assert!(values.iter().filter(|value| **value == "jump").count() >= 9, "{values:?}");
        assert_eq!(values[0], "first");
        leader.log().assert_no_fencing();
    }
    assert_eq!(active_controller(&nodes[2]).await, active);
}

#[tokio::test]
async fn single_node_expires_records_by_a_later_time_only_after_a_restart() {
    let clock = SkewedClock::default();
    let injected = clock.clone();
    let mut host = Host::new(&["log.retention.check.interval.ms=50"]);
    host.override_env(move |env| env.clock = Arc::new(injected.clone()));
    let node = host.start().await;

    let topic = create_on(&node, "t", &[&[1]], &[("retention.ms", "300000")]).await;
    produce_until_acknowledged(&node, &topic, 0, "first").await;

    // The warning comes seconds after the step, and so after many retention checks.
    clock.set(TEN_MINUTES_MS);
    node.log().wait_for_line(&["WARN", "has just stepped forward"]).await;
    let mut client = node.connect().await;
    assert_eq!(client.list_offset(11, &topic, EARLIEST).await.offset, Offset(0));

    let request = DescribeReplicasRequest { lists_tiering_problems: true, ..Default::default() };
    let skew_ms = client.call(0, &request).await.clock_skew_ms;
    assert!(skew_ms > TEN_MINUTES_MS / 2, "{skew_ms}");
    drop(client);

    let node = node.restart().await;
    wait_for("the record has expired", async || {
        let start = node.connect().await.list_offset(11, &topic, EARLIEST).await.offset;
        (start > Offset(0)).then_some(())
    })
    .await;
}

#[tokio::test]
async fn failover_to_a_leader_whose_clock_is_behind() {
    let (mut nodes, _) = start_with_skewed_clocks(&[]).await;
    let configs = [("message.timestamp.type", "LogAppendTime")];
    let topic = create_on(&nodes[0], "t", &[&[1, 2]], &configs).await;
    produce_until_acknowledged(&nodes[0], &topic, 0, "ahead").await;
    let host = nodes.remove(0).kill().await;
    assert_eq!(wait_for_new_leader(&nodes[0], &topic, 0, 1).await, 2);
    produce_until_acknowledged(&nodes[0], &topic, 0, "behind").await;

    // Each batch has its leader's time, so timestamps go backwards while offsets increase.
    let fetched = nodes[0].connect().await.fetch(&topic, 0).await;
    let batches = headers(fetched.records.as_ref());
    let (first, last) = (batches.first().unwrap(), batches.last().unwrap());
    assert_eq!((first.base_offset, first.partition_leader_epoch), (Offset(0), LeaderEpoch(0)));
    assert!(first.max_timestamp.0 > now().0 + TEN_MINUTES_MS / 2);
    assert!(last.max_timestamp.0 < now().0 - TEN_MINUTES_MS / 2);
    assert!(last.base_offset > first.base_offset);

    nodes.insert(0, host.start().await);
    wait_for_isr(&nodes[1], &topic, 0, &[1, 2]).await;
}

#[tokio::test]
async fn leader_validates_timestamps_against_its_own_clock() {
    let (nodes, _) = start_with_skewed_clocks(&[]).await;
    // The default allows timestamps up to an hour ahead, so a skew of ten minutes passes.
    let lenient = create_led_by_each(&nodes, "lenient", &[]).await;
    let strict = [("message.timestamp.after.max.ms", "60000")];
    let strict = create_on(&nodes[0], "strict", &[&[1, 2, 3], &[2, 3, 1]], &strict).await;
    produce_until_acknowledged(&nodes[0], &strict, 0, "behind its leader").await;
    let sent_at = now();
    assert_eq!(produce_at(&nodes[1], &lenient, 1, sent_at).await, (ErrorCode::None, None));
    let (error, message) = produce_at(&nodes[1], &strict, 1, sent_at).await;
    let message = message.unwrap();
    assert_eq!(error, ErrorCode::InvalidTimestamp);
    let expected = format!("Timestamp {sent_at} of the message is out of range.");
    assert!(message.starts_with(&expected), "{message}");

    // Followers replicate the leader's batches without validating timestamps.
    wait_for_isr(&nodes[0], &strict, 0, &[1, 2, 3]).await;
    let response = produce(&nodes[0], &strict, 0, "again", Duration::from_secs(20)).await;
    assert_eq!(response.error_code, ErrorCode::None);
    nodes.iter().for_each(|node| node.log().assert_no_fencing());
}

#[tokio::test]
async fn offsets_stay_for_as_long_as_their_topic_needs() {
    const DAY_MS: i64 = 86_400_000;
    let clock = SkewedClock::default();
    let injected = clock.clone();
    let mut host = Host::new(&[SINGLE_NODE, &["offsets.retention.check.interval.ms=50"]].concat());
    host.override_env(move |env| env.clock = Arc::new(injected.clone()));
    let mut node = host.start().await;

    // Each group reads the topic of its name.
    let mut client = node.connect().await;
    let topics: [(&str, &[(&str, &str)]); 3] = [
        ("compacted", &[("cleanup.policy", "compact")]),
        ("default", &[]),
        ("endless", &[("retention.ms", "-1")]),
    ];
    for (name, configs) in topics {
        let topic = client.create_topic(name, 1, configs).await;
        wait_for_coordinator(&mut client, name).await;
        let offset =
            OffsetCommitRequestPartition { committed_offset: Offset(0), ..Default::default() };
        commit_as_non_member(&mut client, name, &topic, vec![offset]).await;
    }

    let remaining: [(i64, &[&str]); 3] =
        [(33, &["default", "endless"]), (300, &["endless"]), (366, &[])];
    for (day, expected) in remaining {
        let host = node.stop().await;
        clock.set(day * DAY_MS);
        node = host.start().await;

        wait_for("the other groups expire", async || {
            let groups = list_groups(&mut node.connect().await).await;
            let mut names: Vec<_> = groups.iter().map(|group| group.group_id.as_str()).collect();
            names.sort_unstable();
            (names == expected).then_some(())
        })
        .await;
    }
}

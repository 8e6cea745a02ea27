//! Scenarios of client quotas: a throttled client finishes, at about the rate of its quota.

use std::time::Duration;

use anyhow::{Result, ensure};
use client::{Acks, Admin, Cluster, NewTopic, Producer, ProducerOptions, ProducerRecord};
use futures_util::future::{try_join, try_join_all};
use protocol::{
    ErrorCode, TopicPartition,
    quota::{EntityName, QuotaEntity, QuotaKey},
};
use tokio::time::{Instant, sleep};

use super::group_fixture::require;
use crate::{
    cluster_spec::ClusterSpec,
    entity::{Rng, task_rng},
    property::QUOTA_RATE,
    workload::{consume, create},
    world::World,
};

const BYTE_RATE: u32 = 20_000;
const RECORD_BYTES: u32 = 4_000;

/// Twelve seconds of the quota.
const RECORDS: u32 = 60;

/// The window of the quotas. A node that is new to a client lets this much of its quota pass at once.
const WINDOW: Duration = Duration::from_secs(2);

/// The time in which a killed node is replaced.
const FAILOVER_TIME: Duration = Duration::from_secs(6);

/// Nodes and clients are all `ANONYMOUS`, so the default user's quotas would also hit replication.
pub(super) fn three_nodes() -> ClusterSpec {
    ClusterSpec::combined(3)
        .with("auto.leader.rebalance.enable=false")
        .with("quota.window.num=2")
        .with("controller.quota.window.num=2")
}

/// The leader is killed while the producer, or the consumer after it, is throttled.
pub(super) async fn throttled_producer_and_consumer_finish_across_failover(
    world: World,
) -> Result<()> {
    let (cluster, partition) = start(&world).await?;
    let rate = f64::from(BYTE_RATE);
    set_quota(&world, QuotaKey::ProducerByteRate, rate).await?;
    set_quota(&world, QuotaKey::ConsumerByteRate, rate).await?;
    set_quota(&world, QuotaKey::RequestPercentage, 50.0).await?;
    let fails_producer = task_rng().gen_bool(0.5);

    let started_at = Instant::now();
    let producing = produce(&cluster, &partition, Acks::All);
    try_join(producing, fail_over(&world, &partition, fails_producer)).await?;
    check_time("producing", started_at.elapsed(), transfer_time(), fails_producer)?;

    let started_at = Instant::now();
    let consuming = consume::read_without_history(&cluster, &partition);
    let (log, ()) = try_join(consuming, fail_over(&world, &partition, !fails_producer)).await?;
    ensure!(log.iter().map(|record| record.offset.0).eq(0..i64::from(RECORDS)), "wrong offsets");
    check_time("consuming", started_at.elapsed(), transfer_time(), !fails_producer)
}

/// Only the muting of its connection can slow a producer that gets no responses.
pub(super) async fn producer_without_acks_is_held_to_its_quota(world: World) -> Result<()> {
    let (cluster, partition) = start(&world).await?;
    set_quota(&world, QuotaKey::ProducerByteRate, f64::from(BYTE_RATE)).await?;
    let started_at = Instant::now();
    produce(&cluster, &partition, Acks::None).await?;
    let partitions = [partition];
    while consume::ends(&cluster, &partitions).await?[&partitions[0]].0 < i64::from(RECORDS) {
        ensure!(started_at.elapsed() < 3 * transfer_time(), "records without acks were lost");
        sleep(Duration::from_millis(250)).await;
    }
    check_time("producing", started_at.elapsed(), transfer_time(), false)
}

/// The first delay is longer than the client's request timeout, and the active controller is killed
/// during a later one.
pub(super) async fn throttled_admin_creates_all_topics_across_failover(world: World) -> Result<()> {
    world.start().await?;
    let admin = Admin::new(world.client().await?);
    set_quota(&world, QuotaKey::ControllerMutationRate, 0.5).await?;
    let topic = |(index, partitions): (u32, i32)| {
        NewTopic::new(format!("topic-{index}")).partitions(partitions).replication_factor(1)
    };
    let topics: Vec<_> = (0..).zip([4, 1, 1, 1, 1, 1, 1]).map(topic).collect();
    let failing_over = async {
        let pause = Duration::from_millis(task_rng().gen_range(6500..10_000));
        sleep(pause).await;
        world.active_controller()?.kill();
        anyhow::Ok(())
    };
    let started_at = Instant::now();
    let creating = async { anyhow::Ok(admin.create_topics(&topics, false).await?) };
    let (results, ()) = try_join(creating, failing_over).await?;
    for (name, result) in results {
        // The response to an earlier attempt may have been lost with the controller.
        let code = result.as_ref().err().and_then(client::Error::code);
        ensure!(
            result.is_ok() || code == Some(ErrorCode::TopicAlreadyExists),
            "{name}: {result:?}"
        );
    }
    // The last topic may put the bucket into debt, so nine partitions are waited for.
    check_time("creating topics", started_at.elapsed(), Duration::from_secs(18), true)
}

async fn start(world: &World) -> Result<(Cluster, TopicPartition)> {
    world.start().await?;
    let cluster = world.client().await?;
    let topic = NewTopic::new("limited").partitions(1).replication_factor(3);
    let partition = create(&cluster, topic).await?.remove(0);
    Ok((cluster, partition))
}

async fn fail_over(world: &World, partition: &TopicPartition, is_due: bool) -> Result<()> {
    if is_due {
        let pause = Duration::from_millis(task_rng().gen_range(500..5000));
        sleep(pause).await;
        world.leader(partition).await?.kill();
    }
    Ok(())
}

async fn set_quota(world: &World, key: QuotaKey, limit: f64) -> Result<()> {
    let changes = [(QuotaEntity::user(EntityName::Default), [(key, Some(limit))].into())].into();
    for (_, result) in
        Admin::new(world.client().await?).alter_client_quotas(&changes, false).await?
    {
        result?;
    }
    world.wait_for_metadata_propagation().await
}

/// Sends all records as fast as the producer takes them, one per batch.
async fn produce(cluster: &Cluster, partition: &TopicPartition, acks: Acks) -> Result<()> {
    let options = ProducerOptions {
        acks,
        idempotence: acks == Acks::All,
        batch_bytes: usize::try_from(RECORD_BYTES)?,
        ..ProducerOptions::default()
    };
    let producer = Producer::new(cluster.clone(), options);
    let value = vec![0_u8; usize::try_from(RECORD_BYTES)?];
    let record = || ProducerRecord::new(partition.topic.clone(), value.clone());
    let sends = (0..RECORDS).map(|_| producer.send(record().with_partition(partition.partition)));
    try_join_all(sends).await?;
    Ok(())
}

fn transfer_time() -> Duration {
    Duration::from_secs((RECORDS * RECORD_BYTES / BYTE_RATE).into())
}

/// Checks that work took about the time that its quota implies. Each node that it used has let one
/// window pass at once.
fn check_time(
    work: &str,
    elapsed: Duration,
    implied: Duration,
    has_failed_over: bool,
) -> Result<()> {
    let (nodes, outage) = if has_failed_over { (2, FAILOVER_TIME) } else { (1, Duration::ZERO) };
    let expected = (implied - WINDOW * nodes) * 2 / 3..implied * 3 / 2 + outage;
    let details = format!("{work} took {elapsed:?}, and its quota implies {expected:?}");
    require(expected.contains(&elapsed), QUOTA_RATE, &details)
}

//! A scenario of the response memory: slow consumers exhaust it, and take turns.

use std::{
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use anyhow::{Result, ensure};
use client::{Cluster, NewTopic, Producer, ProducerOptions, ProducerRecord};
use futures_util::future::{try_join, try_join_all};
use protocol::TopicPartition;
use tokio::time::{Instant, sleep, sleep_until};

use super::{
    group_fixture::require,
    zero_copy::{fetch, receive, request},
};
use crate::{cluster_spec::ClusterSpec, property::TIMELY_RESPONSE, workload::create, world::World};

/// More than a connection's windows. Ten such batches fill their part of the response memory.
const LARGE_BYTES: usize = 350_000;

/// More than a consumer gets without a turn.
const SMALL_BYTES: usize = 60_000;

const SLOW_CONSUMERS: usize = 14;

/// How long the slow consumers leave their responses unread.
const STALL_TIME: Duration = Duration::from_secs(6);

/// Responses get 4 MiB, and none is sent from a file.
pub(super) fn small_node() -> ClusterSpec {
    ClusterSpec::single()
        .with("ottla.memory.bytes=67108864")
        .with("ottla.fetch.verify.every.read=true")
}

pub(super) async fn slow_consumers_take_turns_and_delay_no_small_batch(world: World) -> Result<()> {
    world.start().await?;
    let cluster = world.client().await?;
    let large = topic_with_batch(&cluster, "large", LARGE_BYTES).await?;
    let small = topic_with_batch(&cluster, "small", SMALL_BYTES).await?;
    let (world, machine) = (&world, world.single_machine());
    let (stall_end, responses) = (Instant::now() + STALL_TIME, AtomicUsize::new(0));

    let slow_consumers = (0..SLOW_CONSUMERS).map(|_| async {
        let mut response = request(world, machine, &large, 1).await?;
        responses.fetch_add(1, Ordering::Relaxed);
        sleep_until(stall_end).await;

        let mut records = receive(&mut response).await?.records.unwrap_or_default();
        // A wait for a turn may time out.
        while records.is_empty() {
            records = fetch(world, machine, &large, 1).await?.records.unwrap_or_default();
        }
        ensure!(records.len() > LARGE_BYTES, "a slow consumer got {} bytes", records.len());
        anyhow::Ok(())
    });

    let bystander = async {
        sleep(STALL_TIME / 4).await;
        let records = fetch(world, machine, &small, 1).await?.records.unwrap_or_default();
        let details = format!("the bystander got {} bytes", records.len());
        require(records.len() > SMALL_BYTES, TIMELY_RESPONSE, &details)?;
        let details = "the bystander waited for the slow consumers";
        require(Instant::now() < stall_end, TIMELY_RESPONSE, details)?;

        let responses = responses.load(Ordering::Relaxed);
        ensure!(responses < SLOW_CONSUMERS, "{responses} large batches exceed the budget");
        anyhow::Ok(())
    };
    try_join(try_join_all(slow_consumers), bystander).await?;
    Ok(())
}

async fn topic_with_batch(cluster: &Cluster, name: &str, bytes: usize) -> Result<TopicPartition> {
    let topic = NewTopic::new(name).partitions(1).replication_factor(1);
    let topic = topic.config("internal.segment.bytes", "10000000");
    let partition = create(cluster, topic).await?.remove(0);

    let record = ProducerRecord::new(partition.topic.clone(), vec![0_u8; bytes]);
    let producer = Producer::new(cluster.clone(), ProducerOptions::default());
    producer.send(record.with_partition(partition.partition)).await?;
    Ok(partition)
}

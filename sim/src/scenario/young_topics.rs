//! Stories of topics that were created just now: of what can go wrong only once in a log's life.

use std::time::Duration;

use anyhow::{Context, Result};
use client::{ProducerOptions, ProducerRecord};
use madsim::rand::{Rng, thread_rng};
use protocol::TopicPartition;
use simdisk::Crash;

use super::story::{Story, moments, patiently};
use crate::{
    convergence,
    workload::{Flush, create, sender::Sender, small_topic},
    world::World,
};

/// What is left of a log that didn't fit keeps nobody from creating it when there is room (found by seed
/// 1155).
pub(super) async fn log_creation_is_retried_after_full_disk(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    for _ in 0..8 {
        let broker = world.any_broker();
        let room = thread_rng().gen_range(0..200);
        world.trace.note(format_args!("node {} has room for {room} bytes", broker.id()));
        broker.disk().leave_room(room);
        story.recreate(Flush::Sometime).await?;
        moments(1_000).await;
        broker.disk().make_room();
        world.until_in_sync(&story.partition, 3).await?;
        story.write(5).await?;
    }
    story.expect_what_was_promised().await
}

/// Of several segments that are all new, a power loss takes the last ones. A log without its first one
/// would look as if that had been deleted, and its broker would have the others delete it too (found by
/// seed 9956 of the groups).
pub(super) async fn new_log_keeps_first_segment_after_power_loss(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    for _ in 0..8 {
        // Almost a segment; and the next begins with the next records.
        story.write(27).await?;
        let broker = world.any_broker();
        let failing = async {
            let changes = thread_rng().gen_range(0..30);
            broker.crash_within(changes, Duration::from_secs(1), Crash::Power).await;
            moments(300).await;
            broker.start();
        };
        let (written, ()) = tokio::join!(story.write(30), failing);
        written?;
        broker.until_it_serves().await?;
        world.until_in_sync(&story.partition, 3).await?;
        story.expect_what_was_promised().await?;
        story.recreate(Flush::Sometime).await?;
        world.until_in_sync(&story.partition, 3).await?;
    }
    Ok(())
}

/// A leader hears of its partition between two batches of a producer. If it took the second for that
/// producer's first, the real first one would be out of order for ever (found by seed 1474).
pub(super) async fn late_leader_keeps_first_batches_in_order(world: World) -> Result<()> {
    world.start().await?;
    let cluster = world.client().await?;
    let options = ProducerOptions { linger: Duration::ZERO, ..patiently() };
    let sender = Sender::new(&world.history, cluster.clone(), options);
    for round in 0..10 {
        let late = world.any_broker();
        let news = Duration::from_millis(thread_rng().gen_range(20..250));
        for controller in world.controllers() {
            world.network.slow_down(controller.address(), late.address(), news);
        }
        // Before the first refusal arrives, others are on their way.
        world.network.slow_down(late.address(), world.clients(), Duration::from_millis(100));
        let topic =
            small_topic(&format!("young-{round}"), 3, Flush::Sometime).replication_factor(3);
        let partitions = create(&cluster, topic).await?;
        let is_led =
            |partition: &&TopicPartition| world.cast.leader_of(partition) == Some(late.id());
        let partition = partitions.iter().find(is_led).context("everybody leads one")?;

        let mut sent = Vec::new();
        for number in 0..10 {
            let record = ProducerRecord::new(partition.topic.clone(), format!("{round}: {number}"));
            let record = record.with_partition(partition.partition);
            sent.push(sender.queue(record, Some(partition.clone())).await?);
            moments(20).await;
        }
        for sending in sent {
            sending.delivery().await.context("a record wasn't acknowledged")?;
        }
        world.network.mend();
    }
    convergence::until_at_rest(&world).await
}

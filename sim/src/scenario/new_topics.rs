//! Scenarios of faults that can only affect a newly created log.

use std::time::Duration;

use anyhow::{Context, Result};
use client::{ProducerOptions, ProducerRecord};
use protocol::TopicPartition;
use simdisk::Crash;

use super::partition_fixture::{PartitionFixture, reliable_options, sleep_up_to};
use crate::{
    convergence,
    entity::{Rng, task_rng},
    machine::Machine,
    workload::{Flush, create, sender::Sender, small_topic},
    world::World,
};

/// The remains of a log whose creation hit a full disk do not prevent a retry once space is freed
/// (found by seed 1155).
pub(super) async fn log_creation_is_retried_after_full_disk(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    for _ in 0..8 {
        let broker = world.any_broker();
        let free = task_rng().gen_range(0..200);
        world.trace.note(format_args!("node {} has {free} bytes free", broker.id()));
        broker.disk().limit_free_space(free);
        fixture.recreate(Flush::Sometime).await?;
        sleep_up_to(1_000).await;
        broker.disk().restore_capacity();
        world.wait_for_isr_size(&fixture.partition, 3).await?;
        fixture.write(5).await?;
    }
    fixture.expect_acked_records().await
}

/// A leader that cannot create its log hands the partition over, and rejoins the ISR once it can. The broker has
/// no reserve, so its heartbeats report no full directory.
pub(super) async fn leader_that_cannot_create_its_log_is_replaced(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let replicas: Vec<_> = world.brokers().map(Machine::id).collect();
    let leader = world.machine(replicas[0]);
    leader.disk().limit_free_space(0);

    let topic = small_topic("new", 1, Flush::Sometime).partitions(None).assignments([replicas]);
    fixture.partition = create(&fixture.cluster, topic).await?.remove(0);
    world.wait_for_new_leader(&fixture.partition, leader.id()).await?;
    fixture.write(5).await?;

    leader.disk().restore_capacity();
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    fixture.write(5).await?;
    fixture.expect_acked_records().await
}

/// A power loss may drop the last of several new segments, but never the first alone. Such a log
/// would look as if its start had been deleted, and its broker would make the other replicas delete
/// it too (found by seed 9956 of the group swarm).
pub(super) async fn new_log_keeps_first_segment_after_power_loss(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    for _ in 0..8 {
        // Almost fill a segment, so that the next write rolls it.
        fixture.write(27).await?;
        let broker = world.any_broker();
        let power_loss = async {
            let changes = task_rng().gen_range(0..30);
            broker.crash_within(changes, Duration::from_secs(1), Crash::Power).await;
            sleep_up_to(300).await;
            broker.start();
        };
        let (written, ()) = tokio::join!(fixture.write(30), power_loss);
        written?;
        broker.wait_until_serving().await?;
        world.wait_for_isr_size(&fixture.partition, 3).await?;
        fixture.expect_acked_records().await?;
        fixture.recreate(Flush::Sometime).await?;
        world.wait_for_isr_size(&fixture.partition, 3).await?;
    }
    Ok(())
}

/// A leader receives its partition's metadata between two batches of a producer. If it accepted the
/// second batch as the producer's first, the real first batch would be out of order forever (found
/// by seed 1474).
pub(super) async fn late_leader_keeps_first_batches_in_order(world: World) -> Result<()> {
    world.start().await?;
    let cluster = world.client().await?;
    let options = ProducerOptions { linger: Duration::ZERO, ..reliable_options() };
    let sender = Sender::new(&world.history, cluster.clone(), options);
    for round in 0..10 {
        let late = world.any_broker();
        let delay = Duration::from_millis(task_rng().gen_range(20..250));
        for controller in world.controllers() {
            world.network.slow_down(controller.address(), late.address(), delay);
        }
        // Slow responses put more batches in flight before the first rejection arrives.
        world.network.slow_down(late.address(), world.clients(), Duration::from_millis(100));
        let topic =
            small_topic(&format!("young-{round}"), 3, Flush::Sometime).replication_factor(3);
        let partitions = create(&cluster, topic).await?;
        let is_led =
            |partition: &&TopicPartition| world.view.leader_of(partition) == Some(late.id());
        let partition = partitions.iter().find(is_led).context("the broker leads no partition")?;

        let mut sent = Vec::new();
        for number in 0..10 {
            let record = ProducerRecord::new(partition.topic.clone(), format!("{round}: {number}"));
            let record = record.with_partition(partition.partition);
            sent.push(sender.queue(record, Some(partition.clone())).await?);
            sleep_up_to(20).await;
        }
        for sending in sent {
            sending.delivery().await.context("a record was not acknowledged")?;
        }
        world.network.heal();
    }
    convergence::wait_for_quiescence(&world).await
}

//! A scenario in which two replicas lead in turn, each with records that the other never had.

use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use client::{Acks, Cluster, ProducerOptions, ProducerRecord};
use protocol::TopicPartition;

use crate::{
    convergence,
    history::History,
    workload::{Flush, consume::read_log, create, sender::Sender, small_topic},
    world::World,
};

/// The delivery timeout.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// The interim leader requests the end offset of its epoch from the original leader, which leads
/// again and has never seen that epoch. The start of the leader's next epoch would be the wrong
/// truncation point (KIP-279).
pub(super) async fn interim_leader_truncates_unreplicated_records(world: World) -> Result<()> {
    world.start().await?;
    let cluster = world.client().await?;
    let topic = small_topic("crown", 1, Flush::Sometime)
        .replication_factor(2)
        .config("min.insync.replicas", "2");
    let topic_partition = create(&cluster, topic).await?.remove(0);
    let mut writer = SequentialWriter {
        history: world.history.clone(),
        partition: topic_partition.clone(),
        next: 0,
    };
    for _ in 0..2 {
        world.wait_for_isr_size(&topic_partition, 2).await?;
        writer.write(&cluster, 5).await?;
        let first = world.leader(&topic_partition).await?;
        let isolation = world.isolate_from_nodes(&first);
        writer.write(&world.client_of(&first).await?, 8).await?;
        let second = world.wait_for_new_leader(&topic_partition, first.id()).await?;
        writer.write(&world.client_of(&second).await?, 3).await?;
        second.kill();
        drop(isolation);
        // The first leader stayed eligible, because nothing was committed without it.
        world.wait_for_new_leader(&topic_partition, second.id()).await?;
        writer.write(&world.client_of(&first).await?, 1).await?;
        second.start();
        second.wait_until_serving().await?;
    }
    convergence::wait_for_quiescence(&world).await?;
    read_log(&world.history, &cluster, &topic_partition).await?;
    Ok(())
}

/// Writes numbered records one at a time with acks=1.
struct SequentialWriter {
    history: History,
    partition: TopicPartition,
    next: usize,
}

impl SequentialWriter {
    async fn write(&mut self, cluster: &Cluster, count: usize) -> Result<()> {
        let options = ProducerOptions {
            acks: Acks::Leader,
            idempotence: false,
            ack_timeout: Duration::from_secs(2),
            delivery_timeout: DELIVERY_TIMEOUT,
            block_max: DELIVERY_TIMEOUT,
            ..ProducerOptions::default()
        };
        let sender = Sender::new(&self.history, cluster.clone(), options);
        let TopicPartition { topic, partition } = self.partition.clone();
        for _ in 0..count {
            let value = Bytes::from(format!("record {}", self.next));
            self.next += 1;
            let record = ProducerRecord::new(topic.clone(), value).with_partition(partition);
            let sending = sender.queue(record, Some(self.partition.clone())).await?;
            sending.delivery().await.context("the leader did not acknowledge a record")?;
        }
        Ok(())
    }
}

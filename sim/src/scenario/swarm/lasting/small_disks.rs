//! Disks of a fixed size near their data's. Before they get it, an unclean election leaves one replica with more
//! lost records than its disk will have free. It must set them aside all the same, to rejoin the ISR.

use anyhow::{Context, Result};
use client::{Producer, ProducerOptions, ProducerRecord};
use protocol::TopicPartition;
use tokio::time::{sleep, timeout};

use super::{TOPIC_PREFIX, faults::dispensable_brokers, progress::time_max};
use crate::{
    entity::{seq::SliceRandom, task_rng},
    machine::Machine,
    nemesis::TEARDOWN_DELAY,
    property::PROGRESS_UNDER_FAULT,
    scenario::checks::as_violation,
    workload::{Flush, create, small_topic},
    world::World,
};

/// Several times the space that all later writes and operations need.
const HEADROOM_BYTES: u64 = 150_000;

/// With more free space, the records that exceed it would take too long to write.
const FREE_BYTES_MAX: u64 = 500_000;

const RECORD_BYTES: usize = 10_000;

/// The lost records begin within a segment, and fill several more.
const SEGMENT_BYTES: &str = "50000";

pub(super) fn is_possible(world: &World) -> bool {
    let brokers = dispensable_brokers(world);
    brokers.len() >= 2 && free_bytes(brokers[0]) <= FREE_BYTES_MAX
}

/// The free space of a small disk. The broker stays above its reserve also while it copies a quarter of that
/// space into the trash, or creates its journals.
fn free_bytes(broker: &Machine) -> u64 {
    let config = broker.config();
    let journals = (config.log_dirs.len() * config.log_journal_bytes) as u64;
    config.log_dir_free_bytes_min.saturating_mul(2).saturating_add(journals + HEADROOM_BYTES)
}

pub(super) async fn begin(world: &World, flush: Flush) -> Result<()> {
    let mut brokers = dispensable_brokers(world);
    brokers.shuffle(&mut task_rng());
    let (leader, follower) = (brokers[0], brokers[1]);

    let topic = small_topic(&format!("{TOPIC_PREFIX}unclean"), 1, flush)
        .partitions(None)
        .assignments([vec![leader.id(), follower.id()]])
        .config("internal.segment.bytes", SEGMENT_BYTES)
        .config("compression.type", "producer")
        .config("min.insync.replicas", "1")
        .config("unclean.leader.election.enable", "true");
    let cluster = world.client().await?;
    let at = create(&cluster, topic).await?.remove(0);
    let producer = Producer::new(cluster, ProducerOptions::default());

    let election = async {
        write(&producer, &at, 1).await?;
        follower.kill();
        // Half as much again, since the disk may gain free space before the truncation.
        let lost_records = usize::try_from(free_bytes(leader) * 3 / 2)? / RECORD_BYTES;
        write(&producer, &at, lost_records).await?;

        leader.kill();
        sleep(TEARDOWN_DELAY).await;
        follower.start();
        world.wait_for_leadership(&at, follower).await?;
        follower.wait_until_serving().await
    };
    let elected = timeout(2 * time_max(world), Box::pin(election)).await;
    let elected = elected.context("the unclean election does not end").and_then(|result| result);
    as_violation(PROGRESS_UNDER_FAULT, elected)?;

    for broker in world.brokers() {
        let free = free_bytes(broker);
        world.trace.note(format_args!("node {} has {free} bytes free", broker.id()));
        broker.disk().limit_free_space(free);
    }
    leader.start();
    as_violation(PROGRESS_UNDER_FAULT, leader.wait_until_serving().await)
}

async fn write(producer: &Producer, at: &TopicPartition, count: usize) -> Result<()> {
    for _ in 0..count {
        let record = ProducerRecord::new(at.topic.clone(), vec![b'.'; RECORD_BYTES]);
        producer.send(record.with_partition(at.partition)).await?;
    }
    Ok(())
}

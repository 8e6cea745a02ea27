//! Scenarios of replication with heavily compacted logs.

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use bytes::Bytes;
use client::{Acks, Producer, ProducerOptions, ProducerRecord};
use tokio::time::sleep;

use super::{
    story::{Story, topic},
    unclean::ask_for_an_unclean_election,
};
use crate::{
    history::Pledge,
    workload::{Flush, consume::read_unnoted},
    world::World,
};

/// A key that the filler records do not overwrite.
const KEPT: &str = "kept";

/// A key that is overwritten many times.
const REPLACED: &str = "replaced";

/// The topic's `delete.retention.ms`.
const DELETE_RETENTION: Duration = Duration::from_secs(2);

/// A replica with a new disk copies the compacted log and becomes leader. Another replica has been
/// offline since an epoch of which no record is left, and requests that epoch's end offset. If
/// compaction had dropped the epoch, it would truncate committed records (found by seed 15641 of
/// the group swarm).
pub(super) async fn compaction_keeps_leader_epoch_boundaries(world: World) -> Result<()> {
    let story = begin(&world).await?;
    write(&story, KEPT, 1).await?;
    write(&story, REPLACED, 4).await?;

    let first = world.leader(&story.partition).await?;
    first.kill();
    let second = world.until_led_by_another(&story.partition, first.id()).await?;
    write(&story, REPLACED, 4).await?;
    first.start();
    first.until_it_serves().await?;
    world.until_in_sync(&story.partition, 3).await?;
    let followers = world.followers(&story.partition).await?;
    let [heir, away] = &followers[..] else { bail!("expected three replicas") };
    away.kill();
    world.until_in_sync(&story.partition, 2).await?;
    second.kill();
    world.until_leads(&story.partition, heir).await?;
    write(&story, REPLACED, 300).await?;
    until_compacted(&story).await?;

    second.wipe()?;
    second.start();
    second.until_it_serves().await?;
    world.until_in_sync(&story.partition, 2).await?;
    heir.kill();
    world.until_leads(&story.partition, &second).await?;
    away.start();
    heir.start();
    world.until_all_serve().await?;
    world.until_in_sync(&story.partition, 3).await?;
    expect_the_kept(&story).await
}

/// A record is overwritten and compaction drops it. An unclean election then loses the newer
/// record, and the new leader still has the older one. Replicas that dropped it must fetch it
/// again, although it lies far below the offset where the logs diverge.
pub(super) async fn compacted_record_returns_after_unclean_election(world: World) -> Result<()> {
    let story = begin(&world).await?;
    write(&story, KEPT, 1).await?;
    write(&story, REPLACED, 4).await?;
    let leader = world.leader(&story.partition).await?;
    let followers = world.followers(&story.partition).await?;
    let [behind, other] = &followers[..] else { bail!("expected three replicas") };
    behind.kill();
    world.until_in_sync(&story.partition, 2).await?;
    write(&story, KEPT, 1).await?;
    write(&story, REPLACED, 300).await?;
    until_compacted(&story).await?;

    leader.kill();
    other.kill();
    behind.start();
    behind.until_it_serves().await?;
    ask_for_an_unclean_election(&world, &story.partition).await?;
    world.until_leads(&story.partition, behind).await?;
    leader.start();
    other.start();
    world.until_all_serve().await?;
    world.until_in_sync(&story.partition, 3).await?;
    behind.kill();
    other.kill();
    world.until_leads(&story.partition, &leader).await?;
    expect_the_kept(&story).await
}

/// A replica is offline while a key is deleted, for much longer than `delete.retention.ms`, and the
/// other replicas compact their logs. It returns and becomes leader. Without the tombstone it would
/// keep the key forever.
pub(super) async fn tombstone_outlives_offline_replica(world: World) -> Result<()> {
    let story = begin(&world).await?;
    write(&story, KEPT, 1).await?;
    write(&story, REPLACED, 4).await?;
    let leader = world.leader(&story.partition).await?;
    let followers = world.followers(&story.partition).await?;
    let [away, other] = &followers[..] else { bail!("expected three replicas") };
    away.kill();
    world.until_in_sync(&story.partition, 2).await?;
    delete(&story, KEPT).await?;
    for _ in 0..2 {
        write(&story, REPLACED, 300).await?;
        until_compacted(&story).await?;
        sleep(2 * DELETE_RETENTION).await;
    }
    away.start();
    away.until_it_serves().await?;
    world.until_in_sync(&story.partition, 3).await?;
    leader.kill();
    other.kill();
    world.until_leads(&story.partition, away).await?;
    let log = read_unnoted(&story.cluster, &story.partition).await?;
    let last = log.iter().rfind(|record| record.key.as_deref() == Some(KEPT.as_bytes()));
    ensure!(last.is_none_or(|last| last.value.is_none()), "a deleted key has reappeared");
    Ok(())
}

async fn begin(world: &World) -> Result<Story> {
    let topic = topic(Flush::Sometime)
        .config("min.insync.replicas", "1")
        .config("cleanup.policy", "compact")
        .config("min.cleanable.dirty.ratio", "0.01")
        .config("delete.retention.ms", DELETE_RETENTION.as_millis().to_string());
    let story = Story::begin_with(world.clone(), topic).await?;
    world.history.pledge(&story.partition.topic, Pledge::Nothing);
    Ok(story)
}

async fn expect_the_kept(story: &Story) -> Result<()> {
    let log = read_unnoted(&story.cluster, &story.partition).await?;
    let is_kept = log.iter().any(|record| record.key.as_deref() == Some(KEPT.as_bytes()));
    ensure!(is_kept, "a key that was never deleted is missing");
    Ok(())
}

async fn delete(story: &Story, key: &'static str) -> Result<()> {
    let tombstone = ProducerRecord::to(story.partition.topic.clone()).with_key(key);
    producer(story).send(tombstone).await?;
    Ok(())
}

fn producer(story: &Story) -> Producer {
    // Compaction would retain the last batch of an idempotent producer.
    let options =
        ProducerOptions { acks: Acks::All, idempotence: false, ..ProducerOptions::default() };
    Producer::new(story.cluster.clone(), options)
}

/// Writes a key `times` times, one batch each.
async fn write(story: &Story, key: &'static str, times: usize) -> Result<()> {
    let producer = producer(story);
    for time in 0..times {
        let value = Bytes::from(format!("the value that it has the {time}th time"));
        let record = ProducerRecord::new(story.partition.topic.clone(), value).with_key(key);
        producer.send(record).await?;
    }
    Ok(())
}

/// Waits until compaction has reduced the log to fewer than 100 records.
async fn until_compacted(story: &Story) -> Result<()> {
    for _ in 0..60 {
        let log = read_unnoted(&story.cluster, &story.partition).await?;
        if log.len() < 100 {
            return Ok(());
        }
        sleep(Duration::from_secs(1)).await;
    }
    bail!("timed out waiting for compaction")
}

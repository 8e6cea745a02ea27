//! Scenarios of replication with heavily compacted logs.

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use bytes::Bytes;
use client::{Acks, Producer, ProducerOptions, ProducerRecord};
use tokio::time::sleep;

use super::{
    partition_fixture::{PartitionFixture, topic},
    unclean::request_unclean_election,
};
use crate::{
    history::DurabilityGuarantee,
    workload::{Flush, consume::read_without_history},
    world::World,
};

/// A key that the filler records do not overwrite.
pub(super) const KEPT: &str = "kept";

/// A key that is overwritten many times.
pub(super) const REPLACED: &str = "replaced";

/// The topic's `delete.retention.ms`.
pub(super) const DELETE_RETENTION: Duration = Duration::from_secs(2);

/// A replica with a new disk copies the compacted log and becomes leader. Another replica has been
/// offline since an epoch of which no record is left, and requests that epoch's end offset. If
/// compaction had dropped the epoch, it would truncate committed records (found by seed 15641 of
/// the group swarm).
pub(super) async fn compaction_keeps_leader_epoch_boundaries(world: World) -> Result<()> {
    let fixture = start(&world).await?;
    write(&fixture, KEPT, 1).await?;
    write(&fixture, REPLACED, 4).await?;

    let first = world.leader(&fixture.partition).await?;
    first.kill();
    let second = world.wait_for_new_leader(&fixture.partition, first.id()).await?;
    write(&fixture, REPLACED, 4).await?;
    first.start();
    first.wait_until_serving().await?;
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    let followers = world.followers(&fixture.partition).await?;
    let [successor, offline] = &followers[..] else { bail!("expected three replicas") };
    offline.kill();
    world.wait_for_isr_size(&fixture.partition, 2).await?;
    second.kill();
    world.wait_for_leadership(&fixture.partition, successor).await?;
    write(&fixture, REPLACED, 300).await?;
    wait_for_compaction(&fixture).await?;

    second.wipe()?;
    second.start();
    second.wait_until_serving().await?;
    world.wait_for_isr_size(&fixture.partition, 2).await?;
    successor.kill();
    world.wait_for_leadership(&fixture.partition, &second).await?;
    offline.start();
    successor.start();
    world.wait_until_all_serve().await?;
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    expect_kept_key(&fixture).await
}

/// A record is overwritten and compaction drops it. An unclean election then loses the newer
/// record, and the new leader still has the older one. Replicas that dropped it must fetch it
/// again, although it lies far below the offset where the logs diverge.
pub(super) async fn compacted_record_returns_after_unclean_election(world: World) -> Result<()> {
    let fixture = start(&world).await?;
    write(&fixture, KEPT, 1).await?;
    write(&fixture, REPLACED, 4).await?;
    let leader = world.leader(&fixture.partition).await?;
    let followers = world.followers(&fixture.partition).await?;
    let [lagging, other] = &followers[..] else { bail!("expected three replicas") };
    lagging.kill();
    world.wait_for_isr_size(&fixture.partition, 2).await?;
    write(&fixture, KEPT, 1).await?;
    write(&fixture, REPLACED, 300).await?;
    wait_for_compaction(&fixture).await?;

    leader.kill();
    other.kill();
    lagging.start();
    lagging.wait_until_serving().await?;
    request_unclean_election(&world, &fixture.partition).await?;
    world.wait_for_leadership(&fixture.partition, lagging).await?;
    leader.start();
    other.start();
    world.wait_until_all_serve().await?;
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    lagging.kill();
    other.kill();
    world.wait_for_leadership(&fixture.partition, &leader).await?;
    expect_kept_key(&fixture).await
}

/// A replica is offline while a key is deleted, for much longer than `delete.retention.ms`, and the
/// other replicas compact their logs. It returns and becomes leader. Without the tombstone it would
/// keep the key forever.
pub(super) async fn tombstone_outlives_offline_replica(world: World) -> Result<()> {
    let fixture = start(&world).await?;
    write(&fixture, KEPT, 1).await?;
    write(&fixture, REPLACED, 4).await?;
    let leader = world.leader(&fixture.partition).await?;
    let followers = world.followers(&fixture.partition).await?;
    let [offline, other] = &followers[..] else { bail!("expected three replicas") };
    offline.kill();
    world.wait_for_isr_size(&fixture.partition, 2).await?;
    delete(&fixture, KEPT).await?;
    for _ in 0..2 {
        write(&fixture, REPLACED, 300).await?;
        wait_for_compaction(&fixture).await?;
        sleep(2 * DELETE_RETENTION).await;
    }
    offline.start();
    offline.wait_until_serving().await?;
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    leader.kill();
    other.kill();
    world.wait_for_leadership(&fixture.partition, offline).await?;
    let log = read_without_history(&fixture.cluster, &fixture.partition).await?;
    let last = log.iter().rfind(|record| record.key.as_deref() == Some(KEPT.as_bytes()));
    ensure!(last.is_none_or(|last| last.value.is_none()), "a deleted key has reappeared");
    Ok(())
}

pub(super) async fn start(world: &World) -> Result<PartitionFixture> {
    let topic = topic(Flush::Sometime)
        .config("min.insync.replicas", "1")
        .config("cleanup.policy", "compact")
        .config("min.cleanable.dirty.ratio", "0.01")
        .config("delete.retention.ms", DELETE_RETENTION.as_millis().to_string());
    let fixture = PartitionFixture::start_with(world.clone(), topic).await?;
    world.history.set_guarantee(&fixture.partition.topic, DurabilityGuarantee::Nothing);
    Ok(fixture)
}

async fn expect_kept_key(fixture: &PartitionFixture) -> Result<()> {
    let log = read_without_history(&fixture.cluster, &fixture.partition).await?;
    let is_kept = log.iter().any(|record| record.key.as_deref() == Some(KEPT.as_bytes()));
    ensure!(is_kept, "a key that was never deleted is missing");
    Ok(())
}

pub(super) async fn delete(fixture: &PartitionFixture, key: &'static str) -> Result<()> {
    let tombstone = ProducerRecord::to(fixture.partition.topic.clone()).with_key(key);
    producer(fixture).send(tombstone).await?;
    Ok(())
}

fn producer(fixture: &PartitionFixture) -> Producer {
    // Compaction would retain the last batch of an idempotent producer.
    let options =
        ProducerOptions { acks: Acks::All, idempotence: false, ..ProducerOptions::default() };
    Producer::new(fixture.cluster.clone(), options)
}

/// Writes a key `times` times, one batch each.
pub(super) async fn write(
    fixture: &PartitionFixture,
    key: &'static str,
    times: usize,
) -> Result<()> {
    let producer = producer(fixture);
    for time in 0..times {
        let value = Bytes::from(format!("the value that it has the {time}th time"));
        let record = ProducerRecord::new(fixture.partition.topic.clone(), value).with_key(key);
        producer.send(record).await?;
    }
    Ok(())
}

/// Waits until compaction has reduced the log to fewer than 100 records.
pub(super) async fn wait_for_compaction(fixture: &PartitionFixture) -> Result<()> {
    for _ in 0..60 {
        let log = read_without_history(&fixture.cluster, &fixture.partition).await?;
        if log.len() < 100 {
            return Ok(());
        }
        sleep(Duration::from_secs(1)).await;
    }
    bail!("timed out waiting for compaction")
}

//! Scenarios of DeleteRecords.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result, ensure};
use client::{
    Admin, Consumer, ConsumerOptions, ConsumerRecord, OffsetReset, OffsetSpec, ProducerOptions,
};
use protocol::Offset;
use tokio::time::Instant;

use super::partition_fixture::{PartitionFixture, SHORT_TIMEOUT, reliable_options, topic};
use crate::{
    convergence,
    entity::{Rng, task_rng},
    history::DurabilityGuarantee,
    workload::Flush,
    world::World,
};

/// The time limit for reading the remaining records.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A DeleteRecords response means that all replicas have advanced their log start offset, so no
/// later leader serves the deleted records. All other records remain.
pub(super) async fn delete_records_survives_failover(world: World) -> Result<()> {
    // With `retention.bytes` set, the convergence check compares logs from a common start.
    let topic = topic(Flush::Sometime).config("retention.bytes", "1000000000");
    let mut fixture = PartitionFixture::start_with(world.clone(), topic).await?;
    world.history.set_guarantee(&fixture.partition.topic, DurabilityGuarantee::Nothing);
    let admin = Admin::new(fixture.cluster.clone());
    let mut log_start = Offset(0);
    for _ in 0..5 {
        fixture.write(20).await?;
        log_start = Offset(task_rng().gen_range(log_start.0..=fixture.end().0));
        let before = BTreeMap::from([(fixture.partition.clone(), log_start)]);
        world.observer.deletion_requested(&fixture.partition, log_start);
        let deleted = admin.delete_records(&before).await?.remove(&fixture.partition);
        let low_watermark = deleted.context("no result for the partition")??;
        ensure!(low_watermark >= log_start, "low watermark {low_watermark} is below {log_start}");
        fixture.forget_before(log_start);

        let leader = world.leader(&fixture.partition).await?;
        // With a new disk the replica restarts its log, possibly in the middle of a batch.
        match task_rng().gen_bool(0.5) {
            true => leader.wipe()?,
            false => leader.kill(),
        }
        world.wait_for_new_leader(&fixture.partition, leader.id()).await?;
        fixture.write(5).await?;
        leader.start();
        leader.wait_until_serving().await?;
        world.wait_for_isr_size(&fixture.partition, 3).await?;
        let log = read_remaining(&fixture).await?;
        let first = log.first().context("the log is empty")?.offset;
        ensure!(first >= log_start, "offset {first} reappeared below log start offset {log_start}");
        fixture.expect_acked_records_in(&log)?;
    }
    Ok(())
}

/// A leader crashes with unreplicated records. The next leader reuses their offsets in one batch,
/// and a client deletes records exactly up to the old leader's log end offset. No record is left to
/// show where the two logs diverge.
pub(super) async fn follower_ending_at_log_start_offset_rejoins(world: World) -> Result<()> {
    delete_up_to_the_end_of_a_diverged_log(world, 20).await
}

/// The same where a batch of the next leader starts at that offset, so no fetched batch overlaps
/// the diverged records. The follower must still discard them.
pub(super) async fn follower_ending_at_first_batch_discards_its_log(world: World) -> Result<()> {
    delete_up_to_the_end_of_a_diverged_log(world, 1).await
}

async fn delete_up_to_the_end_of_a_diverged_log(world: World, batch_records: usize) -> Result<()> {
    let topic = topic(Flush::Sometime).config("retention.bytes", "1000000000");
    let mut fixture = PartitionFixture::start_with(world.clone(), topic).await?;
    world.history.set_guarantee(&fixture.partition.topic, DurabilityGuarantee::Nothing);
    fixture.write(20).await?;
    let leader = world.leader(&fixture.partition).await?;
    let followers = world.followers(&fixture.partition).await?;
    let partitioned = world.isolate_from(&leader, &followers);
    let unreplicated = fixture.write_with_acks_1(5).await;
    let last = unreplicated.iter().filter_map(|unreplicated| unreplicated.offset).max();
    let old_leader_end = last.context("the leader acknowledged no record")?.plus(1);
    leader.kill();
    drop(partitioned);
    world.wait_for_new_leader(&fixture.partition, leader.id()).await?;
    let in_one_batch = ProducerOptions {
        linger: Duration::from_millis(100),
        batch_bytes: 64 << 10,
        ..reliable_options()
    };
    for _ in 0..20 / batch_records {
        for (_, result) in fixture.send(batch_records, in_one_batch.clone()).await {
            result.context("a record was not acknowledged")?;
        }
    }
    let admin = Admin::new(fixture.cluster.clone());
    let before = BTreeMap::from([(fixture.partition.clone(), old_leader_end)]);
    world.observer.deletion_requested(&fixture.partition, old_leader_end);
    let deleted = admin.delete_records(&before).await?.remove(&fixture.partition);
    let low_watermark = deleted.context("no result for the partition")??;
    ensure!(
        low_watermark == old_leader_end,
        "low watermark is {low_watermark}, expected {old_leader_end}"
    );
    fixture.forget_before(old_leader_end);

    leader.start();
    leader.wait_until_serving().await?;
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    fixture.write(5).await?;
    fixture.expect_acked_records_in(&read_remaining(&fixture).await?)
}

/// Waits for quiescence, then reads the partition from its log start offset.
async fn read_remaining(fixture: &PartitionFixture) -> Result<Vec<ConsumerRecord>> {
    convergence::wait_for_quiescence(&fixture.world).await?;
    let options =
        ConsumerOptions { offset_reset: OffsetReset::None, ..ConsumerOptions::kafka_defaults() };
    let mut consumer = Consumer::new(fixture.cluster.clone(), options);
    consumer.assign([fixture.partition.clone()]);
    consumer.seek(&fixture.partition, OffsetSpec::Beginning)?;
    let mut records: Vec<ConsumerRecord> = Vec::new();
    let deadline = Instant::now() + TIMEOUT;
    while records.last().map(|last| last.offset.plus(1)) < Some(fixture.end()) {
        ensure!(Instant::now() < deadline, "timed out after reading {} records", records.len());
        records.extend(consumer.poll(SHORT_TIMEOUT).await?);
    }
    Ok(records)
}

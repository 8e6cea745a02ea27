//! Scenarios of DeleteRecords.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result, ensure};
use client::{
    Admin, Consumer, ConsumerOptions, ConsumerRecord, OffsetReset, Place, ProducerOptions,
};
use madsim::rand::{Rng, thread_rng};
use protocol::Offset;
use tokio::time::Instant;

use super::story::{SHORTLY, Story, patiently, topic};
use crate::{convergence, history::Pledge, workload::Flush, world::World};

/// The time limit for reading the remaining records.
const PATIENCE: Duration = Duration::from_secs(60);

/// A DeleteRecords response means that all replicas have advanced their log start offset, so no
/// later leader serves the deleted records. All other records remain.
pub(super) async fn delete_records_survives_failover(world: World) -> Result<()> {
    // With `retention.bytes` set, the convergence check compares logs from a common start.
    let topic = topic(Flush::Sometime).config("retention.bytes", "1000000000");
    let mut story = Story::begin_with(world.clone(), topic).await?;
    world.history.pledge(&story.partition.topic, Pledge::Nothing);
    let admin = Admin::new(story.cluster.clone());
    let mut begins_at = Offset(0);
    for _ in 0..5 {
        story.write(20).await?;
        begins_at = Offset(thread_rng().gen_range(begins_at.0..=story.end().0));
        let before = BTreeMap::from([(story.partition.clone(), begins_at)]);
        let deleted = admin.delete_records(&before).await?.remove(&story.partition);
        let low_watermark = deleted.context("no result for the partition")??;
        ensure!(low_watermark >= begins_at, "low watermark {low_watermark} is below {begins_at}");
        story.forget_before(begins_at);

        let leader = world.leader(&story.partition).await?;
        // With a new disk the replica restarts its log, possibly in the middle of a batch.
        match thread_rng().gen_bool(0.5) {
            true => leader.wipe()?,
            false => leader.kill(),
        }
        world.until_led_by_another(&story.partition, leader.id()).await?;
        story.write(5).await?;
        leader.start();
        leader.until_it_serves().await?;
        world.until_in_sync(&story.partition, 3).await?;
        let log = read_what_is_left(&story).await?;
        let first = log.first().context("the log is empty")?.offset;
        ensure!(first >= begins_at, "offset {first} reappeared below log start offset {begins_at}");
        story.expect_it_in(&log)?;
    }
    Ok(())
}

/// A leader crashes with unreplicated records. The next leader reuses their offsets in one batch,
/// and a client deletes records exactly up to the old leader's log end offset. No record is left to
/// show where the two logs diverge.
pub(super) async fn follower_ending_at_log_start_offset_rejoins(world: World) -> Result<()> {
    let topic = topic(Flush::Sometime).config("retention.bytes", "1000000000");
    let mut story = Story::begin_with(world.clone(), topic).await?;
    world.history.pledge(&story.partition.topic, Pledge::Nothing);
    story.write(20).await?;
    let leader = world.leader(&story.partition).await?;
    let followers = world.followers(&story.partition).await?;
    let apart = world.cut(&leader, &followers);
    let alone = story.write_to_the_leader_alone(5).await;
    let last = alone.iter().filter_map(|alone| alone.offset).max();
    let its_end = last.context("the leader acknowledged no record")?.plus(1);
    leader.kill();
    drop(apart);
    world.until_led_by_another(&story.partition, leader.id()).await?;
    let in_one_batch = ProducerOptions {
        linger: Duration::from_millis(100),
        batch_bytes: 64 << 10,
        ..patiently()
    };
    for (_, answer) in story.send(20, in_one_batch).await {
        answer.context("a record was not acknowledged")?;
    }
    let admin = Admin::new(story.cluster.clone());
    let before = BTreeMap::from([(story.partition.clone(), its_end)]);
    let deleted = admin.delete_records(&before).await?.remove(&story.partition);
    let low_watermark = deleted.context("no result for the partition")??;
    ensure!(low_watermark == its_end, "low watermark is {low_watermark}, expected {its_end}");
    story.forget_before(its_end);

    leader.start();
    leader.until_it_serves().await?;
    world.until_in_sync(&story.partition, 3).await?;
    story.write(5).await?;
    story.expect_it_in(&read_what_is_left(&story).await?)
}

/// Waits for quiescence, then reads the partition from its log start offset.
async fn read_what_is_left(story: &Story) -> Result<Vec<ConsumerRecord>> {
    convergence::until_at_rest(&story.world).await?;
    let options = ConsumerOptions { offset_reset: OffsetReset::None, ..ConsumerOptions::default() };
    let mut consumer = Consumer::new(story.cluster.clone(), options);
    consumer.assign([story.partition.clone()]);
    consumer.seek(&story.partition, Place::Beginning)?;
    let mut records: Vec<ConsumerRecord> = Vec::new();
    let deadline = Instant::now() + PATIENCE;
    while records.last().map(|last| last.offset.plus(1)) < Some(story.end()) {
        ensure!(Instant::now() < deadline, "timed out after reading {} records", records.len());
        records.extend(consumer.poll(SHORTLY).await?);
    }
    Ok(records)
}

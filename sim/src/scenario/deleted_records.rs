//! Stories of records that somebody deletes.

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

/// How long reading what is left may take.
const PATIENCE: Duration = Duration::from_secs(60);

/// An answer says that all replicas have deleted them: whoever leads next begins no sooner. And nothing else is gone.
pub(super) async fn delete_records_survives_failover(world: World) -> Result<()> {
    // Logs that begin at different offsets are compared from where all of them do.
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
        let low_watermark = deleted.context("an answer about the partition")??;
        ensure!(low_watermark >= begins_at, "it begins at {low_watermark}, not at {begins_at}");
        story.forget_before(begins_at);

        let leader = world.leader(&story.partition).await?;
        // With a new disk it begins anew, perhaps within a batch.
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
        let first = log.first().context("something was written since")?.offset;
        ensure!(first >= begins_at, "{first} is there again, as if {begins_at} weren't the first");
        story.expect_it_in(&log)?;
    }
    Ok(())
}

/// A leader dies with records that nobody else has. The next one gives their offsets to others, in one batch, and clients
/// delete exactly so many of those: nothing is left to tell where the two logs part.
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
    let its_end = last.context("the leader takes some")?.plus(1);
    leader.kill();
    drop(apart);
    world.until_led_by_another(&story.partition, leader.id()).await?;
    let in_one_batch = ProducerOptions {
        linger: Duration::from_millis(100),
        batch_bytes: 64 << 10,
        ..patiently()
    };
    for (_, answer) in story.send(20, in_one_batch).await {
        answer.context("a record wasn't acknowledged")?;
    }
    let admin = Admin::new(story.cluster.clone());
    let before = BTreeMap::from([(story.partition.clone(), its_end)]);
    let deleted = admin.delete_records(&before).await?.remove(&story.partition);
    let low_watermark = deleted.context("an answer about the partition")??;
    ensure!(low_watermark == its_end, "it begins at {low_watermark}, not at {its_end}");
    story.forget_before(its_end);

    leader.start();
    leader.until_it_serves().await?;
    world.until_in_sync(&story.partition, 3).await?;
    story.write(5).await?;
    story.expect_it_in(&read_what_is_left(&story).await?)
}

/// The whole partition, wherever it begins, once the cluster has come to rest.
async fn read_what_is_left(story: &Story) -> Result<Vec<ConsumerRecord>> {
    convergence::until_at_rest(&story.world).await?;
    let options = ConsumerOptions { offset_reset: OffsetReset::None, ..ConsumerOptions::default() };
    let mut consumer = Consumer::new(story.cluster.clone(), options);
    consumer.assign([story.partition.clone()]);
    consumer.seek(&story.partition, Place::Beginning)?;
    let mut records: Vec<ConsumerRecord> = Vec::new();
    let deadline = Instant::now() + PATIENCE;
    while records.last().map(|last| last.offset.plus(1)) < Some(story.end()) {
        ensure!(Instant::now() < deadline, "no end after {} records", records.len());
        records.extend(consumer.poll(SHORTLY).await?);
    }
    Ok(records)
}

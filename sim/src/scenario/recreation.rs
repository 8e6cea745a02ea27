//! Scenarios of a topic that is deleted and created again with the same name.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::{ConsumerOptions, ConsumerRecord, GroupConsumer, GroupOptions, OffsetReset};
use madsim::rand::{Rng, thread_rng};
use tokio::time::{Instant, timeout};

use super::{
    group_members::PATIENCE,
    story::{Story, moments, number_of},
};
use crate::{
    workload::{Flush, consume::read_log, members::Sharing},
    world::World,
};

/// A broker misses the recreation and returns with the old topic's log. It never serves those
/// records, even as leader (KIP-516).
pub(super) async fn recreated_topic_has_no_old_records(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    story.write(30).await?;
    let away = world.any_broker();
    let isolation = thread_rng().gen_bool(0.5).then(|| world.isolate(&away));
    if isolation.is_none() {
        away.kill();
    }
    let first = story.recreate(Flush::Sometime).await?;
    world.until_led_by_another(&story.partition, away.id()).await?;
    story.write(10).await?;
    drop(isolation);
    if !away.is_running() {
        away.start();
    }
    away.until_it_serves().await?;
    world.until_in_sync(&story.partition, 3).await?;
    story.write(10).await?;
    world.until_all_is_committed_on(&away, &story.partition).await?;

    // Stop the other brokers, so that this one leads.
    let others: Vec<_> = world.brokers().filter(|other| other.id() != away.id()).collect();
    for other in &others {
        other.kill();
    }
    world.until_leads(&story.partition, &away).await?;
    let log = read_log(&world.history, &story.cluster, &story.partition).await?;
    expect_none_before(first, &log)?;
    moments(100).await;
    for other in &others {
        other.start();
    }
    world.until_all_serve().await?;
    world.until_in_sync(&story.partition, 3).await?;
    story.write(10).await?;
    expect_none_before(first, &story.settled_log().await?)?;
    story.expect_what_was_promised().await
}

/// A member consumes the old topic to its end and commits that offset on revocation. The offset
/// must not apply to the new topic, which has at least as many records.
pub(super) async fn member_reads_recreated_topic_from_start(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    let options = Sharing::Assigned.options(GroupOptions {
        auto_commit: Some(Duration::from_millis(thread_rng().gen_range(10..1_000))),
        consumer: ConsumerOptions {
            offset_reset: OffsetReset::Earliest,
            ..ConsumerOptions::default()
        },
        ..GroupOptions::new("readers")
    });
    let mut member = GroupConsumer::new(world.client().await?, options);
    member.subscribe([story.partition.topic.clone()]);
    let mut first = 0;
    for _ in 0..5 {
        story.write(20).await?;
        let reading = timeout(PATIENCE, async {
            let mut next = first;
            while next < first + 20 {
                let records = member.poll(Duration::from_millis(100)).await?;
                for number in records.iter().filter_map(number_of).filter(|it| *it >= first) {
                    // Records after the committed offset may be delivered again.
                    ensure!(number <= next, "record {next} was skipped");
                    next = next.max(number + 1);
                }
            }
            anyhow::Ok(())
        });
        reading.await.context("timed out waiting for the last record")??;

        let polls_until = Instant::now() + Duration::from_millis(thread_rng().gen_range(0..2_000));
        let polling = async {
            while Instant::now() < polls_until {
                // Polling a deleted topic may fail.
                let _records = member.poll(Duration::from_millis(100)).await;
            }
        };
        first = tokio::join!(story.recreate(Flush::Sometime), polling).0?;
        world.until_in_sync(&story.partition, 3).await?;
    }
    // The final commit may fail, because the topic was deleted.
    let _closed = member.close().await;
    Ok(())
}

fn expect_none_before(first: usize, log: &[ConsumerRecord]) -> Result<()> {
    let resurrected = log.iter().find(|record| number_of(record).is_none_or(|it| it < first));
    ensure!(resurrected.is_none(), "found a record of the deleted topic: {resurrected:?}");
    Ok(())
}

//! Scenarios of a topic that is deleted and created again with the same name.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::{ConsumerOptions, ConsumerRecord, GroupConsumer, GroupOptions, OffsetReset};
use storage::formats::PARTITION_METADATA;
use tokio::time::{Instant, sleep, timeout};

use super::{
    damage::files,
    group_members::REBALANCE_TIMEOUT,
    partition_fixture::{PartitionFixture, number_of, sleep_up_to},
};
use crate::{
    entity::{Rng, task_rng},
    nemesis::{
        TEARDOWN_DELAY,
        file_damage::{self, Damage},
    },
    workload::{Flush, consume::read_log, members::RebalanceProtocol},
    world::World,
};

/// A broker misses the recreation and returns with the old topic's log. It never serves those
/// records, even as leader (KIP-516).
pub(super) async fn recreated_topic_has_no_old_records(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(30).await?;
    let offline = world.any_broker();
    let isolation = task_rng().gen_bool(0.5).then(|| world.isolate(&offline));
    if isolation.is_none() {
        offline.kill();
    }
    let first = fixture.recreate(Flush::Sometime).await?;
    world.wait_for_new_leader(&fixture.partition, offline.id()).await?;
    fixture.write(10).await?;
    drop(isolation);
    if !offline.is_running() {
        offline.start();
    }
    offline.wait_until_serving().await?;
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    fixture.write(10).await?;
    world.wait_until_committed_on(&offline, &fixture.partition).await?;

    // Stop the other brokers, so that this one leads.
    let others: Vec<_> = world.brokers().filter(|other| other.id() != offline.id()).collect();
    for other in &others {
        other.kill();
    }
    world.wait_for_leadership(&fixture.partition, &offline).await?;
    let log = read_log(&world.history, &fixture.cluster, &fixture.partition).await?;
    expect_none_before(first, &log)?;
    sleep_up_to(100).await;
    for other in &others {
        other.start();
    }
    world.wait_until_all_serve().await?;
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    fixture.write(10).await?;
    expect_none_before(first, &fixture.final_log().await?)?;
    fixture.expect_acked_records().await
}

/// A broker misses the recreation, and its old log has lost the file with the topic id. The observer
/// compares the log that it opens with the new topic's.
pub(super) async fn log_without_an_id_joins_no_recreated_topic(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(30).await?;
    let offline = world.followers(&fixture.partition).await?.remove(0);
    offline.kill();
    sleep(TEARDOWN_DELAY).await;
    for path in files(&offline, &fixture.partition, PARTITION_METADATA)? {
        file_damage::apply(&world, &offline, &path, &Damage::Deleted)?;
    }

    fixture.recreate(Flush::Sometime).await?;
    world.wait_for_new_leader(&fixture.partition, offline.id()).await?;
    fixture.write(40).await?;

    offline.start();
    offline.wait_until_serving().await?;
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    fixture.write(10).await?;
    world.wait_until_committed_on(&offline, &fixture.partition).await
}

/// A member consumes the old topic to its end and commits that offset on revocation. The offset
/// must not apply to the new topic, which has at least as many records.
pub(super) async fn member_reads_recreated_topic_from_start(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let options = RebalanceProtocol::Assigned.options(GroupOptions {
        auto_commit: Some(Duration::from_millis(task_rng().gen_range(10..1_000))),
        consumer: ConsumerOptions {
            offset_reset: OffsetReset::Earliest,
            ..ConsumerOptions::kafka_defaults()
        },
        ..GroupOptions::new("readers")
    });
    let mut member = GroupConsumer::new(world.client().await?, options);
    member.subscribe([fixture.partition.topic.clone()]);
    let mut first = 0;
    for _ in 0..5 {
        fixture.write(20).await?;
        let reading = timeout(REBALANCE_TIMEOUT, async {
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

        let polls_until = Instant::now() + Duration::from_millis(task_rng().gen_range(0..2_000));
        let polling = async {
            while Instant::now() < polls_until {
                // Polling a deleted topic may fail.
                let _records = member.poll(Duration::from_millis(100)).await;
            }
        };
        first = tokio::join!(fixture.recreate(Flush::Sometime), polling).0?;
        world.wait_for_isr_size(&fixture.partition, 3).await?;
    }
    // The final commit may fail, because the topic was deleted.
    let _closed = member.close().await;
    Ok(())
}

fn expect_none_before(first: usize, log: &[ConsumerRecord]) -> Result<()> {
    let old_record = log.iter().find(|record| number_of(record).is_none_or(|it| it < first));
    ensure!(old_record.is_none(), "found a record of the deleted topic: {old_record:?}");
    Ok(())
}

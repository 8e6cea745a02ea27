//! `bounded-costs` in the object store: the writes of a backfill follow its bytes, and a slow consumer of many partitions
//! downloads each byte about once.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result};
use client::{Producer, ProducerOptions, ProducerRecord, cluster::Pool};
use protocol::{
    Offset, Timestamp, TopicPartition,
    api::fetch::{FetchPartition, FetchRequest, FetchTopic},
    records::Batches,
};
use tokio::time::{Instant, sleep};

use super::group_fixture::require;
use crate::{
    entity::{Rng, task_rng},
    env::true_time,
    property::BOUNDED_COSTS,
    workload::{
        Flush, create,
        probe::{IDLE_TIME, VERSION_WITH_TOPIC_NAMES},
        small_topic,
        tiered_topics::tiered_if_possible,
    },
    world::World,
};

const PARTITIONS: i32 = 6;
const RECORDS_PER_PARTITION: i64 = 40;
const RECORD_BYTES: usize = 100;
const HOUR_MS: i64 = 3_600_000;
const FETCH_BYTES: i32 = 700;
const FETCHES_MAX: usize = 200;

/// The consumer pauses before this many of its fetches.
const SLOW_FETCHES: usize = 6;

pub(super) async fn check(world: &World, flush: Flush) -> Result<()> {
    let cluster = world.client().await?;
    let configs = [
        ("local.retention.ms", HOUR_MS),
        ("segment.ms", HOUR_MS),
        ("retention.ms", -1),
        ("segment.index.bytes", 10_000),
        ("message.timestamp.before.max.ms", i64::MAX),
    ];
    let topic = tiered_if_possible(world, small_topic("backfill", PARTITIONS, flush))
        .config("message.timestamp.type", "CreateTime");
    let partitions = create(
        &cluster,
        configs.iter().fold(topic, |topic, (key, value)| topic.config(*key, value.to_string())),
    )
    .await?;
    let (producer, started_at) =
        (Producer::new(cluster.clone(), ProducerOptions::default()), Instant::now());
    for _ in 0..RECORDS_PER_PARTITION {
        for at in &partitions {
            let mut record = ProducerRecord::new(at.topic.clone(), vec![b'.'; RECORD_BYTES])
                .with_partition(at.partition);
            record.timestamp = Some(Timestamp(true_time().0 - 24 * HOUR_MS));
            let _delivery = producer.queue(record).await;
        }
        producer.flush().await;
        sleep(Duration::from_millis(40)).await;
    }
    let checks = u64::try_from(started_at.elapsed().as_millis())?
        / world.spec().number("log.retention.check.interval.ms");
    let is_tiered = |at| {
        world
            .view
            .leader_of(at)
            .is_some_and(|id| world.observer.local_start(at, id).0 == RECORDS_PER_PARTITION)
    };
    world.wait_for("the backfill's copies", || partitions.iter().all(is_tiered)).await?;
    let prefix = world.observer.highest_manifest(&partitions[0]).context("no manifest")?.prefix;
    // A segment takes a part, an index, a page and a manifest. Parts are at least half full.
    let writes_max = partitions.len() as u64
        * (1 + 4 * (checks + 2) + 3_500 / world.spec().number("ottla.remote.chunk.bytes"));
    sleep(2 * IDLE_TIME).await;
    let (writes, downloaded_before) = world.bucket()?.traffic(&prefix);
    require(
        writes <= writes_max,
        BOUNDED_COSTS,
        &format!("a backfill takes {writes} writes, not {writes_max}"),
    )?;

    let read = replay_slowly(world, &Pool::new(cluster), &partitions).await?;
    let downloaded = world.bucket()?.traffic(&prefix).1 - downloaded_before;
    require(
        5 * downloaded <= 6 * read,
        BOUNDED_COSTS,
        &format!("a consumer of {read} bytes downloads {downloaded}"),
    )
}

/// Returns the size of the batches.
async fn replay_slowly(world: &World, pool: &Pool, partitions: &[TopicPartition]) -> Result<u64> {
    let (mut offsets, mut read) =
        (BTreeMap::from_iter(partitions.iter().map(|at| (at.partition, Offset(0)))), 0);
    for fetches in 0..FETCHES_MAX {
        let mut by_leader = BTreeMap::<_, Vec<_>>::new();
        for at in partitions.iter().filter(|at| offsets[&at.partition].0 < RECORDS_PER_PARTITION) {
            let wanted = FetchPartition {
                partition: at.partition,
                fetch_offset: offsets[&at.partition],
                partition_max_bytes: FETCH_BYTES,
                ..Default::default()
            };
            by_leader.entry(world.leader(at).await?.id()).or_default().push(wanted);
        }
        if by_leader.is_empty() {
            return Ok(read);
        }
        if fetches < SLOW_FETCHES {
            sleep(Duration::from_millis(task_rng().gen_range(0..4_000))).await;
        }
        for (leader, wanted) in by_leader {
            let topics = vec![FetchTopic {
                topic: partitions[0].topic.clone(),
                partitions: wanted,
                ..Default::default()
            }];
            let request =
                FetchRequest { max_wait_ms: 500, min_bytes: 1, topics, ..Default::default() };
            // The broker may have closed an idle connection.
            let Ok(response) =
                pool.connection(leader).await?.call_at(&request, VERSION_WITH_TOPIC_NAMES).await
            else {
                continue;
            };
            for data in response.responses.iter().flat_map(|it| &it.partitions) {
                for (header, batch) in
                    Batches::new(data.records.as_deref().unwrap_or_default()).flatten()
                {
                    offsets.insert(data.partition_index, header.next_offset());
                    read += batch.len() as u64;
                }
            }
        }
    }
    require(false, BOUNDED_COSTS, &format!("{FETCHES_MAX} fetches reach only {offsets:?}"))
        .map(|()| read)
}

//! `cluster-settles` and `bounded-costs`: a healed cluster does little while it is idle, and little more for a
//! fixed unit of work. Retries and repairs would otherwise hide waste. The bounds follow from the drawn settings.

use std::time::Duration;

use anyhow::{Result, ensure};
use client::{Admin, Offsets, Producer, ProducerOptions, ProducerRecord};
use protocol::{Offset, TopicPartition};
use tokio::time::{Instant, sleep};

use super::{Site, user_cluster::USER_CLUSTER};
use crate::{
    choices,
    cluster_spec::{BROKER_PORT, CONTROLLER_PORT},
    entity::{Rng, task_rng},
    machine::Machine,
    markers,
    object_store::SimBucket,
    property::{BOUNDED_COSTS, CLUSTER_SETTLES},
    scenario::{checks::eventually, transaction_fixture::OFFSETS},
    workload::{create, small_topic, tiered_topics::tiered_if_possible},
    world::World,
};

/// A cluster must be idle for this long, which is the longest interval of its retention check.
const IDLE_MS: u64 = 3_000;
const SETTLE_TIME_MAX: Duration = Duration::from_secs(90);

/// An idle node's changes of its disk in that time: the probes of its latency.
const IDLE_CHANGES_MAX: u64 = 20;
const CHANGES_PER_SCRUB: u64 = 8;

/// The unit of work: this many batches of one record, each followed by an offset commit. They fill two segments.
const BATCHES: u64 = 20;
const RECORD_BYTES: u64 = 500;

/// The size of a follower's fetch and its response, without records.
const FETCH_BYTES: u64 = 300;

/// The unit is repeated for this long. The first opens connections, and a timer's work may fall into another.
const MEASURING_TIME_MAX: Duration = Duration::from_secs(20);

pub(super) async fn check(site: &Site) -> Result<()> {
    // The bounds hold only within the swarm's own ranges of settings.
    if site.plan.has_any(USER_CLUSTER) {
        return Ok(());
    }

    let world = &site.world;
    eventually(CLUSTER_SETTLES, SETTLE_TIME_MAX, async || expect_idle(world).await).await?;
    let cluster = world.client().await?;
    let topic = tiered_if_possible(world, small_topic("metered", 1, site.faults.flush));
    let at = create(&cluster, topic).await?.remove(0);
    let (producer, admin) =
        (Producer::new(cluster.clone(), ProducerOptions::default()), Admin::new(cluster));
    let has_groups = world.view.image().topics().get(OFFSETS.name).is_some();
    let unit = async || {
        let (before, started_at) = (counters(world), Instant::now());
        for _ in 0..BATCHES {
            let value = vec![b'.'; usize::try_from(RECORD_BYTES)?];
            producer.send(ProducerRecord::new(at.topic.clone(), value)).await?;
            if has_groups {
                let offsets = Offsets::from([(at.clone(), Offset(1).into())]);
                admin.alter_consumer_group_offsets(&"metered".into(), &offsets).await?;
            }
        }
        if world.bucket.is_some() {
            sleep(Duration::from_millis(
                world.spec().number("remote.log.manager.task.interval.ms"),
            ))
            .await;
        }
        let bounds = bounds(world, &at, has_groups, started_at.elapsed().as_millis().try_into()?);
        for (((name, after), (_, before)), bound) in
            counters(world).into_iter().zip(before).zip(bounds)
        {
            tracing::debug!(target: "sim::costs", "{name}: {} of {bound}", after - before);
            ensure!(
                after - before <= bound,
                "{BATCHES} batches take {} {name}, not {bound}",
                after - before
            );
        }
        Ok(())
    };
    eventually(BOUNDED_COSTS, MEASURING_TIME_MAX, unit).await?;
    if world.bucket.is_some() && task_rng().gen_bool(0.3) {
        Box::pin(crate::scenario::store_costs::check(world, site.faults.flush)).await?;
    }
    Ok(())
}

fn counters(world: &World) -> [(&'static str, u64); 6] {
    let sum = |count: &dyn Fn(&Machine) -> u64| world.machines().iter().map(count).sum();
    let internal =
        world.view.partitions().into_iter().filter(|(at, _)| at.topic.as_str().starts_with("__"));
    let internal: u64 =
        internal.map(|(at, _)| world.observer.committed_end(&at).0.unsigned_abs()).sum();
    [
        ("connections", sum(&|it| world.network.connections_from(it.address()))),
        ("segments", markers::count("a segment rolls")),
        ("syncs", sum(&|it| it.latency().syncs())),
        ("store requests", world.bucket.as_ref().map_or(0, SimBucket::requests)),
        ("bytes between the nodes", sum(&|it| bytes_of(world, it))),
        ("internal records", internal + world.view.applied()),
    ]
}

/// The bounds of the [`counters`] for a unit of work that took `ms`.
fn bounds(world: &World, at: &TopicPartition, has_groups: bool, ms: u64) -> [u64; 6] {
    let (nodes, replicas) = (world.machines().len() as u64, world.view.isr_of(at).len() as u64);
    let times = |key| ms.div_ceil(world.spec().number(key));

    let (mut segments, mut cleanings, mut flushes) = (0, 0, 0);
    let commits = BATCHES * u64::from(has_groups);
    for (topic, batches, size) in
        [(&at.topic, BATCHES, RECORD_BYTES + 80), (&OFFSETS.name.into(), commits, 130)]
    {
        let config = world.topic_config(topic);

        // An entry of the time index has 12 bytes, and the last is reserved.
        let indexed = u64::from(config.segment_index_bytes / 12 - 1)
            * u64::from(config.index_interval_bytes).max(size);
        let age_max =
            (config.segment_ms - config.segment_jitter_ms).min(config.max_compaction_lag_ms);
        let rolls = (batches * size).div_ceil(indexed.min(config.segment_bytes.into()))
            + ms / age_max.unsigned_abs().max(1);
        segments += rolls;
        // The cleaner may rewrite the log after each roll.
        cleanings += rolls * u64::from(config.cleanup_policy.compact);

        let by_count = config.flush_messages.map_or(0, |count| batches.div_ceil(count));
        let is_synced = config.is_synced || world.view.image().is_always_synced(topic.as_str());
        flushes += if is_synced || config.flush_interval.is_some() { batches } else { by_count };
    }

    let checkpoints = times("replica.high.watermark.checkpoint.interval.ms")
        + times("log.flush.offset.checkpoint.interval.ms");
    let chunk_bytes = world.spec().number("ottla.remote.chunk.bytes");
    let idle_bytes = nodes * idle_bytes_max(world) * ms / IDLE_MS;
    [
        1 + nodes * ((IDLE_MS + ms) / world.spec().number("connections.max.idle.ms")),
        replicas * segments,
        replicas
            * (10 * (segments + cleanings) + 2 * (flushes + scrubs(world, ms)) + 4 * checkpoints)
            + nodes * ms.div_ceil(500),
        // A check of the store's id follows each write, and precedes each heartbeat.
        segments * (8 + 2 * (2_000 / chunk_bytes))
            + 4 * times("ottla.remote.offsets.interval.ms")
            + 2 * nodes * ms.div_ceil(1_000),
        idle_bytes
            + (replicas - 1) * (BATCHES * RECORD_BYTES + (BATCHES + commits) * 2 * FETCH_BYTES),
        commits,
    ]
}

/// A node's scrubber verifies each log twice in its interval, and stores the time.
fn scrubs(world: &World, ms: u64) -> u64 {
    (world.view.partitions().len() as u64 * 2 * ms)
        .div_ceil(world.spec().number("ottla.scrub.interval.ms"))
}

/// The bytes of a node's requests to other nodes, with their responses.
fn bytes_of(world: &World, machine: &Machine) -> u64 {
    [BROKER_PORT, CONTROLLER_PORT]
        .map(|port| world.network.bytes_to(machine.address(), port))
        .iter()
        .sum()
}

/// The bound on [`bytes_of`] an idle node in `IDLE_MS`.
fn idle_bytes_max(world: &World) -> u64 {
    let times = |key| IDLE_MS.div_ceil(world.spec().number(key));
    let per_node = FETCH_BYTES * times("replica.fetch.wait.max.ms")
        + 200 * times("broker.heartbeat.interval.ms")
        + 375 * times("controller.quorum.election.timeout.ms");
    // A mirror keeps asking its source for new topics.
    per_node * (world.machines().len() as u64 + u64::from(choices::has_made("Mirror")))
}

async fn expect_idle(world: &World) -> Result<()> {
    let work = |machine: &Machine| (machine.disk().changes(), bytes_of(world, machine));
    let before: Vec<_> = world.machines().iter().map(work).collect();
    let (applied, bytes_max) = (world.view.applied(), idle_bytes_max(world));
    let changes_max = IDLE_CHANGES_MAX + CHANGES_PER_SCRUB * scrubs(world, IDLE_MS);
    sleep(Duration::from_millis(IDLE_MS)).await;
    for (machine, before) in world.machines().iter().zip(before) {
        let (id, after) = (machine.id(), work(machine));
        let (changes, bytes) = (after.0 - before.0, after.1 - before.1);
        ensure!(changes <= changes_max, "node {id} changes its disk {changes} times");
        ensure!(bytes <= bytes_max, "node {id} exchanges {bytes} bytes, not {bytes_max}");
    }
    ensure!(world.view.applied() == applied, "the metadata keeps changing");
    Ok(())
}

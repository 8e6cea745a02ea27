//! `tiering-settles`: once faults and writes have ended, every closed segment is copied, every orphan is deleted,
//! and the brokers stop sending requests to the object store. Only a recovered cluster that still looks for its store
//! goes on searching.

use std::time::Duration;

use anyhow::Result;
use client::cluster::Pool;
use protocol::{
    ErrorCode, Offset, TopicPartition,
    api::describe_producers::{DescribeProducersRequest, TopicRequest},
};
use tokio::time::{Instant, sleep};

use crate::{
    cluster_spec::LONG_ORPHAN_GRACE,
    object_store::SimBucket,
    property::{TIERING_SETTLES, Violation},
    trace::now,
    world::World,
};

/// The time without a request that counts as idle. It exceeds every interval but the orphan grace.
const IDLE_TIME: Duration = Duration::from_secs(8);

/// The time limit, apart from the orphan grace. A purge may need that several times.
const TIME_MAX: Duration = Duration::from_secs(120);

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Waits until tiering has settled in a quiescent cluster, and checks the producer state of all replicas.
pub(crate) async fn wait_for_tiering(world: &World) -> Result<()> {
    let Some(grace) = world.spec().orphan_grace().filter(|_| !world.is_blind) else {
        return Ok(());
    };
    let (bucket, deadline) = (world.bucket()?, Instant::now() + TIME_MAX + 2 * grace);
    loop {
        let (at, request) = if looks_for_its_store(world, bucket) {
            bucket.last_request_but_searches()
        } else {
            bucket.last_request()
        };
        let is_idle = now() > at + IDLE_TIME;
        let busy =
            || violation(None, format!("an idle cluster sends requests, such as the {request}"));
        let settled = is_idle
            .then_some(())
            .ok_or_else(busy)
            .and_then(|()| {
                world.tiered_partitions().iter().try_for_each(|at| check_copied(world, at))
            })
            .and_then(|()| world.observer.check_no_orphans(grace == LONG_ORPHAN_GRACE));
        match settled {
            Ok(()) => break,
            Err(violation) if Instant::now() >= deadline => return Err(violation.into()),
            Err(_) => sleep(POLL_INTERVAL).await,
        }
    }
    if looks_for_its_store(world, bucket) {
        check_search_rate(world, bucket).await?;
    }

    world.trace.note("tiering has settled");
    check_producers(world).await
}

/// Whether the brokers have to repeat their search for remote logs. Recovered metadata that names no store cannot
/// tell a cluster that has never tiered from one with the wrong bucket.
fn looks_for_its_store(world: &World, bucket: &SimBucket) -> bool {
    let image = world.view.image();
    image.generation().is_recovered()
        && image.remote_logs().store_id().is_none()
        && !bucket.has_remote_log()
}

/// Checks that the brokers search at most once in each task interval.
async fn check_search_rate(world: &World, bucket: &SimBucket) -> Result<()> {
    let before = bucket.searches();
    sleep(IDLE_TIME).await;
    let searches = bucket.searches() - before;

    let interval_ms = world.spec().number("remote.log.manager.task.interval.ms");
    let per_broker = u64::try_from(IDLE_TIME.as_millis())?.div_ceil(interval_ms) + 1;
    let bound = per_broker * u64::try_from(world.brokers().count())?;
    if searches > bound {
        let details =
            format!("an idle cluster searches {searches} times in {IDLE_TIME:?}, not {bound}");
        return Err(violation(None, details).into());
    }
    Ok(())
}

/// Checks that the current leader has written a manifest with all its closed segments.
fn check_copied(world: &World, at: &TopicPartition) -> Result<(), Violation> {
    let config = world.topic_config(&at.topic);
    let active = active_segment(world, at).filter(|_| !config.remote.is_copy_disabled);
    let found = world.observer.highest_manifest(at).map(|it| (it.id.leader_epoch, it.end_offset));
    let epoch = world.view.leader_epoch_of(at);
    if found.is_some_and(|(written_in, end)| Some(written_in) == epoch && Some(end) >= active) {
        return Ok(());
    }
    let details = format!(
        "the active segment of {epoch:?} starts at {active:?}, but the highest manifest has {found:?}"
    );
    Err(violation(Some(at.clone()), details))
}

/// The base offset of the leader's last segment.
fn active_segment(world: &World, at: &TopicPartition) -> Option<Offset> {
    let leader = world.machine(world.view.leader_of(at)?);
    let log = leader.log_of(at)?;
    let base = |name: &str| name.strip_suffix(".log")?.parse().ok().map(Offset);
    leader.disk().look_at_names(&log, |names| names.filter_map(base).max())?
}

async fn check_producers(world: &World) -> Result<()> {
    let (pool, tiered) = (Pool::new(world.client().await?), world.tiered_partitions());
    for (at, partition) in world.view.partitions().into_iter().filter(|(at, _)| tiered.contains(at))
    {
        let topic = TopicRequest { name: at.topic.clone(), partition_indexes: vec![at.partition] };
        let request = DescribeProducersRequest { topics: vec![topic] };
        for broker in partition.isr {
            let response = pool.connection(broker).await?.call(&request).await?;
            let found = response.topics.iter().flat_map(|topic| &topic.partitions);
            for found in found.filter(|found| found.error_code == ErrorCode::None) {
                world.observer.check_producers(&at, broker, &found.active_producers);
            }
        }
    }
    world.observer.violation().map_or(Ok(()), |violation| Err(violation.into()))
}

fn violation(partition: Option<TopicPartition>, details: String) -> Violation {
    Violation { property: TIERING_SETTLES, partition, details }
}

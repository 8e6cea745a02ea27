//! `no-false-health`: probes write to and read from each leader. While one keeps refusing, the reports that
//! `ottla cluster status --check` reads must show a problem.

use std::time::Duration;

use anyhow::Result;
use client::cluster::Pool;
use futures_util::future::try_join_all;
use protocol::{
    ErrorCode, Offset, TopicPartition,
    api::{describe_log_dirs::DescribeLogDirsRequest, describe_replicas::DescribeReplicasRequest},
    records::BatchOptions,
};
use tokio::time::{Instant, sleep};

use super::{Part, Stage};
use crate::{
    env::true_time,
    property::NO_FALSE_HEALTH,
    scenario::{
        group_fixture::require,
        raw_producer::{produce_error, produce_request},
    },
    workload::{create, source_changes::source_topic, transactions::readers::fetch},
    world::World,
};

const PROBE_INTERVAL: Duration = Duration::from_millis(500);

/// The last version of Produce that identifies topics by name.
const PRODUCE_VERSION: i16 = 12;

pub(super) async fn watch(part: &Part<'_>) -> Result<()> {
    let topic = source_topic(&part.world, "probed", 3, part.faults.flush);
    let partitions = create(&part.cluster, topic).await?;
    let pool = Pool::new(part.world.client_without_retries().await?);
    part.wait_for(Stage::Faults).await;
    try_join_all(partitions.iter().map(|at| watch_partition(part, &pool, at))).await.map(drop)
}

async fn watch_partition(part: &Part<'_>, pool: &Pool, at: &TopicPartition) -> Result<()> {
    let (world, mut refuses_since) = (&part.world, None);
    // The ISR shrinks after one and a half times the lag, or when a broker's session has ended.
    let [lag, session] = ["replica.lag.time.max.ms", "broker.session.timeout.ms"]
        .map(|key| world.spec().number(key));
    let time_max = Duration::from_millis(2 * lag + session) + 4 * PROBE_INTERVAL;
    while !part.stop.is_stopped() {
        sleep(PROBE_INTERVAL).await;
        match refusal(world, pool, at).await {
            Some(error) if looks_healthy(world, pool).await.unwrap_or(false) => {
                let time = refuses_since.get_or_insert_with(Instant::now).elapsed();
                let details = format!(
                    "{at} has returned {error} for {time:?}, but the cluster looks healthy"
                );
                require(time < time_max || world.is_blind, NO_FALSE_HEALTH, &details)?;
            }
            _ => refuses_since = None,
        }
    }
    Ok(())
}

/// The leader's error for a write or a read. A leader that the probe cannot reach has none.
async fn refusal(world: &World, pool: &Pool, at: &TopicPartition) -> Option<ErrorCode> {
    let leader = world.view.leader_of(at)?;
    let request =
        produce_request(at, true_time(), None, &".".repeat(200), &BatchOptions::default());
    let written =
        pool.connection(leader).await.ok()?.call_at(&request, PRODUCE_VERSION).await.ok()?;
    let read = fetch(pool, leader, at, Offset(0), 1).await?;
    [produce_error(&written), read.error_code].into_iter().find(|code| !code.is_none())
}

async fn looks_healthy(world: &World, pool: &Pool) -> Result<bool> {
    let is_whole = |it: &metadata::Partition| it.leader.is_some() && it.damage.is_empty();
    let mut is_healthy = world.view.is_fully_replicated()
        && world.view.partitions().iter().all(|it| is_whole(&it.1));
    for broker in world.brokers() {
        if !is_healthy || world.view.active_broker_epoch(broker.id()).is_none() {
            return Ok(false);
        }
        let connection = pool.connection(broker.id()).await?;
        let dirs =
            connection.call(&DescribeLogDirsRequest { topics: Some(Vec::new()) }).await?.results;
        let tiering =
            DescribeReplicasRequest { lists_tiering_problems: true, ..Default::default() };
        is_healthy =
            dirs.iter().all(|it| it.error_code.is_none() && !it.is_full && it.usable_bytes != 0)
                && connection.call(&tiering).await?.tiering_problems.is_empty();
    }
    client::Admin::new(world.client_without_retries().await?).describe_quorum().await?;
    Ok(is_healthy)
}

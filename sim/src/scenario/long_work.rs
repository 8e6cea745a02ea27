//! Scenarios of long work under the lock of a coordinator's shard.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures_util::future::{join, join_all};
use protocol::{ErrorCode, Offset, api::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest};
use tokio::time::{sleep, timeout};

use super::group_fixture::{GroupFixture, three_brokers_with_groups};
use crate::{cluster_spec::ClusterSpec, world::World};

const COMMIT_TIMEOUT: Duration = Duration::from_secs(1);

/// The joins together hold the shard's lock for twice the commit timeout.
const JOINS: u32 = 8;

pub(super) fn with_short_commit_timeout() -> ClusterSpec {
    three_brokers_with_groups()
        .with(format!("offsets.commit.timeout.ms={}", COMMIT_TIMEOUT.as_millis()))
}

fn join_request(fixture: &GroupFixture, group: &str) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: "member".into(),
        rebalance_timeout_ms: 10_000,
        subscribed_topic_names: Some(vec![fixture.partition.topic.clone()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    }
}

/// The shard's task waits behind the joins for longer than the commit timeout. Their records are
/// committed meanwhile, so none of them may time out.
pub(super) async fn write_committed_during_long_work_does_not_time_out(world: World) -> Result<()> {
    let fixture = GroupFixture::start(world.clone()).await?;
    let coordinator = world.leader(&fixture.offsets_partition).await?;

    // A connection starts one request at a time, so each member has its own.
    let mut joins = Vec::new();
    for index in 0..JOINS {
        let pool = fixture.pool(coordinator.id()).await?;
        pool.connection(coordinator.id()).await?;

        let request = join_request(&fixture, &format!("group-{index}"));
        let broker = coordinator.id();
        joins.push(async move {
            let response = pool.connection(broker).await?.call(&request).await?;
            anyhow::Ok(response.error_code)
        });
    }

    coordinator.latency().slow_down_long_work(2 * COMMIT_TIMEOUT / JOINS);
    let errors = join_all(joins).await.into_iter().collect::<Result<Vec<_>>>()?;
    coordinator.latency().slow_down_long_work(Duration::ZERO);
    ensure!(errors.iter().all(|error| *error == ErrorCode::None), "the joins got {errors:?}");

    fixture.commit(Offset(1)).await?;
    fixture.expect_committed(Offset(1)).await
}

/// A client sends two commits and disconnects, seconds before another group's join releases the shard's
/// lock. The second commit is the one that stays.
pub(super) async fn queued_commits_outlive_their_connection(world: World) -> Result<()> {
    disconnect_with_queued_commits(world, None).await
}

/// The same client reconnects, and commits again while its second commit has yet to start.
pub(super) async fn queued_commit_does_not_overwrite_a_newer_one(world: World) -> Result<()> {
    disconnect_with_queued_commits(world, Some(Offset(3))).await
}

async fn disconnect_with_queued_commits(world: World, newer: Option<Offset>) -> Result<()> {
    /// Enough for a request to reach the coordinator.
    const STEP: Duration = Duration::from_secs(1);

    let fixture = GroupFixture::start(world.clone()).await?;
    let coordinator = world.leader(&fixture.offsets_partition).await?;
    let broker = coordinator.id();
    let (staying, leaving) = (fixture.pool(broker).await?, fixture.pool(broker).await?);
    let connection = staying.connection(broker).await?;
    leaving.connection(broker).await?;

    coordinator.latency().slow_down_long_work(5 * STEP);
    let _joining = connection.send(&join_request(&fixture, "other")).await?;
    sleep(STEP).await;
    coordinator.latency().slow_down_long_work(Duration::ZERO);

    let commit = |offset: i64| fixture.commit_at(&leaving, broker, Offset(offset));
    let committed = timeout(STEP, join(commit(1), commit(2))).await;
    ensure!(committed.is_err(), "the commits did not wait for the lock: {committed:?}");
    drop(leaving);

    if let Some(offset) = newer {
        let returning = fixture.pool(broker).await?;
        fixture.commit_at(&returning, broker, offset).await?;
    }

    sleep(5 * STEP).await;
    fixture.expect_committed(newer.unwrap_or(Offset(2))).await
}

//! A scenario of partitions without appends, which the followers' fetch sessions do not read.

use std::time::Duration;

use anyhow::{Result, ensure};
use protocol::Offset;
use tokio::time::{sleep, timeout};

use super::group_fixture::{BROKER_SESSION_TIMEOUT, GroupFixture, three_brokers_with_groups};
use crate::{cluster_spec::ClusterSpec, world::World};

/// `replica.lag.time.max.ms`. The leader checks the ISR twice in this time.
const LAG_TIME_MAX: Duration = Duration::from_secs(4);

/// More than the time between two ISR checks, and less than [`LAG_TIME_MAX`] after a follower's last
/// fetch.
const STILL_IN_SYNC_FOR: Duration = Duration::from_millis(2_500);

pub(super) fn three_brokers_with_long_lag() -> ClusterSpec {
    three_brokers_with_groups()
        .with(format!("replica.lag.time.max.ms={}", LAG_TIME_MAX.as_millis()))
}

/// The fetches of an idle follower count as if they had read the partition. A follower that is cut off
/// gets its whole lag time, and the followers confirm a coordinator that reaches no controller.
pub(super) async fn idle_followers_stay_in_sync_and_confirm_their_leader(
    world: World,
) -> Result<()> {
    let fixture = GroupFixture::start(world.clone()).await?;
    let partition = &fixture.offsets_partition;
    let leader = world.leader(partition).await?;
    let followers = world.followers(partition).await?;
    let pool = fixture.pool(leader.id()).await?;
    sleep(LAG_TIME_MAX).await;

    let cut = world.isolate_from(&leader, &followers[..1]);
    let commit = timeout(STILL_IN_SYNC_FOR, fixture.commit_at(&pool, leader.id(), Offset(1))).await;
    ensure!(commit.is_err(), "the commit did not wait for the idle follower: {commit:?}");
    drop(cut);
    fixture.commit(Offset(2)).await?;
    world.wait_for_isr_size(partition, 3).await?;
    // With all three replicas in the ISR, so that the leader has also learned of it.
    fixture.commit(Offset(3)).await?;

    let outage: Vec<_> = world.controllers().map(|it| world.isolate_from_nodes(it)).collect();
    sleep(BROKER_SESSION_TIMEOUT + Duration::from_secs(1)).await;
    let served = fixture.fetch_offset_at(&pool, leader.id()).await;
    ensure!(matches!(served, Ok(Some(Offset(3)))), "OffsetFetch without controllers: {served:?}");
    drop(outage);
    fixture.expect_committed(Offset(3)).await
}

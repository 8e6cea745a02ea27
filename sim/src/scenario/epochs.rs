//! Scenarios of leader epochs, which locate log divergence, and of broker epochs, which distinguish
//! a broker's registrations.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use protocol::{ApiKey, TopicPartition};
use tokio::time::sleep;

use super::partition_fixture::{PartitionFixture, sleep_up_to};
use crate::{
    entity::{Rng, task_rng},
    machine::Machine,
    workload::{Flush, consume::read_log},
    world::World,
};

/// A large part of the nine-second broker session: a broker silent for this long is not yet fenced.
const MOST_OF_A_SESSION: Duration = Duration::from_millis(5_500);

/// A follower's high watermark lags behind the leader's. A follower elected right after a commit
/// has the committed records, and would have lost them by truncating to its high watermark
/// (KIP-101).
pub(super) async fn follower_keeps_records_above_its_high_watermark(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    for _ in 0..3 {
        fixture.write(20).await?;
        let leader = world.leader(&fixture.partition).await?;
        let followers = world.followers(&fixture.partition).await?;
        let restarted = &followers[task_rng().gen_range(0..followers.len())];
        restarted.kill();
        sleep_up_to(500).await;
        restarted.start();
        restarted.wait_until_serving().await?;
        world.wait_for_isr_size(&fixture.partition, 3).await?;

        fixture.write(20).await?;
        // The records are acknowledged, but the followers' high watermarks do not cover them yet.
        leader.kill();
        let next = world.wait_for_new_leader(&fixture.partition, leader.id()).await?;
        sleep_up_to(50).await;
        next.kill();
        world.wait_for_new_leader(&fixture.partition, next.id()).await?;
        leader.start();
        next.start();
        world.wait_until_all_serve().await?;
        world.wait_for_isr_size(&fixture.partition, 3).await?;
    }
    fixture.expect_acked_records().await
}

/// A replica is elected, appends nothing and is isolated. The next leader has more records of the
/// previous epoch, and they must stay in that epoch when the replica fetches them (found by seed 14
/// of the swarm).
pub(super) async fn empty_leader_epoch_does_not_claim_earlier_records(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(20).await?;
    let first = world.leader(&fixture.partition).await?;
    first.kill();
    world.wait_for_new_leader(&fixture.partition, first.id()).await?;
    fixture.write(20).await?;
    first.start();
    first.wait_until_serving().await?;
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    let leader = world.leader(&fixture.partition).await?;
    let followers = world.followers(&fixture.partition).await?;
    let [successor, other] = &followers[..] else { bail!("expected three replicas") };

    let partitioned = world.isolate_from(successor, [&leader, other]);
    fixture.write_with_acks_1(20).await;
    sleep_up_to(100).await;
    leader.kill();
    world.wait_for_leadership(&fixture.partition, successor).await?;
    world.wait_for_metadata_propagation().await?;
    let isolation = world.isolate_from_nodes(successor);
    world.wait_for_leadership(&fixture.partition, other).await?;
    drop((partitioned, isolation));
    fixture.write(20).await?;
    leader.start();
    leader.wait_until_serving().await?;
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    world.wait_until_committed_on(successor, &fixture.partition).await?;

    // Make that replica the only one left, so that consumers read its log.
    leader.kill();
    other.kill();
    world.wait_for_leadership(&fixture.partition, successor).await?;
    read_log(&world.history, &fixture.cluster, &fixture.partition)
        .await
        .context("reading the last replica's log")?;
    leader.start();
    other.start();
    world.wait_until_all_serve().await?;
    fixture.expect_acked_records().await
}

/// A leader proposes to add a caught-up follower to the ISR. Before the request reaches the
/// controller, the follower loses its unsynced data and registers with a new broker epoch
/// (KIP-903).
pub(super) async fn stale_broker_epoch_cannot_join_isr(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(20).await?;
    let leader = world.leader(&fixture.partition).await?;
    let followers = world.followers(&fixture.partition).await?;
    let follower = &followers[task_rng().gen_range(0..followers.len())];
    let broker_epoch = || world.view.active_broker_epoch(follower.id());
    let first_epoch = broker_epoch().context("the follower is not active")?;

    // The follower leaves the ISR and catches up again. The leader's AlterPartition is held back.
    let cut = world.isolate_from(&leader, [follower]);
    fixture.write(50).await?;
    world.wait_for_isr_size(&fixture.partition, 2).await?;
    let muted = world.mute_towards_controllers(&leader);
    drop(cut);
    wait_for_isr_proposal(&world, follower, &leader, &fixture.partition).await?;

    // Kill the process first, which fences the broker at once. Then drop its unsynced data.
    follower.kill();
    world.wait_for("the follower to be fenced", || broker_epoch().is_none()).await?;
    follower.lose_power();
    let cut = world.isolate_from(&leader, [follower]);
    sleep_up_to(10).await;
    follower.start();
    let is_back = || broker_epoch().is_some_and(|epoch| epoch > first_epoch);
    world.wait_for("the follower to register again", is_back).await?;
    ensure!(
        world.view.leader_of(&fixture.partition) == Some(leader.id()),
        "the leader changed unexpectedly"
    );

    // The controller now receives the proposal with the follower's old broker epoch.
    drop(muted);
    sleep(Duration::from_secs(1)).await;
    let isr = world.view.isr_of(&fixture.partition);
    ensure!(!isr.contains(&follower.id()), "ISR {isr:?} includes a follower that lacks records");
    drop(cut);
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    leader.kill();
    world.wait_for_new_leader(&fixture.partition, leader.id()).await?;
    fixture.write(20).await?;
    leader.start();
    leader.wait_until_serving().await?;
    fixture.expect_acked_records().await
}

/// A leader proposes to add a caught-up follower to the ISR, and the controller rejects it because
/// the follower is fenced. The leader commits more records, and the follower is unfenced. A late
/// duplicate of the request must not expand the ISR.
pub(super) async fn replayed_alter_partition_does_not_expand_isr(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(20).await?;
    let leader = world.leader(&fixture.partition).await?;
    let followers = world.followers(&fixture.partition).await?;
    let follower = &followers[task_rng().gen_range(0..followers.len())];
    let broker_epoch = || world.view.active_broker_epoch(follower.id());
    let first_epoch = broker_epoch().context("the follower is not active")?;

    let cut = world.isolate_from(&leader, [follower]);
    fixture.write(10).await?;
    world.wait_for_isr_size(&fixture.partition, 2).await?;
    // The follower catches up just before its session expires. The proposal arrives just after.
    let follower_muted = world.mute_towards_controllers(follower);
    sleep(MOST_OF_A_SESSION).await;
    let request = || world.network.last_request(leader.address(), ApiKey::AlterPartition);
    let earlier = request();
    let muted = world.mute_towards_controllers(&leader);
    drop(cut);
    wait_for_isr_proposal(&world, follower, &leader, &fixture.partition).await?;
    world.wait_for("the follower's session to expire", || broker_epoch().is_none()).await?;
    drop(muted);
    world
        .wait_for("the AlterPartition request to arrive", || {
            request().is_some() && request() != earlier
        })
        .await?;
    let request = request().context("the leader sent no AlterPartition request")?;

    let cut = world.isolate_from(&leader, [follower]);
    drop(follower_muted);
    world.wait_for("the follower to be unfenced", || broker_epoch().is_some()).await?;
    ensure!(broker_epoch() == Some(first_epoch), "the follower's broker epoch changed");
    fixture.write(20).await?;
    world.network.send(request).await;
    let isr = world.view.isr_of(&fixture.partition);
    ensure!(!isr.contains(&follower.id()), "ISR {isr:?} includes a follower that lacks records");
    drop(cut);
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    fixture.write(20).await?;
    fixture.expect_acked_records().await
}

/// Waits until a leader has proposed to add `follower` to the ISR.
async fn wait_for_isr_proposal(
    world: &World,
    follower: &Machine,
    leader: &Machine,
    partition: &TopicPartition,
) -> Result<()> {
    let is_proposed =
        || world.view.isr_proposed_by(leader.id(), partition).contains(&follower.id());
    world.wait_for("the follower to be proposed", is_proposed).await
}

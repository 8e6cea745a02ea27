//! Scenarios of leader epochs, which locate log divergence, and of broker epochs, which distinguish
//! a broker's registrations.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use madsim::rand::{Rng, thread_rng};
use protocol::{ApiKey, TopicPartition};
use tokio::time::sleep;

use super::story::{Story, moments};
use crate::{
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
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    for _ in 0..3 {
        story.write(20).await?;
        let leader = world.leader(&story.partition).await?;
        let followers = world.followers(&story.partition).await?;
        let restarted = &followers[thread_rng().gen_range(0..followers.len())];
        restarted.kill();
        moments(500).await;
        restarted.start();
        restarted.until_it_serves().await?;
        world.until_in_sync(&story.partition, 3).await?;

        story.write(20).await?;
        // The records are acknowledged, but the followers' high watermarks do not cover them yet.
        leader.kill();
        let next = world.until_led_by_another(&story.partition, leader.id()).await?;
        moments(50).await;
        next.kill();
        world.until_led_by_another(&story.partition, next.id()).await?;
        leader.start();
        next.start();
        world.until_all_serve().await?;
        world.until_in_sync(&story.partition, 3).await?;
    }
    story.expect_what_was_promised().await
}

/// A replica is elected, appends nothing and is isolated. The next leader has more records of the
/// previous epoch, and they must stay in that epoch when the replica fetches them (found by seed 14
/// of the swarm).
pub(super) async fn empty_leader_epoch_does_not_claim_earlier_records(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    story.write(20).await?;
    let first = world.leader(&story.partition).await?;
    first.kill();
    world.until_led_by_another(&story.partition, first.id()).await?;
    story.write(20).await?;
    first.start();
    first.until_it_serves().await?;
    world.until_in_sync(&story.partition, 3).await?;
    let leader = world.leader(&story.partition).await?;
    let followers = world.followers(&story.partition).await?;
    let [heir, other] = &followers[..] else { bail!("expected three replicas") };

    let apart = world.cut(heir, [&leader, other]);
    story.write_to_the_leader_alone(20).await;
    moments(100).await;
    leader.kill();
    world.until_leads(&story.partition, heir).await?;
    world.until_everybody_knows().await?;
    let isolation = world.isolate_from_nodes(heir);
    world.until_leads(&story.partition, other).await?;
    drop((apart, isolation));
    story.write(20).await?;
    leader.start();
    leader.until_it_serves().await?;
    world.until_in_sync(&story.partition, 3).await?;
    world.until_all_is_committed_on(heir, &story.partition).await?;

    // Make that replica the only one left, so that consumers read its log.
    leader.kill();
    other.kill();
    world.until_leads(&story.partition, heir).await?;
    read_log(&world.history, &story.cluster, &story.partition)
        .await
        .context("reading the last replica's log")?;
    leader.start();
    other.start();
    world.until_all_serve().await?;
    story.expect_what_was_promised().await
}

/// A leader proposes to add a caught-up follower to the ISR. Before the request reaches the
/// controller, the follower loses its unsynced data and registers with a new broker epoch
/// (KIP-903).
pub(super) async fn stale_broker_epoch_cannot_join_isr(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    story.write(20).await?;
    let leader = world.leader(&story.partition).await?;
    let followers = world.followers(&story.partition).await?;
    let follower = &followers[thread_rng().gen_range(0..followers.len())];
    let registration = || world.cast.registration_in_service(follower.id());
    let first_life = registration().context("the follower is not active")?;

    // The follower leaves the ISR and catches up again. The leader's AlterPartition is held back.
    let cut = world.cut(&leader, [follower]);
    story.write(50).await?;
    world.until_in_sync(&story.partition, 2).await?;
    let muteness = world.mute_towards_controllers(&leader);
    drop(cut);
    until_proposed(&world, follower, &leader, &story.partition).await?;

    // Kill the process first, which fences the broker at once. Then drop its unsynced data.
    follower.kill();
    world.until("the follower to be fenced", || registration().is_none()).await?;
    follower.lose_power();
    let cut = world.cut(&leader, [follower]);
    moments(10).await;
    follower.start();
    let is_back = || registration().is_some_and(|epoch| epoch > first_life);
    world.until("the follower to register again", is_back).await?;
    ensure!(
        world.cast.leader_of(&story.partition) == Some(leader.id()),
        "the leader changed unexpectedly"
    );

    // The controller now receives the proposal with the follower's old broker epoch.
    drop(muteness);
    sleep(Duration::from_secs(1)).await;
    let isr = world.cast.isr_of(&story.partition);
    ensure!(!isr.contains(&follower.id()), "ISR {isr:?} includes a follower that lacks records");
    drop(cut);
    world.until_in_sync(&story.partition, 3).await?;
    leader.kill();
    world.until_led_by_another(&story.partition, leader.id()).await?;
    story.write(20).await?;
    leader.start();
    leader.until_it_serves().await?;
    story.expect_what_was_promised().await
}

/// A leader proposes to add a caught-up follower to the ISR, and the controller rejects it because
/// the follower is fenced. The leader commits more records, and the follower is unfenced. A late
/// duplicate of the request must not expand the ISR.
pub(super) async fn replayed_alter_partition_does_not_expand_isr(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    story.write(20).await?;
    let leader = world.leader(&story.partition).await?;
    let followers = world.followers(&story.partition).await?;
    let follower = &followers[thread_rng().gen_range(0..followers.len())];
    let registration = || world.cast.registration_in_service(follower.id());
    let life = registration().context("the follower is not active")?;

    let cut = world.cut(&leader, [follower]);
    story.write(10).await?;
    world.until_in_sync(&story.partition, 2).await?;
    // The follower catches up just before its session expires. The proposal arrives just after.
    let silence = world.mute_towards_controllers(follower);
    sleep(MOST_OF_A_SESSION).await;
    let request = || world.network.last_request(leader.address(), ApiKey::AlterPartition);
    let earlier = request();
    let muteness = world.mute_towards_controllers(&leader);
    drop(cut);
    until_proposed(&world, follower, &leader, &story.partition).await?;
    world.until("the follower's session to expire", || registration().is_none()).await?;
    drop(muteness);
    world
        .until("the AlterPartition request to arrive", || {
            request().is_some() && request() != earlier
        })
        .await?;
    let request = request().context("the leader sent no AlterPartition request")?;

    let cut = world.cut(&leader, [follower]);
    drop(silence);
    world.until("the follower to be unfenced", || registration().is_some()).await?;
    ensure!(registration() == Some(life), "the follower's broker epoch changed");
    story.write(20).await?;
    world.network.send(request).await;
    let isr = world.cast.isr_of(&story.partition);
    ensure!(!isr.contains(&follower.id()), "ISR {isr:?} includes a follower that lacks records");
    drop(cut);
    world.until_in_sync(&story.partition, 3).await?;
    story.write(20).await?;
    story.expect_what_was_promised().await
}

/// Waits until a leader has proposed to add `follower` to the ISR.
async fn until_proposed(
    world: &World,
    follower: &Machine,
    by: &Machine,
    of: &TopicPartition,
) -> Result<()> {
    let is_proposed = || world.cast.isr_proposed_by(by.id(), of).contains(&follower.id());
    world.until("the follower to be proposed", is_proposed).await
}

//! Stories of epochs: those of leaders say what of a log is shared, those of brokers which of their
//! lives is meant.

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

/// After so much silence a broker is still in service, and after its session of nine seconds isn't.
const MOST_OF_A_SESSION: Duration = Duration::from_millis(5_500);

/// Followers hear late of what is committed. One that is elected the moment after has all of it, and
/// would have lost it had it gone by its own high watermark meanwhile (KIP-101).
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
        // It's acknowledged, and no follower has been told.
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

/// It's elected, has nothing to write, and is cut off. Whoever leads next has more of the epoch before
/// than it has, and all of that is still of that epoch (found by seed 14 of the swarm).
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
    let [heir, other] = &followers[..] else { bail!("there are three replicas") };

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

    // What it has made of that is seen when it's the only one left.
    leader.kill();
    other.kill();
    world.until_leads(&story.partition, heir).await?;
    read_log(&world.history, &story.cluster, &story.partition).await.context("of its log")?;
    leader.start();
    other.start();
    world.until_all_serve().await?;
    story.expect_what_was_promised().await
}

/// A leader asks to count a follower that has caught up; by the time that the controller hears of
/// it, that one has lost its memory and come back as another (KIP-903).
pub(super) async fn stale_broker_epoch_cannot_join_isr(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    story.write(20).await?;
    let leader = world.leader(&story.partition).await?;
    let followers = world.followers(&story.partition).await?;
    let follower = &followers[thread_rng().gen_range(0..followers.len())];
    let registration = || world.cast.registration_in_service(follower.id());
    let first_life = registration().context("it is in service")?;

    // It falls out, and comes back. Nobody hears the leader say so.
    let cut = world.cut(&leader, [follower]);
    story.write(50).await?;
    world.until_in_sync(&story.partition, 2).await?;
    let muteness = world.mute_towards_controllers(&leader);
    drop(cut);
    until_proposed(&world, follower, &leader, &story.partition).await?;

    // Its process dies, which is noticed at once, and then its machine loses what wasn't synced.
    follower.kill();
    world.until("its death to be noticed", || registration().is_none()).await?;
    follower.lose_power();
    let cut = world.cut(&leader, [follower]);
    moments(10).await;
    follower.start();
    let is_back = || registration().is_some_and(|epoch| epoch > first_life);
    world.until("it to be back", is_back).await?;
    ensure!(
        world.cast.leader_of(&story.partition) == Some(leader.id()),
        "the leader was given up meanwhile"
    );

    // Now the controller hears what was so in the follower's first life.
    drop(muteness);
    sleep(Duration::from_secs(1)).await;
    let isr = world.cast.isr_of(&story.partition);
    ensure!(!isr.contains(&follower.id()), "{isr:?} are in sync, and one of them was told nothing");
    drop(cut);
    world.until_in_sync(&story.partition, 3).await?;
    leader.kill();
    world.until_led_by_another(&story.partition, leader.id()).await?;
    story.write(20).await?;
    leader.start();
    leader.until_it_serves().await?;
    story.expect_what_was_promised().await
}

/// A leader asks to count a follower that has caught up, and is refused: the follower's broker is out just then. So
/// it goes on without that one, which comes back. A request that comes once more changes nothing by now.
pub(super) async fn replayed_alter_partition_does_not_expand_isr(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    story.write(20).await?;
    let leader = world.leader(&story.partition).await?;
    let followers = world.followers(&story.partition).await?;
    let follower = &followers[thread_rng().gen_range(0..followers.len())];
    let registration = || world.cast.registration_in_service(follower.id());
    let life = registration().context("it is in service")?;

    let cut = world.cut(&leader, [follower]);
    story.write(10).await?;
    world.until_in_sync(&story.partition, 2).await?;
    // Its session is almost over when it catches up, and over when the controllers hear of that.
    let silence = world.mute_towards_controllers(follower);
    sleep(MOST_OF_A_SESSION).await;
    let request = || world.network.last_request(leader.address(), ApiKey::AlterPartition);
    let earlier = request();
    let muteness = world.mute_towards_controllers(&leader);
    drop(cut);
    until_proposed(&world, follower, &leader, &story.partition).await?;
    world.until("its session to be over", || registration().is_none()).await?;
    drop(muteness);
    world.until("its request to arrive", || request().is_some() && request() != earlier).await?;
    let request = request().context("the leader has asked")?;

    let cut = world.cut(&leader, [follower]);
    drop(silence);
    world.until("it to be back", || registration().is_some()).await?;
    ensure!(registration() == Some(life), "it has registered anew");
    story.write(20).await?;
    world.network.send(request).await;
    let isr = world.cast.isr_of(&story.partition);
    ensure!(!isr.contains(&follower.id()), "{isr:?} are in sync, and one of them was told nothing");
    drop(cut);
    world.until_in_sync(&story.partition, 3).await?;
    story.write(20).await?;
    story.expect_what_was_promised().await
}

/// Waits until a leader has asked to count a follower as in sync.
async fn until_proposed(
    world: &World,
    follower: &Machine,
    by: &Machine,
    of: &TopicPartition,
) -> Result<()> {
    let is_proposed = || world.cast.isr_proposed_by(by.id(), of).contains(&follower.id());
    world.until("the follower to be proposed", is_proposed).await
}

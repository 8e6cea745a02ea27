//! Scenarios in which an election must wait for the broker with the best log: one that an operator
//! has unregistered, one that is down, or one that is slow to recover its logs.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::Admin;
use tokio::time::{sleep, timeout};

use super::{
    damage::lose_power_on_the_last_leader,
    group_fixture::require,
    partition_fixture::{PartitionFixture, SHORT_TIMEOUT, sleep_up_to, topic},
    reassignment::{reassign, state, wait_until_on},
    unclean::request_unclean_election,
};
use crate::{
    entity::{Rng, task_rng},
    history::DurabilityGuarantee,
    machine::Machine,
    property::UNCLEAN_ONLY_IF_ALLOWED,
    workload::Flush,
    world::World,
};

/// How long a partition must stay offline: longer than every timeout of the controller.
const OFFLINE_TIME: Duration = Duration::from_secs(90);

/// Longer than any of these scenarios.
const STALL_TIME: Duration = Duration::from_secs(3600);

/// The time in which a broker opens its log directories, before it registers.
const START_TIME: Duration = Duration::from_secs(3);

/// The broker with the only complete replica is unregistered during a move, stopped or running. The
/// move completes only after it has registered again.
pub(super) async fn move_waits_for_its_unregistered_source(world: World) -> Result<()> {
    let (mut fixture, source, target) = one_replica_and_another_broker(&world).await?;
    let at = fixture.partition.clone();
    let isolation = world.isolate_from(&target, [&source]);
    reassign(&world, &at, Some(&[target.id()])).await??;

    if task_rng().gen_bool(0.7) {
        source.stop().await?;
        unregister(&world, &source).await?;
        expect_to_stay_offline(&fixture).await?;
        source.start();
    } else {
        unregister(&world, &source).await?;
    }

    world.wait_for_leadership(&at, &source).await?;
    drop(isolation);
    wait_until_on(&world, &at, &[target.id()]).await?;
    fixture.write(10).await?;
    fixture.expect_acked_records().await
}

/// The broker with the only replica is gone for good. A move and an unclean election replace it.
pub(super) async fn unclean_election_gives_up_an_unregistered_broker(world: World) -> Result<()> {
    let (mut fixture, gone, target) = one_replica_and_another_broker(&world).await?;
    let at = fixture.partition.clone();
    world.history.set_guarantee(&at.topic, DurabilityGuarantee::Nothing);
    gone.stop().await?;
    unregister(&world, &gone).await?;

    reassign(&world, &at, Some(&[target.id()])).await??;
    expect_to_stay_offline(&fixture).await?;
    request_unclean_election(&world, &at).await?;
    wait_until_on(&world, &at, &[target.id()]).await?;

    // The final checks need every broker.
    gone.start();
    gone.wait_until_serving().await?;
    fixture.take_lost_offsets().await?;
    fixture.write(10).await?;
    fixture.expect_acked_records().await
}

/// The followers have all records, and their recovery is slow. For half of the seeds, the active
/// controller changes meanwhile.
pub(super) async fn election_waits_for_brokers_that_recover_their_logs(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let followers = restart_with_stalled_followers(&mut fixture).await?;
    if task_rng().gen_bool(0.5) {
        let controller = world.active_controller()?.clone();
        controller.kill();
        sleep_up_to(2000).await;
        controller.start();
    }
    expect_to_stay_offline(&fixture).await?;

    for follower in &followers {
        follower.latency().reset();
    }
    world.wait_until_all_serve().await?;
    fixture.write(10).await?;
    fixture.expect_acked_records().await
}

/// The recovery of the followers hangs. The operator stops them, and later gives up their records.
pub(super) async fn only_an_unclean_election_gives_up_stopped_brokers(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    world.history.set_guarantee(&fixture.partition.topic, DurabilityGuarantee::Nothing);
    let followers = restart_with_stalled_followers(&mut fixture).await?;
    for follower in &followers {
        follower.kill();
        follower.latency().reset();
    }

    expect_to_stay_offline(&fixture).await?;
    request_unclean_election(&world, &fixture.partition).await?;
    world.leader(&fixture.partition).await?;

    followers.iter().for_each(Machine::start);
    world.wait_until_all_serve().await?;
    fixture.take_lost_offsets().await?;
    fixture.write(10).await?;
    fixture.expect_acked_records().await
}

/// Starts a partition with one replica and some records. Also returns its broker, and another one.
async fn one_replica_and_another_broker(
    world: &World,
) -> Result<(PartitionFixture, Machine, Machine)> {
    let topic = topic(Flush::Sometime).replication_factor(1);
    let mut fixture = PartitionFixture::start_with(world.clone(), topic).await?;
    fixture.write(60).await?;

    let leader = world.leader(&fixture.partition).await?;
    let other = world.brokers().find(|broker| broker.id() != leader.id());
    let other = other.context("no other broker")?.clone();
    Ok((fixture, leader, other))
}

/// Ends a broker's registration. One that is running registers again.
async fn unregister(world: &World, broker: &Machine) -> Result<()> {
    let epoch = || world.view.image().brokers().get(broker.id()).map(|known| known.epoch);
    let before = epoch();

    // The response waits for metadata without the broker, which a running one may never publish.
    let admin = Admin::new(world.client().await?);
    let _response = timeout(SHORT_TIMEOUT, admin.unregister_broker(broker.id())).await;
    world.wait_for("the unregistration", || epoch() != before).await
}

/// All replicas crash and start again. Returns the followers, whose disks stall once they have
/// registered: they send heartbeats, but do not get their logs open.
async fn restart_with_stalled_followers(fixture: &mut PartitionFixture) -> Result<Vec<Machine>> {
    let world = fixture.world.clone();
    let leader = lose_power_on_the_last_leader(fixture).await?;
    let followers = world.brokers().filter(|broker| broker.id() != leader.id());
    let followers: Vec<_> = followers.cloned().collect();

    // A broker opens its logs only once it has metadata.
    for follower in &followers {
        let _isolation = world.isolate_from(follower, world.controllers());
        follower.start();
        sleep(START_TIME).await;
        follower.latency().stall(STALL_TIME);
    }

    let has_empty_elr = || {
        state(&world, &fixture.partition).is_some_and(|partition| {
            followers.iter().all(|follower| !partition.is_electable(follower.id()))
        })
    };
    world.wait_for("the followers to leave the ELR", has_empty_elr).await?;
    leader.start();
    leader.wait_until_serving().await?;
    ensure!(!followers.iter().any(Machine::serves), "a follower has recovered its logs");
    Ok(followers)
}

async fn expect_to_stay_offline(fixture: &PartitionFixture) -> Result<()> {
    sleep(OFFLINE_TIME).await;

    let leader = fixture.world.view.leader_of(&fixture.partition);
    let details = format!("{leader:?} was elected without the log of an awaited broker");
    require(leader.is_none(), UNCLEAN_ONLY_IF_ALLOWED, &details)
}

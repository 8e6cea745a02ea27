//! Stories of those who coordinate groups: what was committed outlives them, and none of them tells
//! what it doesn't know, or no longer knows.

use std::{slice, time::Duration};

use anyhow::{Context, Result, ensure};
use client::{Admin, Error};
use madsim::rand::{Rng, thread_rng};
use protocol::{ErrorCode, Offset};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::ledger::{Ledger, SESSION, demand};
use crate::{
    machine::Machine,
    net::SLOWNESS_MAX,
    property::{COMMITTED_OFFSET_DURABLE, ONE_COORDINATOR, TOPIC_IDENTITY},
    workload::{Flush, create, small_topic},
    world::World,
};

/// How long a request may take that somebody answers.
const PATIENCE: Duration = Duration::from_secs(60);

/// The coordinator dies with the answer still on its lips, with its process or with its power.
pub(super) async fn committed_offset_survives_coordinator_crash(world: World) -> Result<()> {
    let ledger = Ledger::begin(world.clone()).await?;
    for round in 1..=4 {
        for offset in round * 10..round * 10 + 5 {
            ledger.commit(Offset(offset)).await?;
        }
        let coordinator = world.leader(&ledger.kept_in).await?;
        let followers = world.followers(&ledger.kept_in).await?;
        // An answer that doesn't wait for them is far ahead of them.
        slow_down(&world, &coordinator, &followers);
        ledger.commit(Offset(round * 10 + 5)).await?;
        // What is still on its way to them is lost too.
        let cut = world.cut(&coordinator, &followers);
        if thread_rng().gen_bool(0.5) {
            coordinator.kill();
        } else {
            coordinator.lose_power();
        }
        speed_up(&world, &coordinator, &followers);
        world.until_led_by_another(&ledger.kept_in, coordinator.id()).await?;
        drop(cut);
        ledger.expect(Offset(round * 10 + 5)).await?;
        coordinator.start();
        coordinator.until_it_serves().await?;
        world.until_in_sync(&ledger.kept_in, 3).await?;
    }
    Ok(())
}

/// Its followers have the last commit and haven't heard that it's committed: whoever leads next has to
/// find that out before it says anything.
pub(super) async fn new_coordinator_loads_before_serving(world: World) -> Result<()> {
    let ledger = Ledger::begin(world.clone()).await?;
    for round in 1..=4 {
        let coordinator = world.leader(&ledger.kept_in).await?;
        let followers = world.followers(&ledger.kept_in).await?;
        // Whoever leads next is asked from its first moment on.
        let mut pools = Vec::new();
        for follower in &followers {
            pools.push((follower.id(), ledger.pool(follower.id()).await?));
        }
        ledger.commit(Offset(round * 10)).await?;
        slow_down(&world, &coordinator, &followers);
        // And it takes long to hear what the other one has.
        slow_down(&world, &followers[0], &followers[1..]);
        ledger.commit(Offset(round * 10 + 1)).await?;
        coordinator.kill();
        speed_up(&world, &coordinator, &followers);
        let answered = timeout(PATIENCE, async {
            loop {
                for (id, pool) in &pools {
                    if let Ok(found) = ledger.told_by(pool, *id).await {
                        return found;
                    }
                }
                sleep(Duration::from_millis(1)).await;
            }
        });
        let found = answered.await.context("the new coordinator doesn't answer")?;
        speed_up(&world, &followers[0], &followers[1..]);
        let last = Some(Offset(round * 10 + 1));
        demand(
            found == last,
            COMMITTED_OFFSET_DURABLE,
            &format!("{last:?} was committed, and {found:?} is told"),
        )?;
        coordinator.start();
        coordinator.until_it_serves().await?;
        world.until_in_sync(&ledger.kept_in, 3).await?;
    }
    let place = "a new leader's high watermark is below its epoch's start";
    ensure!(world.observer.reached().contains_key(place), "no leader had anything to find out");
    Ok(())
}

/// It has yet to find out what its predecessor committed when nobody hears from it any more. Back again, it
/// sends clients on to the next one, instead of having them wait for ever.
pub(super) async fn coordinator_deposed_while_loading_returns_not_coordinator(
    world: World,
) -> Result<()> {
    let ledger = Ledger::begin(world.clone()).await?;
    let coordinator = world.leader(&ledger.kept_in).await?;
    let followers = world.followers(&ledger.kept_in).await?;
    let mut pools = Vec::new();
    for follower in &followers {
        pools.push(ledger.pool(follower.id()).await?);
    }
    slow_down(&world, &coordinator, &followers);
    slow_down(&world, &followers[0], &followers[1..]);
    ledger.commit(Offset(10)).await?;
    coordinator.kill();
    let next = world.until_led_by_another(&ledger.kept_in, coordinator.id()).await?;
    let id = next.id();
    let place = followers.iter().position(|follower| follower.id() == id);
    let pool = &pools[place.context("who leads next was a follower")?];
    let reading = timeout(PATIENCE, async {
        while code(&ledger.told_by(pool, id).await) != Some(ErrorCode::CoordinatorLoadInProgress) {
            sleep(Duration::from_millis(1)).await;
        }
    });
    reading.await.context("the next coordinator had nothing to find out")?;

    let isolation = world.isolate_from_nodes(&next);
    speed_up(&world, &coordinator, &followers);
    speed_up(&world, &followers[0], &followers[1..]);
    coordinator.start();
    world.until_led_by_another(&ledger.kept_in, id).await?;
    ensure!(ledger.told_by(pool, id).await.is_err(), "nobody could tell it");
    drop(isolation);
    world.until_in_sync(&ledger.kept_in, 3).await?;
    world.until_everybody_knows().await?;
    let told = ledger.told_by(&ledger.pool(id).await?, id).await;
    if world.leader(&ledger.kept_in).await?.id() != id {
        expect_nothing(&told)?;
    }
    ledger.expect(Offset(10)).await
}

/// Nobody coordinates the group while the topic is deleted, and so nobody forgets its offsets.
pub(super) async fn recreated_topic_has_no_committed_offsets(world: World) -> Result<()> {
    let ledger = Ledger::begin(world.clone()).await?;
    ledger.commit(Offset(10)).await?;
    let coordinator = world.leader(&ledger.kept_in).await?;
    coordinator.kill();
    let (admin, topic) = (Admin::new(ledger.cluster.clone()), &ledger.partition.topic);
    let deleted = admin.delete_topics(slice::from_ref(topic)).await?;
    ensure!(deleted.values().all(Result::is_ok), "not deleted: {deleted:?}");
    let is_gone = || world.cast.leader_epoch_of(&ledger.partition).is_none();
    world.until("the topic to be gone", is_gone).await?;
    world.until_led_by_another(&ledger.kept_in, coordinator.id()).await?;
    let again = small_topic(topic.as_str(), 1, Flush::Sometime).replication_factor(2);
    create(&ledger.cluster, again).await?;
    let found = ledger.committed().await?;
    demand(
        found.is_none(),
        TOPIC_IDENTITY,
        &format!("{found:?} is told, which was committed of another topic"),
    )
}

/// Clients reach it, and no other node does. It can't commit anything, and it doesn't tell for ever how
/// far the groups were when it was their coordinator. When it hears of the other one, it says so.
pub(super) async fn deposed_coordinator_stops_serving_offsets(world: World) -> Result<()> {
    let ledger = Ledger::begin(world.clone()).await?;
    ledger.commit(Offset(10)).await?;
    let deposed = world.leader(&ledger.kept_in).await?;
    let (id, pool) = (deposed.id(), ledger.pool(deposed.id()).await?);
    ensure!(ledger.told_by(&pool, id).await? == Some(Offset(10)), "it was the coordinator");

    let isolation = world.isolate_from_nodes(&deposed);
    let isolated = Instant::now();
    let taken = ledger.commit_at(&pool, id, Offset(11)).await;
    demand(
        taken.is_err(),
        COMMITTED_OFFSET_DURABLE,
        "a coordinator without followers has committed an offset",
    )?;
    let next = world.until_led_by_another(&ledger.kept_in, id).await?;
    let taken = ledger.commit_at(&pool, id, Offset(12)).await;
    demand(taken.is_err(), ONE_COORDINATOR, "two coordinators commit offsets of one group")?;
    let elsewhere = ledger.pool(next.id()).await?;
    let committing = timeout(PATIENCE, async {
        while ledger.commit_at(&elsewhere, next.id(), Offset(20)).await.is_err() {
            sleep(Duration::from_millis(50)).await;
        }
    });
    committing.await.context("the new coordinator commits nothing")?;
    // What it has heard last was under way for a moment.
    sleep_until(isolated + SESSION + Duration::from_secs(1)).await;
    for _ in 0..20 {
        expect_nothing(&ledger.told_by(&pool, id).await)?;
        sleep(Duration::from_millis(thread_rng().gen_range(0..100))).await;
    }

    drop(isolation);
    world.until_in_sync(&ledger.kept_in, 3).await?;
    world.until_everybody_knows().await?;
    if world.leader(&ledger.kept_in).await?.id() != id {
        let pool = ledger.pool(id).await?;
        let told = ledger.told_by(&pool, id).await;
        if world.leader(&ledger.kept_in).await?.id() != id {
            expect_nothing(&told)?;
        }
    }
    ledger.expect(Offset(20)).await
}

/// To itself it was the coordinator a moment ago. Another broker is by now, and it speaks with the controller
/// and with its followers of old before it hears of that.
pub(super) async fn paused_coordinator_serves_no_stale_offsets(world: World) -> Result<()> {
    let ledger = Ledger::begin(world.clone()).await?;
    for round in 1..=4 {
        ledger.commit(Offset(round * 10)).await?;
        let paused = world.leader(&ledger.kept_in).await?;
        let (id, pool) = (paused.id(), ledger.pool(paused.id()).await?);
        ensure!(ledger.told_by(&pool, id).await?.is_some(), "it was the coordinator");
        paused.pause();
        let paused_at = Instant::now();
        world.until_led_by_another(&ledger.kept_in, id).await?;
        let last = Offset(round * 10 + 1);
        ledger.commit(last).await?;
        sleep_until(paused_at + SESSION + Duration::from_secs(1)).await;
        paused.go_on();
        for _ in 0..300 {
            if let Ok(told) = ledger.told_by(&pool, id).await {
                let details = format!("{last} was committed while it slept, and it tells {told:?}");
                demand(told == Some(last), COMMITTED_OFFSET_DURABLE, &details)?;
            }
            sleep(Duration::from_millis(1)).await;
        }
        world.until_in_sync(&ledger.kept_in, 3).await?;
    }
    Ok(())
}

/// Makes everything slow between a machine and some others.
fn slow_down(world: &World, machine: &Machine, others: &[Machine]) {
    for other in others {
        world.network.slow_down(machine.address(), other.address(), SLOWNESS_MAX);
        world.network.slow_down(other.address(), machine.address(), SLOWNESS_MAX);
    }
}

fn speed_up(world: &World, machine: &Machine, others: &[Machine]) {
    for other in others {
        world.network.speed_up(machine.address(), other.address());
        world.network.speed_up(other.address(), machine.address());
    }
}

/// Demands that somebody who isn't the coordinator says so.
fn expect_nothing(told: &Result<Option<Offset>, Error>) -> Result<()> {
    let details = format!("whoever was the coordinator once says {told:?}");
    demand(code(told) == Some(ErrorCode::NotCoordinator), ONE_COORDINATOR, &details)
}

/// The error that a broker answers with.
fn code(told: &Result<Option<Offset>, Error>) -> Option<ErrorCode> {
    told.as_ref().err().and_then(Error::code)
}

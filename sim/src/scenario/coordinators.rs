//! Scenarios of group coordinator failover: committed offsets survive it, and no coordinator serves
//! offsets that are stale or not yet loaded.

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

/// The time limit for a request that is expected to succeed.
const PATIENCE: Duration = Duration::from_secs(60);

/// The coordinator crashes or loses power right after it acknowledges a commit.
pub(super) async fn committed_offset_survives_coordinator_crash(world: World) -> Result<()> {
    let ledger = Ledger::begin(world.clone()).await?;
    for round in 1..=4 {
        for offset in round * 10..round * 10 + 5 {
            ledger.commit(Offset(offset)).await?;
        }
        let coordinator = world.leader(&ledger.kept_in).await?;
        let followers = world.followers(&ledger.kept_in).await?;
        // With slow links, a response that does not wait for replication is far ahead of it.
        slow_down(&world, &coordinator, &followers);
        ledger.commit(Offset(round * 10 + 5)).await?;
        // Data still in flight to the followers is lost too.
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

/// The followers have the last commit, but their high watermarks are below it. The next leader must
/// commit and load it before serving offsets.
pub(super) async fn new_coordinator_loads_before_serving(world: World) -> Result<()> {
    let ledger = Ledger::begin(world.clone()).await?;
    for round in 1..=4 {
        let coordinator = world.leader(&ledger.kept_in).await?;
        let followers = world.followers(&ledger.kept_in).await?;
        // Connect now, so that the next leader is queried from its first moment.
        let mut pools = Vec::new();
        for follower in &followers {
            pools.push((follower.id(), ledger.pool(follower.id()).await?));
        }
        ledger.commit(Offset(round * 10)).await?;
        slow_down(&world, &coordinator, &followers);
        // Delay the next leader's high watermark by slowing the link to its follower.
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
        let found = answered.await.context("timed out waiting for the new coordinator")?;
        speed_up(&world, &followers[0], &followers[1..]);
        let last = Some(Offset(round * 10 + 1));
        demand(
            found == last,
            COMMITTED_OFFSET_DURABLE,
            &format!("committed {last:?}, but OffsetFetch returned {found:?}"),
        )?;
        coordinator.start();
        coordinator.until_it_serves().await?;
        world.until_in_sync(&ledger.kept_in, 3).await?;
    }
    let place = "a new leader's high watermark is below its epoch's start";
    ensure!(
        world.observer.reached().contains_key(place),
        "no new leader started with an uncommitted tail"
    );
    Ok(())
}

/// A new coordinator is isolated while it is still loading, and is deposed. After the network heals
/// it must return NOT_COORDINATOR instead of COORDINATOR_LOAD_IN_PROGRESS forever.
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
    let pool = &pools[place.context("the next leader was not a follower")?];
    let reading = timeout(PATIENCE, async {
        while code(&ledger.told_by(pool, id).await) != Some(ErrorCode::CoordinatorLoadInProgress) {
            sleep(Duration::from_millis(1)).await;
        }
    });
    reading.await.context("the next coordinator never returned COORDINATOR_LOAD_IN_PROGRESS")?;

    let isolation = world.isolate_from_nodes(&next);
    speed_up(&world, &coordinator, &followers);
    speed_up(&world, &followers[0], &followers[1..]);
    coordinator.start();
    world.until_led_by_another(&ledger.kept_in, id).await?;
    ensure!(ledger.told_by(pool, id).await.is_err(), "the isolated coordinator served offsets");
    drop(isolation);
    world.until_in_sync(&ledger.kept_in, 3).await?;
    world.until_everybody_knows().await?;
    let told = ledger.told_by(&ledger.pool(id).await?, id).await;
    if world.leader(&ledger.kept_in).await?.id() != id {
        expect_nothing(&told)?;
    }
    ledger.expect(Offset(10)).await
}

/// The topic is deleted while the group has no coordinator to remove its offsets.
pub(super) async fn recreated_topic_has_no_committed_offsets(world: World) -> Result<()> {
    let ledger = Ledger::begin(world.clone()).await?;
    ledger.commit(Offset(10)).await?;
    let coordinator = world.leader(&ledger.kept_in).await?;
    coordinator.kill();
    let (admin, topic) = (Admin::new(ledger.cluster.clone()), &ledger.partition.topic);
    let deleted = admin.delete_topics(slice::from_ref(topic)).await?;
    ensure!(deleted.values().all(Result::is_ok), "topic deletion failed: {deleted:?}");
    let is_gone = || world.cast.leader_epoch_of(&ledger.partition).is_none();
    world.until("the topic to be deleted", is_gone).await?;
    world.until_led_by_another(&ledger.kept_in, coordinator.id()).await?;
    let again = small_topic(topic.as_str(), 1, Flush::Sometime).replication_factor(2);
    create(&ledger.cluster, again).await?;
    let found = ledger.committed().await?;
    demand(
        found.is_none(),
        TOPIC_IDENTITY,
        &format!("OffsetFetch returned {found:?}, which was committed for the deleted topic"),
    )
}

/// The coordinator is reachable by clients but isolated from all other nodes. It cannot commit,
/// stops serving its stale offsets after a session timeout, and returns NOT_COORDINATOR once
/// deposed.
pub(super) async fn deposed_coordinator_stops_serving_offsets(world: World) -> Result<()> {
    let ledger = Ledger::begin(world.clone()).await?;
    ledger.commit(Offset(10)).await?;
    let deposed = world.leader(&ledger.kept_in).await?;
    let (id, pool) = (deposed.id(), ledger.pool(deposed.id()).await?);
    ensure!(
        ledger.told_by(&pool, id).await? == Some(Offset(10)),
        "the coordinator did not return the offset"
    );

    let isolation = world.isolate_from_nodes(&deposed);
    let isolated = Instant::now();
    let taken = ledger.commit_at(&pool, id, Offset(11)).await;
    demand(
        taken.is_err(),
        COMMITTED_OFFSET_DURABLE,
        "an isolated coordinator acknowledged a commit",
    )?;
    let next = world.until_led_by_another(&ledger.kept_in, id).await?;
    let taken = ledger.commit_at(&pool, id, Offset(12)).await;
    demand(taken.is_err(), ONE_COORDINATOR, "a deposed coordinator acknowledged a commit")?;
    let elsewhere = ledger.pool(next.id()).await?;
    let committing = timeout(PATIENCE, async {
        while ledger.commit_at(&elsewhere, next.id(), Offset(20)).await.is_err() {
            sleep(Duration::from_millis(50)).await;
        }
    });
    committing.await.context("timed out committing at the new coordinator")?;
    // The extra second covers messages that were in flight when the isolation began.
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

/// The coordinator is paused and replaced. On resuming it still considers itself the coordinator,
/// and talks to the controller and its former followers before it receives the new metadata.
pub(super) async fn paused_coordinator_serves_no_stale_offsets(world: World) -> Result<()> {
    let ledger = Ledger::begin(world.clone()).await?;
    for round in 1..=4 {
        ledger.commit(Offset(round * 10)).await?;
        let paused = world.leader(&ledger.kept_in).await?;
        let (id, pool) = (paused.id(), ledger.pool(paused.id()).await?);
        ensure!(ledger.told_by(&pool, id).await?.is_some(), "the coordinator returned no offset");
        paused.pause();
        let paused_at = Instant::now();
        world.until_led_by_another(&ledger.kept_in, id).await?;
        let last = Offset(round * 10 + 1);
        ledger.commit(last).await?;
        sleep_until(paused_at + SESSION + Duration::from_secs(1)).await;
        paused.go_on();
        for _ in 0..300 {
            if let Ok(told) = ledger.told_by(&pool, id).await {
                let details = format!("{last} was committed during the pause, but got {told:?}");
                demand(told == Some(last), COMMITTED_OFFSET_DURABLE, &details)?;
            }
            sleep(Duration::from_millis(1)).await;
        }
        world.until_in_sync(&ledger.kept_in, 3).await?;
    }
    Ok(())
}

/// Slows the links between `machine` and `others` in both directions.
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

/// Requires that a former coordinator returned NOT_COORDINATOR.
fn expect_nothing(told: &Result<Option<Offset>, Error>) -> Result<()> {
    let details = format!("expected NOT_COORDINATOR from the former coordinator, got {told:?}");
    demand(code(told) == Some(ErrorCode::NotCoordinator), ONE_COORDINATOR, &details)
}

/// The error code of a response.
fn code(told: &Result<Option<Offset>, Error>) -> Option<ErrorCode> {
    told.as_ref().err().and_then(Error::code)
}

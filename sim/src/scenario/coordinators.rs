//! Scenarios of group coordinator failover: committed offsets survive it, and no coordinator serves
//! offsets that are stale or not yet loaded.

use std::{slice, time::Duration};

use anyhow::{Context, Result, ensure};
use client::{
    Admin, Error, NewTopic,
    admin::{ReassignmentOptions, ReassignmentTargets},
    cluster::Pool,
};
use protocol::{
    BrokerId, ErrorCode, Offset,
    api::{
        find_coordinator::FindCoordinatorRequest,
        offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup},
    },
};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::group_fixture::{BROKER_SESSION_TIMEOUT, GroupFixture, require};
use crate::{
    entity::{Rng, task_rng},
    machine::Machine,
    net::SLOWNESS_MAX,
    property::{COMMITTED_OFFSET_DURABLE, ONE_COORDINATOR, TOPIC_IDENTITY},
    workload::{Flush, create, small_topic},
    world::World,
};

/// The time limit for a request that is expected to succeed.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The first FindCoordinator creates the offsets topic, and names a broker that may not have heard
/// of it yet. That broker must not respond with NOT_COORDINATOR, after which librdkafka waits 3 s.
pub(super) async fn first_group_is_served_by_the_coordinator_that_was_named(
    world: World,
) -> Result<()> {
    world.start().await?;
    let (asked, pool) = (world.any_broker(), Pool::new(world.client().await?));
    for broker in [1, 2, 3].map(BrokerId) {
        pool.connection(broker).await?;
    }
    let find =
        FindCoordinatorRequest { coordinator_keys: vec!["readers".into()], ..Default::default() };
    let named = timeout(TIMEOUT, async {
        loop {
            let response = pool.connection(asked.id()).await?.call(&find).await?;
            if let Some(found) = response.coordinators.iter().find(|it| it.error_code.is_none()) {
                return anyhow::Ok(found.node_id);
            }
        }
    });
    let named = named.await.context("no coordinator was named")??;
    let group = OffsetFetchRequestGroup { group_id: "readers".into(), ..Default::default() };
    let fetch = OffsetFetchRequest { groups: vec![group], ..Default::default() };
    let response = pool.connection(named).await?.call(&fetch).await?;
    let errors = Vec::from_iter(response.groups.iter().map(|group| group.error_code));
    ensure!(errors == [ErrorCode::None], "broker {named} responded with {errors:?}");
    Ok(())
}

/// The coordinator crashes or loses power right after it acknowledges a commit.
pub(super) async fn committed_offset_survives_coordinator_crash(world: World) -> Result<()> {
    let fixture = GroupFixture::start(world.clone()).await?;
    for round in 1..=4 {
        for offset in round * 10..round * 10 + 5 {
            fixture.commit(Offset(offset)).await?;
        }
        let coordinator = world.leader(&fixture.offsets_partition).await?;
        let followers = world.followers(&fixture.offsets_partition).await?;
        // With slow links, a response that does not wait for replication is far ahead of it.
        slow_down(&world, &coordinator, &followers);
        fixture.commit(Offset(round * 10 + 5)).await?;
        // Data still in flight to the followers is lost too.
        let cut = world.isolate_from(&coordinator, &followers);
        if task_rng().gen_bool(0.5) {
            coordinator.kill();
        } else {
            coordinator.lose_power();
        }
        speed_up(&world, &coordinator, &followers);
        world.wait_for_new_leader(&fixture.offsets_partition, coordinator.id()).await?;
        drop(cut);
        fixture.expect_committed(Offset(round * 10 + 5)).await?;
        coordinator.start();
        coordinator.wait_until_serving().await?;
        world.wait_for_isr_size(&fixture.offsets_partition, 3).await?;
    }
    Ok(())
}

/// Commits are acknowledged before they are in the view. A fetch at any time after one returns it.
pub(super) async fn offset_fetch_returns_the_last_acknowledged_commit(world: World) -> Result<()> {
    let fixture = GroupFixture::start(world).await?;
    let mut offset = Offset(0);
    for _ in 0..12 {
        for _ in 0..task_rng().gen_range(1..5) {
            offset = offset.plus(1);
            fixture.commit(offset).await?;
        }
        if task_rng().gen_bool(0.5) {
            let pause = Duration::from_millis(task_rng().gen_range(0..300));
            sleep(pause).await;
        }
        fixture.expect_committed(offset).await?;
    }
    Ok(())
}

/// The followers have the last commit, but their high watermarks are below it. The next leader must
/// commit and load it before serving offsets.
pub(super) async fn new_coordinator_loads_before_serving(world: World) -> Result<()> {
    let fixture = GroupFixture::start(world.clone()).await?;
    for round in 1..=4 {
        let coordinator = world.leader(&fixture.offsets_partition).await?;
        let followers = world.followers(&fixture.offsets_partition).await?;
        // Connect now, so that the next leader is queried from its first moment.
        let mut pools = Vec::new();
        for follower in &followers {
            pools.push((follower.id(), fixture.pool(follower.id()).await?));
        }
        fixture.commit(Offset(round * 10)).await?;
        slow_down(&world, &coordinator, &followers);
        // Delay the next leader's high watermark by slowing the link to its follower.
        slow_down(&world, &followers[0], &followers[1..]);
        fixture.commit(Offset(round * 10 + 1)).await?;
        coordinator.kill();
        speed_up(&world, &coordinator, &followers);
        let result = timeout(TIMEOUT, async {
            loop {
                for (id, pool) in &pools {
                    if let Ok(found) = fixture.fetch_offset_at(pool, *id).await {
                        return found;
                    }
                }
                sleep(Duration::from_millis(1)).await;
            }
        });
        let found = result.await.context("timed out waiting for the new coordinator")?;
        speed_up(&world, &followers[0], &followers[1..]);
        let last = Some(Offset(round * 10 + 1));
        require(
            found == last,
            COMMITTED_OFFSET_DURABLE,
            &format!("committed {last:?}, but OffsetFetch returned {found:?}"),
        )?;
        coordinator.start();
        coordinator.wait_until_serving().await?;
        world.wait_for_isr_size(&fixture.offsets_partition, 3).await?;
    }
    let coverage_point = "a new leader's high watermark is below its epoch's start";
    ensure!(
        world.observer.reached().contains_key(coverage_point),
        "no new leader started with an uncommitted tail"
    );
    Ok(())
}

/// A new coordinator is isolated while it is still loading, and is deposed. After the network heals
/// it must return NOT_COORDINATOR instead of COORDINATOR_LOAD_IN_PROGRESS forever.
pub(super) async fn coordinator_deposed_while_loading_returns_not_coordinator(
    world: World,
) -> Result<()> {
    let fixture = GroupFixture::start(world.clone()).await?;
    let coordinator = world.leader(&fixture.offsets_partition).await?;
    let followers = world.followers(&fixture.offsets_partition).await?;
    let mut pools = Vec::new();
    for follower in &followers {
        pools.push(fixture.pool(follower.id()).await?);
    }
    slow_down(&world, &coordinator, &followers);
    slow_down(&world, &followers[0], &followers[1..]);
    fixture.commit(Offset(10)).await?;
    coordinator.kill();
    let next = world.wait_for_new_leader(&fixture.offsets_partition, coordinator.id()).await?;
    let id = next.id();
    let index = followers.iter().position(|follower| follower.id() == id);
    let pool = &pools[index.context("the next leader was not a follower")?];
    let loading = timeout(TIMEOUT, async {
        while code(&fixture.fetch_offset_at(pool, id).await)
            != Some(ErrorCode::CoordinatorLoadInProgress)
        {
            sleep(Duration::from_millis(1)).await;
        }
    });
    loading.await.context("the next coordinator never returned COORDINATOR_LOAD_IN_PROGRESS")?;

    let isolation = world.isolate_from_nodes(&next);
    speed_up(&world, &coordinator, &followers);
    speed_up(&world, &followers[0], &followers[1..]);
    coordinator.start();
    world.wait_for_new_leader(&fixture.offsets_partition, id).await?;
    ensure!(
        fixture.fetch_offset_at(pool, id).await.is_err(),
        "the isolated coordinator served offsets"
    );
    drop(isolation);
    world.wait_for_isr_size(&fixture.offsets_partition, 3).await?;
    world.wait_for_metadata_propagation().await?;
    let reported = fixture.fetch_offset_at(&fixture.pool(id).await?, id).await;
    if world.leader(&fixture.offsets_partition).await?.id() != id {
        expect_not_coordinator(&reported)?;
    }
    fixture.expect_committed(Offset(10)).await
}

/// The topic is deleted while the group has no coordinator to remove its offsets.
pub(super) async fn recreated_topic_has_no_committed_offsets(world: World) -> Result<()> {
    let fixture = GroupFixture::start(world.clone()).await?;
    fixture.commit(Offset(10)).await?;
    let coordinator = world.leader(&fixture.offsets_partition).await?;
    coordinator.kill();
    let (admin, topic) = (Admin::new(fixture.cluster.clone()), &fixture.partition.topic);
    let deleted = admin.delete_topics(slice::from_ref(topic)).await?;
    ensure!(deleted.values().all(Result::is_ok), "topic deletion failed: {deleted:?}");
    let is_gone = || world.view.leader_epoch_of(&fixture.partition).is_none();
    world.wait_for("the topic to be deleted", is_gone).await?;
    world.wait_for_new_leader(&fixture.offsets_partition, coordinator.id()).await?;
    let recreated = small_topic(topic.as_str(), 1, Flush::Sometime).replication_factor(2);
    create(&fixture.cluster, recreated).await?;
    let found = fixture.committed().await?;
    require(
        found.is_none(),
        TOPIC_IDENTITY,
        &format!("OffsetFetch returned {found:?}, which was committed for the deleted topic"),
    )
}

/// The coordinator is reachable by clients but isolated from all other nodes. It cannot commit,
/// stops serving its stale offsets after a session timeout, and returns NOT_COORDINATOR once
/// deposed.
pub(super) async fn deposed_coordinator_stops_serving_offsets(world: World) -> Result<()> {
    let fixture = GroupFixture::start(world.clone()).await?;
    fixture.commit(Offset(10)).await?;
    let deposed = world.leader(&fixture.offsets_partition).await?;
    let (id, pool) = (deposed.id(), fixture.pool(deposed.id()).await?);
    ensure!(
        fixture.fetch_offset_at(&pool, id).await? == Some(Offset(10)),
        "the coordinator did not return the offset"
    );

    let isolation = world.isolate_from_nodes(&deposed);
    let isolated = Instant::now();
    let result = fixture.commit_at(&pool, id, Offset(11)).await;
    require(
        result.is_err(),
        COMMITTED_OFFSET_DURABLE,
        "an isolated coordinator acknowledged a commit",
    )?;
    let next = world.wait_for_new_leader(&fixture.offsets_partition, id).await?;
    let result = fixture.commit_at(&pool, id, Offset(12)).await;
    require(result.is_err(), ONE_COORDINATOR, "a deposed coordinator acknowledged a commit")?;
    let next_pool = fixture.pool(next.id()).await?;
    let committing = timeout(TIMEOUT, async {
        while fixture.commit_at(&next_pool, next.id(), Offset(20)).await.is_err() {
            sleep(Duration::from_millis(50)).await;
        }
    });
    committing.await.context("timed out committing at the new coordinator")?;
    // The extra second covers messages that were in flight when the isolation began.
    sleep_until(isolated + BROKER_SESSION_TIMEOUT + Duration::from_secs(1)).await;
    for _ in 0..20 {
        expect_not_coordinator(&fixture.fetch_offset_at(&pool, id).await)?;
        sleep(Duration::from_millis(task_rng().gen_range(0..100))).await;
    }

    drop(isolation);
    world.wait_for_isr_size(&fixture.offsets_partition, 3).await?;
    world.wait_for_metadata_propagation().await?;
    if world.leader(&fixture.offsets_partition).await?.id() != id {
        let pool = fixture.pool(id).await?;
        let reported = fixture.fetch_offset_at(&pool, id).await;
        if world.leader(&fixture.offsets_partition).await?.id() != id {
            expect_not_coordinator(&reported)?;
        }
    }
    fixture.expect_committed(Offset(20)).await
}

/// The coordinator is paused and replaced. On resuming it still considers itself the coordinator,
/// and talks to the controller and its former followers before it receives the new metadata.
pub(super) async fn paused_coordinator_serves_no_stale_offsets(world: World) -> Result<()> {
    let fixture = GroupFixture::start(world.clone()).await?;
    for round in 1..=4 {
        fixture.commit(Offset(round * 10)).await?;
        let paused = world.leader(&fixture.offsets_partition).await?;
        let (id, pool) = (paused.id(), fixture.pool(paused.id()).await?);
        ensure!(
            fixture.fetch_offset_at(&pool, id).await?.is_some(),
            "the coordinator returned no offset"
        );
        paused.pause();
        let paused_at = Instant::now();
        world.wait_for_new_leader(&fixture.offsets_partition, id).await?;
        let last = Offset(round * 10 + 1);
        fixture.commit(last).await?;
        sleep_until(paused_at + BROKER_SESSION_TIMEOUT + Duration::from_secs(1)).await;
        paused.resume();
        for _ in 0..300 {
            if let Ok(reported) = fixture.fetch_offset_at(&pool, id).await {
                let details =
                    format!("{last} was committed during the pause, but got {reported:?}");
                require(reported == Some(last), COMMITTED_OFFSET_DURABLE, &details)?;
            }
            sleep(Duration::from_millis(1)).await;
        }
        world.wait_for_isr_size(&fixture.offsets_partition, 3).await?;
    }
    Ok(())
}

/// The followers get another partition of a paused coordinator, so each cancels its unread fetch and
/// sends a second. The coordinator is replaced, and reads both fetches before any new metadata.
pub(super) async fn queued_fetches_do_not_renew_a_paused_coordinators_lease(
    world: World,
) -> Result<()> {
    let fixture = GroupFixture::start(world.clone()).await?;
    for round in 1..=3 {
        let paused = world.leader(&fixture.offsets_partition).await?;
        let followers = world.followers(&fixture.offsets_partition).await?;
        let (id, pool) = (paused.id(), fixture.pool(paused.id()).await?);
        let admin = Admin::new(world.client_of(&followers[0]).await?);
        // The commit completes the followers' fetches, and their next ones arrive during the pause.
        for follower in &followers {
            world.network.slow_down(follower.address(), paused.address(), SLOWNESS_MAX / 2);
        }
        fixture.commit(Offset(round * 10)).await?;
        sleep(SLOWNESS_MAX / 8).await;
        paused.pause();
        speed_up(&world, &paused, &followers);
        let replicas = [id].into_iter().chain(followers.iter().map(Machine::id)).collect();
        let added = NewTopic::new(format!("added-{round}").as_str()).assignments([replicas]);
        admin.create_topics(&[added], false).await?;
        world.wait_for_new_leader(&fixture.offsets_partition, id).await?;
        let last = Offset(round * 10 + 1);
        fixture.commit(last).await?;

        let without_metadata = world.isolate_from(&paused, world.controllers());
        paused.resume();
        for _ in 0..20 {
            let code = fixture.heartbeat_at(&pool, id).await?;
            let details = format!("a replaced coordinator responded to Heartbeat with {code}");
            require(code == ErrorCode::NotCoordinator, ONE_COORDINATOR, &details)?;
            if let Ok(reported) = fixture.fetch_offset_at(&pool, id).await {
                let details =
                    format!("{last} was committed during the pause, but got {reported:?}");
                require(reported == Some(last), COMMITTED_OFFSET_DURABLE, &details)?;
            }
            sleep(Duration::from_millis(10)).await;
        }
        drop(without_metadata);
        world.wait_for_isr_size(&fixture.offsets_partition, 3).await?;
    }
    Ok(())
}

/// A reassignment removes a coordinator that has just lost its links to the controllers. Its
/// successor accepts a commit before the old coordinator's lease has ended.
pub(super) async fn moved_coordinator_serves_no_stale_offsets(world: World) -> Result<()> {
    let fixture = GroupFixture::start(world.clone()).await?;
    let at = &fixture.offsets_partition;
    for round in 1..=3 {
        let (moved, followers) = (world.leader(at).await?, world.followers(at).await?);
        let (id, pool) = (moved.id(), fixture.pool(moved.id()).await?);
        let (next, next_pool) = (followers[0].id(), fixture.pool(followers[0].id()).await?);
        let admin = Admin::new(world.client_of(&followers[0]).await?);
        let reassign = async |replicas: &[BrokerId]| {
            let targets = ReassignmentTargets::from([(at.clone(), Some(replicas.to_vec()))]);
            let options = ReassignmentOptions::default();
            let mut results = admin.alter_partition_reassignments(&targets, options).await?;
            anyhow::Ok(results.remove(at).context("no result for the partition")??)
        };
        let mut replicas: Vec<_> = followers.iter().map(Machine::id).collect();
        fixture.commit(Offset(round * 10)).await?;

        let without_metadata = world.isolate_from(&moved, world.controllers());
        reassign(&replicas).await?;
        let last = Offset(round * 10 + 1);
        let committing = timeout(TIMEOUT, async {
            while fixture.commit_at(&next_pool, next, last).await.is_err() {
                sleep(Duration::from_millis(10)).await;
            }
        });
        committing.await.context("timed out committing at the new coordinator")?;
        if let Ok(reported) = fixture.fetch_offset_at(&pool, id).await {
            let details = format!("{last} was committed after the move, but got {reported:?}");
            require(reported == Some(last), COMMITTED_OFFSET_DURABLE, &details)?;
        }

        drop(without_metadata);
        replicas.push(id);
        reassign(&replicas).await?;
        world.wait_for_isr_size(at, 3).await?;
        world.wait_for_metadata_propagation().await?;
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
fn expect_not_coordinator(reported: &Result<Option<Offset>, Error>) -> Result<()> {
    let details = format!("expected NOT_COORDINATOR from the former coordinator, got {reported:?}");
    require(code(reported) == Some(ErrorCode::NotCoordinator), ONE_COORDINATOR, &details)
}

/// The error code of a response.
fn code(reported: &Result<Option<Offset>, Error>) -> Option<ErrorCode> {
    reported.as_ref().err().and_then(Error::code)
}

/// All controllers and both followers are down and refuse connections, so nothing can confirm the
/// coordinator's leadership. It serves reads, as in Kafka, and no commit.
pub(super) async fn coordinator_serves_reads_while_the_quorum_refuses_connections(
    world: World,
) -> Result<()> {
    let fixture = GroupFixture::start(world.clone()).await?;
    fixture.commit(Offset(10)).await?;
    let id = world.leader(&fixture.offsets_partition).await?.id();
    let pool = fixture.pool(id).await?;
    world.controllers().for_each(Machine::kill);
    sleep(Duration::from_secs(1)).await;
    fixture.commit_at(&pool, id, Offset(11)).await.context("committing with a full ISR")?;

    world.brokers().filter(|broker| broker.id() != id).for_each(Machine::kill);
    sleep(2 * BROKER_SESSION_TIMEOUT).await;
    let fetched = fixture.fetch_offset_at(&pool, id).await;
    ensure!(matches!(fetched, Ok(Some(Offset(11)))), "the coordinator returned {fetched:?}");
    let result = fixture.commit_at(&pool, id, Offset(12)).await;
    require(result.is_err(), COMMITTED_OFFSET_DURABLE, "a commit was acknowledged without the ISR")
}

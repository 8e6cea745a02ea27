//! Scenarios of the trash: what it keeps, what an undelete brings back, and when it is empty again.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use protocol::{
    Offset, TopicId, TopicPartition,
    TransactionProtocol::{V1, V2},
};
use tokio::time::sleep;

use super::{
    checks::{as_violation, eventually},
    clocks::{WEEK_MS, stop_all},
    damage::has_set_records_aside,
    group_fixture::{GroupFixture, require},
    partition_fixture::{PartitionFixture, sleep_up_to, topic},
    raw_producer::RawProducer,
    reassignment::{reassign, wait_until_on},
    tiered_storage::{start as start_tiered, tiered_topic},
    transaction_fixture::TransactionFixture,
    unclean::{make_one_replica_lag, start_and_elect_uncleanly, start_without_guarantee},
};
use crate::{
    convergence,
    entity::{Rng, task_rng},
    machine::Machine,
    property::{DELETION_COMPLETES, LAST_COPY_KEPT, UNDELETE_RESTORES},
    workload::{Flush, create, trash},
    world::World,
};

/// Long enough for any periodic check to act, if it is going to.
const CHECKS_TIME: Duration = Duration::from_secs(20);

/// The time limit for an undelete or an expiry to take effect.
const TIME_MAX: Duration = Duration::from_secs(90);

/// Of three replicas, one lags, one loses its disk, and the only complete one is down during the undelete.
pub(super) async fn undelete_waits_for_the_best_copy(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(20).await?;
    let [lagging, wiped, complete] = make_one_replica_lag(&mut fixture).await?;
    let at = fixture.partition.clone();

    // The broker with the complete log may miss the deletion.
    if task_rng().gen_bool(0.5) {
        complete.kill();
    }
    let id = delete(&world, &at).await?;
    complete.kill();
    wiped.wipe()?;
    sleep_up_to(1_000).await;
    for broker in [&lagging, &wiped] {
        broker.start();
        broker.wait_until_serving().await?;
    }

    undelete(&world, id, &at).await?;
    sleep(Duration::from_secs(5)).await;
    let leader = world.view.leader_of(&at);
    require(leader.is_none(), UNDELETE_RESTORES, &format!("{leader:?} leads without all records"))?;

    complete.start();
    world.wait_for_isr_size(&at, 3).await?;
    fixture.write(5).await?;
    as_violation(UNDELETE_RESTORES, fixture.expect_acked_records().await)
}

/// Transactions end while their topic is in the trash.
pub(super) async fn undelete_applies_the_outcomes_of_transactions(world: World) -> Result<()> {
    world.observer.watch_last_copies();
    let fixture = TransactionFixture::start(world.clone()).await?;
    let at = &fixture.partition;

    for (value, is_committed) in [("first", true), ("aborted", false), ("second", true)] {
        let protocol = if task_rng().gen_bool(0.5) { V1 } else { V2 };
        let mut producer = RawProducer::init(&fixture, protocol).await?;
        producer.write(value).await?;

        let id = delete(&world, at).await?;
        producer.end(is_committed).await?;
        fixture.wait_until_complete().await?;
        undelete(&world, id, at).await?;
        world.wait_for_isr_size(at, 3).await?;
        world.wait_for_metadata_propagation().await?;
    }

    let has_outcomes =
        async || fixture.expect_values(UNDELETE_RESTORES, &["first", "second"]).await;
    eventually(UNDELETE_RESTORES, TIME_MAX, has_outcomes).await
}

/// A new topic takes the name, and the group commits an offset for it. Each topic keeps its own position
/// when they replace each other, also across a failover of the coordinator.
pub(super) async fn undelete_returns_the_positions_of_groups(world: World) -> Result<()> {
    let fixture = GroupFixture::start(world.clone()).await?;
    let at = &fixture.partition;
    fixture.commit(Offset(10)).await?;
    let first = delete(&world, at).await?;

    create(&fixture.cluster, topic(Flush::Sometime)).await?;
    world.wait_for_metadata_propagation().await?;
    let inherited = fixture.committed().await?;
    require(inherited.is_none(), UNDELETE_RESTORES, "a new topic has the deleted one's offset")?;
    fixture.commit(Offset(20)).await?;
    let second = id_of(&world, at)?;

    for (id, position) in [(first, Offset(10)), (second, Offset(20))] {
        let coordinator = world.leader(&fixture.offsets_partition).await?;
        undelete(&world, id, at).await?;
        if task_rng().gen_bool(0.5) {
            coordinator.kill();
            sleep_up_to(1_000).await;
            coordinator.start();
            coordinator.wait_until_serving().await?;
        }

        let has_position = async || fixture.expect_committed(position).await;
        eventually(UNDELETE_RESTORES, TIME_MAX, has_position).await?;
    }
    Ok(())
}

/// The records that only the bucket has return with their topic, and leave with its purge.
pub(super) async fn deleted_topic_keeps_its_objects_until_its_purge(world: World) -> Result<()> {
    let mut fixture = start_tiered(&world, tiered_topic(&world)).await?;
    let at = fixture.partition.clone();
    let id = delete(&world, &at).await?;
    sleep(CHECKS_TIME).await;

    undelete(&world, id, &at).await?;
    world.wait_for_isr_size(&at, 3).await?;
    fixture.write(5).await?;
    as_violation(UNDELETE_RESTORES, fixture.expect_acked_records().await)?;

    delete(&world, &at).await?;
    trash::purge(&world, &fixture.cluster, vec![id]).await?;
    convergence::wait_for_tiering(&world).await?;
    eventually(DELETION_COMPLETES, TIME_MAX, async || expect_no_entries(&world)).await
}

/// An unclean election loses records, and a reassignment removes the stopped broker that has them. They stay
/// in its trash, as does a deleted topic. A week later, neither a disk nor the metadata has a trace of them.
pub(super) async fn trash_keeps_lost_and_deleted_records_until_they_expire(
    world: World,
) -> Result<()> {
    let mut fixture = start_without_guarantee(&world, topic(Flush::Sometime)).await?;
    let at = fixture.partition.clone();
    let [lagging, leader, other] = make_one_replica_lag(&mut fixture).await?;
    leader.kill();
    other.wipe()?;
    start_and_elect_uncleanly(&fixture, &lagging).await?;
    reassign(&world, &at, Some(&[lagging.id()])).await??;
    wait_until_on(&world, &at, &[lagging.id()]).await?;

    leader.start();
    other.start();
    world.wait_until_all_serve().await?;
    sleep(CHECKS_TIME).await;
    require(has_set_records_aside(&leader), LAST_COPY_KEPT, "the removed replica is gone")?;

    let id = delete(&world, &at).await?;
    sleep(CHECKS_TIME).await;
    let is_kept =
        world.view.image().deleted_topics().is_restorable(id) && !lagging.trash().is_empty();
    require(is_kept, LAST_COPY_KEPT, "the deleted topic is not in the trash")?;

    restart_later(&world, WEEK_MS).await?;
    eventually(DELETION_COMPLETES, TIME_MAX, async || expect_no_entries(&world)).await?;
    world.wait_for("the purge", || !world.view.image().exists_or_is_restorable(id)).await?;

    // The record of the purge stays for a while, for a broker that has missed it.
    restart_later(&world, 2 * WEEK_MS).await?;
    let is_forgotten = || world.view.image().deleted_topics().by_id(id).is_none();
    as_violation(
        DELETION_COMPLETES,
        world.wait_for("the purge to be forgotten", is_forgotten).await,
    )
}

fn id_of(world: &World, at: &TopicPartition) -> Result<TopicId> {
    Ok(world.view.image().topics().get(at.topic.as_str()).context("no such topic")?.id)
}

/// Deletes a partition's topic, and waits until all serving brokers know it.
async fn delete(world: &World, at: &TopicPartition) -> Result<TopicId> {
    let id = id_of(world, at)?;
    trash::delete(world, &world.client().await?, id).await?;
    world.wait_for_metadata_propagation().await?;
    Ok(id)
}

async fn undelete(world: &World, id: TopicId, at: &TopicPartition) -> Result<()> {
    trash::undelete(world, &world.client().await?, id, &at.topic).await
}

/// Switches the cluster off, and on again with all clocks ahead by `skew_ms`.
async fn restart_later(world: &World, skew_ms: i64) -> Result<()> {
    stop_all(world).await?;
    for machine in world.machines() {
        world.observer.clock_jumped(machine.id(), skew_ms);
        machine.clock().skew(skew_ms);
    }
    world.start().await
}

fn expect_no_entries(world: &World) -> Result<()> {
    let entries: Vec<_> = world.brokers().flat_map(Machine::trash).collect();
    ensure!(entries.is_empty(), "the trash still has {entries:?}");
    Ok(())
}

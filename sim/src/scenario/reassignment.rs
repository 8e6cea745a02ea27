//! Scenarios of partition reassignment: crashes during a move, cancellation, and the deletion of
//! removed replicas.

use anyhow::{Context, Result, ensure};
use client::{
    Admin, Error,
    admin::{ReassignmentOptions, ReassignmentTargets},
};
use futures_util::future::join;
use metadata::Partition;
use protocol::{BrokerId, ErrorCode, Offset, TopicPartition};

use super::{
    group_fixture::{GroupFixture, require},
    partition_fixture::{PartitionFixture, SHORT_TIMEOUT, sleep_up_to, topic},
};
use crate::{
    cluster_spec::ClusterSpec,
    convergence,
    entity::{Rng, seq::SliceRandom, task_rng},
    machine::Machine,
    property::{ACKED_DURABLE, DELETION_COMPLETES, Violation},
    workload::Flush,
    world::World,
};

/// Five brokers, and controllers that stay up when brokers fail.
pub(super) fn five_brokers() -> ClusterSpec {
    ClusterSpec::separate(3, 5)
        .with("replica.lag.time.max.ms=2000")
        .with("auto.leader.rebalance.enable=false")
}

/// A broker or the active controller crashes during each of three moves, under writes: at a random
/// time after the start, when an adding replica has joined the ISR, and at the completion.
pub(super) async fn reassignment_survives_a_crash_at_any_stage(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let at = fixture.partition.clone();
    fixture.write(60).await?;
    let stages: [fn(&Partition) -> bool; 3] = [
        |_| true,
        |it| !it.is_reassigning() || it.adding_replicas.iter().any(|id| it.isr.contains(id)),
        |it| !it.is_reassigning(),
    ];
    for is_reached in stages {
        let (mut current, mut target) = replicas_and_others(&world, &at)?;
        target.extend(current.pop());
        target.shuffle(&mut task_rng());
        let victim = match task_rng().gen_range(0..4) {
            0 => world.active_controller()?.clone(),
            1 => world.leader(&at).await?,
            _ => world.any_broker(),
        };
        let moving = async {
            reassign(&world, &at, Some(&target)).await??;
            world
                .wait_for("the stage", || state(&world, &at).as_ref().is_some_and(is_reached))
                .await?;
            sleep_up_to(20).await;
            crash(&victim);
            sleep_up_to(2000).await;
            victim.start();
            victim.wait_until_serving().await?;
            wait_until_on(&world, &at, &target).await
        };
        let (moved, written) = join(moving, fixture.write(30)).await;
        moved.and(written)?;
    }
    fixture.expect_acked_records().await?;
    expect_no_other_copies(&world, &at)
}

/// Only adding replicas are in sync, and they have records that the original ones lack. The
/// cancellation is refused until those have caught up.
pub(super) async fn cancellation_waits_for_the_original_replicas(world: World) -> Result<()> {
    let topic = topic(Flush::Sometime).replication_factor(2);
    let mut fixture = PartitionFixture::start_with(world.clone(), topic).await?;
    let at = fixture.partition.clone();
    fixture.write(30).await?;
    let (original, target) = replicas_and_others(&world, &at)?;
    // One adding replica reaches no other broker, so the reassignment cannot complete.
    let stuck = world.machine(target[0]);
    let _cut = world.isolate_from(stuck, world.brokers().filter(|it| it.id() != stuck.id()));
    reassign(&world, &at, Some(&target)).await??;
    world.wait_for_isr_size(&at, 4).await?;
    original.iter().for_each(|id| crash(world.machine(*id)));
    world.wait_for_isr_size(&at, 2).await?;
    fixture.write(30).await?;

    let refused = reassign(&world, &at, None).await?.err().and_then(|error| error.code());
    ensure!(
        refused == Some(ErrorCode::InvalidReplicaAssignment),
        "the cancellation got {refused:?}"
    );
    original.iter().for_each(|id| world.machine(*id).start());
    world.wait_for_isr_size(&at, 4).await?;
    cancel(&world, &at).await?;
    let restored = state(&world, &at).context("no such partition")?.replicas;
    ensure!(restored.iter().all(|id| original.contains(id)), "the replicas are {restored:?}");
    fixture.write(30).await?;
    fixture.expect_acked_records().await?;
    expect_no_other_copies(&world, &at)
}

/// An adding replica has one of the two copies of the committed records when the original replicas
/// become the target again. It stays until they have two copies themselves.
pub(super) async fn return_to_the_original_replicas_keeps_two_copies(world: World) -> Result<()> {
    let topic = topic(Flush::Sometime).replication_factor(2);
    let mut fixture = PartitionFixture::start_with(world.clone(), topic).await?;
    let at = fixture.partition.clone();
    let (original, others) = replicas_and_others(&world, &at)?;
    let (stuck, added) = (world.machine(others[0]), world.machine(others[1]));
    let _cut = world.isolate_from(stuck, world.brokers().filter(|it| it.id() != stuck.id()));
    reassign(&world, &at, Some(&others[..2])).await??;
    world.wait_for_isr_size(&at, 3).await?;
    crash(world.machine(original[1]));
    world.wait_for_isr_size(&at, 2).await?;
    fixture.write(30).await?;
    crash(added);
    world.wait_for_isr_size(&at, 1).await?;

    reassign(&world, &at, Some(&original)).await??;
    let eligible = state(&world, &at).context("no such partition")?.elr;
    let details = format!("the eligible replicas are {eligible:?}");
    require(eligible == [added.id()], ACKED_DURABLE, &details)?;
    world.machine(original[1]).start();
    wait_until_on(&world, &at, &original).await?;
    added.start();
    added.wait_until_serving().await?;
    fixture.write(30).await?;
    fixture.expect_acked_records().await?;
    expect_no_other_copies(&world, &at)
}

/// One replica is removed while its broker is down. Another is removed and added again at once,
/// possibly before its broker has seen the removal.
pub(super) async fn removed_replica_is_deleted_and_can_return(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let at = fixture.partition.clone();
    fixture.write(30).await?;
    let (current, others) = replicas_and_others(&world, &at)?;
    let down = world.machine(current[0]);
    crash(down);
    let target = [current[1], current[2], others[0]];
    reassign(&world, &at, Some(&target)).await??;
    fixture.write(20).await?;
    wait_until_on(&world, &at, &target).await?;
    down.start();
    down.wait_until_serving().await?;

    let returning = world.machine(target[0]);
    let moving = async {
        let cut =
            task_rng().gen_bool(0.5).then(|| world.isolate_from(returning, world.controllers()));
        reassign(&world, &at, Some(&target[1..])).await??;
        // The broker may have been fenced meanwhile.
        let added = reassign(&world, &at, Some(&target)).await?;
        drop(cut);
        if added.is_err() {
            let is_active = || world.view.active_broker_epoch(returning.id()).is_some();
            world.wait_for("the broker to be unfenced", is_active).await?;
            reassign(&world, &at, Some(&target)).await??;
        }
        wait_until_on(&world, &at, &target).await
    };
    let (moved, written) = join(moving, fixture.write(40)).await;
    moved.and(written)?;
    fixture.expect_acked_records().await?;
    expect_no_other_copies(&world, &at)
}

/// `min.insync.replicas` is above the replication factor, and the adding replicas lag. Writes go on,
/// and the minimum applies once the reassignment has completed.
pub(super) async fn single_replica_stays_writable_while_it_moves(world: World) -> Result<()> {
    let topic = topic(Flush::Sometime).replication_factor(1);
    let mut fixture = PartitionFixture::start_with(world.clone(), topic).await?;
    let at = fixture.partition.clone();
    let (original, others) = replicas_and_others(&world, &at)?;
    let (leader, follower) = (world.machine(original[0]), world.machine(others[0]));
    let target = [leader.id(), follower.id()];
    let cut = world.isolate_from(leader, [follower]);
    reassign(&world, &at, Some(&target)).await??;
    fixture.write(30).await?;
    drop(cut);
    wait_until_on(&world, &at, &target).await?;

    follower.kill();
    world.wait_for_isr_size(&at, 1).await?;
    let accepted = fixture.try_to_write(5, SHORT_TIMEOUT).await;
    ensure!(accepted == 0, "one of two replicas acknowledged {accepted} records");
    follower.start();
    fixture.expect_acked_records().await
}

/// The only replica moves, and its new broker loses power as soon as the old one has been removed.
pub(super) async fn moved_records_survive_power_loss_at_completion(world: World) -> Result<()> {
    let topic = topic(Flush::Sometime).replication_factor(1);
    let mut fixture = PartitionFixture::start_with(world.clone(), topic).await?;
    let at = fixture.partition.clone();
    fixture.write(40).await?;
    let (_, others) = replicas_and_others(&world, &at)?;
    reassign(&world, &at, Some(&others[..1])).await??;
    wait_until_on(&world, &at, &others[..1]).await?;
    let new = world.machine(others[0]);
    new.lose_power();
    sleep_up_to(200).await;
    new.start();
    new.wait_until_serving().await?;
    fixture.expect_acked_records().await
}

/// The group's partition of `__consumer_offsets` moves from broker to broker, and back to brokers
/// that have deleted their views.
pub(super) async fn committed_offsets_move_with_their_partition(world: World) -> Result<()> {
    let fixture = GroupFixture::start(world.clone()).await?;
    let at = &fixture.offsets_partition;
    let mut brokers: Vec<_> = world.brokers().map(Machine::id).collect();
    brokers.shuffle(&mut task_rng());
    for round in 1..=4 {
        fixture.commit(Offset(round)).await?;
        brokers.rotate_left(1);
        reassign(&world, at, Some(&brokers[..2])).await??;
        wait_until_on(&world, at, &brokers[..2]).await?;
        fixture.expect_committed(Offset(round)).await?;
    }
    convergence::wait_for_convergence(&world).await
}

/// The controller's state of a partition.
pub(super) fn state(world: &World, at: &TopicPartition) -> Option<Partition> {
    world.view.image().topics().get(at.topic.as_str())?.partition(at.partition).cloned()
}

/// The brokers with a replica of the partition and those without, each in random order.
fn replicas_and_others(
    world: &World,
    at: &TopicPartition,
) -> Result<(Vec<BrokerId>, Vec<BrokerId>)> {
    let replicas = state(world, at).context("no such partition")?.replicas;
    let mut brokers: Vec<_> = world.brokers().map(Machine::id).collect();
    brokers.shuffle(&mut task_rng());
    Ok(brokers.into_iter().partition(|id| replicas.contains(id)))
}

/// Sets a partition's target or cancels its reassignment, through a broker that has a controller.
pub(super) async fn reassign(
    world: &World,
    at: &TopicPartition,
    target: Option<&[BrokerId]>,
) -> Result<Result<(), Error>> {
    world.trace.note(format_args!("reassigning {at} to {target:?}"));
    let targets = ReassignmentTargets::from([(at.clone(), target.map(<[BrokerId]>::to_vec))]);
    let admin = Admin::new(world.client().await?);
    let results = admin.alter_partition_reassignments(&targets, ReassignmentOptions::default());
    results.await?.remove(at).context("no result for the partition")
}

async fn cancel(world: &World, at: &TopicPartition) -> Result<()> {
    match reassign(world, at, None).await? {
        // An earlier attempt of the request succeeded.
        Err(error) if error.code() == Some(ErrorCode::NoReassignmentInProgress) => Ok(()),
        result => Ok(result?),
    }
}

/// Waits until a partition has exactly these replicas, all in the ISR.
pub(super) async fn wait_until_on(
    world: &World,
    at: &TopicPartition,
    replicas: &[BrokerId],
) -> Result<()> {
    let is_done = |it: Partition| {
        it.replicas == replicas && it.isr.len() == replicas.len() && !it.is_reassigning()
    };
    world.wait_for("the reassignment to complete", || state(world, at).is_some_and(is_done)).await
}

fn crash(machine: &Machine) {
    if task_rng().gen_bool(0.5) { machine.kill() } else { machine.lose_power() }
}

/// Checks that no other broker has a directory of the partition outside its trash.
fn expect_no_other_copies(world: &World, at: &TopicPartition) -> Result<()> {
    let (_, others) = replicas_and_others(world, at)?;
    let mut logs = others.iter().flat_map(|id| world.machine(*id).logs());
    match logs.find(|log| log.to_string_lossy().contains(&at.to_string())) {
        Some(log) if !world.is_blind => {
            let details = format!("a removed replica left {}", log.display());
            Err(Violation { property: DELETION_COMPLETES, partition: Some(at.clone()), details }
                .into())
        }
        _ => Ok(()),
    }
}

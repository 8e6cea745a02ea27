//! Scenarios in which the disks of ISR members are replaced.

use anyhow::{Result, ensure};

use super::{
    partition_fixture::{PartitionFixture, sleep_up_to},
    reassignment::state,
};
use crate::{
    entity::{seq::SliceRandom, task_rng},
    machine::Machine,
    workload::Flush,
    world::World,
};

/// With an empty ISR and ELR, the last known leader is normally elected. If its log is gone,
/// another replica must be elected instead.
pub(super) async fn last_known_leader_with_empty_disk_is_not_elected(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(30).await?;
    let leader = world.leader(&fixture.partition).await?;
    // The followers keep their page caches, but the controller sees only an unclean shutdown.
    world.followers(&fixture.partition).await?.iter().for_each(Machine::kill);
    world.wait_for_isr_size(&fixture.partition, 1).await?;
    leader.wipe()?;
    let mut machines: Vec<_> = world.brokers().collect();
    machines.shuffle(&mut task_rng());
    for machine in machines {
        machine.start();
        sleep_up_to(200).await;
    }
    world.wait_until_all_serve().await?;
    let next = world.leader(&fixture.partition).await?;
    ensure!(next.id() != leader.id(), "node {} was elected with an empty log", next.id());
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    fixture.write(20).await?;
    fixture.expect_acked_records().await
}

/// The first new disk is reported while the partition still has a leader. Only the third replica
/// has the records, and it is down at first.
pub(super) async fn replica_with_records_leads_after_two_disks_are_replaced(
    world: World,
) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(30).await?;
    let leader = world.leader(&fixture.partition).await?;
    let mut followers = world.followers(&fixture.partition).await?;
    followers.shuffle(&mut task_rng());
    let [emptied, intact] = &followers[..] else { unreachable!("there are three replicas") };
    intact.kill();
    world.wait_for_isr_size(&fixture.partition, 2).await?;
    let cut = world.isolate_from(&leader, [emptied]);
    emptied.wipe()?;
    sleep_up_to(200).await;
    emptied.start();
    let is_reported = |machine: &Machine| {
        state(&world, &fixture.partition)
            .is_some_and(|it| it.empty_replicas.contains(&machine.id()))
    };
    world.wait_for("the follower to report its new disk", || is_reported(emptied)).await?;
    leader.wipe()?;
    drop(cut);
    sleep_up_to(200).await;
    leader.start();
    world.wait_for("the leader to report its new disk", || is_reported(&leader)).await?;
    intact.start();
    let next = world.leader(&fixture.partition).await?;
    ensure!(next.id() == intact.id(), "node {} was elected with an empty log", next.id());
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    fixture.write(20).await?;
    fixture.expect_acked_records().await
}

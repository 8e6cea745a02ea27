//! A scenario that bounds the loss of records acknowledged with acks=1.

use anyhow::{Context, Result, ensure};
use protocol::{LeaderEpoch, Offset};

use super::partition_fixture::{AckedRecord, PartitionFixture, by_offset, sleep_up_to};
use crate::{
    entity::{Rng, task_rng},
    logs,
    machine::Machine,
    net::SLOWNESS_MAX,
    workload::Flush,
    world::World,
};

/// The records that one leader acknowledged with acks=1 in one epoch.
struct EpochRecords {
    leader_epoch: LeaderEpoch,
    records: Vec<AckedRecord>,
}

/// After a failover, exactly the acks=1 records at or above the next epoch's start offset are lost.
/// A separate test runs several seeds to show that such loss does occur.
pub(super) async fn acks_1_loss_begins_at_next_leader_epoch(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let mut epochs = Vec::new();
    for _ in 0..4 {
        fixture.write(10).await?;
        let leader = world.leader(&fixture.partition).await?;
        let epoch_of =
            || world.view.leader_epoch_of(&fixture.partition).context("no such partition");
        let leader_epoch = epoch_of()?;
        let followers = world.followers(&fixture.partition).await?;
        let is_isolated = task_rng().gen_bool(0.3);
        let isolation = is_isolated.then(|| world.isolate_from_nodes(&leader));
        if task_rng().gen_bool(0.5) {
            slow_down(&world, &leader, &followers);
        }
        let records = fixture.write_with_acks_1(20).await;
        let is_same_epoch = world.view.leader_epoch_of(&fixture.partition) == Some(leader_epoch);
        ensure!(is_same_epoch, "the leader changed before the fault");
        epochs.push(EpochRecords { leader_epoch, records });
        match task_rng().gen_range(0..2) {
            _ if is_isolated => {}
            0 => leader.kill(),
            _ => leader.lose_power(),
        }
        world.wait_for_new_leader(&fixture.partition, leader.id()).await?;
        world.network.heal();
        drop(isolation);
        if !leader.is_running() {
            sleep_up_to(10).await;
            leader.start();
        }
        leader.wait_until_serving().await?;
        world.wait_for_isr_size(&fixture.partition, 3).await?;
    }
    fixture.write(10).await?;
    let log = by_offset(fixture.final_log().await?);
    let (mut lost, mut count) = (0, 0);
    for EpochRecords { leader_epoch, records } in epochs {
        let next = log.values().find(|record| record.leader_epoch > leader_epoch);
        let end = next.map_or(Offset(i64::MAX), |record| record.offset);
        for AckedRecord { value, offset } in records {
            let offset = offset.context("acknowledged without an offset")?;
            let present = log.get(&offset).filter(|record| record.value.as_ref() == Some(&value));
            ensure!(
                present.is_some() == (offset < end)
                    && present.is_none_or(|record| record.leader_epoch == leader_epoch),
                "epoch {leader_epoch} ends at {end}, but acknowledged offset {offset} holds \
                 {present:?}"
            );
            count += 1;
            lost += usize::from(present.is_none());
        }
    }
    ensure!(
        !logs::has_loss_warning(&fixture.partition),
        "a broker warns of lost committed records"
    );
    world.trace.note(format_args!("lost: {lost} of {count} records acknowledged with acks=1"));
    fixture.expect_acked_records().await
}

/// Delays replication from the leader to its followers.
fn slow_down(world: &World, leader: &Machine, followers: &[Machine]) {
    for follower in followers {
        world.network.slow_down(leader.address(), follower.address(), SLOWNESS_MAX);
    }
}

//! Scenarios in which damage affects a batch's leader epoch, which no CRC covers.

use anyhow::{Context, Result, ensure};
use protocol::{LeaderEpoch, TopicPartition, TransactionProtocol::V2};
use tokio::time::sleep;

use super::{
    damage::start_in_any_order, partition_fixture::PartitionFixture, raw_producer::RawProducer,
    transaction_fixture::TransactionFixture,
};
use crate::{
    entity::{Rng, task_rng},
    machine::Machine,
    nemesis::{
        TEARDOWN_DELAY,
        file_damage::{self, Damage},
        offline_damage::{EPOCH_BITS, LOWEST_EPOCH_BIT, batches},
    },
    property::TRANSACTION_ATOMICITY,
    workload::Flush,
    world::World,
};

/// Flips a bit in a batch of a stopped replica. The last batch is number 0.
async fn flip(
    world: &World,
    machine: &Machine,
    partition: &TopicPartition,
    from_end: usize,
    bit: usize,
) -> Result<()> {
    sleep(TEARDOWN_DELAY).await;
    let (_, path, bytes) =
        batches(machine, partition).into_iter().nth_back(from_end).context("no such batch")?;
    file_damage::apply(world, machine, &path, &Damage::FlippedAt(8 * bytes.start + bit))
}

/// Writes one batch in epoch 1, and kills the followers. Their high watermarks do not protect their copies of it.
async fn end_with_first_batch_of_epoch_1(
    world: &World,
    fixture: &mut PartitionFixture,
) -> Result<()> {
    let at = fixture.partition.clone();
    world.leader(&at).await?.stop().await?;
    start_in_any_order(world).await?;
    world.wait_for_isr_size(&at, 3).await?;
    ensure!(world.view.leader_epoch_of(&at) == Some(LeaderEpoch(1)), "the epoch is not 1");
    fixture.write(1).await?;

    world.followers(&at).await?.iter().for_each(Machine::kill);
    world.wait_for_isr_size(&at, 1).await
}

/// The only batch of epoch 1 seems to be of epoch 0 on the last leader, which has crashed before it could checkpoint
/// that epoch. Its checkpoint of epoch 0 agrees with the damaged batch, so only `recent-epochs-*` contradicts it.
pub(super) async fn flipped_epoch_of_an_unsynced_batch_wins_no_election(
    world: World,
) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let at = fixture.partition.clone();
    fixture.write(10).await?;

    // A clean shutdown checkpoints epoch 0. Without a checkpoint, the next leader would doubt its last batch anyway.
    for follower in world.followers(&at).await? {
        follower.stop().await?;
        world.wait_for_isr_size(&at, 2).await?;
        start_in_any_order(&world).await?;
        world.wait_for_isr_size(&at, 3).await?;
    }

    end_with_first_batch_of_epoch_1(&world, &mut fixture).await?;
    let leader = world.leader(&at).await?;
    leader.kill();
    flip(&world, &leader, &at, 0, LOWEST_EPOCH_BIT).await?;

    start_in_any_order(&world).await?;
    fixture.write(20).await?;
    file_damage::expect_repaired(&world).await?;

    let is_lossy = |(name, state): &(TopicPartition, metadata::Partition)| {
        *name == at && state.lossy_epoch >= LeaderEpoch(0)
    };
    ensure!(!world.view.partitions().iter().any(is_lossy), "an election is recorded as lossy");
    fixture.expect_acked_records().await
}

/// The only batch of epoch 1 seems to be of epoch 0 on the last leader, which has lost both files with its epochs.
pub(super) async fn lowered_epoch_of_a_last_batch_is_not_replicated(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let at = fixture.partition.clone();
    fixture.write(10).await?;

    end_with_first_batch_of_epoch_1(&world, &mut fixture).await?;
    let leader = world.leader(&at).await?;
    if task_rng().gen_bool(0.5) {
        leader.stop().await?
    } else {
        leader.kill()
    }
    flip(&world, &leader, &at, 0, LOWEST_EPOCH_BIT).await?;

    let log = leader.log_of(&at).context("no such log")?;
    let has_epochs =
        |name: &str| name == "leader-epoch-checkpoint" || name.starts_with("recent-epochs-");
    for path in file_damage::files_in(&leader, &log, has_epochs) {
        file_damage::apply(&world, &leader, &path, &Damage::Deleted)?;
    }

    start_in_any_order(&world).await?;
    fixture.write(20).await?;
    file_damage::expect_repaired(&world).await?;
    fixture.expect_acked_records().await
}

/// The followers have yet to fetch the damaged batch. No write is acknowledged until they have.
pub(super) async fn only_copy_of_a_batch_gets_its_epoch_back(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let at = fixture.partition.clone();
    fixture.write(10).await?;
    let leader = world.leader(&at).await?;
    for follower in world.followers(&at).await? {
        follower.stop().await?;
    }
    for _ in 0..2 {
        ensure!(fixture.write_with_acks_1(1).await.len() == 1, "the record is not written");
    }
    leader.stop().await?;
    let (from_end, bit) = (task_rng().gen_range(0..2), task_rng().gen_range(EPOCH_BITS));
    flip(&world, &leader, &at, from_end, bit).await?;
    leader.start();
    world.wait_for_leadership(&at, &leader).await?;
    start_in_any_order(&world).await?;
    file_damage::expect_repaired(&world).await?;
    fixture.write(20).await?;
    let log = fixture.final_log().await?;
    ensure!(log.len() == 32, "the log has {} of 32 records", log.len());
    fixture.expect_acked_records_in(&log)
}

/// A crashed follower's marker is damaged, and is the first batch of an epoch that no checkpoint has yet. The final
/// checks compare the replicas' batches.
pub(super) async fn corrected_marker_keeps_its_epoch(world: World) -> Result<()> {
    let fixture = TransactionFixture::start(world.clone()).await?;
    let (at, mut producer) = (&fixture.partition, RawProducer::init(&fixture, V2).await?);
    producer.write("first").await?;
    fixture.fail_over(at).await?;
    producer.end(true).await?;
    producer.write("second").await?;

    let follower = world.followers(at).await?.remove(0);
    follower.kill();
    flip(&world, &follower, at, 1, EPOCH_BITS.end + task_rng().gen_range(8..400)).await?;
    start_in_any_order(&world).await?;
    file_damage::expect_repaired(&world).await?;
    producer.end(true).await?;
    fixture.expect_values(TRANSACTION_ATOMICITY, &["first", "second"]).await
}

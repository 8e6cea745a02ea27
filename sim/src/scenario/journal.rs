//! Scenarios for the journal, through which the logs of a directory share their syncs.
//! The observer checks the device whenever a replica reports records as durable.

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use storage::formats::JOURNAL_FILES;

use super::partition_fixture::{PartitionFixture, number_of, sleep_up_to, topic};
use crate::{
    cluster_spec::ClusterSpec,
    entity::{seq::SliceRandom, task_rng},
    machine::Machine,
    nemesis::{
        TEARDOWN_DELAY,
        file_damage::{self, Damage},
    },
    workload::Flush,
    world::World,
};

const FLUSH: Flush = Flush::BeforeAcknowledging;

/// Three brokers that never drain a journal for its size or age, so that their logs depend on it.
pub(super) fn three_brokers() -> ClusterSpec {
    super::three_brokers()
        .with("ottla.log.journal.bytes=200000")
        .with("log.flush.offset.checkpoint.interval.ms=600000")
}

/// A deposed leader truncates journaled records, and fetches others in their place.
pub(super) async fn journal_revives_no_truncated_record(world: World) -> Result<()> {
    let mut fixture = start(&world).await?;
    let leader = world.leader(&fixture.partition).await?;
    let isolation = world.isolate_from_nodes(&leader);
    fixture.write_with_acks_1(20).await;
    world.wait_for_new_leader(&fixture.partition, leader.id()).await?;
    drop(isolation);
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    fixture.write(3).await?;
    world.lose_power();
    restart(&fixture).await?;
    fixture.expect_acked_records().await
}

pub(super) async fn journal_revives_no_record_of_a_deleted_topic(world: World) -> Result<()> {
    let mut fixture = start(&world).await?;
    let first = fixture.recreate(FLUSH).await?;
    fixture.write(3).await?;
    world.lose_power();
    restart(&fixture).await?;
    let log = fixture.final_log().await?;
    ensure!(log.iter().all(|it| number_of(it) >= Some(first)), "a deleted record is back");
    fixture.expect_acked_records_in(&log)
}

/// All machines lose power, and one loses some or all of its journal too.
pub(super) async fn acked_records_survive_a_damaged_journal(world: World) -> Result<()> {
    let fixture = start(&world).await?;
    world.lose_power();
    let brokers: Vec<_> = world.brokers().collect();
    let target = brokers.choose(&mut task_rng()).context("no broker")?;
    let damages = [Damage::Deleted, Damage::Emptied, Damage::Cut, Damage::Flipped];
    let damage = damages.choose(&mut task_rng()).context("no damage")?;
    for path in journal_files(target) {
        // Most of the file is padding, which a single flip or cut would usually hit.
        (0..20).try_for_each(|_| file_damage::apply(&world, target, &path, damage))?;
    }
    restart(&fixture).await?;
    file_damage::expect_repaired(&world).await?;
    fixture.expect_acked_records().await
}

/// One partition of a single segment, with records in every broker's journal.
async fn start(world: &World) -> Result<PartitionFixture> {
    let topic = topic(FLUSH).config("internal.segment.bytes", "1000000");
    let mut fixture = PartitionFixture::start_with(world.clone(), topic).await?;
    while world.brokers().any(|broker| journal_files(broker).is_empty()) {
        ensure!(fixture.end().0 < 100, "a broker does not use its journal");
        fixture.write(2).await?;
    }
    fixture.write(20).await?;
    Ok(fixture)
}

async fn restart(fixture: &PartitionFixture) -> Result<()> {
    tokio::time::sleep(TEARDOWN_DELAY).await;
    sleep_up_to(1_000).await;
    fixture.world.start().await?;
    fixture.world.wait_for_isr_size(&fixture.partition, 3).await
}

fn journal_files(broker: &Machine) -> Vec<PathBuf> {
    let paths =
        broker.logs().into_iter().flat_map(|log| JOURNAL_FILES.map(|it| log.with_file_name(it)));
    paths.filter(|path| broker.disk().look_at(path).is_some()).collect()
}

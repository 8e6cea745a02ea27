//! Scenarios in which records leave a log while space is short: the trash must neither need it nor keep it.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use client::{Admin, ConfigResource, admin::ConfigChange};

use super::{
    checks::as_violation,
    damage::{files, has_set_records_aside},
    partition_fixture::{PartitionFixture, topic},
    three_brokers,
    unclean::{make_one_replica_lag, start_and_elect_uncleanly, start_without_guarantee},
};
use crate::{
    cluster_spec::ClusterSpec,
    logs,
    property::{DELETION_COMPLETES, LAST_COPY_KEPT, REPLICAS_CONVERGE},
    workload::{Flush, tiered_topics::delete_records, trash},
    world::World,
};

/// The free space below which a broker refuses produce requests.
const RESERVE_BYTES: u64 = 4096;

/// A tail of about 100 kB.
const TAIL_RECORDS: usize = 400;

/// Enough for a start and for some segments, but not for the tail.
const FREE_BYTES: u64 = 40_000;

pub(super) fn three_brokers_with_small_reserve() -> ClusterSpec {
    three_brokers().with(format!("ottla.log.dir.free.bytes.min={RESERVE_BYTES}"))
}

/// A former leader returns after an unclean election, and its disk could not hold a second copy of its tail.
pub(super) async fn tail_larger_than_the_free_space_is_set_aside(world: World) -> Result<()> {
    let mut fixture = start_without_guarantee(&world, topic(Flush::Sometime)).await?;
    let [lagging, leader, other] = make_one_replica_lag(&mut fixture).await?;
    fixture.write(TAIL_RECORDS).await?;
    leader.kill();
    other.kill();
    start_and_elect_uncleanly(&fixture, &lagging).await?;
    fixture.write(5).await?;

    leader.disk().limit_free_space(FREE_BYTES);
    leader.start();
    let is_set_aside =
        || !logs::truncations_of(&fixture.partition).is_empty() && has_set_records_aside(&leader);
    as_violation(REPLICAS_CONVERGE, world.wait_for("the truncation", is_set_aside).await)?;

    leader.disk().restore_capacity();
    other.start();
    world.wait_for_isr_size(&fixture.partition, 3).await
}

/// A broker's free space falls below its reserve while a deleted topic is in its trash.
pub(super) async fn deleted_topic_yields_to_a_full_disk(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(60).await?;
    let broker = world.leader(&fixture.partition).await?;
    let name = fixture.partition.topic.as_str();
    let id = world.view.image().topics().get(name).context("no such topic")?.id;
    trash::delete(&world, &fixture.cluster, id).await?;
    world.wait_for("the log to enter the trash", || !broker.trash().is_empty()).await?;

    broker.disk().limit_free_space(RESERVE_BYTES / 2);
    let evicted = world.wait_for("the eviction", || broker.trash().is_empty()).await;
    as_violation(DELETION_COMPLETES, evicted)
}

/// A retention of 1 ms empties a log. Each replica keeps its records, until its free space falls below the reserve.
pub(super) async fn lowered_retention_fills_the_trash_until_the_disk_is_full(
    world: World,
) -> Result<()> {
    // With `retention.bytes` set, the checks allow replicas to start at different offsets.
    let topic = topic(Flush::Sometime).config("retention.bytes", "1000000000");
    let mut fixture = start_without_guarantee(&world, topic).await?;
    fixture.write(60).await?;

    let resource = ConfigResource::Topic(fixture.partition.topic.clone());
    let changes = BTreeMap::from([(resource, vec![ConfigChange::set("retention.ms", "1")])]);
    let admin = Admin::new(fixture.cluster.clone());
    let results = admin.incremental_alter_configs(&changes, false).await?;
    results.into_values().collect::<Result<(), _>>()?;

    let is_kept = || world.brokers().all(|broker| !broker.trash().is_empty());
    as_violation(LAST_COPY_KEPT, world.wait_for("the records to enter the trash", is_kept).await)?;

    let broker = world.leader(&fixture.partition).await?;
    broker.disk().limit_free_space(RESERVE_BYTES / 2);
    let evicted = world.wait_for("the eviction", || broker.trash().is_empty()).await;
    as_violation(DELETION_COMPLETES, evicted)
}

/// DeleteRecords removes all records of a log that has only one segment.
pub(super) async fn delete_records_frees_the_active_segment(world: World) -> Result<()> {
    let topic = topic(Flush::Sometime).config("internal.segment.bytes", "1000000");
    let fixture = start_without_guarantee(&world, topic).await?;
    let leader = world.leader(&fixture.partition).await?;
    let segments = || files(&leader, &fixture.partition, ".log");
    let active = segments()?.pop().context("no segment")?;

    let before = BTreeMap::from([(fixture.partition.clone(), fixture.end())]);
    let errors = delete_records(&world, &Admin::new(fixture.cluster.clone()), &before).await?;
    ensure!(errors.is_empty(), "DeleteRecords failed: {errors:?}");

    let is_deleted = || segments().is_ok_and(|left| !left.contains(&active));
    as_violation(DELETION_COMPLETES, world.wait_for("the segment's deletion", is_deleted).await)
}

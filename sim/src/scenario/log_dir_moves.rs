//! Scenarios in which replicas move between the two log directories of their broker.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use client::Admin;
use protocol::TopicPartition;
use simdisk::Crash;
use storage::disk::Disk as _;
use tokio::time::sleep;

use super::partition_fixture::{PartitionFixture, SHORT_TIMEOUT, sleep_up_to};
use crate::{
    cluster_spec::{ClusterSpec, LOG_DIR, SECOND_LOG_DIR},
    entity::{Rng, seq::SliceRandom, task_rng},
    machine::Machine,
    property::{SYNCED_DATA_DURABLE, Violation},
    workload::Flush,
    world::World,
};

/// Three brokers with two log directories each. Their moves take one step, or dozens.
pub(super) fn three_brokers_with_two_log_dirs() -> ClusterSpec {
    let rate = if task_rng().gen_bool(0.5) { 20_000 } else { i64::MAX };
    super::three_brokers()
        .with_two_log_dirs()
        .with(format!("replica.alter.log.dirs.io.max.bytes.per.second={rate}"))
}

/// The new directory holds every synced byte on its device. All replicas then move during writes,
/// and the whole cluster loses power.
pub(super) async fn moved_logs_survive_cluster_power_loss(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::BeforeAcknowledging).await?;
    let (admin, partition) = (Admin::new(fixture.cluster.clone()), fixture.partition.clone());
    fixture.write(60).await?;
    let leader = world.leader(&partition).await?;
    let before = durable_batches(&leader, &partition)?;
    request_move(&admin, &leader, &partition).await?;
    wait_until_settled(&world, &admin, &leader, &partition).await?;
    if durable_batches(&leader, &partition)? != before {
        let details = format!("broker {} moved its log, and lost synced batches", leader.id());
        let partition = Some(partition);
        return Err(Violation { property: SYNCED_DATA_DURABLE, partition, details }.into());
    }

    let moves = async {
        for machine in world.brokers() {
            request_move(&admin, machine, &partition).await?;
        }
        anyhow::Ok(())
    };
    let (written, moved) = tokio::join!(fixture.write(60), moves);
    written.and(moved)?;
    sleep_up_to(1_500).await;
    world.lose_power();
    sleep_up_to(100).await;
    world.start().await?;
    world.wait_for_isr_size(&partition, 3).await?;
    for machine in world.brokers() {
        wait_until_settled(&world, &admin, machine, &partition).await?;
    }
    fixture.expect_acked_records().await
}

/// Every move ends in its target, while the log grows, rolls, and is truncated after an election.
pub(super) async fn log_moves_end_during_writes_and_elections(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let (admin, partition) = (Admin::new(fixture.cluster.clone()), fixture.partition.clone());
    fixture.write(60).await?;
    for _ in 0..3 {
        let leader = world.leader(&partition).await?;
        let isolation = world.isolate_from_nodes(&leader);
        fixture.write_with_acks_1(30).await;
        world.wait_for_new_leader(&partition, leader.id()).await?;
        let before: Vec<_> = world.brokers().map(|it| only_log(it, &partition)).collect();
        request_move(&Admin::new(world.client_of(&leader).await?), &leader, &partition).await?;
        drop(isolation);
        for machine in world.brokers().filter(|it| it.id() != leader.id()) {
            request_move(&admin, machine, &partition).await?;
            fixture.write(20).await?;
        }
        world.wait_for_isr_size(&partition, 3).await?;
        for (machine, before) in world.brokers().zip(before) {
            wait_until_settled(&world, &admin, machine, &partition).await?;
            ensure!(
                only_log(machine, &partition) != before,
                "node {} has dropped its move",
                machine.id()
            );
        }
    }
    fixture.expect_acked_records().await
}

/// A broker crashes, or one of its directories fails, at a random point of a move during writes.
/// It is left with one log, in the directory that the controller has for it.
pub(super) async fn interrupted_log_move_leaves_one_log(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let (admin, partition) = (Admin::new(fixture.cluster.clone()), fixture.partition.clone());
    fixture.write(20).await?;
    for _ in 0..3 {
        let brokers: Vec<_> = world.brokers().collect();
        let machine = *brokers.choose(&mut task_rng()).context("no brokers")?;
        request_move(&admin, machine, &partition).await?;
        let fault = async {
            if task_rng().gen_bool(0.3) {
                machine.fail_a_sync_after(task_rng().gen_range(0..40));
                sleep(Duration::from_secs(2)).await;
                return machine.kill();
            }
            let crash = if task_rng().gen_bool(0.5) { Crash::Power } else { Crash::Process };
            let changes = task_rng().gen_range(0..150);
            machine.crash_within(changes, Duration::from_secs(2), crash).await;
        };
        tokio::join!(fixture.try_to_write(10, SHORT_TIMEOUT), fault);
        sleep_up_to(100).await;
        machine.start();
        machine.wait_until_serving().await?;
        world.wait_for_isr_size(&partition, 3).await?;
        wait_until_settled(&world, &admin, machine, &partition).await?;
    }
    fixture.expect_acked_records().await
}

/// The partition's directories on a machine, including those of a move.
fn directories(machine: &Machine, partition: &TopicPartition) -> Vec<PathBuf> {
    let name = partition.to_string();
    let is_own =
        |path: &PathBuf| path.file_name().is_some_and(|it| it.to_string_lossy().starts_with(&name));
    machine.logs().into_iter().filter(is_own).collect()
}

/// The directory of the partition's log, if the machine has nothing else of the partition.
fn only_log(machine: &Machine, partition: &TopicPartition) -> Option<PathBuf> {
    let [path] = <[PathBuf; 1]>::try_from(directories(machine, partition)).ok()?;
    path.ends_with(partition.to_string()).then_some(path)
}

/// The bytes of the log's segments that would survive a power loss.
fn durable_batches(machine: &Machine, partition: &TopicPartition) -> Result<Vec<u8>> {
    let path = only_log(machine, partition).context("not exactly one log")?;
    let names = machine.files().list(&path)?.into_iter().map(|entry| entry.name);
    let segments = names.filter(|name| name.ends_with(".log"));
    Ok(segments.filter_map(|name| machine.disk().durable(&path.join(name))).flatten().collect())
}

/// Requests the move of a machine's replica to its other log directory.
async fn request_move(admin: &Admin, machine: &Machine, partition: &TopicPartition) -> Result<()> {
    let path = only_log(machine, partition).context("not exactly one log")?;
    let target = if path.starts_with(LOG_DIR) { SECOND_LOG_DIR } else { LOG_DIR };
    let targets = BTreeMap::from([(partition.clone(), target.to_owned())]);
    let results = admin.alter_replica_log_dirs(machine.id(), &targets).await?;
    ensure!(results.values().all(Result::is_ok), "the move was refused: {results:?}");
    Ok(())
}

/// Waits until the machine moves nothing, has one log, and the controller knows its directory.
async fn wait_until_settled(
    world: &World,
    admin: &Admin,
    machine: &Machine,
    partition: &TopicPartition,
) -> Result<()> {
    let is_moving = async || {
        let dirs = admin.describe_log_dirs(machine.id(), None).await?;
        let topics = dirs.iter().flat_map(|dir| &dir.topics);
        anyhow::Ok(topics.flat_map(|topic| &topic.partitions).any(|log| log.is_future_key))
    };
    for _ in 0..300 {
        if !is_moving().await? {
            let is_settled = || {
                let path = only_log(machine, partition);
                path.is_some_and(|path| is_assigned(world, machine, partition, &path) == Some(true))
            };
            return world.wait_for("one log, in the controller's directory", is_settled).await;
        }
        sleep(Duration::from_millis(100)).await;
    }
    anyhow::bail!("the move on node {} did not end", machine.id())
}

/// Whether the controller has the replica in the log directory that contains `log`.
fn is_assigned(
    world: &World,
    machine: &Machine,
    partition: &TopicPartition,
    log: &Path,
) -> Option<bool> {
    let image = world.view.image();
    let topic = image.topics().get(partition.topic.as_str())?;
    let assigned = topic.partition(partition.partition)?.directory(machine.id())?;
    let properties = machine.disk().look_at(&log.with_file_name("meta.properties"))?;
    Some(String::from_utf8_lossy(&properties).contains(&format!("directory.id={assigned}")))
}

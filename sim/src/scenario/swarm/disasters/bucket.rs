//! The disasters after which a cluster meets a bucket that its disks do not describe. The observer checks every change
//! of the bucket: no life touches another's objects, and the last upload of a schema or an offset stays.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use controller::disaster_recovery::generation::ManageRecoveryRequest;
use futures_util::future::join_all;
use protocol::{
    ErrorCode, Offset,
    api::manage_remote_logs::{FORGET_STORE, ManageRemoteLogsRequest},
};
use tiering::{Manifest, unseal};
use tokio::time::sleep;

use super::{
    FIRST_IDS, STEP_TIME_MAX, Site, any_shape,
    tiered_cluster::{TASK_TIME, TieredCluster, expect_records, topic},
};
use crate::{
    cluster_spec::ClusterSpec,
    entity::{Rng, task_rng},
    machine::Machine,
    nemesis::{self, TEARDOWN_DELAY, operations::give_up_lost_replicas, restart::stop_or_kill},
    object_store::{DIVERGED, Effect, Fault, InjectedFault, LANDING_TIME_MAX, Objects},
    property::{RESTORE_MATCHES, RETRIES_SUCCEED, STORE_OFF_PRODUCE_PATH},
    scenario::{
        checks::eventually,
        group_fixture::require,
        partition_fixture::PartitionFixture,
        recovery::{manage, restore_backup, take_backup, wait_for_reports},
        tiered_storage::write_and_tier,
    },
    workload::Flush,
    world::World,
};

/// More records than a cluster tiers between its snapshot and its rollback, so that its log passes the bucket's end.
const RECORDS_AFTER_ROLLBACK: usize = 150;

/// How long a producer waits for a cluster whose bucket is unreachable.
const OUTAGE_TIME_MAX: Duration = Duration::from_secs(30);

async fn start(site: &Site, name: &str, shape: ClusterSpec) -> Result<TieredCluster> {
    Box::pin(TieredCluster::start(site, (name, FIRST_IDS), shape, &Objects::new())).await
}

/// All brokers get empty disks, once or twice. The tiered records return, and the empty internal topics cost the bucket
/// no schema and no offset.
pub(super) async fn lose_disks(site: &Site) -> Result<()> {
    let mut cluster = start(site, "lost disks", any_shape()).await?;
    let world = cluster.world.clone();
    world.observer.ignore_fault_budget();

    for _ in 0..task_rng().gen_range(1..=2) {
        let tiered_end = cluster.local_start()?;
        cluster.fixture.forget_from(tiered_end);
        for broker in world.brokers() {
            broker.expect_damage_reports();
            broker.wipe()?;
        }

        Box::pin(restart_after_loss(&mut cluster)).await?;
        Box::pin(cluster.work_under_faults(site)).await?;
        Box::pin(cluster.fill_bucket()).await?;
    }
    cluster.finish().await
}

/// All brokers are put back from snapshots, after the bucket has got later records, schemas and offsets. A dedicated
/// controller may keep its metadata. The cluster continues the bucket's records if it can read them before its
/// first write. Otherwise it serves its own. In either case it loses no record that it acknowledges from then on.
pub(super) async fn roll_back(site: &Site) -> Result<()> {
    let mut cluster = start(site, "rollback", any_shape()).await?;
    let world = cluster.world.clone();
    let keeps_metadata =
        world.controllers().all(|node| !node.spec().is_broker) && task_rng().gen_bool(0.5);
    let machines: Vec<&Machine> =
        world.machines().iter().filter(|node| node.spec().is_broker || !keeps_metadata).collect();

    let is_clean = task_rng().gen_bool(0.7);
    stop(&machines, is_clean).await;
    let snapshots: Vec<_> = machines.iter().map(|node| node.snapshot()).collect::<Result<_>>()?;
    let snapshot_end = cluster.fixture.end();

    cluster.restart().await?;
    Box::pin(cluster.fill_bucket()).await?;
    let tiered_end = cluster.local_start()?;
    stop(&machines, task_rng().gen_bool(0.5)).await;
    sleep(LANDING_TIME_MAX).await;

    world.observer.rolled_back(&world.bucket()?.objects());
    for (machine, snapshot) in machines.iter().zip(&snapshots) {
        machine.roll_back(snapshot)?;
    }
    if !keeps_metadata {
        world.view.reset();
    }

    // After an unclean stop, a leader waits for the bucket.
    let lacks_bucket = is_clean && world.spec().is_single() && task_rng().gen_bool(0.7);
    if lacks_bucket && task_rng().gen_bool(0.6) {
        cluster.fixture.forget_from(snapshot_end);
        Box::pin(write_without_bucket(&mut cluster)).await?;
        expect_other_history(&world, tiered_end).await?;
    } else {
        cluster.fixture.forget_from(tiered_end);
        if lacks_bucket {
            Box::pin(idle_without_bucket(&mut cluster)).await?;
        }
        Box::pin(restart_after_loss(&mut cluster)).await?;
        cluster.fixture.write(RECORDS_AFTER_ROLLBACK).await?;
    }

    cluster.commit_new_group().await?;
    Box::pin(cluster.work_under_faults(site)).await?;
    cluster.finish().await
}

/// Starts the nodes, and elects leaders uncleanly where all replicas know that they lack records.
async fn restart_after_loss(cluster: &mut TieredCluster) -> Result<()> {
    Box::pin(nemesis::heal(&cluster.world)).await?;
    Box::pin(give_up_lost_replicas(&cluster.world, Flush::Sometime)).await?;
    cluster.restart().await
}

async fn stop(machines: &[&Machine], is_clean: bool) {
    if is_clean {
        join_all(machines.iter().map(|machine| stop_or_kill(machine))).await;
    }
    machines.iter().for_each(|machine| machine.kill());
    sleep(TEARDOWN_DELAY).await;
}

/// Starts a single node that cannot learn of its rollback until the result is dropped.
async fn start_without_bucket(cluster: &mut TieredCluster) -> Result<InjectedFault> {
    let effect = [Effect::Unavailable, Effect::Denied, Effect::Stalled][task_rng().gen_range(0..3)];
    let outage = cluster.world.bucket()?.inject(Fault::new(effect));

    cluster.world.start().await?;
    cluster.fixture.cluster = cluster.world.client().await?;
    Ok(outage)
}

/// The bucket returns before the first write, so the leader can still continue its records.
async fn idle_without_bucket(cluster: &mut TieredCluster) -> Result<()> {
    let outage = start_without_bucket(cluster).await?;
    sleep(TASK_TIME).await;

    drop(outage);
    expect_records(&cluster.fixture).await
}

/// Writes records at offsets at which the bucket has others.
async fn write_without_bucket(cluster: &mut TieredCluster) -> Result<()> {
    let _outage = start_without_bucket(cluster).await?;

    let acknowledged = cluster.fixture.try_to_write(RECORDS_AFTER_ROLLBACK, OUTAGE_TIME_MAX).await;
    let details = format!("only {acknowledged} records are acknowledged without the bucket");
    require(acknowledged == RECORDS_AFTER_ROLLBACK, STORE_OFF_PRODUCE_PATH, &details)?;

    // Nothing tells the registry which ids the lost history has used.
    cluster.schemas.forget();
    Ok(())
}

/// Waits until a restore could get the records that the cluster had tiered before its rollback.
async fn expect_other_history(world: &World, tiered_end: Offset) -> Result<()> {
    let names_them = |(key, object): (&String, &Bytes)| {
        key.contains(DIVERGED)
            && unseal::<Manifest>(object).is_ok_and(|manifest| manifest.end_offset >= tiered_end)
    };
    let is_kept = async || -> Result<()> {
        let is_named = world.bucket()?.objects().iter().any(names_them);
        ensure!(is_named, "no manifest keeps the other history, which reaches offset {tiered_end}");

        let image = world.view.image();
        let is_recorded = image.topics().iter().any(|topic| {
            topic.partitions().any(|(index, _)| image.has_other_history((topic.id, index)))
        });
        ensure!(is_recorded, "the metadata lacks the other history");
        Ok(())
    };
    eventually(RESTORE_MATCHES, STEP_TIME_MAX, is_kept).await
}

/// An empty bucket replaces the cluster's, and the operator gives up the old one. The new one gets the schemas and the
/// offsets again, although they have not changed.
pub(super) async fn lose_store(site: &Site) -> Result<()> {
    let mut cluster = start(site, "lost store", any_shape()).await?;
    let world = cluster.world.clone();
    sleep(LANDING_TIME_MAX).await;

    let local_start = cluster.local_start()?;
    cluster.fixture.forget_before(local_start);
    world.bucket()?.lose_objects();
    forget_store(&world).await?;

    cluster.fixture.write(30).await?;
    cluster.wait_for_uploads().await?;
    Box::pin(cluster.work_under_faults(site)).await?;
    cluster.wait_for_uploads().await?;
    cluster.finish().await
}

/// Repeats the request until it is decided. A connection stays half-open after the faults have ended, and a broker
/// notices that of its shared one to the controller only after `request.timeout.ms`.
async fn forget_store(world: &World) -> Result<()> {
    let current_id = || world.view.image().remote_logs().store_id();
    let store_id = current_id().context("the store has no id")?;
    let request = ManageRemoteLogsRequest { action: FORGET_STORE, store_id, ..Default::default() };

    let mut decided = None;
    let send = async || -> Result<()> {
        let response = world.client().await?.any().await?.call(&request).await?;
        ensure!(response.error_code != ErrorCode::NotController, "no controller responds");
        decided = Some(response);
        Ok(())
    };
    eventually(RETRIES_SUCCEED, STEP_TIME_MAX, send).await?;

    // A retry is refused if an attempt that timed out has taken effect.
    let response = decided.context("no response")?;
    let is_forgotten = response.error_code.is_none() || current_id() != Some(store_id);
    ensure!(is_forgotten, "the store is not forgotten: {response:?}");
    Ok(())
}

/// The only controller is lost, and its backup predates a tiered topic. The adopted topic has its records in the bucket
/// too. The recovered life changes no object until the operator finishes the recovery.
pub(super) async fn recover_from_old_backup(site: &Site) -> Result<()> {
    let mut cluster = start(site, "old backup", ClusterSpec::separate(1, 3)).await?;
    let world = cluster.world.clone();
    let backup = take_backup(&cluster.fixture.cluster).await?;

    let mut later = topic(&world);
    later.name = "later".into();
    let mut later = PartitionFixture::in_running_cluster(world.clone(), later).await?;
    write_and_tier(&mut later).await?;

    let controller = world.controllers().next().context("the cluster has no controller")?;
    Box::pin(restore_backup(controller, backup)).await?;
    wait_for_reports(&world).await?;
    sleep(LANDING_TIME_MAX).await;
    world.observer.life_started(&world.bucket()?.objects());

    let adopt = Some(later.partition.topic.to_string());
    manage(&world, &ManageRecoveryRequest { adopt, ..Default::default() }).await?;
    cluster.fixture.write(30).await?;
    cluster.commit_new_group().await?;
    expect_records(&later).await?;
    sleep(TASK_TIME).await;

    world.observer.takeover_requested();
    manage(&world, &ManageRecoveryRequest { finish: true, ..Default::default() }).await?;
    Box::pin(cluster.work_under_faults(site)).await?;
    Box::pin(cluster.fill_bucket()).await?;

    // The adopted topic has lost its small segments, with its other configs.
    later.write(30).await?;
    expect_records(&later).await?;
    cluster.finish().await
}

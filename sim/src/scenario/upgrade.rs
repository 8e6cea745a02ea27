//! A scenario that raises `metadata.version` from the previous release's level to the current one.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result, ensure};
use client::{Admin, Error, admin::NewLevel};
use futures_util::future::try_join;
use metadata::{AUTO_UPGRADE_KEY, MetadataVersion, record::FenceReason};
use protocol::{BrokerId, ErrorCode};
use tokio::time::{Instant, sleep};

use super::partition_fixture::{PartitionFixture, sleep_up_to};
use crate::{
    convergence,
    entity::{Rng, task_rng},
    nemesis::{self, Fault, schedule::FaultPlan},
    workload::Flush,
    world::World,
};

const FLUSH: Flush = Flush::Sometime;

/// The faults that can interrupt the request, or the replication of its entry.
const FAULTS: [Fault; 7] = [
    Fault::Kill,
    Fault::KillWithinChange,
    Fault::PowerLoss,
    Fault::Restart,
    Fault::Pause,
    Fault::Cut,
    Fault::QuorumLoss,
];

const FAULT_TIME: Duration = Duration::from_secs(10);

/// For how long and at which interval the operator repeats the request.
const RAISE_TIME_MAX: Duration = Duration::from_secs(120);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// A cluster at the previous level keeps that level through a rolling restart. An operator raises it
/// during faults, and cannot lower it again. No acknowledged record is lost.
pub(super) async fn metadata_version_rises_under_faults(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), FLUSH).await?;
    rolling_restart(&mut fixture).await?;
    expect_level(&world, MetadataVersion::PREVIOUS).await?;

    let plan = FaultPlan::new(FAULTS.to_vec(), FAULT_TIME, FLUSH);
    let faults = async {
        plan.run(&world, FAULT_TIME).await?;
        nemesis::heal(&world).await
    };
    try_join(Box::pin(faults), Box::pin(raise_level(&fixture))).await?;
    convergence::wait_for_convergence(&world).await?;
    expect_level(&world, MetadataVersion::CURRENT).await?;

    expect_downgrades_refused(&fixture).await?;
    rolling_restart(&mut fixture).await?;
    expect_level(&world, MetadataVersion::CURRENT).await?;
    fixture.expect_acked_records().await
}

async fn rolling_restart(fixture: &mut PartitionFixture) -> Result<()> {
    let world = fixture.world.clone();
    for machine in world.machines() {
        fixture.write(10).await?;
        if task_rng().gen_bool(0.3) {
            machine.kill();
        } else {
            machine.stop().await?;
        }

        let is_fenced = || world.view.active_broker_epoch(machine.id()).is_none();
        world.wait_for("the broker to be fenced", is_fenced).await?;
        world.wait_for_isr_size(&fixture.partition, 2).await?;
        fixture.write(10).await?;
        let has_reason = fence_reason(&world, machine.id()) != FenceReason::default();
        ensure!(has_reason, "the metadata lacks the reason for fencing broker {}", machine.id());

        sleep_up_to(500).await;
        machine.start();
        machine.wait_until_serving().await?;
        world.wait_for_isr_size(&fixture.partition, 3).await?;
    }
    Ok(())
}

/// Requests the current level at a random time during the faults. The controller refuses while it
/// cannot reach a voter, so the request is repeated.
async fn raise_level(fixture: &PartitionFixture) -> Result<()> {
    sleep(FAULT_TIME.mul_f64(task_rng().gen_range(0.0..1.0))).await;

    let deadline = Instant::now() + RAISE_TIME_MAX;
    loop {
        let result = update(fixture, NewLevel::Upgrade(MetadataVersion::CURRENT.level())).await;
        if result.is_ok() || Instant::now() >= deadline {
            return result.context("raising metadata.version");
        }
        sleep(RETRY_INTERVAL).await;
    }
}

async fn expect_downgrades_refused(fixture: &PartitionFixture) -> Result<()> {
    let previous = MetadataVersion::PREVIOUS.level();
    for downgrade in [NewLevel::SafeDowngrade(previous), NewLevel::UnsafeDowngrade(previous)] {
        let result = update(fixture, downgrade).await;
        let is_refused = result.as_ref().is_err_and(|error| {
            error.code() == Some(ErrorCode::InvalidUpdateVersion)
                && error.to_string().contains(AUTO_UPGRADE_KEY)
        });
        ensure!(is_refused, "expected {downgrade:?} to be refused, got {result:?}");
    }
    Ok(())
}

async fn expect_level(world: &World, expected: MetadataVersion) -> Result<()> {
    world.wait_for_metadata_propagation().await?;
    let level = world.view.image().metadata_version();
    ensure!(level == expected, "metadata.version is {level}, expected {expected}");
    Ok(())
}

async fn update(fixture: &PartitionFixture, level: NewLevel) -> Result<(), Error> {
    let levels = BTreeMap::from([(MetadataVersion::FEATURE.to_owned(), level)]);
    Admin::new(fixture.cluster.clone()).update_features(&levels, false).await
}

fn fence_reason(world: &World, broker: BrokerId) -> FenceReason {
    let image = world.view.image();
    image.brokers().get(broker).map(|broker| broker.fence_reason).unwrap_or_default()
}

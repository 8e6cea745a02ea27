//! A scenario that upgrades and downgrades `metadata.version`.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use client::{Admin, Error, admin::NewLevel};
use metadata::{MetadataVersion, record::FenceReason};
use protocol::{BrokerId, ErrorCode};

use super::partition_fixture::{PartitionFixture, sleep_up_to};
use crate::{
    entity::{Rng, task_rng},
    workload::Flush,
    world::World,
};

const LOWER: MetadataVersion = MetadataVersion::OLDEST;
const HIGHER: MetadataVersion = MetadataVersion::CURRENT;

/// Rolling restarts at the lower level, the higher level and the lower level again. The partition
/// stays available, the metadata holds only fields that its level supports, and a safe downgrade
/// that would lose metadata is rejected.
pub(super) async fn metadata_version_upgrade_and_downgrade(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    for level in [LOWER, HIGHER, LOWER] {
        finalise(&fixture, level).await.context("updating metadata.version")?;
        world.wait_for_metadata_propagation().await?;
        let is_finalised = world.cast.image().metadata_version() == level;
        ensure!(is_finalised, "the update to level {level} succeeded but is not finalised");
        rolling_restart(&mut fixture, level).await?;
    }
    fixture.expect_acked_records().await
}

async fn rolling_restart(fixture: &mut PartitionFixture, level: MetadataVersion) -> Result<()> {
    let world = fixture.world.clone();
    for machine in world.machines() {
        fixture.write(10).await?;
        if task_rng().gen_bool(0.3) {
            machine.kill();
        } else {
            machine.stop().await?;
        }
        let is_fenced = || world.cast.active_broker_epoch(machine.id()).is_none();
        world.wait_for("the broker to be fenced", is_fenced).await?;
        world.wait_for_isr_size(&fixture.partition, 2).await?;
        fixture.write(10).await?;
        let has_reason = fence_reason(&world, machine.id()) != FenceReason::default();
        ensure!(
            has_reason == (level == HIGHER),
            "at level {level}, fence reason recorded: {has_reason}"
        );
        if level == HIGHER {
            // The lower level cannot represent this broker's fence reason.
            let result = finalise(fixture, LOWER).await;
            let code = result.as_ref().err().and_then(Error::code);
            let is_rejected = code == Some(ErrorCode::InvalidUpdateVersion);
            ensure!(is_rejected, "expected a lossy downgrade to be rejected, got {result:?}");
        }
        sleep_up_to(500).await;
        machine.start();
        machine.wait_until_serving().await?;
        world.wait_for_isr_size(&fixture.partition, 3).await?;
    }
    Ok(())
}

/// Sends UpdateFeatures with an upgrade or a safe downgrade.
pub(super) async fn finalise(
    fixture: &PartitionFixture,
    level: MetadataVersion,
) -> Result<(), Error> {
    let number = level.level();
    let level = match level {
        LOWER => NewLevel::SafeDowngrade(number),
        _ => NewLevel::Upgrade(number),
    };
    let levels = BTreeMap::from([(MetadataVersion::FEATURE.to_owned(), level)]);
    Admin::new(fixture.cluster.clone()).update_features(&levels, false).await
}

fn fence_reason(world: &World, broker: BrokerId) -> FenceReason {
    let image = world.cast.image();
    image.brokers().get(broker).map(|broker| broker.fence_reason).unwrap_or_default()
}

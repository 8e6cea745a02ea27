//! An operator rehearses a recovery on a spare machine, and forgets `--drill`. That node has the cluster's id and a newer
//! quorum generation. No broker may join it, and no controller may stop for it.

use anyhow::Result;
use futures_util::future::join;

use super::{FIRST_IDS, Site, disturb, with_settings};
use crate::{
    cluster_spec::ClusterSpec,
    entity::{Rng, task_rng},
    scenario::{
        copies::{brokers_refuse_a_drill_at_a_controllers_address, expect_running_controllers},
        partition_fixture::{PartitionFixture, SHORT_TIMEOUT},
    },
    stranger::Stranger,
    workload::Flush,
    world::World,
};

/// The spare either runs beside faults, or takes a controller's address. With both at once, the brokers could not tell
/// it from a real recovery.
pub(super) async fn run(site: &Site) -> Result<()> {
    let spec = with_settings(ClusterSpec::separate(3, 3));
    let world = site.world.new_life("spare quorum", FIRST_IDS, spec)?;

    if task_rng().gen_bool(0.5) {
        Box::pin(run_beside_faults(site, &world)).await?;
    } else {
        Box::pin(brokers_refuse_a_drill_at_a_controllers_address(world.clone())).await?;
    }
    world.lose_power();
    Ok(())
}

/// The spare has the id of a broker, which the faults may fence.
async fn run_beside_faults(site: &Site, world: &World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let spare = Stranger::Recovered.start(world, world.any_broker().id()).await?;

    let faults = Box::pin(disturb(site, world));
    let (healed, _acknowledged) = join(faults, fixture.try_to_write(10, SHORT_TIMEOUT)).await;
    healed?;

    expect_running_controllers(world)?;
    spare.check_runs_alone(world).await?;
    fixture.write(10).await?;
    fixture.expect_acked_records().await
}

//! The disasters that end a life of a cluster, and the operators' slips around them. They lose acknowledged data, which
//! the swarm's workloads do not allow for. So each runs in a small cluster of its own, with the seed's settings and
//! those of its faults that destroy no data. The seed's first cluster has no faults and no other feature.

mod bucket;
pub(super) mod schema_ids;
mod spare_quorum;
mod stray_life;
mod tiered_cluster;
mod way_back;

use std::time::Duration;

use anyhow::Result;
use futures_util::future::LocalBoxFuture;

use super::{Feature, Site};
use crate::{
    choices,
    cluster_spec::{ClusterSpec, METADATA_DIR},
    convergence,
    entity::{Entity, Rng, task_rng},
    nemesis::{self, Fault, schedule::FaultPlan},
    workload::{Flush, registry},
    world::World,
};

type Disaster = for<'a> fn(&'a Site) -> LocalBoxFuture<'a, Result<()>>;

const DISASTERS: &[(Feature, Disaster)] = &[
    (Feature::LostDisks, |site| Box::pin(bucket::lose_disks(site))),
    (Feature::Rollback, |site| Box::pin(bucket::roll_back(site))),
    (Feature::StrayLife, |site| Box::pin(stray_life::run(site))),
    (Feature::LostStore, |site| Box::pin(bucket::lose_store(site))),
    (Feature::OldBackup, |site| Box::pin(bucket::recover_from_old_backup(site))),
    (Feature::WayBack, |site| Box::pin(way_back::run(site))),
    (Feature::SpareQuorum, |site| Box::pin(spare_quorum::run(site))),
];

/// The faults that destroy no data, and suit a cluster of any shape.
const FAULTS: &[Fault] = &[
    Fault::Kill,
    Fault::KillWhileStarting,
    Fault::KillWithinChange,
    Fault::Restart,
    Fault::Cut,
    Fault::Reset,
    Fault::Silence,
    Fault::SlowLink,
    Fault::SlowDisk,
];

/// The length of each period of faults.
const FAULT_TIME: Duration = Duration::from_secs(5);

/// The time limit of a step in a healed cluster.
const STEP_TIME_MAX: Duration = Duration::from_secs(90);

/// The offsets of the node ids of a disaster's first cluster, and of those of a stray life. They differ from the
/// swarm's own, and a controller's stay below those of the spares.
const FIRST_IDS: i32 = 30;
const STRAY_IDS: i32 = 45;

/// Runs the disasters that the seed has drawn.
pub(super) async fn run(site: &Site) -> Result<()> {
    for (feature, disaster) in DISASTERS.iter().filter(|(feature, _)| site.plan.has(feature)) {
        site.world.lose_power();
        site.world.trace.note(format_args!("disaster: {feature:?}"));
        Entity::named(&format!("{feature:?}")).run(disaster(site)).await?;
    }
    Ok(())
}

/// One broker or three. The metadata has a disk of its own.
fn any_shape() -> ClusterSpec {
    match task_rng().gen_range(0..4) {
        0 => ClusterSpec::combined(3),
        1 => ClusterSpec::separate(1, 3),
        _ => ClusterSpec::single().with(format!("metadata.log.dir={METADATA_DIR}")),
    }
}

/// Adds the registry, and the settings of the swarm's own cluster. Only faults move leaders, since a new leader repeats
/// an upload that its predecessor has failed to make.
fn with_settings(spec: ClusterSpec) -> ClusterSpec {
    spec.with(registry::LISTENER).with("auto.leader.rebalance.enable=false").with_drawn_settings("")
}

/// Injects a period of faults, heals them, and waits for full ISRs.
async fn disturb(site: &Site, world: &World) -> Result<()> {
    let drawn = FAULTS.iter().copied().filter(|fault| site.plan.has(fault)).collect();
    let mut faults = FaultPlan::new(drawn, FAULT_TIME, Flush::Sometime);
    if world.spec().is_single() {
        faults.at_once_max = 1;
    }

    choices::allow_rare_paths(!faults.faults.is_empty());
    faults.run(world, FAULT_TIME).await?;
    heal(world).await
}

/// Starts the nodes that are down, and waits for full ISRs.
async fn heal(world: &World) -> Result<()> {
    Box::pin(nemesis::heal(world)).await?;
    convergence::wait_for_replication(world.clone()).await
}

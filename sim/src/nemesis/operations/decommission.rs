//! The steps of `ottla cluster decommission`: cordon a broker, move its replicas as the planner
//! says, and unregister it.

use std::{collections::BTreeSet, future::pending, time::Duration};

use anyhow::Result;
use client::{
    ConfigResource,
    admin::{ReassignmentOptions, ReassignmentTargets},
};
use metadata::{
    CORDONED_LOG_DIRS, DiskUsage,
    balance::{Goals, Layout, plan},
};
use protocol::BrokerId;
use tokio::time::sleep;

use super::Operator;
use crate::{
    entity::{Rng, task_rng},
    nemesis::{Fault, budget},
};

/// The operator plans again this often, and gives up after this many plans.
const PLAN_INTERVAL: Duration = Duration::from_secs(1);
const PLANS_MAX: usize = 15;

/// Empties a broker, which may be killed first. Afterwards it takes replicas again, or loses its
/// disks and stays away until the faults are healed.
pub(super) async fn run(operator: &Operator<'_>) -> Result<()> {
    let Operator { world, admin, flush } = operator;
    // A topic that is created meanwhile would get two replicas, and the fault budget assumes three.
    if !world.spec().sets_replication && world.spec().brokers() <= 3 {
        return Ok(());
    }

    let broker = world.any_broker();
    let (id, resource) = (broker.id(), ConfigResource::Broker(broker.id()));
    let reservation = broker.try_reserve().filter(|reservation| {
        task_rng().gen_bool(0.4)
            && budget::allows(world, Fault::Kill, &broker, Some(reservation), *flush)
    });
    if reservation.is_some() {
        broker.kill();
    }
    let is_cordoned = operator.configure(resource.clone(), CORDONED_LOG_DIRS, Some("*")).await;
    let is_empty = is_cordoned && evacuate(operator, id).await;
    if is_empty && reservation.is_some() && task_rng().gen_bool(0.5) {
        broker.wipe()?;
        operator.attempt(format!("unregister {id}"), admin.unregister_broker(id)).await;
        // The request may arrive late. It must not remove a broker that has replicas again.
        return pending().await;
    }
    operator.configure(resource, CORDONED_LOG_DIRS, None).await;
    // The fault schedule restarts a killed broker once it is no longer reserved.
    Ok(())
}

/// Returns whether the broker has no replica left.
async fn evacuate(operator: &Operator<'_>, id: BrokerId) -> bool {
    let view = &operator.world.view;
    let mut goals = Goals::EVACUATE;
    goals.allows_fewer_racks = true;
    for _ in 0..PLANS_MAX {
        if view.partitions().iter().all(|(_, partition)| !partition.replicas.contains(&id)) {
            operator.world.trace.note(format_args!("operator: node {id} is empty"));
            return true;
        }
        let layout = Layout::of(&view.image(), &DiskUsage::default(), &BTreeSet::from([id]));
        let moves = plan(&layout, &goals).moves.into_iter();
        let targets: ReassignmentTargets = moves.map(|one| (one.partition, Some(one.to))).collect();
        if !targets.is_empty() {
            let options = ReassignmentOptions::default();
            let request = operator.admin.alter_partition_reassignments(&targets, options);
            operator.attempt(format!("empty node {id}: {targets:?}"), request).await;
        }
        sleep(PLAN_INTERVAL).await;
    }
    false
}

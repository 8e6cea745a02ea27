//! Scenarios in which addresses lead to the wrong nodes, of this cluster or of a second one.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::sleep;

use super::{
    cluster::swarm,
    partition_fixture::{PartitionFixture, sleep_up_to},
    three_brokers,
};
use crate::{
    cluster_spec::ClusterSpec,
    convergence::wait_for_convergence,
    entity::{Rng, seq::SliceRandom, task_rng},
    machine::Machine,
    nemesis::{CLUSTER_FAULTS, FaultKind, operations::Operations, schedule::FaultSchedule},
    stranger::Stranger,
    workload::Flush,
    world::World,
};

/// Long enough for every node to connect through a wrong address several times.
const MISDIRECTED_TIME: Duration = Duration::from_secs(15);

/// Sets the initial voters in either way, by the seed.
pub(super) fn with_any_bootstrap(spec: ClusterSpec) -> ClusterSpec {
    if task_rng().gen_bool(0.5) { spec.with_initial_controllers() } else { spec }
}

pub(super) fn three_controllers() -> ClusterSpec {
    with_any_bootstrap(three_brokers())
}

/// The cluster swarm, while addresses lead to other nodes and to two other clusters.
pub(super) async fn address_swarm(world: World) -> Result<()> {
    let mut faults = FaultSchedule::random(CLUSTER_FAULTS, Flush::Sometime);
    // A broker with an empty disk, or a controller with an empty store, cannot tell two quorums of one
    // cluster id apart. So a run has either such faults or the second quorum.
    let keeps_disks = task_rng().gen_bool(0.5);
    let emptying = [FaultKind::Wipe, FaultKind::BitRot, FaultKind::IoError, FaultKind::StoreError];
    faults.repertoire.retain(|fault| !keeps_disks || !emptying.contains(fault));
    let mut strangers = Vec::new();
    for stranger in Stranger::ALL {
        let id = world.machines().choose(&mut task_rng()).context("no node")?.id();
        if keeps_disks || matches!(stranger, Stranger::OtherCluster) {
            strangers.push(stranger.start(&world, id).await?);
        }
    }
    swarm(world.clone(), &faults, &Operations::addresses()).await?;
    for stranger in strangers {
        stranger.check_runs_alone(&world).await?;
    }
    Ok(())
}

/// The active controller's machine is replaced by a node that is its own quorum. The other nodes
/// refuse it and keep serving, also across their restarts.
pub(super) async fn stranger_at_a_controllers_address_stops_no_node(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(20).await?;
    let replaced = world.active_controller()?;
    let kind =
        if task_rng().gen_bool(0.75) { Stranger::OtherQuorum } else { Stranger::OtherCluster };
    let stranger = kind.start(&world, replaced.id()).await?;
    replaced.kill();
    let others = || world.machines().iter().filter(|machine| machine.id() != replaced.id());
    for machine in others() {
        world.network.misdirect(machine.address(), replaced.address(), &[kind.address()]);
    }
    sleep(MISDIRECTED_TIME).await;
    let served = async {
        for machine in others().filter(|_| task_rng().gen_bool(0.5)) {
            machine.stop().await?;
            sleep_up_to(1000).await;
            machine.start();
            machine.wait_until_serving().await?;
        }
        fixture.write(20).await
    };
    // A broker that follows the stranger does not serve. The cause is the better report.
    let served = served.await;
    stranger.check_runs_alone(&world).await?;
    served?;
    for machine in others() {
        ensure!(machine.serves(), "node {} stopped: {:?}", machine.id(), machine.fatal_error());
    }

    world.network.heal();
    replaced.start();
    wait_for_convergence(&world).await?;
    fixture.expect_acked_records().await
}

/// Each controller's and each broker's address leads to the next one, as after a restart of all pods.
/// Once the names are right again, the nodes must give up their connections to the wrong peers.
pub(super) async fn nodes_recover_from_swapped_addresses(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(20).await?;
    for peers in [world.controllers().collect::<Vec<_>>(), world.brokers().collect()] {
        for (named, reached) in peers.iter().zip(peers.iter().cycle().skip(1)) {
            for from in world.machines().iter().map(Machine::address) {
                world.network.misdirect(from, named.address(), &[reached.address()]);
                world.network.reset(from, named.address());
            }
        }
    }
    sleep(MISDIRECTED_TIME).await;

    world.network.heal();
    wait_for_convergence(&world).await?;
    fixture.write(20).await?;
    fixture.expect_acked_records().await
}

//! Scenarios in which addresses lead to the wrong nodes, of this cluster or of a second one.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::{Admin, ConfigResource};
use tokio::time::{sleep, timeout};

use super::{
    partition_fixture::{PartitionFixture, sleep_up_to},
    three_brokers,
};
use crate::{
    cluster_spec::ClusterSpec,
    convergence::wait_for_convergence,
    entity::{Rng, task_rng},
    machine::Machine,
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

/// The active controller's address leads the brokers to a standby for a moment. Its connections stay open, and it
/// serves polls, but no read barrier passes through it.
pub(super) async fn brokers_leave_a_standby_at_the_active_controllers_address(
    world: World,
) -> Result<()> {
    let fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let active = world.active_controller()?.address();
    let standby = world.controllers().find(|it| it.address() != active).context("no standby")?;
    for broker in world.brokers() {
        world.network.misdirect(broker.address(), active, &[standby.address()]);
        world.network.reset(broker.address(), active);
    }
    // DescribeConfigs waits for a read barrier.
    let (admin, topic) =
        (Admin::new(fixture.cluster), ConfigResource::Topic(fixture.partition.topic));
    let describe =
        async || timeout(Duration::from_millis(800), admin.describe_configs(&topic)).await;
    ensure!(describe().await.is_err(), "a standby has confirmed a read");
    world.network.heal();
    sleep(MISDIRECTED_TIME).await;
    Ok(describe().await.context("the read barrier still waits")?.map(drop)?)
}

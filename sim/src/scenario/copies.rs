//! Scenarios in which a spare machine runs a copy of the cluster's state beside it: a cloned voter, or a
//! quorum that was recovered from a backup. The cluster must not notice.

use std::time::Duration;

use anyhow::{Context, Result};
use client::{Connection, ConnectionOptions};
use controller::quorum_bootstrap::VoterIdentityRequest;
use tokio::time::sleep;

use super::{group_fixture::require, partition_fixture::PartitionFixture, three_brokers};
use crate::{
    cluster_spec::{CONTROLLER_PORT, ClusterSpec},
    convergence::wait_for_convergence,
    entity::{Rng, task_rng},
    machine::Machine,
    property::{CONTROLLER_ELECTED, ELECTION_SAFETY},
    stranger::Stranger,
    workload::Flush,
    world::World,
};

/// Longer than two broker sessions, so that every wait for a newer generation has ended.
const OVERLAP_TIME: Duration = Duration::from_secs(25);

/// No configuration overrides the voters' addresses in the log.
pub(super) fn three_initial_controllers() -> ClusterSpec {
    three_brokers().with_initial_controllers()
}

/// A second controller with a voter's key starts at another address, while that voter runs. For most
/// seeds it is the active controller, which receives no responses from itself.
pub(super) async fn cloned_voter_takes_no_address(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let active = world.active_controller()?;
    let standby = world.controllers().find(|node| node.id() != active.id());
    let cloned = if task_rng().gen_bool(0.75) { active } else { standby.context("no standby")? };

    let _clone = Stranger::ClonedVoter.start(&world, cloned.id()).await?;
    sleep(OVERLAP_TIME).await;

    let net = world.network.for_machine(world.clients());
    let host = active.address().to_string();
    let options = ConnectionOptions::default();
    let connection = Connection::open(&*net, &host, CONTROLLER_PORT, &options).await?;
    let members = connection.call(&VoterIdentityRequest::default()).await?.members;
    let clone_host = Stranger::ClonedVoter.address().to_string();
    let is_kept = members.iter().all(|member| member.endpoint.host != clone_host);
    require(is_kept, ELECTION_SAFETY, &format!("a running voter's clone is among {members:?}"))?;

    fixture.write(5).await?;
    fixture.expect_acked_records().await
}

/// Two spare nodes were recovered from a backup, with and without `--drill`, under a broker's id. Both
/// contact the controllers. Meanwhile that broker restarts, and for half of the seeds the active
/// controller too.
pub(super) async fn drill_stops_no_controller(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(10).await?;
    let broker = world.any_broker();
    let drill = Stranger::Drill.start(&world, broker.id()).await?;
    let recovered = Stranger::Recovered.start(&world, broker.id()).await?;
    sleep(OVERLAP_TIME).await;
    expect_running_controllers(&world)?;

    // The controllers look for a fenced broker in other generations.
    broker.kill();
    if task_rng().gen_bool(0.5) {
        let active = world.active_controller()?;
        active.stop().await?;
        active.start();
    }
    sleep(OVERLAP_TIME).await;
    expect_running_controllers(&world)?;

    broker.start();
    wait_for_convergence(&world).await?;
    drill.check_runs_alone(&world).await?;
    recovered.check_runs_alone(&world).await?;
    fixture.write(10).await?;
    fixture.expect_acked_records().await
}

/// The active controller's address leads the brokers to a node that was recovered from a backup. They
/// see no active controller but that one, and must still not join it.
pub(super) async fn brokers_refuse_a_drill_at_a_controllers_address(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(10).await?;
    let active = world.active_controller()?;
    let recovered = Stranger::Recovered.start(&world, active.id()).await?;

    let spare = [Stranger::Recovered.address()];
    for broker in world.brokers().map(Machine::address) {
        world.network.misdirect(broker, active.address(), &spare);
        world.network.reset(broker, active.address());
    }
    sleep(OVERLAP_TIME).await;
    recovered.check_runs_alone(&world).await?;
    expect_running_controllers(&world)?;

    world.network.heal();
    wait_for_convergence(&world).await?;
    fixture.write(10).await?;
    fixture.expect_acked_records().await
}

pub(super) fn expect_running_controllers(world: &World) -> Result<()> {
    for controller in world.controllers() {
        let error = controller.fatal_error();
        let details = format!("controller {} has stopped: {error:?}", controller.id());
        require(controller.is_running(), CONTROLLER_ELECTED, &details)?;
    }
    Ok(())
}

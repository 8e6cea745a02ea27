use anyhow::Result;
use futures_util::future::LocalBoxFuture;

use super::*;
use crate::{
    cluster_spec::ClusterSpec,
    run::{Plan, Scenario, run},
    workload::{create, small_topic},
};

fn run_on_three_nodes(play: fn(World) -> LocalBoxFuture<'static, Result<()>>) {
    let three_nodes = || ClusterSpec::combined(3);
    let scenario = Box::leak(Box::new(Scenario::new("a_test", three_nodes, play)));
    run(Plan::new(scenario, 1)).expect("the scenario succeeds");
}

async fn replicated(world: &World) -> Result<()> {
    world.start().await?;
    create(&world.client().await?, small_topic("t", 1, Flush::Sometime)).await?;
    world.wait_for("full replication", || world.view.is_fully_replicated()).await
}

/// Queries the budget like a fault schedule does.
fn is_allowed(world: &World, fault: Fault, target: i32) -> bool {
    let target = world.machine(BrokerId(target));
    let hold = target.try_reserve().expect("the machine is not reserved");
    allows(world, fault, target, Some(&hold), Flush::Sometime)
}

#[test]
fn no_delayed_loss_is_allowed_while_a_dead_broker_is_in_the_isr() {
    run_on_three_nodes(|world| {
        Box::pin(async move {
            replicated(&world).await?;
            world.machine(BrokerId(1)).kill();
            assert!(world.view.is_fully_replicated(), "the controller has not noticed the kill");
            assert!(!is_allowed(&world, Fault::BitRot, 2));
            Ok(())
        })
    });
}

#[test]
fn no_delayed_loss_is_allowed_during_a_fault_on_another_broker() {
    run_on_three_nodes(|world| {
        Box::pin(async move {
            replicated(&world).await?;
            let reservation = world.machine(BrokerId(1)).try_reserve();
            assert!(!is_allowed(&world, Fault::BitRot, 2));
            drop(reservation);
            assert!(is_allowed(&world, Fault::BitRot, 2));
            Ok(())
        })
    });
}

#[test]
fn losses_are_allowed_as_long_as_one_copy_stays_intact() {
    run_on_three_nodes(|world| {
        Box::pin(async move {
            replicated(&world).await?;
            for id in [1, 2] {
                assert!(is_allowed(&world, Fault::Wipe, id));
                world.machine(BrokerId(id)).wipe()?;
            }
            assert!(is_allowed(&world, Fault::Kill, 3));
            assert!(!is_allowed(&world, Fault::PowerLoss, 3));
            Ok(())
        })
    });
}

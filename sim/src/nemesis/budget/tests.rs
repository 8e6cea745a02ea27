use anyhow::Result;
use futures_util::future::LocalBoxFuture;

use super::*;
use crate::{
    run::{Plan, Scenario, run},
    shape::Shape,
    workload::{create, small_topic},
};

fn three(play: fn(World) -> LocalBoxFuture<'static, Result<()>>) {
    let three_nodes = || Shape::combined(3);
    let scenario = Box::leak(Box::new(Scenario::new("a_test", three_nodes, play)));
    run(Plan::new(scenario, 1)).expect("the scenario succeeds");
}

async fn replicated(world: &World) -> Result<()> {
    world.start().await?;
    create(&world.client().await?, small_topic("t", 1, Flush::Sometime)).await?;
    world.until("full replication", || world.cast.is_fully_replicated()).await
}

/// Queries the budget like a fault schedule does.
fn may(world: &World, chaos: Chaos, on: i32) -> bool {
    let on = world.machine(BrokerId(on));
    let hold = on.take_hold().expect("the machine is not reserved");
    allows(world, chaos, on, Some(&hold), Flush::Sometime)
}

#[test]
fn no_loss_is_allowed_while_a_dead_broker_is_in_the_isr() {
    three(|world| {
        Box::pin(async move {
            replicated(&world).await?;
            world.machine(BrokerId(1)).kill();
            assert!(world.cast.is_fully_replicated(), "the controller has not noticed the kill");
            assert!(!may(&world, Chaos::Wipe, 2));
            Ok(())
        })
    });
}

#[test]
fn no_loss_is_allowed_during_a_fault_on_another_broker() {
    three(|world| {
        Box::pin(async move {
            replicated(&world).await?;
            let under_way = world.machine(BrokerId(1)).take_hold();
            assert!(!may(&world, Chaos::BitRot, 2));
            drop(under_way);
            assert!(may(&world, Chaos::BitRot, 2));
            Ok(())
        })
    });
}

#[test]
fn no_unclean_shutdown_elsewhere_until_a_loss_is_repaired() {
    three(|world| {
        Box::pin(async move {
            replicated(&world).await?;
            assert!(may(&world, Chaos::Wipe, 2));
            world.machine(BrokerId(2)).wipe()?;
            assert!(!may(&world, Chaos::Kill, 1) && !may(&world, Chaos::FullDisk, 1));
            assert!(may(&world, Chaos::Kill, 2) && may(&world, Chaos::Restart, 1));
            world.machine(BrokerId(2)).start();
            world.until_all_serve().await?;
            world.until("full replication", || world.cast.is_fully_replicated()).await?;
            assert!(may(&world, Chaos::FullDisk, 1));
            Ok(())
        })
    });
}

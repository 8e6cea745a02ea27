//! Tests of healing the cluster after faults.

use std::time::Duration;

use tokio::time::sleep;

use super::{TEARDOWN_DELAY, heal};
use crate::{
    cluster_spec::ClusterSpec,
    machine::Machine,
    run::{Plan, Scenario, run},
};

#[test]
fn heal_restarts_a_node_that_was_shutting_down() {
    let three = || ClusterSpec::combined(3);
    let scenario = Scenario::new("a_test", three, |world| {
        Box::pin(async move {
            world.start().await?;
            let machine = world.machines()[1].clone();
            let operator = tokio::spawn({
                let machine = machine.clone();
                async move { machine.stop().await }
            });
            sleep(Duration::from_millis(1)).await;
            operator.abort();
            anyhow::ensure!(machine.is_stopping(), "the node should still be shutting down");
            heal(&world).await?;
            anyhow::ensure!(machine.serves(), "the node is not serving after healing");
            Ok(())
        })
    });
    run(Plan::new(Box::leak(Box::new(scenario)), 1)).unwrap();
}

#[test]
fn heal_restarts_a_broker_whose_registration_times_out_just_afterwards() {
    let separate = || ClusterSpec::separate(3, 1);
    let scenario = Scenario::new("a_test", separate, |world| {
        Box::pin(async move {
            world.start().await?;
            world.machines().iter().for_each(Machine::kill);
            sleep(TEARDOWN_DELAY).await;

            // The timeout is 60 s, and the controllers need longer than the rest for an election.
            let broker = world.any_broker();
            broker.start();
            sleep(Duration::from_millis(59_950)).await;
            anyhow::ensure!(broker.is_running(), "the broker should still be registering");

            heal(&world).await?;
            anyhow::ensure!(broker.serves(), "the broker is not serving after healing");
            Ok(())
        })
    });
    run(Plan::new(Box::leak(Box::new(scenario)), 1)).unwrap();
}

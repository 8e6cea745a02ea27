//! Tests of healing the cluster after faults.

use std::time::Duration;

use tokio::time::sleep;

use super::heal;
use crate::{
    cluster_spec::ClusterSpec,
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

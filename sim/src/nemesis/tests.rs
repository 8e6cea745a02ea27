//! Tests of healing the cluster after faults.

use std::time::Duration;

use tokio::time::sleep;

use super::heal;
use crate::{
    run::{Plan, Scenario, run},
    shape::Shape,
};

#[test]
fn a_node_that_was_stopping_serves_when_all_is_healed() {
    let three = || Shape::combined(3);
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
            anyhow::ensure!(machine.is_stopping(), "it stopped at once, which shows nothing");
            heal(&world).await?;
            anyhow::ensure!(machine.serves(), "it doesn't serve");
            Ok(())
        })
    });
    run(Plan::new(Box::leak(Box::new(scenario)), 1)).unwrap();
}

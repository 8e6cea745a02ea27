//! Tests of shadow recovery on a node without any fault.

use std::time::Duration;

use anyhow::{Result, ensure};
use client::{Producer, ProducerOptions, ProducerRecord};
use protocol::Bug;
use tokio::time::sleep;

use crate::{
    cluster_spec::ClusterSpec,
    observer::shadow::FORKS,
    property::{NO_FALSE_DAMAGE, RECOVERED_LOG_VALID},
    run::{Plan, Scenario, run},
    workload::{Flush, create_topic},
    world::World,
};

static SCENARIO: Scenario =
    Scenario::new("a_test", ClusterSpec::single, |world| Box::pin(fill_segments(world)));

async fn fill_segments(world: World) -> Result<()> {
    world.observer.recover_forks();
    world.start().await?;
    let cluster = world.client().await?;
    create_topic(&cluster, "orders", 1, Flush::Sometime).await?;

    let producer = Producer::new(cluster, ProducerOptions::default());
    for _ in 0..200 {
        producer.send(ProducerRecord::new("orders", vec![b'.'; 700])).await?;
        sleep(Duration::from_millis(20)).await;
    }

    ensure!(world.observer.reached().contains_key(FORKS), "no disk was forked");
    Ok(())
}

fn violated(seed: u64, bug: Option<Bug>) -> Option<&'static str> {
    let failure = run(Plan { bug, ..Plan::new(&SCENARIO, seed) }).err()?;
    Some(failure.property().unwrap_or_else(|| panic!("{:#}", failure.error)))
}

#[test]
fn forks_of_a_correct_node_are_recovered() {
    assert_eq!(violated(1, None), None);
}

#[test]
fn bug_in_recovery_is_detected_without_a_crash() {
    let found = (1..=30).find_map(|seed| violated(seed, Some(Bug::RecoveryTrustsFileLength)));
    assert!([Some(RECOVERED_LOG_VALID), Some(NO_FALSE_DAMAGE)].contains(&found), "{found:?}");
}

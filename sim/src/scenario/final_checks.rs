//! The checks at the end of every scenario of this crate.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures_util::future::LocalBoxFuture;
use tokio::time::{sleep, timeout};

use super::{cluster::eventually, group_fixture::violation};
use crate::{
    cluster_spec::{BROKER_PORT, CONTROLLER_PORT},
    logs,
    machine::Machine,
    nemesis::file_damage::scrub,
    property::{CLUSTER_SETTLES, NO_FALSE_DAMAGE},
    world::World,
};

const SCRUB_TIME_MAX: Duration = Duration::from_secs(120);

/// A cluster must be idle for this long, which is the interval of its retention check.
const IDLE_TIME: Duration = Duration::from_secs(3);
const SETTLE_TIME_MAX: Duration = Duration::from_secs(90);

/// An idle node's changes of its disk in that time: the probes of its latency.
const IDLE_CHANGES_MAX: u64 = 20;

/// The bytes of an idle node's requests in that time, with their responses, per node of the cluster.
const IDLE_BYTES_MAX: u64 = 6_000;

pub(super) fn after(
    name: &'static str,
    world: World,
    scenario: LocalBoxFuture<'static, Result<()>>,
) -> LocalBoxFuture<'static, Result<()>> {
    Box::pin(async move {
        scenario.await?;
        if world.is_blind {
            return Ok(());
        }
        // A directed scenario may end during its faults.
        if name.contains("swarm") && world.machines().iter().all(Machine::serves) {
            for broker in world.brokers() {
                // The broker logs its findings.
                let _result = timeout(SCRUB_TIME_MAX, scrub(&world, broker)).await;
            }
            eventually(CLUSTER_SETTLES, SETTLE_TIME_MAX, async || expect_idle(&world).await)
                .await?;
        }
        logs::false_damage().map_or(Ok(()), |report| Err(violation(NO_FALSE_DAMAGE, report)))
    })
}

async fn expect_idle(world: &World) -> Result<()> {
    let work = |machine: &Machine| {
        let bytes_to = |port| world.network.bytes_to(machine.address(), port);
        (machine.disk().changes(), bytes_to(BROKER_PORT) + bytes_to(CONTROLLER_PORT))
    };
    let before: Vec<_> = world.machines().iter().map(work).collect();
    let (applied, nodes) = (world.cast.applied(), before.len() as u64);
    sleep(IDLE_TIME).await;
    for (machine, before) in world.machines().iter().zip(before) {
        let (id, after) = (machine.id(), work(machine));
        let (changes, bytes) = (after.0 - before.0, after.1 - before.1);
        tracing::debug!(target: "sim::idle", "node {id} of {nodes}: {changes} changes, {bytes} bytes");
        ensure!(changes <= IDLE_CHANGES_MAX, "node {id} changes its disk {changes} times");
        ensure!(bytes <= nodes * IDLE_BYTES_MAX, "node {id} exchanges {bytes} bytes");
    }
    ensure!(world.cast.applied() == applied, "the metadata keeps changing");
    Ok(())
}

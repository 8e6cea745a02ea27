//! The checks that any scenario may use, and the one that ends them all.

use std::time::Duration;

use anyhow::Result;
use futures_util::future::LocalBoxFuture;
use tokio::time::{Instant, sleep};

use super::group_fixture::violation;
use crate::{
    convergence, logs,
    property::{NO_FALSE_DAMAGE, Violation},
    workload::probe::Probes,
    world::World,
};

/// The pause between two attempts of [`eventually`].
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Runs a scenario, after which no broker with an intact disk may have reported damage.
pub(super) fn without_false_damage(
    scenario: LocalBoxFuture<'static, Result<()>>,
) -> LocalBoxFuture<'static, Result<()>> {
    Box::pin(async move {
        scenario.await?;
        logs::false_damage().map_or(Ok(()), |report| Err(violation(NO_FALSE_DAMAGE, report)))
    })
}

/// Turns the failure of a check on workload results into a violation of `property`.
pub(super) fn as_violation(property: &'static str, result: Result<()>) -> Result<()> {
    result.map_err(|error| {
        if error.downcast_ref::<Violation>().is_some_and(|known| known.property == property) {
            return error;
        }
        Violation { property, partition: None, details: format!("{error:#}") }.into()
    })
}

/// Repeats a check until it passes. After `time_max`, its failure is a violation of `property`.
pub(super) async fn eventually(
    property: &'static str,
    time_max: Duration,
    mut check: impl AsyncFnMut() -> Result<()>,
) -> Result<()> {
    let deadline = Instant::now() + time_max;
    loop {
        let result = Box::pin(check()).await;
        if result.is_ok() || Instant::now() >= deadline {
            return as_violation(property, result);
        }
        sleep(CHECK_INTERVAL).await;
    }
}

/// Runs a scenario while probes read its tiered topics, and then waits for tiering to settle.
pub(super) fn probed(
    world: &World,
    scenario: impl Future<Output = Result<()>>,
) -> impl Future<Output = Result<()>> {
    let (probes, scenario) = (Probes::start(world), Box::pin(scenario));
    async move {
        scenario.await?;
        drop(probes);
        convergence::wait_for_tiering(world).await
    }
}

#[cfg(test)]
mod history_tests;
#[cfg(test)]
mod last_copy_tests;
#[cfg(test)]
mod shadow_tests;

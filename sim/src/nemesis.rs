//! Fault injection at random times, on machines chosen at random or by role. The nemesis is
//! independent of the workloads and the invariants.

pub(crate) mod bit_rot;
mod broken_disk;
pub(crate) mod budget;
pub(crate) mod clock;
pub(crate) mod double_failover;
pub(crate) mod election;
mod fault;
pub(crate) mod file_damage;
pub(crate) mod full_disk;
pub(crate) mod holds;
pub(crate) mod io_error;
pub(crate) mod kill;
pub(crate) mod late_duplicate;
pub(crate) mod mirror;
pub(crate) mod object_store;
pub(crate) mod offline_damage;
pub(crate) mod operations;
pub(crate) mod partition;
pub(crate) mod pause;
pub(crate) mod power_loss;
pub(crate) mod reset;
pub(crate) mod restart;
pub(crate) mod schedule;
pub(crate) mod silence;
mod slips;
mod slow_disk;
pub(crate) mod slow_link;
pub(crate) mod store_error;
pub(crate) mod wipe;

use std::{iter::successors, time::Duration};

use anyhow::Result;
use futures_util::future::{join, join_all};
use tokio::time::{Instant, sleep};

use crate::{
    choices,
    entity::{Rng, task_rng},
    machine::Machine,
    object_store::SimBucket,
    world::World,
};

pub use fault::Fault;
pub(crate) use fault::Impact;

/// The delay between killing a process and restarting it, in which its tasks are dropped.
pub(crate) const TEARDOWN_DELAY: Duration = Duration::from_millis(2);

/// For how long after healing a node's start may still time out because of the faults: a request that they
/// have stalled must time out, and the controllers may need an election.
const START_GRACE: Duration = Duration::from_secs(15);
const START_POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Times within `duration` that are separated by the given gaps.
pub(crate) fn event_times(duration: Duration, mut gap: impl FnMut() -> Duration) -> Vec<Duration> {
    let times = successors(Some(Duration::ZERO), |at| Some(*at + gap()));
    times.skip(1).take_while(|at| *at < duration).collect()
}

/// Clears all faults, restarts stopped nodes, and waits until all nodes serve and have repaired their
/// damaged files.
///
/// # Errors
/// A node fails to start, or to repair a log.
pub(crate) async fn heal(world: &World) -> Result<()> {
    world.trace.note("heal");
    world.network.heal();
    choices::allow_rare_paths(false);
    world.bucket.iter().for_each(SimBucket::heal);
    for machine in world.machines() {
        machine.recover();
        if machine.needs_new_disk() {
            machine.wipe()?;
        }
    }
    sleep(TEARDOWN_DELAY).await;

    let is_starting =
        |machine: &&Machine| machine.is_running() && !machine.serves() && !machine.is_stopping();
    let starting: Vec<&Machine> = world.machines().iter().filter(is_starting).collect();
    for machine in world.machines().iter().filter(|machine| !machine.is_running()) {
        machine.start();
    }

    // The task that requested these shutdowns may have been aborted, and a controlled shutdown may
    // need the other nodes to be running.
    let stopping = world.machines().iter().filter(|machine| machine.is_stopping());
    let stopped = join_all(stopping.map(restart_stopping));
    let timed_out = join_all(starting.into_iter().map(restart_if_start_times_out));
    join(stopped, timed_out).await;

    world.wait_until_all_serve().await?;
    file_damage::expect_repaired(world).await
}

async fn restart_stopping(machine: &Machine) {
    restart::stop_or_kill(machine).await;
    sleep(TEARDOWN_DELAY).await;
    machine.start();
}

/// Restarts a node whose start began during the faults, if it times out before the cluster can have recovered.
async fn restart_if_start_times_out(machine: &Machine) {
    let is_decided = || machine.serves() || !machine.is_running();
    poll_until(START_GRACE, START_POLL_INTERVAL, is_decided).await;

    if !machine.is_running() && machine.fatal_error().is_none() {
        sleep(TEARDOWN_DELAY).await;
        machine.start();
    }
}

/// Polls `condition` until it holds or `limit` has passed.
async fn poll_until(limit: Duration, interval: Duration, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + limit;
    while !condition() && Instant::now() < deadline {
        sleep(interval).await;
    }
}

/// A random duration: usually below 300 ms, sometimes up to 5 s.
fn random_duration() -> Duration {
    let mut rng = task_rng();
    let most = if rng.gen_bool(0.2) { 5_000 } else { 300 };
    Duration::from_millis(rng.gen_range(1..most))
}

/// The duration of a fault. A long one keeps others from starting, so some seeds have only short ones.
fn fault_time(least: Duration, most: Duration) -> Duration {
    let is_short = choices::has_made("ShortFaults") || is_dense();
    log_uniform(least, if is_short { most / 15 } else { most })
}

/// Whether this is a dense seed of the swarm, whose faults are short and frequent.
fn is_dense() -> bool {
    choices::has_made("Dense")
}

/// A random duration with a log-uniform distribution.
fn log_uniform(least: Duration, most: Duration) -> Duration {
    let (least, most) = (least.as_secs_f64().ln(), most.as_secs_f64().ln());
    Duration::from_secs_f64(task_rng().gen_range(least..most).exp())
}

#[cfg(test)]
mod tests;

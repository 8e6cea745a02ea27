//! Power losses: at a random time, during startup, in the middle of a disk change, after a
//! controller's vote, or on several machines at once.

use std::time::Duration;

use anyhow::Result;
use futures_util::future::join_all;
use simdisk::Crash;
use tokio::time::sleep;

use super::{
    kill::{crash_during_disk_change, crash_while_starting, start_later},
    poll_until,
};
use crate::{
    entity::{Rng, task_rng},
    machine::Machine,
    net::NetworkPartition,
    world::World,
};

/// The time limit and the poll interval of the wait for a vote.
const VOTE_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Cuts the power, and restarts the machine later.
pub(super) async fn inject(target: &Machine) {
    target.lose_power();
    start_later(target).await;
}

/// Cuts the power repeatedly during startup.
pub(super) async fn inject_while_starting(target: &Machine) -> Result<()> {
    target.lose_power();
    crash_while_starting(target, Crash::Power).await
}

/// Cuts the power in the middle of a disk change.
pub(super) async fn inject_during_disk_change(target: &Machine) {
    crash_during_disk_change(target, Crash::Power).await;
}

/// Cuts the power just after the machine's controller has voted, while the response is in flight
/// and the candidate has appended nothing. To force an election, it isolates the active controller,
/// unless that is this machine.
pub(super) async fn inject_after_vote(world: &World, target: &Machine) {
    let active = world.view.active_controller().filter(|active| *active != target.id());
    let _isolated = active.map(|active| NetworkPartition::around(world, world.machine(active)));
    let votes = world.view.votes_of(target.id());
    poll_until(VOTE_TIMEOUT, POLL_INTERVAL, || world.view.votes_of(target.id()) != votes).await;
    sleep(POLL_INTERVAL * task_rng().gen_range(0..4)).await;
    inject(target).await;
}

/// Cuts the power of several or all machines at the same instant.
pub(super) async fn inject_on_many(world: &World) {
    let all = task_rng().gen_bool(0.5);
    let targets = world.machines().iter().filter(|_| all || task_rng().gen_bool(0.5));
    let reserved: Vec<_> =
        targets.filter_map(|machine| Some((machine, machine.try_reserve()?))).collect();
    for (machine, _) in &reserved {
        machine.lose_power();
    }
    join_all(reserved.iter().map(|(machine, _)| start_later(machine))).await;
}

//! Power losses: at a random time, during startup, in the middle of a disk change, after a
//! controller's vote, or on several machines at once.

use std::time::Duration;

use anyhow::Result;
use futures_util::future::join_all;
use madsim::rand::{Rng, thread_rng};
use simdisk::Crash;
use tokio::time::sleep;

use super::{
    kill::{crash_while_starting, crash_within_a_change, start_later},
    lurk,
};
use crate::{machine::Machine, net::NetworkPartition, world::World};

/// The time limit and the poll interval of the wait for a vote.
const PATIENCE: Duration = Duration::from_secs(5);
const GLANCE: Duration = Duration::from_millis(1);

/// Cuts the power, and restarts the machine later.
pub(super) async fn strike(on: &Machine) {
    on.lose_power();
    start_later(on).await;
}

/// Cuts the power repeatedly during startup.
pub(super) async fn strike_while_starting(on: &Machine) -> Result<()> {
    on.lose_power();
    crash_while_starting(on, Crash::Power).await
}

/// Cuts the power in the middle of a disk change.
pub(super) async fn strike_within_a_change(on: &Machine) {
    crash_within_a_change(on, Crash::Power).await;
}

/// Cuts the power just after the machine's controller has voted, while the response is in flight
/// and the candidate has appended nothing. To force an election, it isolates the active controller,
/// unless that is this machine.
pub(super) async fn strike_after_a_vote(world: &World, on: &Machine) {
    let active = world.cast.active_controller().filter(|active| *active != on.id());
    let _cut = active.map(|active| NetworkPartition::around(world, world.machine(active)));
    let votes = world.cast.votes_of(on.id());
    lurk(PATIENCE, GLANCE, || world.cast.votes_of(on.id()) != votes).await;
    sleep(GLANCE * thread_rng().gen_range(0..4)).await;
    strike(on).await;
}

/// Cuts the power of several or all machines at the same instant.
pub(super) async fn strike_many(world: &World) {
    let all = thread_rng().gen_bool(0.5);
    let unlucky = world.machines().iter().filter(|_| all || thread_rng().gen_bool(0.5));
    let held: Vec<_> =
        unlucky.filter_map(|machine| Some((machine, machine.take_hold()?))).collect();
    for (machine, _) in &held {
        machine.lose_power();
    }
    join_all(held.iter().map(|(machine, _)| start_later(machine))).await;
}

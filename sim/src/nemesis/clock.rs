//! Jumps of a machine's wall clock.

use crate::{
    entity::{Rng, task_rng},
    machine::Machine,
    world::World,
};

/// The largest skew, in milliseconds.
const SKEW_MS_MAX: i64 = 10 * 60 * 1_000;

/// Moves the clock forward or back.
pub(super) fn inject(world: &World, target: &Machine) {
    let skew_ms = task_rng().gen_range(-SKEW_MS_MAX..=SKEW_MS_MAX);
    world.observer.clock_jumped(target.id(), skew_ms);
    target.clock().skew(skew_ms);

    // A process that is starting may not have read the clock yet.
    if !target.serves() {
        target.clock().may_be_trusted();
    }
}

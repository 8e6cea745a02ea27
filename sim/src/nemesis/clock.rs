//! Jumps of a machine's wall clock.

use crate::{
    entity::{Rng, task_rng},
    machine::Machine,
};

/// The largest skew, in milliseconds.
const SKEW_MS_MAX: i64 = 10 * 60 * 1_000;

/// Moves the clock forward or back.
pub(super) fn inject(target: &Machine) {
    target.clock().skew(task_rng().gen_range(-SKEW_MS_MAX..=SKEW_MS_MAX));
}

//! Jumps of a machine's wall clock.

use madsim::rand::{Rng, thread_rng};

use crate::machine::Machine;

/// The largest skew, in milliseconds.
const SKEW_MS_MAX: i64 = 10 * 60 * 1_000;

/// Moves the clock forward or back.
pub(super) fn inject(target: &Machine) {
    target.clock().skew(thread_rng().gen_range(-SKEW_MS_MAX..=SKEW_MS_MAX));
}

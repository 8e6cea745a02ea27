//! Internal nonmonotonic poll: within one operation, a polled record does not come after the
//! previously polled record of its key.
//!
//! Keys whose assignment changed during the operation are exempt.

use crate::facts::Facts;
use crate::step::{Nonmonotonic, within_polls};

pub(super) fn find<'h>(facts: &Facts<'h>) -> Vec<Nonmonotonic<'h>> {
    let mut found = Vec::new();
    within_polls(facts, |step| found.extend(step.nonmonotonic()));
    found
}

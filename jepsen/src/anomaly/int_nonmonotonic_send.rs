//! Internal nonmonotonic send: of two consecutive sends to a key within one operation, the second
//! does not come after the first in the log.

use crate::facts::Facts;
use crate::step::{Nonmonotonic, within_sends};

pub(super) fn find<'h>(facts: &Facts<'h>) -> Vec<Nonmonotonic<'h>> {
    let mut found = Vec::new();
    within_sends(facts, |step| found.extend(step.nonmonotonic()));
    found
}

//! Nonmonotonic send: an operation's first send to a key does not come after the last send to it by
//! the process's previous operation. Failed operations are ignored.
//!
//! As with polls, an assignment or subscription that omits the key resets its position.

use crate::facts::Facts;
use crate::step::{Nonmonotonic, between_sends};

pub(super) fn find<'h>(facts: &Facts<'h>) -> Vec<Nonmonotonic<'h>> {
    let mut found = Vec::new();
    between_sends(facts, |step| found.extend(step.nonmonotonic()));
    found
}

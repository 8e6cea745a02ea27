//! Internal send skip: two consecutive sends to a key within one operation have another value
//! between them in the log.
//!
//! Always allowed: Kafka's transactions don't isolate writes.

use crate::facts::Facts;
use crate::step::{Skip, within_sends};

pub(super) fn find<'h>(facts: &Facts<'h>) -> Vec<Skip<'h>> {
    let mut found = Vec::new();
    within_sends(facts, |step| found.extend(step.skip(facts)));
    found
}

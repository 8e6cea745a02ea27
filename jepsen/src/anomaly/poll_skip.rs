//! Poll skip: a process resumes a key beyond the value that follows the last one polled by its
//! previous ok operation.
//!
//! A new assignment or subscription keeps the position of the keys it lists. The anomaly is allowed
//! for subscribing consumers, which may be rebalanced between operations.

use crate::facts::Facts;
use crate::step::{Skip, between_polls};

pub(super) fn find<'h>(facts: &Facts<'h>) -> Vec<Skip<'h>> {
    let mut found = Vec::new();
    between_polls(facts, |step| found.extend(step.skip(facts)));
    found
}

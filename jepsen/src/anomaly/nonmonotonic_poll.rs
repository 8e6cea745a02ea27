//! Nonmonotonic poll: a process resumes a key at or before the last value that its previous ok
//! operation polled.
//!
//! A new assignment or subscription keeps the position of the keys it lists. The anomaly is allowed
//! for subscribing consumers, which may be rebalanced between operations.

use crate::facts::Facts;
use crate::step::{Nonmonotonic, between_polls};

pub(super) fn find<'h>(facts: &Facts<'h>) -> Vec<Nonmonotonic<'h>> {
    let mut found = Vec::new();
    between_polls(facts, |step| found.extend(step.nonmonotonic()));
    found
}

//! A copy leaves out a segment's last batch.
//!
//! The manifest covers offsets that no object has.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::REMOTE_LOG_COMPLETE;

pub(super) const BUG: Definition = Definition {
    bug: Bug::CopyOmitsLastBatch,
    title: "a copy leaves out a segment's last batch",
    tier: Tier::A,
    scenario: "tiered_log_answers_like_an_untiered_one",
    properties: &[REMOTE_LOG_COMPLETE],
};

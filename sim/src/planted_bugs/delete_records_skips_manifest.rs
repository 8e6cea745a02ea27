//! DeleteRecords is acknowledged before the bucket has the log start offset.
//!
//! The next leader serves the deleted records again (KAFKA-15351).

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::SAFE_RETENTION;

pub(super) const BUG: Definition = Definition {
    bug: Bug::DeleteRecordsSkipsManifest,
    title: "DeleteRecords is acknowledged before the bucket has the log start offset",
    tier: Tier::A,
    scenario: "tiered_log_answers_like_an_untiered_one",
    properties: &[SAFE_RETENTION],
};

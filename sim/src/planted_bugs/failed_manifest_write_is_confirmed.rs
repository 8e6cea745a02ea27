//! A leader takes a manifest as stored although the write has failed.
//!
//! It deletes local records, and the previous manifest, although the bucket has no later one.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::{REMOTE_LOG_COMPLETE, TIERS_COVER_LOG};

pub(super) const BUG: Definition = Definition {
    bug: Bug::FailedManifestWriteIsConfirmed,
    title: "a leader takes a manifest as stored although the write has failed",
    tier: Tier::A,
    scenario: "produce_and_tail_reads_outlast_a_store_outage",
    properties: &[TIERS_COVER_LOG, REMOTE_LOG_COMPLETE],
};

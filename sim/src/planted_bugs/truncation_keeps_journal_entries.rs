//! A truncation leaves the marker that makes the log's journal entries count.
//!
//! The next replay writes the truncated records over those that have replaced them.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::{RECOVERED_LOG_VALID, SYNCED_DATA_DURABLE};

pub(super) const BUG: Definition = Definition {
    bug: Bug::TruncationKeepsJournalEntries,
    title: "The journal revives truncated records",
    tier: Tier::Canary,
    scenario: "journal_revives_no_truncated_record",
    properties: &[RECOVERED_LOG_VALID, SYNCED_DATA_DURABLE],
};

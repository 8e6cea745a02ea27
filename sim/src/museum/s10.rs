//! What a failed sync has lost is recovered from memory.
//!
//! A sync fails, and the node ends, as it should. Linux keeps the pages and calls them clean. The node is started again,
//! finds all its batches whole, syncs them, which writes nothing, and acknowledges more behind them. After the next
//! power loss the log has a hole below its recovery point. (Rebello and others, "Can Applications Recover from fsync
//! Failures?", 2020.)

use protocol::Bug;

use super::{Exhibit, STARTED_AGAIN, Tier};

pub(super) const EXHIBIT: Exhibit = Exhibit {
    bug: Bug::FailedSyncStaysInPageCache,
    title: "What a failed sync has lost is recovered from memory",
    tier: Tier::Canary,
    hunting_ground: STARTED_AGAIN,
    properties: &["S2", "S1"],
};

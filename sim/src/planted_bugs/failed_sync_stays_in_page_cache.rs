//! Data lost by a failed sync is recovered from the page cache.
//!
//! A sync fails and the node exits, as it should. Linux keeps the pages and marks them clean. The
//! restarted node finds all batches intact, syncs them, which writes nothing, and acknowledges
//! further records. After the next power loss, the log has a hole below its recovery point. See
//! Rebello et al., "Can Applications Recover from fsync Failures?", 2020.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::{RECOVERED_LOG_VALID, SYNCED_DATA_DURABLE};

pub(super) const BUG: Definition = Definition {
    bug: Bug::FailedSyncStaysInPageCache,
    title: "Data lost by a failed sync is recovered from the page cache",
    tier: Tier::Canary,
    scenario: "restart_after_failed_fsync_ignores_page_cache",
    properties: &[SYNCED_DATA_DURABLE, RECOVERED_LOG_VALID],
};

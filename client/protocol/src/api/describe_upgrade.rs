//! DescribeUpgrade (key 10130, an Ottla extension): when `metadata.version` rises by itself.

use crate::{ErrorCode, Timestamp};

crate::api! {
    key DescribeUpgrade, versions 0..=0, flexible 0..;

    /// Requests the state of the automatic upgrade.
    request DescribeUpgradeRequest {}

    /// The state, as the active controller sees it.
    response DescribeUpgradeResponse {
        error_code: ErrorCode { 0.. },
        /// The level to which `metadata.version` will rise; 0 if it is at the highest.
        level: i16 { 0.. },
        /// The time from which it rises; -1 while the week before it does not run.
        due_at: Timestamp { 0.. },
        /// The reasons why it would not rise then, for people.
        blockers: Vec<String> { 0.. },
    }
}

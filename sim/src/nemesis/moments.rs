//! The moments at which a fault matters most. They last milliseconds, so a fault at a random time
//! rarely hits one. Each is a coverage marker, which a fault can wait for.

use super::FaultKind;
use crate::observer::coverage as point;

/// The markers that a fault may wait for.
pub(crate) const MOMENTS: &[&str] = &[
    "a follower starts to truncate",
    "a segment rolls",
    "a log is recovered",
    "a compaction starts",
    "a controller proposes records",
    "a controller installs a snapshot",
    "a coordinator starts to load",
    "a group enters CompletingRebalance",
    point::ISR_PROPOSED,
    point::ISR_SHRUNK,
    point::NEW_LEADER_LAGS_HIGH_WATERMARK,
    point::CONTROLLER_FAILOVER,
    point::TRANSACTION_COMMITTED,
    point::TRANSACTION_ABORTED,
];

/// Whether the fault takes effect at once and on its target, so that its moment matters.
pub(super) fn can_wait(fault: FaultKind) -> bool {
    use FaultKind::{
        Cut, Kill, KillWithinChange, Pause, PowerLoss, PowerLossWithinChange, Restart,
    };
    matches!(
        fault,
        Kill | KillWithinChange | PowerLoss | PowerLossWithinChange | Restart | Pause | Cut
    )
}

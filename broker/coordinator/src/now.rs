//! The current time, on the monotonic clock and the wall clock.

use std::time::Duration;

use protocol::Timestamp;

/// The current time, on both clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Now {
    /// Monotonic time since an arbitrary origin, for session and rebalance timeouts.
    pub elapsed: Duration,
    /// Wall-clock time, for the timestamps in records.
    pub timestamp: Timestamp,
    /// The wall-clock time by which offsets, transactional ids and loaded transactions expire. It is
    /// earlier than `timestamp` if the node's clock is ahead of the other nodes'.
    pub expiry_time: Timestamp,
}

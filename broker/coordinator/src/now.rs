//! The current time, on the monotonic clock and the wall clock.

use std::time::Duration;

use protocol::Timestamp;

/// The current time, on both clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Now {
    /// Monotonic time since an arbitrary origin, for session and rebalance timeouts.
    pub elapsed: Duration,
    /// Wall-clock time, for record timestamps and offset expiration.
    pub timestamp: Timestamp,
}

//! Warns when this node's wall clock differs from the controller's. Sessions and elections use
//! monotonic time and are unaffected, but record timestamps and retention depend on the wall clock.

use std::cmp::Ordering;

use protocol::Timestamp;
use tracing::{info, warn};

/// Far above the skew of clocks that NTP synchronizes.
const DIFFERENCE_MAX_MS: i64 = 10_000;

#[derive(Debug)]
pub(crate) struct ClockCheck {
    /// The local clock relative to the controller's, as last logged.
    told: Ordering,
}

impl Default for ClockCheck {
    fn default() -> Self {
        Self { told: Ordering::Equal }
    }
}

impl ClockCheck {
    /// Compares the controller's time with the local times at which the request was sent and the
    /// response received.
    pub(crate) fn compare(
        &mut self,
        asked_at: Timestamp,
        theirs: Timestamp,
        answered_at: Timestamp,
    ) {
        // Older controllers do not report their time.
        if theirs < Timestamp(0) {
            return;
        }
        let difference = |ours: Timestamp| ours.0.saturating_sub(theirs.0);
        let [least, most] = [difference(asked_at), difference(answered_at)];
        let found = if least > DIFFERENCE_MAX_MS {
            Ordering::Greater
        } else if most < -DIFFERENCE_MAX_MS {
            Ordering::Less
        } else if least >= -DIFFERENCE_MAX_MS && most <= DIFFERENCE_MAX_MS {
            Ordering::Equal
        } else {
            // The round trip was too slow for a conclusion.
            return;
        };
        if found == self.told {
            return;
        }
        self.told = found;
        let direction = match found {
            Ordering::Less => "behind",
            Ordering::Equal => {
                return info!("clock skew resolved: the local clock agrees with the controller's");
            }
            Ordering::Greater => "ahead of",
        };
        warn!(
            seconds = least.midpoint(most).unsigned_abs() / 1000,
            "clock skew: the local clock is {direction} the controller's, which affects record \
             timestamps and retention; check NTP"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_response_does_not_change_the_reported_skew() {
        let mut clocks = ClockCheck::default();
        let mut told = |asked_at, theirs, answered_at| {
            clocks.compare(Timestamp(asked_at), Timestamp(theirs), Timestamp(answered_at));
            clocks.told
        };
        assert_eq!(told(0, 0, 60_000), Ordering::Equal);
        assert_eq!(told(20_000, 9_000, 20_000), Ordering::Greater);
        assert_eq!(
            told(19_000, 9_500, 20_000),
            Ordering::Greater,
            "an inconclusive sample keeps the state"
        );
        assert_eq!(told(19_000, 9_500, 19_000), Ordering::Equal);
        assert_eq!(told(0, 20_000, 1_000), Ordering::Less);
        assert_eq!(told(0, -1, 0), Ordering::Less, "a response without a time keeps the state");
    }
}

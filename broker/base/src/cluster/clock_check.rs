//! Warns when this node's wall clock differs from the controller's. Sessions and elections use
//! monotonic time and are unaffected, but record timestamps and retention depend on the wall clock.

use std::cmp::Ordering;

use protocol::Timestamp;

use crate::runtime::log::{info, warn};

/// Far above the skew of clocks that NTP synchronizes.
const DIFFERENCE_MAX_MS: i64 = 10_000;

#[derive(Debug)]
pub(crate) struct ClockCheck {
    /// The local clock relative to the controller's, as last logged.
    reported: Ordering,
}

impl Default for ClockCheck {
    fn default() -> Self {
        Self { reported: Ordering::Equal }
    }
}

impl ClockCheck {
    /// Compares the controller's time with the local times at which the request was sent and the
    /// response received.
    pub(crate) fn compare(
        &mut self,
        sent_at: Timestamp,
        controller_time: Timestamp,
        received_at: Timestamp,
    ) {
        // Older controllers do not report their time.
        if controller_time < Timestamp(0) {
            return;
        }
        let difference = |local: Timestamp| local.0.saturating_sub(controller_time.0);
        let [skew_min, skew_max] = [difference(sent_at), difference(received_at)];
        let skew = if skew_min > DIFFERENCE_MAX_MS {
            Ordering::Greater
        } else if skew_max < -DIFFERENCE_MAX_MS {
            Ordering::Less
        } else if skew_min >= -DIFFERENCE_MAX_MS && skew_max <= DIFFERENCE_MAX_MS {
            Ordering::Equal
        } else {
            // The round trip was too slow for a conclusion.
            return;
        };
        if skew == self.reported {
            return;
        }
        self.reported = skew;
        let direction = match skew {
            Ordering::Less => "behind",
            Ordering::Equal => {
                return info!("clock skew resolved: the local clock agrees with the controller's");
            }
            Ordering::Greater => "ahead of",
        };
        warn!(
            seconds = skew_min.midpoint(skew_max).unsigned_abs() / 1000,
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
        let mut sample = |sent_at, controller_time, received_at| {
            clocks.compare(Timestamp(sent_at), Timestamp(controller_time), Timestamp(received_at));
            clocks.reported
        };
        assert_eq!(sample(0, 0, 60_000), Ordering::Equal);
        assert_eq!(sample(20_000, 9_000, 20_000), Ordering::Greater);
        assert_eq!(
            sample(19_000, 9_500, 20_000),
            Ordering::Greater,
            "an inconclusive sample keeps the state"
        );
        assert_eq!(sample(19_000, 9_500, 19_000), Ordering::Equal);
        assert_eq!(sample(0, 20_000, 1_000), Ordering::Less);
        assert_eq!(sample(0, -1, 0), Ordering::Less, "a response without a time keeps the state");
    }
}

//! Tells the operator when this machine's clock and the controllers' disagree. Nothing is decided by it: who is alive
//! and who leads is measured in durations. But timestamps are as wrong as the clock, and with them retention.

use std::cmp::Ordering;

use protocol::Timestamp;
use tracing::{info, warn};

/// Clocks that are kept by NTP are closer by far.
const DIFFERENCE_MAX_MS: i64 = 10_000;

#[derive(Debug)]
pub(crate) struct ClockCheck {
    /// What this machine's clock is to the controller's, as the operator was told last.
    told: Ordering,
}

impl Default for ClockCheck {
    fn default() -> Self {
        Self { told: Ordering::Equal }
    }
}

impl ClockCheck {
    /// A controller was asked at one time, answered at another, both by this machine's clock, and had its own time in
    /// between.
    pub(crate) fn compare(
        &mut self,
        asked_at: Timestamp,
        theirs: Timestamp,
        answered_at: Timestamp,
    ) {
        // One that is older doesn't say.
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
            // The answer took too long to tell.
            return;
        };
        if found == self.told {
            return;
        }
        self.told = found;
        let direction = match found {
            Ordering::Less => "behind",
            Ordering::Equal => {
                return info!("this machine's clock agrees with the controller's again");
            }
            Ordering::Greater => "ahead of",
        };
        warn!(
            seconds = least.midpoint(most).unsigned_abs() / 1000,
            "this machine's clock is {direction} the controller's: timestamps and retention go by it"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_answer_proves_nothing() {
        let mut clocks = ClockCheck::default();
        let mut told = |asked_at, theirs, answered_at| {
            clocks.compare(Timestamp(asked_at), Timestamp(theirs), Timestamp(answered_at));
            clocks.told
        };
        assert_eq!(told(0, 0, 60_000), Ordering::Equal);
        assert_eq!(told(20_000, 9_000, 20_000), Ordering::Greater);
        assert_eq!(told(19_000, 9_500, 20_000), Ordering::Greater, "it may still be");
        assert_eq!(told(19_000, 9_500, 19_000), Ordering::Equal);
        assert_eq!(told(0, 20_000, 1_000), Ordering::Less);
        assert_eq!(told(0, -1, 0), Ordering::Less, "who says nothing changes nothing");
    }
}

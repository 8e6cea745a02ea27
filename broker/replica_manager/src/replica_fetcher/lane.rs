//! Which of a leader's fetchers serves a partition. A state machine without I/O.
//!
//! Each lane has its own connection and fetch session, so that neither a large catch-up response
//! nor the wait for a throttle delays a replica that producers wait for.

use protocol::Offset;

use crate::throttle::ThrottleKind;

/// One of the fetchers of a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Lane {
    /// The ISR members, and the replicas that are about to join the ISR.
    InSync,
    /// The replicas that catch up at full speed.
    CatchUp,
    /// The replicas that catch up under a throttle.
    Throttled(ThrottleKind),
}

impl Lane {
    pub(super) const COUNT: usize = 4;

    /// A number below [`Lane::COUNT`].
    pub(super) fn index(self) -> usize {
        match self {
            Self::InSync => 0,
            Self::CatchUp => 1,
            Self::Throttled(kind) => 2 + kind as usize,
        }
    }
}

/// The facts from the metadata that decide a replica's lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LanePolicy {
    pub(super) is_in_isr: bool,
    pub(super) throttle: Option<ThrottleKind>,
}

impl LanePolicy {
    pub(super) fn lane(self, progress: &CatchUpProgress) -> Lane {
        match self.throttle {
            _ if self.is_in_isr || progress.is_near => Lane::InSync,
            Some(kind) => Lane::Throttled(kind),
            None => Lane::CatchUp,
        }
    }
}

/// Tracks whether a replica outside the ISR is so near the leader that the high watermark may wait
/// for it.
///
/// The leader makes a follower an ISR candidate at a fetch that reaches the log end offset of the
/// fetch before. That is at least the high watermark of the response before both. The follower
/// stays a candidate until its next fetch, which therefore must not wait either. So a replica is
/// near if it has reached the oldest of the last three high watermarks.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct CatchUpProgress {
    /// The leader's high watermarks in the last responses, the oldest first.
    high_watermarks: Option<[Offset; 3]>,
    is_near: bool,
}

impl CatchUpProgress {
    /// Records a response, and the local log end offset after it was applied.
    pub(super) fn record(&mut self, high_watermark: Offset, log_end_offset: Offset) {
        let [_, oldest, middle] = self.high_watermarks.unwrap_or([high_watermark; 3]);
        self.high_watermarks = Some([oldest, middle, high_watermark]);
        self.is_near = log_end_offset >= oldest;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KIND: ThrottleKind = ThrottleKind::Reassignment;

    #[test]
    fn isr_member_is_never_throttled() {
        let lane = |is_in_isr, throttle| {
            LanePolicy { is_in_isr, throttle }.lane(&CatchUpProgress::default())
        };
        assert_eq!(lane(true, Some(KIND)), Lane::InSync);
        assert_eq!(lane(false, Some(KIND)), Lane::Throttled(KIND));
        assert_eq!(lane(false, None), Lane::CatchUp);
    }

    #[test]
    fn replica_is_unthrottled_while_it_may_be_an_isr_candidate() {
        let policy = LanePolicy { is_in_isr: false, throttle: Some(KIND) };
        let mut progress = CatchUpProgress::default();
        let responses = [(100, 10), (110, 60), (120, 100), (900, 110), (950, 120), (990, 130)];
        let is_unthrottled = responses.map(|(high_watermark, log_end_offset)| {
            progress.record(Offset(high_watermark), Offset(log_end_offset));
            policy.lane(&progress) == Lane::InSync
        });
        assert_eq!(is_unthrottled, [false, false, true, true, true, false]);
    }
}

//! The time by which data expires. No single wall clock is trusted with that: one that is a month
//! ahead would make a leader delete its whole log, and its followers their copies.
//!
//! 1. Each node sends its time to the active controller: a broker in MetadataPoll, a controller in
//!    its response to RaftAppend. It leaves out a step forward that has not held for an hour,
//!    unless the step has brought its clock to the majority's time.
//! 2. The active controller finds the latest time that a majority of the nodes has reached, and
//!    sends it back in the same APIs.
//! 3. Each node advances that time with its monotonic clock, also while there is no controller.
//!    Data expires by the earlier of that time and the local clock's.
//!
//! A time counts as read when its message arrives. So a delay can only make it too early.
//!
//! | module | job |
//! |---|---|
//! | `reading` | a wall-clock time that the monotonic clock advances |
//! | `steady` | the rules: when a step of the local clock counts |
//! | `votes` | the rules: the majority's time |
//! | `node_time` | the rules: a node's times for expiry and for timestamps, and its skew |
//! | `majority` | finds the majority's time on the active controller |
//! | `suspension` | detects a suspension of the machine, which ends all leases |

mod majority;
mod node_time;
mod reading;
mod steady;
mod suspension;
mod votes;

use std::sync::{
    Arc,
    atomic::{AtomicI64, Ordering},
};

use client::env::Clock;
use protocol::{Timestamp, sync::Mutex};
use tokio::time::Instant;

pub(crate) use self::{majority::MajorityClock, suspension::SuspensionWatch, votes::ClockVotes};
use self::{
    node_time::{NodeTime, Skew},
    reading::Reading,
};
use crate::metadata_poll::MetadataPollResponse;

/// A node's wall clock, checked against those of the other nodes. Both roles of a node share one.
#[derive(Debug)]
pub struct ClusterClock {
    local: Arc<dyn Clock>,
    state: Mutex<NodeTime>,
    /// The skew at the last message, if it was large, or else 0.
    large_skew_ms: AtomicI64,
    suspensions: SuspensionWatch,
}

impl ClusterClock {
    /// Creates a clock that does not know the majority's time yet.
    #[must_use]
    pub fn new(local: Arc<dyn Clock>) -> Self {
        let state = Mutex::new(NodeTime::new(read(&*local)));
        let suspensions = SuspensionWatch::new(Arc::clone(&local));
        Self { local, state, large_skew_ms: AtomicI64::new(0), suspensions }
    }

    /// When this node last noticed that its machine may have been suspended. The monotonic clock does not count
    /// that time, so no lease from before then is valid.
    #[must_use]
    pub fn woke_at(&self) -> Option<Instant> {
        self.suspensions.woke_at()
    }

    /// The time by which data expires: the earlier of the local clock's and the majority's. Until
    /// the majority's is known, it is the Unix epoch, at which nothing has expired. So it must never
    /// be stored.
    #[must_use]
    pub fn expiry_time(&self) -> Timestamp {
        self.state.lock().expiry_time(read(&*self.local))
    }

    /// The time to store with data that expires later: the local clock's, or the majority's if the
    /// local clock is far behind.
    #[must_use]
    pub fn stamp_time(&self) -> Timestamp {
        self.state.lock().stamp_time(read(&*self.local))
    }

    /// A reading of the local clock, or the majority's time at that moment if the two were far apart at
    /// the last message. It takes no lock and reads no clock, so each append can afford it.
    #[must_use]
    pub fn corrected(&self, local: Timestamp) -> Timestamp {
        Timestamp(local.0.saturating_sub(self.large_skew_ms.load(Ordering::Relaxed)))
    }

    /// Like [`Self::corrected`] for the present, and also right after a step of the local clock. `None`
    /// until the majority's time is known.
    #[must_use]
    pub fn corrected_now(&self) -> Option<Timestamp> {
        let local = read(&*self.local);
        let skew_ms = self.state.lock().large_skew_ms(local)?;
        Some(Timestamp(local.time.0.saturating_sub(skew_ms)))
    }

    /// The time that this node sends to the active controller: the local clock's, without a recent
    /// step forward.
    #[must_use]
    pub fn steady_time(&self) -> Timestamp {
        self.state.lock().steady_time(read(&*self.local))
    }

    /// How far the local clock is ahead of the majority's time; negative if it is behind, and 0 if
    /// that time is unknown.
    #[must_use]
    pub fn skew_ms(&self) -> i64 {
        self.state.lock().skew_ms(read(&*self.local))
    }

    /// Like [`Self::skew_ms`], but 0 unless the skew is large and has lasted, as for the warning in
    /// the log.
    #[must_use]
    pub fn lasting_skew_ms(&self) -> i64 {
        self.state.lock().lasting_skew_ms(read(&*self.local))
    }

    /// Takes the majority's time from a response that has just arrived.
    pub fn follow_poll(&self, response: &MetadataPollResponse) {
        self.follow(response.majority_time, Instant::now());
    }

    /// Takes the majority's time, unless it is -1, and logs a change of the skew.
    pub(crate) fn follow(&self, time: Timestamp, received_at: Instant) {
        let Some(majority) = Reading::received(time, received_at) else { return };

        let mut state = self.state.lock();
        let local = read(&*self.local);
        let change = state.follow(majority, local);
        let seconds = state.skew_ms(local).unsigned_abs() / 1000;
        self.large_skew_ms.store(state.large_skew_ms(local).unwrap_or(0), Ordering::Relaxed);
        drop(state);

        match change {
            None => {}
            Some(Skew::Small) => {
                tracing::info!("clock skew resolved: the local clock agrees with the majority's");
            }
            Some(Skew::Ahead) => tracing::warn!(
                seconds,
                "clock skew: the local clock is ahead of the majority's, or has just stepped \
                 forward; nothing expires early, but record timestamps may be wrong; check NTP"
            ),
            Some(Skew::Behind) => tracing::warn!(
                seconds,
                "clock skew: the local clock is behind the majority's; data expires late, and \
                 record timestamps may be wrong; check NTP"
            ),
        }
    }
}

/// The wall clock is read first, so that a pause between the two reads makes the time too early.
fn read(clock: &dyn Clock) -> Reading {
    let time = clock.now();
    Reading { time, at: Instant::now() }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOCAL: Timestamp = Timestamp(9_000_000);

    #[derive(Debug)]
    struct Stopped;

    impl Clock for Stopped {
        fn now(&self) -> Timestamp {
            LOCAL
        }
    }

    fn expiry_time_after(response: &MetadataPollResponse) -> Timestamp {
        let clock = ClusterClock::new(Arc::new(Stopped));
        clock.follow_poll(response);
        clock.expiry_time()
    }

    #[tokio::test(start_paused = true)]
    async fn controllers_own_clock_does_not_stand_in_for_the_majority() {
        let mut response =
            MetadataPollResponse { compares_clocks: true, wall_clock: LOCAL, ..Default::default() };
        assert_eq!(expiry_time_after(&response), Timestamp(0));

        response.majority_time = Timestamp(5_000);
        assert_eq!(expiry_time_after(&response), Timestamp(5_000));
    }
}

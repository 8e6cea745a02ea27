//! Cooperative yielding for long work on an async worker, such as a request with thousands of
//! partitions.
//!
//! Simulated time does not advance during computation, so the budget never runs out in simulation.

use std::time::Duration;

use tokio::{task::yield_now, time::Instant};

/// How long a task may run between yields: about the time of a few dozen small requests.
const TURN_TIME_MAX: Duration = Duration::from_micros(200);

/// Tracks how long a task has run since it last yielded.
#[derive(Debug)]
pub(crate) struct Turn {
    began: Instant,
}

impl Turn {
    pub(crate) fn begin() -> Self {
        Self { began: Instant::now() }
    }

    /// Yields to other tasks if the budget is used up. Call it between units of work.
    pub(crate) async fn give_way(&mut self) {
        if self.began.elapsed() >= TURN_TIME_MAX {
            yield_now().await;
            *self = Self::begin();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn yields_only_after_the_time_slice() {
        let mut turn = Turn::begin();
        assert!(turn.give_way().now_or_never().is_some());
        tokio::time::advance(TURN_TIME_MAX).await;
        assert!(turn.give_way().now_or_never().is_none());
        turn.give_way().await;
        assert!(turn.give_way().now_or_never().is_some());
    }
}

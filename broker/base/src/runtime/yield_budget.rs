//! Cooperative yielding for long work on an async worker, such as a request with thousands of
//! partitions.
//!
//! Simulated time does not advance during computation, so the budget never runs out in simulation.

use std::time::Duration;

use tokio::{task::yield_now, time::Instant};

/// How long a task may run between yields: about the time of a few dozen small requests.
const TIME_SLICE: Duration = Duration::from_micros(200);

/// Tracks how long a task has run since it last yielded.
#[derive(Debug)]
pub struct YieldBudget {
    started_at: Instant,
}

impl YieldBudget {
    pub fn start() -> Self {
        Self { started_at: Instant::now() }
    }

    /// Yields to other tasks if the budget is used up. Call it between units of work.
    pub async fn maybe_yield(&mut self) {
        if self.started_at.elapsed() >= TIME_SLICE {
            yield_now().await;
            *self = Self::start();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn yields_only_after_the_time_slice() {
        let mut budget = YieldBudget::start();
        assert!(budget.maybe_yield().now_or_never().is_some());
        tokio::time::advance(TIME_SLICE).await;
        assert!(budget.maybe_yield().now_or_never().is_none());
        budget.maybe_yield().await;
        assert!(budget.maybe_yield().now_or_never().is_some());
    }
}

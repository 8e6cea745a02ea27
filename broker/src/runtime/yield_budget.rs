//! Long work that lets others of its thread have their turn: requests that name thousands of partitions, and large
//! answers.
//!
//! The simulator's clock stands still while somebody works: no turn is long there.

use std::time::Duration;

use tokio::{task::yield_now, time::Instant};

/// Dozens of small requests take as long.
const TURN_TIME_MAX: Duration = Duration::from_micros(200);

/// Somebody's turn on their thread.
#[derive(Debug)]
pub(crate) struct Turn {
    began: Instant,
}

impl Turn {
    pub(crate) fn begin() -> Self {
        Self { began: Instant::now() }
    }

    /// Lets others go first, if this turn has taken long enough. To be called between any two pieces of work.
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
    async fn only_a_long_turn_ends() {
        let mut turn = Turn::begin();
        assert!(turn.give_way().now_or_never().is_some());
        tokio::time::advance(TURN_TIME_MAX).await;
        assert!(turn.give_way().now_or_never().is_none());
        turn.give_way().await;
        assert!(turn.give_way().now_or_never().is_some());
    }
}

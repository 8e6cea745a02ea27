//! `max.connection.creation.rate`: delays new connections beyond a rate.

use std::time::Duration;

use protocol::sync::Mutex;
use tokio::time::Instant;

use crate::runtime::TokenBucket;

/// The period over which the rate is measured. That many connections may come at once.
const WINDOW: Duration = Duration::from_secs(1);

/// Counts new connections against a limit that may change. `None` is no limit. As in Kafka, a limit
/// of 0 admits one connection per second.
#[derive(Debug, Default)]
pub(super) struct CreationRate(Mutex<TokenBucket>);

impl CreationRate {
    /// How long the next connection must wait.
    pub(super) fn delay(&self, limit: Option<u32>, now: Instant) -> Duration {
        let Some(rate) = limit.map(|it| it.max(1)) else { return Duration::ZERO };
        // The debt from a much higher limit must not stop all connections. The second window keeps
        // the debt of listeners that have accepted at the same time.
        self.0.lock().refill(rate.into(), now).limit_debt(2 * WINDOW).delay(WINDOW - WINDOW / rate)
    }

    /// Counts an accepted connection.
    pub(super) fn record(&self, limit: Option<u32>, now: Instant) {
        if let Some(limit) = limit {
            self.0.lock().refill(limit.max(1).into(), now).spend(1.0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The times at which `count` waiting connections are accepted, in milliseconds.
    fn accepted_at(limit: Option<u32>, count: usize) -> Vec<u128> {
        let (rate, start) = (CreationRate::default(), Instant::now());
        let mut now = start;
        let accept = |_| {
            now += rate.delay(limit, now);
            rate.record(limit, now);
            (now - start).as_millis()
        };
        (0..count).map(accept).collect()
    }

    #[test]
    fn burst_of_one_second_is_followed_by_the_rate() {
        assert_eq!(accepted_at(Some(4), 7), [0, 0, 0, 0, 250, 500, 750]);
        assert_eq!(accepted_at(Some(0), 3), [0, 1000, 2000]);
        assert_eq!(accepted_at(None, 3), [0, 0, 0]);
    }
}

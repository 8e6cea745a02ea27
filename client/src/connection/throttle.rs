//! The client's side of quotas (KIP-219).
//!
//! A response's `throttle_time_ms` says how long the broker will leave this connection's further
//! requests unread. The client sends none meanwhile, and that time counts towards no request's timeout.

use std::{pin::pin, sync::OnceLock, time::Duration};

use protocol::sync::Mutex;
use tokio::time::{Instant, sleep_until, timeout};

use super::Connection;
use crate::deadline::after;

/// The longest `throttle_time_ms` that is honoured. Kafka's has no limit, but Kafka closes the
/// connection after its default `connections.max.idle.ms`.
const THROTTLE_TIME_MAX: Duration = Duration::from_mins(10);

#[derive(Debug, Default)]
pub(super) struct Throttle {
    /// The end of the latest throttle time. A connection that was never throttled takes no lock.
    end: OnceLock<Mutex<Instant>>,
}

impl Throttle {
    /// Starts the throttle time of a response.
    pub(super) fn observe(&self, millis: i32) {
        if let Ok(millis @ 1..) = u64::try_from(millis) {
            let new_end = Instant::now() + Duration::from_millis(millis).min(THROTTLE_TIME_MAX);
            let end = self.end.get_or_init(|| Mutex::new(new_end));
            let mut end = end.lock();
            *end = new_end.max(*end);
        }
    }

    fn end(&self) -> Option<Instant> {
        self.end.get().map(|end| *end.lock())
    }

    /// Waits until requests may be sent.
    pub(super) async fn wait(&self) {
        while let Some(end) = self.end().filter(|end| *end > Instant::now()) {
            sleep_until(end).await;
        }
    }

    /// Moves a request's deadline, so that it has its whole `timeout` after the throttle time.
    pub(super) fn extend(&self, deadline: Instant, timeout: Duration) -> Instant {
        self.end().map_or(deadline, |end| deadline.max(after(end, timeout)))
    }

    /// Awaits `work` until the extended deadline. `None` if that passes first.
    pub(super) async fn limit<T>(
        &self,
        deadline: Instant,
        time: Duration,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        let mut work = pin!(work);
        loop {
            let extended = self.extend(deadline, time);
            let left = extended.saturating_duration_since(Instant::now());
            match timeout(left, &mut work).await {
                Ok(done) => return Some(done),
                Err(_) if self.extend(deadline, time) == extended => return None,
                Err(_) => {}
            }
        }
    }
}

impl Connection {
    /// How long new requests will wait because the client has exceeded a quota. Usually zero.
    #[must_use]
    pub fn throttle_time(&self) -> Duration {
        let end = self.shared.state.throttle.end();
        end.map_or(Duration::ZERO, |end| end.saturating_duration_since(Instant::now()))
    }

    /// Awaits `work` for `time`, not counting throttle time. `None` if that passes first.
    pub(crate) async fn within<T>(
        &self,
        time: Duration,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        self.shared.state.throttle.limit(after(Instant::now(), time), time, work).await
    }
}

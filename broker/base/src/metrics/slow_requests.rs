//! The slow-request log: one line for each request that exceeds `ottla.request.slow.ms`.
//!
//! A stalled disk makes every request slow, so the lines are rate-limited. This module's path is
//! the logger's documented name.

use std::{collections::BTreeMap, fmt::Display, net::SocketAddr, time::Duration};

use protocol::sync::Mutex;
use tokio::time::Instant;

use super::CompletedRequest;
use crate::{
    runtime::line_limit::{LineLimit, truncated_to},
    runtime::log::{Level, enabled, info},
};

/// The limit on lines per API and window.
const LINES_PER_WINDOW_MAX: u32 = 5;

/// The limit on the characters of a client id or a principal in a line.
const TEXT_CHARS_MAX: usize = 128;

/// The log's rate limits, by API, so that a busy one does not hide the others.
#[derive(Debug, Default)]
pub struct SlowRequestLog(
    Mutex<BTreeMap<&'static str, LineLimit<(), LINES_PER_WINDOW_MAX, LINES_PER_WINDOW_MAX>>>,
);

impl SlowRequestLog {
    pub fn write(&self, completed: &CompletedRequest, peer: SocketAddr, principal: &dyn Display) {
        if !enabled!(Level::INFO) {
            return;
        }
        let admitted = {
            let mut limits = self.0.lock();
            limits.entry(completed.request.kind.name()).or_default().admit((), Instant::now())
        };
        let Some(suppressed) = admitted else { return };
        let CompletedRequest { request, times, requested_wait, is_abandoned } = completed;
        // The subscriber quotes and escapes `&str` values, so a client cannot forge a line.
        info!(
            api = %request.kind.name(),
            version = request.version,
            correlation_id = request.correlation_id.0,
            client_id = truncated(request.client_id.as_deref().unwrap_or_default()),
            %peer,
            principal = truncated(&principal.to_string()),
            total_ms = millis(times.total()),
            queue_ms = millis(times.queue),
            local_ms = millis(times.local),
            remote_ms = millis(times.remote),
            send_ms = millis(times.send),
            requested_wait_ms = (!requested_wait.is_zero()).then(|| millis(*requested_wait)),
            abandoned = is_abandoned.then_some(true),
            suppressed = (suppressed > 0).then_some(suppressed),
            "slow request"
        );
    }
}

/// Milliseconds with three decimals.
fn millis(duration: Duration) -> f64 {
    duration.as_micros() as f64 / 1000.0
}

fn truncated(text: &str) -> &str {
    truncated_to(text, TEXT_CHARS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_text_is_cut_between_characters() {
        assert_eq!(truncated(&"é".repeat(1000)), "é".repeat(TEXT_CHARS_MAX));
        assert_eq!(truncated("short"), "short");
    }
}

//! The time breakdown of one request.
//!
//! Each instant ends one phase and starts the next, so the phases always add up to the total.

use std::time::Duration;

use protocol::CorrelationId;
use tokio::time::Instant;

use super::{Phase, RequestKind, RequestTimes};

/// The usual reason why the handler of an API is suspended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Waiting {
    /// This node's disk, or its turn on the worker.
    Local,
    /// Replicas, a coordinator or the controller.
    Remote,
    /// An event that the client asked to wait for, such as new records or a rebalance.
    Requested,
}

/// The part of a handler's time that was not local work.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Waits {
    pub remote: Duration,
    /// The part of `remote` that the client asked for.
    pub requested: Duration,
    /// Whether the request was a follower's Fetch, which only its handler finds out.
    pub is_follower: bool,
}

impl Waiting {
    /// The waits of a handler that was suspended for this long.
    pub fn waits(self, suspended: Duration) -> Waits {
        match self {
            Self::Local => Waits::default(),
            Self::Remote => Waits { remote: suspended, ..Waits::default() },
            Self::Requested => {
                Waits { remote: suspended, requested: suspended, is_follower: false }
            }
        }
    }
}

/// The identity of a request, for metrics and the slow-request log.
#[derive(Debug)]
pub struct RequestSummary {
    pub kind: RequestKind,
    pub version: i16,
    pub correlation_id: CorrelationId,
    pub client_id: Option<String>,
    pub waiting: Waiting,
}

/// A request in progress.
#[derive(Debug)]
pub(crate) struct RequestTrace {
    pub(crate) request: RequestSummary,
    times: RequestTimes,
    requested_wait: Duration,
    phase: Phase,
    phase_started: Instant,
}

/// A request that has ended.
#[derive(Debug)]
pub struct CompletedRequest {
    pub request: RequestSummary,
    pub times: RequestTimes,
    pub(crate) requested_wait: Duration,
    /// Whether the connection closed before the response was sent.
    pub(crate) is_abandoned: bool,
}

impl RequestTrace {
    /// Ends the queue phase.
    pub(crate) fn start(request: RequestSummary, received: Instant, now: Instant) -> Self {
        let queue = now.saturating_duration_since(received);
        Self {
            request,
            times: RequestTimes { queue, ..RequestTimes::default() },
            requested_wait: Duration::ZERO,
            phase: Phase::Local,
            phase_started: now,
        }
    }

    /// The handler has returned. The remote phase lasts until [`Self::responded`].
    pub(crate) fn handled(&mut self, waits: Waits, now: Instant) {
        self.enter(Phase::Remote, now);
        let remote = waits.remote.min(self.times.local);
        self.times.local -= remote;
        self.times.remote += remote;
        self.requested_wait = waits.requested.min(remote);
        if waits.is_follower {
            self.request.kind = RequestKind::FetchFollower;
        }
    }

    /// The response is encoded.
    pub(crate) fn responded(&mut self, now: Instant) {
        self.enter(Phase::Send, now);
    }

    /// The response is sent, or the request has none.
    pub(crate) fn complete(mut self, now: Instant) -> CompletedRequest {
        self.enter(Phase::Send, now);
        let Self { request, times, requested_wait, .. } = self;
        CompletedRequest { request, times, requested_wait, is_abandoned: false }
    }

    /// The connection has closed, often because the client timed out. `None` for an unfinished long
    /// poll, whose time says nothing about the node.
    pub(crate) fn abandon(mut self, now: Instant) -> Option<CompletedRequest> {
        if self.phase == Phase::Local {
            match self.request.waiting {
                Waiting::Local => {}
                Waiting::Remote => self.phase = Phase::Remote,
                Waiting::Requested => return None,
            }
        }
        Some(CompletedRequest { is_abandoned: true, ..self.complete(now) })
    }

    fn enter(&mut self, next: Phase, now: Instant) {
        let time = match self.phase {
            Phase::Queue => &mut self.times.queue,
            Phase::Local => &mut self.times.local,
            Phase::Remote => &mut self.times.remote,
            Phase::Send => &mut self.times.send,
        };
        if now > self.phase_started {
            *time += now - self.phase_started;
            self.phase_started = now;
        }
        self.phase = next;
    }
}

impl CompletedRequest {
    /// The time that the node is responsible for. The client determines the rest: it asks for long
    /// polls, and a consumer may leave a response unread while it processes earlier records.
    pub fn service_time(&self) -> Duration {
        self.times.queue + self.times.local + self.times.remote - self.requested_wait
    }
}

#[cfg(test)]
mod tests {
    use protocol::ApiKey;

    use super::*;

    fn millis(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    /// A request that was received at `zero`, and started 1 ms later.
    fn started(zero: Instant, waiting: Waiting) -> RequestTrace {
        let request = RequestSummary {
            kind: RequestKind::Api(ApiKey::Fetch),
            version: 0,
            correlation_id: CorrelationId(1),
            client_id: None,
            waiting,
        };
        RequestTrace::start(request, zero, zero + millis(1))
    }

    fn phases(completed: &CompletedRequest) -> [u128; 4] {
        let RequestTimes { queue, local, remote, send } = completed.times;
        [queue, local, remote, send].map(|time| time.as_millis())
    }

    #[test]
    fn waits_in_the_handler_and_after_it_are_both_remote() {
        let zero = Instant::now();
        let mut trace = started(zero, Waiting::Local);
        trace.handled(Waiting::Remote.waits(millis(7)), zero + millis(10));
        trace.responded(zero + millis(30));
        // A response that waits behind an earlier one is reported again when it is queued.
        trace.responded(zero + millis(32));
        let completed = trace.complete(zero + millis(34));
        assert_eq!(phases(&completed), [1, 2, 27, 4]);
        assert_eq!((completed.times.total(), completed.service_time()), (millis(34), millis(30)));
    }

    #[test]
    fn a_long_poll_is_remote_time_but_not_service_time() {
        let zero = Instant::now();
        let mut trace = started(zero, Waiting::Requested);
        let waits = Waits { remote: millis(520), requested: millis(500), is_follower: true };
        trace.handled(waits, zero + millis(523));
        let completed = trace.complete(zero + millis(523));
        assert_eq!(phases(&completed), [1, 2, 520, 0]);
        assert_eq!(completed.service_time(), millis(23));
        assert_eq!(completed.request.kind, RequestKind::FetchFollower);
    }

    #[test]
    fn reported_waits_cannot_exceed_the_time_of_the_handler() {
        let zero = Instant::now();
        let mut trace = started(zero, Waiting::Requested);
        trace.handled(Waiting::Requested.waits(millis(99)), zero + millis(5));
        assert_eq!(phases(&trace.complete(zero + millis(5))), [1, 0, 4, 0]);
    }

    #[test]
    fn an_abandoned_request_counts_unless_it_is_a_long_poll() {
        let zero = Instant::now();
        let abandon = |waiting| started(zero, waiting).abandon(zero + millis(9));
        assert_eq!(abandon(Waiting::Local).as_ref().map(phases), Some([1, 8, 0, 0]));
        assert_eq!(abandon(Waiting::Remote).as_ref().map(phases), Some([1, 0, 8, 0]));
        assert!(abandon(Waiting::Requested).is_none());
    }
}

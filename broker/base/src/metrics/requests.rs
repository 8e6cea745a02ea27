//! The counters and latency histograms of each API.
//!
//! Every request updates them, so they take no lock, and each thread writes to a stripe of its own:
//! workers share no cache line. A reader adds up the stripes. An API's memory is allocated at its
//! first request.

use std::{
    sync::{
        OnceLock,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use protocol::{ApiKey, ErrorCode};

use super::{Counter, Histogram, HistogramSnapshot};

/// The number of stripes per API. Any further threads share them.
const STRIPES: usize = 16;

/// The label of a latency histogram: an API, with Fetch divided as in Kafka.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestKind {
    /// For Fetch, the requests of consumers.
    Api(ApiKey),
    FetchFollower,
}

impl RequestKind {
    pub fn all() -> impl Iterator<Item = Self> {
        ApiKey::ALL.iter().copied().map(Self::Api).chain([Self::FetchFollower])
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Api(ApiKey::Fetch) => "FetchConsumer",
            Self::Api(key) => key.name(),
            Self::FetchFollower => "FetchFollower",
        }
    }

    pub fn key(self) -> ApiKey {
        match self {
            Self::Api(key) => key,
            Self::FetchFollower => ApiKey::Fetch,
        }
    }

    fn index(self) -> usize {
        match self {
            Self::Api(key) => ApiKey::ALL.iter().take_while(|other| **other != key).count(),
            Self::FetchFollower => ApiKey::ALL.len(),
        }
    }
}

/// A part of a request's time. The phases add up to the total.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// From the request's last byte to the start of its handler.
    Queue,
    /// This node's own work, including its disk.
    Local,
    /// The wait for replicas, a coordinator, the controller or new records.
    Remote,
    /// From the encoded response to the write of its last byte.
    Send,
}

impl Phase {
    pub const ALL: [Self; 4] = [Self::Queue, Self::Local, Self::Remote, Self::Send];

    pub fn name(self) -> &'static str {
        match self {
            Self::Queue => "queue",
            Self::Local => "local",
            Self::Remote => "remote",
            Self::Send => "send",
        }
    }
}

/// The duration of each [`Phase`] of one request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RequestTimes {
    pub(crate) queue: Duration,
    pub(crate) local: Duration,
    pub(crate) remote: Duration,
    pub(crate) send: Duration,
}

impl RequestTimes {
    pub(crate) fn total(&self) -> Duration {
        self.queue + self.local + self.remote + self.send
    }
}

/// The request metrics of all APIs.
#[derive(Debug)]
pub struct Requests {
    /// By [`RequestKind::index`].
    kinds: Vec<OnceLock<Box<KindMetrics>>>,
}

#[derive(Debug)]
struct KindMetrics {
    stripes: [Stripe; STRIPES],
    /// In the order of [`ErrorCode::ALL`].
    errors: [Counter; ErrorCode::ALL.len()],
    slow: Counter,
}

/// Aligned to two cache lines, which processors fetch together.
#[derive(Debug, Default)]
#[repr(align(128))]
struct Stripe {
    received: Counter,
    total: Histogram,
    phases: [Histogram; Phase::ALL.len()],
}

impl Default for Requests {
    fn default() -> Self {
        Self { kinds: RequestKind::all().map(|_| OnceLock::new()).collect() }
    }
}

impl Requests {
    /// Counts a received request.
    pub fn record(&self, key: ApiKey) {
        self.stripe(RequestKind::Api(key)).received.increment();
    }

    /// Records the times of a completed request.
    pub fn record_times(&self, kind: RequestKind, times: &RequestTimes) {
        let Stripe { total, phases: [queue, local, remote, send], .. } = self.stripe(kind);
        total.record(times.total());
        queue.record(times.queue);
        local.record(times.local);
        remote.record(times.remote);
        send.record(times.send);
    }

    /// Counts an error code of a response. As in Kafka, an unknown code counts as
    /// UNKNOWN_SERVER_ERROR, which comes first.
    pub fn record_errors(&self, key: ApiKey, error: ErrorCode, count: u64) {
        let index = ErrorCode::ALL.iter().position(|known| *known == error).unwrap_or(0);
        self.get_or_create(RequestKind::Api(key)).errors[index].add(count);
    }

    /// Counts a request that exceeded `ottla.request.slow.ms`.
    pub fn record_slow(&self, kind: RequestKind) {
        self.get_or_create(kind).slow.increment();
    }

    pub fn received(&self, key: ApiKey) -> u64 {
        self.stripes(RequestKind::Api(key)).map(|stripe| stripe.received.get()).sum()
    }

    /// The time of one phase, or the total time for `None`.
    pub fn time(&self, kind: RequestKind, phase: Option<Phase>) -> HistogramSnapshot {
        let mut sum = HistogramSnapshot::default();
        for stripe in self.stripes(kind) {
            let histogram = phase.map_or(&stripe.total, |phase| &stripe.phases[phase as usize]);
            sum.merge(&histogram.snapshot());
        }
        sum
    }

    /// The error codes that an API has returned, each with its count.
    pub fn errors(&self, key: ApiKey) -> impl Iterator<Item = (ErrorCode, u64)> {
        let counters = self.get(RequestKind::Api(key)).into_iter().flat_map(|kind| &kind.errors);
        let counts = ErrorCode::ALL.iter().copied().zip(counters.map(Counter::get));
        counts.filter(|(_, count)| *count > 0)
    }

    pub fn slow(&self, kind: RequestKind) -> u64 {
        self.get(kind).map_or(0, |kind| kind.slow.get())
    }

    fn get(&self, kind: RequestKind) -> Option<&KindMetrics> {
        self.kinds[kind.index()].get().map(Box::as_ref)
    }

    fn get_or_create(&self, kind: RequestKind) -> &KindMetrics {
        self.kinds[kind.index()].get_or_init(|| {
            Box::new(KindMetrics {
                stripes: Default::default(),
                errors: std::array::from_fn(|_| Counter::default()),
                slow: Counter::default(),
            })
        })
    }

    fn stripes(&self, kind: RequestKind) -> impl Iterator<Item = &Stripe> {
        self.get(kind).into_iter().flat_map(|kind| &kind.stripes)
    }

    /// The calling thread's stripe. No sum depends on the choice, so the simulation stays
    /// deterministic.
    fn stripe(&self, kind: RequestKind) -> &Stripe {
        static THREADS: AtomicUsize = AtomicUsize::new(0);
        thread_local! {
            static STRIPE: usize = THREADS.fetch_add(1, Ordering::Relaxed) % STRIPES;
        }
        &self.get_or_create(kind).stripes[STRIPE.with(|stripe| *stripe)]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_has_its_own_index() {
        assert!(RequestKind::all().enumerate().all(|(index, kind)| kind.index() == index));
    }

    #[test]
    fn a_reader_sees_the_requests_of_all_threads() {
        let requests = Requests::default();
        let millis = Duration::from_millis;
        let times =
            RequestTimes { queue: millis(1), local: millis(2), remote: millis(3), send: millis(4) };
        std::thread::scope(|scope| {
            for _ in 0..20 {
                scope.spawn(|| {
                    requests.record(ApiKey::Fetch);
                    requests.record_times(RequestKind::FetchFollower, &times);
                });
            }
        });
        let sum = |phase| requests.time(RequestKind::FetchFollower, phase).sum;
        assert_eq!(Phase::ALL.map(Some).map(sum), [20, 40, 60, 80].map(millis));
        assert_eq!(sum(None), millis(200));
        assert_eq!(requests.received(ApiKey::Fetch), 20);
        assert_eq!(requests.time(RequestKind::Api(ApiKey::Fetch), None).count(), 0);
    }

    #[test]
    fn unknown_error_codes_add_no_series() {
        let requests = Requests::default();
        requests.record_errors(ApiKey::Fetch, ErrorCode::OffsetOutOfRange, 3);
        requests.record_errors(ApiKey::Fetch, ErrorCode::Other(900), 1);
        requests.record_errors(ApiKey::Fetch, ErrorCode::Other(901), 1);
        let errors: Vec<_> = requests.errors(ApiKey::Fetch).collect();
        assert_eq!(errors, [(ErrorCode::UnknownServerError, 2), (ErrorCode::OffsetOutOfRange, 3)]);
    }
}

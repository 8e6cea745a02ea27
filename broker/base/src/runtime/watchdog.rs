//! The watchdog: a thread that logs and counts each async worker that is blocked.
//!
//! A worker marks each poll of a request or of a named task with a few stores to memory of its own. The
//! watchdog samples the marks, and so reports a poll while it still runs. It counts samples rather than
//! time, so that a paused process has no blocked worker.
//!
//! Workers belong to the process, and so does this state. Without [`start`], nothing is marked.

use std::{
    future::poll_fn,
    io,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    thread,
    time::Duration,
};

use futures_util::future::BoxFuture;
use protocol::{ApiKey, CorrelationId, sync::Mutex};

use super::{line_limit::truncated_to, log::warn};

const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);

/// A worker is blocked once a poll has lasted for this many whole intervals.
const BLOCKED_INTERVALS_MIN: u64 = 3;

/// The limit on the characters of a client id in a line.
const CLIENT_ID_CHARS_MAX: usize = 128;

static IS_STARTED: AtomicBool = AtomicBool::new(false);

static BLOCKED_WORKERS: AtomicU64 = AtomicU64::new(0);

/// The threads that have marked a poll.
static WATCHED: Mutex<Vec<WatchedThread>> = Mutex::new(Vec::new());

/// The names that [`Work::Task`] refers to. They are literals, so the list stays short.
static TASK_NAMES: Mutex<Vec<&'static str>> = Mutex::new(Vec::new());

thread_local! {
    static MARKS: Arc<Marks> = {
        let marks = Arc::<Marks>::default();
        WATCHED.lock().push(WatchedThread::new(Arc::clone(&marks)));
        marks
    };
}

/// The subject of a poll.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Work {
    Request {
        api_key: i16,
        correlation_id: i32,
    },
    /// An index into [`TASK_NAMES`].
    Task(u32),
}

impl Work {
    /// Fits the subject into one atomic. The first byte tells the variants apart.
    fn to_bits(self) -> u64 {
        let (variant, [key_0, key_1], [id_0, id_1, id_2, id_3]) = match self {
            Self::Request { api_key, correlation_id } => {
                (0, api_key.to_le_bytes(), correlation_id.to_le_bytes())
            }
            Self::Task(index) => (1, [0; 2], index.to_le_bytes()),
        };
        u64::from_le_bytes([variant, 0, key_0, key_1, id_0, id_1, id_2, id_3])
    }

    fn from_bits(bits: u64) -> Self {
        let [variant, _, key_0, key_1, id @ ..] = bits.to_le_bytes();
        if variant == 1 {
            return Self::Task(u32::from_le_bytes(id));
        }
        Self::Request {
            api_key: i16::from_le_bytes([key_0, key_1]),
            correlation_id: i32::from_le_bytes(id),
        }
    }
}

/// The marks of one thread. They have a cache line of their own, since each poll writes to them.
#[derive(Debug, Default)]
#[repr(align(128))]
struct Marks {
    /// Grows at the start and at the end of each poll, and so is odd during one.
    sequence: AtomicU64,
    work: AtomicU64,
    /// Written by the watchdog: the sequence of the last blocked poll, and its length so far.
    blocked_sequence: AtomicU64,
    blocked_intervals: AtomicU64,
}

/// Marks the end of a poll, also of one that panics.
struct Polling<'a> {
    marks: &'a Marks,
    sequence: u64,
}

impl Drop for Polling<'_> {
    fn drop(&mut self) {
        self.marks.sequence.store(self.sequence + 1, Ordering::Release);
    }
}

impl Marks {
    /// Runs a poll. If the watchdog has found it blocked, also returns its least duration.
    fn during<T>(&self, work: Work, poll: impl FnOnce() -> T) -> (T, Option<Duration>) {
        let sequence = self.sequence.load(Ordering::Relaxed) + 1;
        let is_nested = sequence.is_multiple_of(2);
        if is_nested {
            return (poll(), None);
        }

        self.work.store(work.to_bits(), Ordering::Relaxed);
        self.sequence.store(sequence, Ordering::Release);
        let polling = Polling { marks: self, sequence };
        let output = poll();
        drop(polling);

        let was_blocked = self.blocked_sequence.load(Ordering::Acquire) == sequence;
        (output, was_blocked.then(|| time_of(self.blocked_intervals.load(Ordering::Relaxed))))
    }
}

/// The watchdog's view of one thread.
#[derive(Debug)]
struct WatchedThread {
    marks: Arc<Marks>,
    /// The sequence at the last sample, and the intervals for which it has not changed.
    sequence: u64,
    intervals: u64,
}

impl WatchedThread {
    fn new(marks: Arc<Marks>) -> Self {
        Self { marks, sequence: 0, intervals: 0 }
    }

    /// Takes a sample. Returns the subject of a blocked poll, once for each such poll.
    fn sample(&mut self) -> Option<Work> {
        let sequence = self.marks.sequence.load(Ordering::Acquire);
        let work = Work::from_bits(self.marks.work.load(Ordering::Relaxed));

        let is_same_poll = sequence == self.sequence && !sequence.is_multiple_of(2);
        self.intervals = if is_same_poll { self.intervals + 1 } else { 0 };
        self.sequence = sequence;
        if self.intervals < BLOCKED_INTERVALS_MIN {
            return None;
        }

        self.marks.blocked_intervals.store(self.intervals, Ordering::Relaxed);
        self.marks.blocked_sequence.store(sequence, Ordering::Release);
        (self.intervals == BLOCKED_INTERVALS_MIN).then_some(work)
    }
}

fn time_of(intervals: u64) -> Duration {
    SAMPLE_INTERVAL.saturating_mul(u32::try_from(intervals).unwrap_or(u32::MAX))
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Starts the watchdog's thread, which runs until the process ends. A simulation must not call it.
///
/// # Errors
/// If the thread cannot be created.
pub fn start() -> io::Result<()> {
    if !IS_STARTED.swap(true, Ordering::Relaxed) {
        thread::Builder::new().name("ottla-watchdog".to_owned()).spawn(run)?;
    }
    Ok(())
}

/// The number of blocked polls since the process started.
pub fn blocked_workers() -> u64 {
    BLOCKED_WORKERS.load(Ordering::Relaxed)
}

fn run() {
    loop {
        thread::park_timeout(SAMPLE_INTERVAL);

        // Logging may block, so it happens without the lock.
        let blocked: Vec<Work> = {
            let mut watched = WATCHED.lock();
            watched.retain(|thread| Arc::strong_count(&thread.marks) > 1);
            watched.iter_mut().filter_map(WatchedThread::sample).collect()
        };
        blocked.into_iter().for_each(report);
    }
}

fn report(work: Work) {
    BLOCKED_WORKERS.fetch_add(1, Ordering::Relaxed);

    let blocked_ms = millis(time_of(BLOCKED_INTERVALS_MIN));
    match work {
        Work::Request { api_key, correlation_id } => {
            let api = ApiKey::try_from(api_key).map_or("unknown", ApiKey::name);
            warn!(%api, correlation_id, blocked_ms, "async worker is blocked by a request");
        }
        Work::Task(index) => {
            let index = usize::try_from(index).unwrap_or(usize::MAX);
            let task = TASK_NAMES.lock().get(index).copied().unwrap_or("unknown");
            warn!(task, blocked_ms, "async worker is blocked by a task");
        }
    }
}

fn marked<T>(work: Work, poll: impl FnOnce() -> T) -> (T, Option<Duration>) {
    if IS_STARTED.load(Ordering::Relaxed) {
        MARKS.with(|marks| marks.during(work, poll))
    } else {
        (poll(), None)
    }
}

/// The request that a worker polls.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WatchedRequest<'a> {
    pub(crate) api: ApiKey,
    pub(crate) correlation_id: CorrelationId,
    pub(crate) client_id: Option<&'a str>,
    pub(crate) peer: SocketAddr,
}

impl WatchedRequest<'_> {
    /// Runs one poll of the request's handler. The watchdog cannot read the client's name, so the
    /// worker logs it after a blocked poll.
    pub(crate) fn poll<T>(self, poll: impl FnOnce() -> T) -> T {
        let Self { api, correlation_id: CorrelationId(correlation_id), client_id, peer } = self;
        let (output, blocked_for) =
            marked(Work::Request { api_key: api as i16, correlation_id }, poll);

        if let Some(blocked_for) = blocked_for {
            warn!(
                api = %api.name(),
                correlation_id,
                client_id = truncated_to(client_id.unwrap_or_default(), CLIENT_ID_CHARS_MAX),
                %peer,
                blocked_ms = millis(blocked_for),
                "async worker was blocked by a request"
            );
        }
        output
    }
}

/// Runs a task's future under the watchdog.
pub async fn watched<T>(task: &'static str, mut future: BoxFuture<'static, T>) -> T {
    let work = Work::Task(task_index(task));
    let polling = poll_fn(|cx| {
        let (poll, blocked_for) = marked(work, || future.as_mut().poll(cx));
        if let Some(blocked_for) = blocked_for {
            warn!(task, blocked_ms = millis(blocked_for), "async worker was blocked by a task");
        }
        poll
    });
    polling.await
}

fn task_index(task: &'static str) -> u32 {
    let mut names = TASK_NAMES.lock();
    let known = names.iter().position(|name| *name == task);
    let index = known.unwrap_or_else(|| {
        names.push(task);
        names.len() - 1
    });
    u32::try_from(index).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const REQUEST: Work = Work::Request { api_key: 10_001, correlation_id: -7 };

    fn watched_thread() -> (Arc<Marks>, WatchedThread) {
        let marks = Arc::<Marks>::default();
        (Arc::clone(&marks), WatchedThread::new(marks))
    }

    #[test]
    fn long_poll_is_reported_once_while_it_runs() {
        let (marks, mut thread) = watched_thread();
        for work in [REQUEST, Work::Task(3)] {
            let (samples, blocked_for) = marks.during(work, || [(); 6].map(|()| thread.sample()));
            assert_eq!(samples, [None, None, None, Some(work), None, None]);
            assert_eq!(blocked_for, Some(5 * SAMPLE_INTERVAL));
        }
    }

    #[test]
    fn neither_a_busy_nor_an_idle_worker_is_blocked() {
        let (marks, mut thread) = watched_thread();
        for _ in 0..10 {
            assert_eq!(marks.during(REQUEST, || thread.sample()), (None, None));
        }
        assert_eq!([(); 10].map(|()| thread.sample()), [None; 10]);
    }

    #[test]
    fn nested_polls_count_as_the_outer_one() {
        let (marks, mut thread) = watched_thread();
        let nested = || [(); 4].map(|()| marks.during(REQUEST, || thread.sample()).0);
        let (samples, _) = marks.during(Work::Task(0), nested);
        assert_eq!(samples, [None, None, None, Some(Work::Task(0))]);
    }

    #[test]
    fn poll_that_panics_has_ended() {
        let (marks, mut thread) = watched_thread();
        let panicking = || marks.during(REQUEST, || assert_eq!(task_index("any"), u32::MAX));
        std::panic::catch_unwind(panicking).unwrap_err();
        assert_eq!([(); 10].map(|()| thread.sample()), [None; 10]);
    }
}

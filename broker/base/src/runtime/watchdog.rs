//! The watchdog: a thread that logs and counts each async worker that is blocked.
//!
//! A worker marks each poll of a request or of a named task with a few stores to memory of its own. The
//! watchdog samples the marks, and so reports a poll while it still runs. It counts the poll's CPU time
//! and the samples at which it waits, so neither a paused process nor a lack of CPUs blocks a worker.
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

use super::{
    line_limit::truncated_to,
    log::warn,
    thread_activity::{Activity, ThreadStat},
};

const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);

/// A worker is blocked once a poll has computed or waited for this long.
const BLOCKED_TIME_MIN: Duration = Duration::from_millis(300);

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
        let marks = Arc::new(Marks { stat: ThreadStat::of_current_thread(), ..Marks::default() });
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
    blocked_ms: AtomicU64,
    stat: Option<ThreadStat>,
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
    fn read_activity(&self) -> Option<Activity> {
        self.stat.as_ref()?.read()
    }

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
        (
            output,
            was_blocked.then(|| Duration::from_millis(self.blocked_ms.load(Ordering::Relaxed))),
        )
    }
}

/// The watchdog's view of one thread.
#[derive(Debug)]
struct WatchedThread {
    marks: Arc<Marks>,
    /// The sequence and the CPU time at the last sample.
    sequence: u64,
    cpu_time: Option<Duration>,
    /// How long the poll with that sequence has occupied the thread.
    occupied: Duration,
}

impl WatchedThread {
    fn new(marks: Arc<Marks>) -> Self {
        Self { marks, sequence: 0, cpu_time: None, occupied: Duration::ZERO }
    }

    /// Takes a sample. Returns the subject of a blocked poll, once for each such poll.
    fn sample(&mut self, read_activity: impl FnOnce(&Marks) -> Option<Activity>) -> Option<Work> {
        let sequence = self.marks.sequence.load(Ordering::Acquire);
        let work = Work::from_bits(self.marks.work.load(Ordering::Relaxed));
        let is_polling = !sequence.is_multiple_of(2);
        let activity = if is_polling { read_activity(&self.marks) } else { None };

        let is_same_poll = is_polling && sequence == self.sequence;
        let before = self.occupied;
        self.occupied = if is_same_poll {
            before + self.occupied_since_sample(activity)
        } else {
            Duration::ZERO
        };
        self.sequence = sequence;
        self.cpu_time = activity.map(|activity| activity.cpu_time);
        if self.occupied < BLOCKED_TIME_MIN {
            return None;
        }

        self.marks.blocked_ms.store(millis(self.occupied), Ordering::Relaxed);
        self.marks.blocked_sequence.store(sequence, Ordering::Release);
        (before < BLOCKED_TIME_MIN).then_some(work)
    }

    /// A thread that is runnable or stopped was occupied only while it ran. One that waits, or of which
    /// the kernel shows nothing, was occupied for the whole interval.
    fn occupied_since_sample(&self, activity: Option<Activity>) -> Duration {
        match (activity, self.cpu_time) {
            (Some(Activity { is_waiting: false, cpu_time }), Some(earlier)) => {
                cpu_time.saturating_sub(earlier)
            }
            _ => SAMPLE_INTERVAL,
        }
    }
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
            watched.iter_mut().filter_map(|thread| thread.sample(Marks::read_activity)).collect()
        };
        blocked.into_iter().for_each(report);
    }
}

fn report(work: Work) {
    BLOCKED_WORKERS.fetch_add(1, Ordering::Relaxed);

    let blocked_ms = millis(BLOCKED_TIME_MIN);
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
            let (samples, blocked_for) =
                marks.during(work, || [(); 6].map(|()| thread.sample(|_| None)));
            assert_eq!(samples, [None, None, None, Some(work), None, None]);
            assert_eq!(blocked_for, Some(5 * SAMPLE_INTERVAL));
        }
    }

    #[test]
    fn runnable_worker_is_blocked_only_by_its_cpu_time() {
        let (marks, mut thread) = watched_thread();
        let mut sample = |cpu_ms: u64| {
            let cpu_time = Duration::from_millis(cpu_ms);
            thread.sample(|_| Some(Activity { is_waiting: false, cpu_time }))
        };

        let starved = marks.during(REQUEST, || [500, 500, 510, 510, 510, 520].map(&mut sample));
        assert_eq!(starved, ([None; 6], None));

        let computing = marks.during(REQUEST, || [600, 700, 800, 850, 950].map(&mut sample));
        let samples = [None, None, None, None, Some(REQUEST)];
        assert_eq!(computing, (samples, Some(Duration::from_millis(350))));
    }

    #[tokio::test]
    async fn watchdog_thread_counts_a_task_that_sleeps_on_its_worker() {
        start().unwrap();
        let before = blocked_workers();

        let blocking = async move {
            let is_reported = || {
                let is_marked = MARKS.with(|marks| marks.blocked_ms.load(Ordering::Relaxed) > 0);
                is_marked && blocked_workers() > before
            };
            (0..600).any(|_| {
                thread::park_timeout(SAMPLE_INTERVAL);
                is_reported()
            })
        };
        assert!(watched("sleeper", Box::pin(blocking)).await);
    }

    #[test]
    fn neither_a_busy_nor_an_idle_worker_is_blocked() {
        let (marks, mut thread) = watched_thread();
        for _ in 0..10 {
            assert_eq!(marks.during(REQUEST, || thread.sample(|_| None)), (None, None));
        }
        assert_eq!([(); 10].map(|()| thread.sample(|_| None)), [None; 10]);
    }

    #[test]
    fn nested_polls_count_as_the_outer_one() {
        let (marks, mut thread) = watched_thread();
        let nested = || [(); 4].map(|()| marks.during(REQUEST, || thread.sample(|_| None)).0);
        let (samples, _) = marks.during(Work::Task(0), nested);
        assert_eq!(samples, [None, None, None, Some(Work::Task(0))]);
    }

    #[test]
    fn poll_that_panics_has_ended() {
        let (marks, mut thread) = watched_thread();
        let panicking = || marks.during(REQUEST, || assert_eq!(task_index("any"), u32::MAX));
        std::panic::catch_unwind(panicking).unwrap_err();
        assert_eq!([(); 10].map(|()| thread.sample(|_| None)), [None; 10]);
    }
}

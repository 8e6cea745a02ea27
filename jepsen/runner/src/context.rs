//! The state that the workers and the nemesis of a run share: the history, the log and the signals
//! to stop.

use std::{
    fmt,
    io::Write,
    pin::pin,
    sync::atomic::{AtomicBool, Ordering},
};

use jepsen::{History, Recorder};
use protocol::sync::Mutex;
use tokio::{sync::Notify, time::Instant};

use crate::{
    error::Error,
    names::Names,
    options::{Options, Workload},
    session::{Client, Session},
};

/// A condition that becomes true once.
#[derive(Debug, Default)]
pub(crate) struct Flag {
    is_set: AtomicBool,
    changed: Notify,
}

impl Flag {
    pub(crate) fn set(&self) {
        self.is_set.store(true, Ordering::SeqCst);
        self.changed.notify_waiters();
    }

    pub(crate) fn is_set(&self) -> bool {
        self.is_set.load(Ordering::SeqCst)
    }

    pub(crate) async fn wait(&self) {
        let mut changed = pin!(self.changed.notified());
        changed.as_mut().enable();
        if !self.is_set() {
            changed.await;
        }
    }

    /// Runs `work` until the flag is set. Returns `None` if that came first.
    pub(crate) async fn unless_set<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.wait() => None,
            result = work => Some(result),
        }
    }
}

/// One run. Its options name the workloads explicitly.
pub(crate) struct Context {
    pub(crate) options: Options,
    pub(crate) names: Names,
    client: Box<dyn Client>,
    /// The client of the share workload, if it differs: client programs have no share consumer.
    pub(crate) share_client: Option<Box<dyn Client>>,
    /// The addresses of all brokers, so that new sessions survive the loss of the bootstrap broker.
    pub(crate) brokers: Vec<String>,
    /// Set when no further operation or fault may begin.
    pub(crate) stopping: Flag,
    /// Set, together with `stopping`, when the run ends without its final reads.
    pub(crate) cancelled: Flag,
    started_at: Instant,
    recorder: Mutex<Recorder>,
    log: Mutex<Box<dyn Write + Send>>,
    /// The first error that cancelled the run.
    failure: Mutex<Option<String>>,
}

impl Context {
    pub(crate) fn new(
        options: Options,
        names: Names,
        client: Box<dyn Client>,
        brokers: Vec<String>,
        log: Box<dyn Write + Send>,
    ) -> Self {
        let threads = u64::from(options.concurrency) * options.workloads.len() as u64;
        Self {
            options,
            names,
            client,
            share_client: None,
            brokers,
            stopping: Flag::default(),
            cancelled: Flag::default(),
            started_at: Instant::now(),
            recorder: Mutex::new(Recorder::new(threads)),
            log: Mutex::new(log),
            failure: Mutex::default(),
        }
    }

    pub(crate) fn session(&self, workload: Workload) -> Box<dyn Session> {
        let share_client = self.share_client.as_ref().filter(|_| workload == Workload::Share);
        share_client.unwrap_or(&self.client).session()
    }

    /// An instant as a time of the history.
    pub(crate) fn time_of(&self, instant: Instant) -> i64 {
        let elapsed = instant.saturating_duration_since(self.started_at);
        i64::try_from(elapsed.as_nanos()).unwrap_or(i64::MAX)
    }

    /// Adds to the history. The time is read under the lock, so it never decreases in the history.
    pub(crate) fn record<T>(&self, add: impl FnOnce(&mut Recorder, i64) -> T) -> T {
        let mut recorder = self.recorder.lock();
        add(&mut recorder, self.time_of(Instant::now()))
    }

    /// Writes a line to the run's log. A failed write does not end the run.
    pub(crate) fn log(&self, text: impl fmt::Display) {
        let text = text.to_string().replace(char::is_control, " ");
        let line = format!("{:9.3} {text}\n", self.started_at.elapsed().as_secs_f64());
        let _ = self.log.lock().write_all(line.as_bytes());
    }

    /// Records a reason why the history cannot be valid.
    pub(crate) fn inconclusive(&self, reason: &str) {
        self.log(format_args!("inconclusive: {reason}"));
        self.record(|recorder, time| recorder.inconclusive(time, reason));
    }

    /// Ends the run without its final reads.
    pub(crate) fn cancel(&self, reason: &str) {
        if !self.cancelled.is_set() {
            self.inconclusive(reason);
            self.cancelled.set();
            self.stopping.set();
        }
    }

    /// Cancels the run because of an error.
    pub(crate) fn fail(&self, error: String) {
        self.log(format_args!("error: {error}"));
        self.cancel(&error);
        self.failure.lock().get_or_insert(error);
    }

    pub(crate) fn failure(&self) -> Option<Error> {
        self.failure.lock().clone().map(Error::Run)
    }

    /// Ends the history. Operations that are still open become indeterminate.
    pub(crate) fn take_history(&self) -> History {
        self.record(|recorder, time| std::mem::replace(recorder, Recorder::new(1)).finish(time))
            .expect("workers send each value once")
    }
}

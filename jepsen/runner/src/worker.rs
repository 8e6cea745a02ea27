//! One thread of a workload: its session, and the recording of its operations.
//!
//! A Jepsen process is one session. The worker replaces its session after an indeterminate
//! operation, and records a crash if it replaces the session for any other reason.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use jepsen::{Action, Pending, Thread};
use protocol::sync::Mutex;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use tokio::time::timeout;

use crate::{
    context::Context,
    options::Workload,
    session::{Failure, Reply, Request, Session, Settings, Severity},
};

/// The limit on one request. Clients time out earlier, and then report the cause.
const CALL_TIME_MAX: Duration = Duration::from_secs(15);

/// The limit on closing a session, which leaves its group if the coordinator is reachable.
const CLOSE_TIME_MAX: Duration = Duration::from_secs(3);

/// The outcomes that the workers of one workload share.
#[derive(Debug, Default)]
pub(crate) struct Outcomes {
    /// The names of the requests that have succeeded.
    succeeded: BTreeSet<&'static str>,
    pub(crate) last_error: Option<String>,
}

pub(crate) struct Worker {
    pub(crate) context: Arc<Context>,
    pub(crate) workload: Workload,
    pub(crate) thread: Thread,
    pub(crate) random: StdRng,
    /// The partitions that are manually assigned to the session.
    pub(crate) assigned: Vec<i32>,
    outcomes: Arc<Mutex<Outcomes>>,
    session: Option<Box<dyn Session>>,
    /// Whether the session may get further requests.
    is_usable: bool,
    /// Whether the thread's current process has had a session.
    has_process: bool,
}

impl Worker {
    pub(crate) fn new(
        context: Arc<Context>,
        workload: Workload,
        thread: Thread,
        outcomes: Arc<Mutex<Outcomes>>,
    ) -> Self {
        let random = StdRng::seed_from_u64(context.options.seed ^ thread.0.rotate_right(16));
        Self {
            context,
            workload,
            thread,
            random,
            assigned: Vec::new(),
            outcomes,
            session: None,
            is_usable: false,
            has_process: false,
        }
    }

    /// True once in `times`, on average.
    pub(crate) fn one_in(&mut self, times: u32) -> bool {
        self.random.random_ratio(1, times)
    }

    /// The settings of a session without a group or transactions. Sessions start at different
    /// brokers, so that they differ in their view of a partitioned cluster.
    pub(crate) fn settings(&mut self) -> Settings {
        let Context { options, names, brokers, .. } = &*self.context;
        let mut bootstrap = brokers.clone();
        bootstrap.rotate_left(self.random.random_range(0..brokers.len().max(1)));
        Settings {
            bootstrap,
            command_config: options.command_config.clone(),
            topic: names.of(self.workload),
            acks: options.acks,
            group_protocol: options.group_protocol,
            ..Settings::default()
        }
    }

    pub(crate) fn is_open(&self) -> bool {
        self.is_usable
    }

    /// Marks the session for replacement.
    pub(crate) fn discard_session(&mut self) {
        self.is_usable = false;
    }

    /// Replaces the session, and with it the process.
    pub(crate) async fn open(&mut self, settings: Settings) -> Result<(), Failure> {
        self.close().await;
        if std::mem::take(&mut self.has_process) {
            self.context.record(|recorder, time| recorder.crash(self.thread, time));
        }
        self.session = Some(self.context.session(self.workload));
        self.is_usable = true;
        let opened = self.call(Request::Open(settings)).await;
        (self.is_usable, self.has_process) = (opened.is_ok(), opened.is_ok());
        opened.map(drop)
    }

    pub(crate) async fn close(&mut self) {
        self.is_usable = false;
        self.assigned.clear();
        if let Some(mut session) = self.session.take() {
            // A member that fails to leave is removed at its session timeout.
            let _ = timeout(CLOSE_TIME_MAX, session.call(Request::Close)).await;
        }
    }

    /// Performs a request, and logs its failure.
    pub(crate) async fn call(&mut self, request: Request) -> Result<Reply, Failure> {
        let name = request.name();
        let Some(session) = self.session.as_mut().filter(|_| self.is_usable) else {
            return Err(Failure::definite("the session is closed"));
        };
        let result = timeout(CALL_TIME_MAX, session.call(request)).await.unwrap_or_else(|_| {
            // The client may still be working on the request.
            self.is_usable = false;
            Err(Failure::indeterminate(format_args!("no result within {CALL_TIME_MAX:?}")))
        });
        match &result {
            Ok(_) => _ = self.outcomes.lock().succeeded.insert(name),
            Err(failure) => self.report(name, failure),
        }
        result
    }

    /// Logs a failure, and ends the run if it will last.
    pub(crate) fn report(&self, request: &'static str, failure: &Failure) {
        let (workload, thread) = (self.workload, self.thread.0);
        let error = format!("{request}: {}", failure.message);
        self.context.log(format_args!("{workload} thread {thread}: {error}"));
        let mut outcomes = self.outcomes.lock();
        match failure.severity {
            Severity::Fatal => self.context.fail(failure.message.clone()),
            Severity::Refused if !outcomes.succeeded.contains(request) => {
                self.context.fail(format!("the workload {workload} can't run: {error}"));
            }
            Severity::Refused | Severity::Transient => {}
        }
        outcomes.last_error = Some(error);
    }

    /// Records an invocation. It must precede the operation's first request.
    pub(crate) fn invoke(&self, action: Action) -> Pending {
        self.context.record(|recorder, time| recorder.invoke(self.thread, time, action))
    }

    /// Records a completion: `ok`, or `fail` for a definite failure, or else `info`.
    pub(crate) fn complete<T>(
        &mut self,
        mut pending: Pending,
        result: Result<T, Failure>,
    ) -> Result<T, Failure> {
        let Err(failure) = &result else {
            self.context.record(|recorder, time| recorder.ok(pending, time));
            return result;
        };
        pending.error(&failure.message);
        if failure.in_doubt {
            (self.is_usable, self.has_process) = (false, false);
            self.context.record(|recorder, time| recorder.info(pending, time));
        } else {
            self.context.record(|recorder, time| recorder.fail(pending, time));
        }
        result
    }
}

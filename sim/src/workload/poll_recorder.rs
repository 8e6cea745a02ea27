//! Records the polls of group members in the history, so that the checker treats them like any
//! other consumer.

use std::sync::Arc;

use client::{ConsumerRecord, Error};
use protocol::sync::Mutex;

use super::consume::polled;
use crate::history::{ClientAction, History, Kind, ProcessId, Reason};

/// Records one consumer's polls. After each assignment the consumer continues as a new process in
/// the history, because a rebalance may move its position.
#[derive(Clone, Debug)]
pub(crate) struct PollRecorder {
    history: History,
    process: Arc<Mutex<ProcessId>>,
}

impl PollRecorder {
    /// Creates a recorder for a new consumer.
    #[must_use]
    pub(crate) fn new(history: &History) -> Self {
        let process = Arc::new(Mutex::new(history.new_process()));
        Self { history: history.clone(), process }
    }

    /// Switches to a new process, because the assignment or the positions have changed.
    pub(crate) fn start_new_process(&self) {
        *self.process.lock() = self.history.new_process();
    }

    /// Runs a poll and records its result.
    ///
    /// # Errors
    /// The poll's error.
    pub(crate) async fn record(
        &self,
        poll: impl Future<Output = Result<Vec<ConsumerRecord>, Error>>,
    ) -> Result<Vec<ConsumerRecord>, Error> {
        let invoker = *self.process.lock();
        let empty_poll = || ClientAction::Poll { records: Vec::new() };
        self.history.record(invoker, Kind::Invoke, empty_poll());
        let result = poll.await;
        let current = *self.process.lock();
        match &result {
            Ok(records) if current == invoker => {
                self.history.record(invoker, Kind::Ok, polled(records))
            }
            Ok(records) => {
                self.history.record(invoker, Kind::Ok, empty_poll());
                self.history.record_completed(current, polled(records));
            }
            Err(error) => self.history.record(invoker, Kind::Fail(Reason::of(error)), empty_poll()),
        }
        result
    }
}

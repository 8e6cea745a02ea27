//! Records the polls of group members in the history, so that the checker treats them like any
//! other consumer.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use client::{ConsumerRecord, Error};

use super::consume::polled;
use crate::history::{Act, History, Kind, ProcessId, Reason};

/// Records one consumer's polls. After each assignment the consumer continues as a new process in
/// the history, because a rebalance may move its position.
#[derive(Clone, Debug)]
pub struct Witness {
    history: History,
    process: Arc<Mutex<ProcessId>>,
}

impl Witness {
    /// Creates a recorder for a new consumer.
    #[must_use]
    pub fn new(history: &History) -> Self {
        let process = Arc::new(Mutex::new(history.new_process()));
        Self { history: history.clone(), process }
    }

    /// Switches to a new process, because the assignment or the positions have changed.
    pub fn begins_elsewhere(&self) {
        *self.process() = self.history.new_process();
    }

    /// Runs a poll and records its result.
    ///
    /// # Errors
    /// The poll's error.
    pub async fn of(
        &self,
        poll: impl Future<Output = Result<Vec<ConsumerRecord>, Error>>,
    ) -> Result<Vec<ConsumerRecord>, Error> {
        let asked = *self.process();
        let nothing = || Act::Poll { records: Vec::new() };
        self.history.note(asked, Kind::Invoke, nothing());
        let given = poll.await;
        let now = *self.process();
        match &given {
            Ok(records) if now == asked => self.history.note(asked, Kind::Ok, polled(records)),
            Ok(records) => {
                self.history.note(asked, Kind::Ok, nothing());
                self.history.note_done(now, polled(records));
            }
            Err(error) => self.history.note(asked, Kind::Fail(Reason::of(error)), nothing()),
        }
        given
    }

    fn process(&self) -> MutexGuard<'_, ProcessId> {
        self.process.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

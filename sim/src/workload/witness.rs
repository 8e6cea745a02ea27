//! What the members of groups are given, in the history: the judge holds them to what it holds all readers to.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use client::{ConsumerRecord, Error};

use super::consume::polled;
use crate::history::{Act, History, Kind, ProcessId, Reason};

/// What one consumer is given, for the history. Where its group may have it read from elsewhere, it goes on there as
/// another process: whoever it was last can't tell what it skipped.
#[derive(Clone, Debug)]
pub struct Witness {
    history: History,
    process: Arc<Mutex<ProcessId>>,
}

impl Witness {
    /// Of a consumer that was given nothing yet.
    #[must_use]
    pub fn new(history: &History) -> Self {
        let process = Arc::new(Mutex::new(history.new_process()));
        Self { history: history.clone(), process }
    }

    /// It has other partitions, or the same from elsewhere on.
    pub fn begins_elsewhere(&self) {
        *self.process() = self.history.new_process();
    }

    /// Notes a poll and what came of it.
    ///
    /// # Errors
    /// The poll's.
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

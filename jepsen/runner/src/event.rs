//! The progress of a run, as reported to its caller.

use std::time::Duration;

/// A step of a run. Text may quote a broker, so escape it before it reaches a terminal.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event {
    /// The topics exist, and the workloads begin.
    Running {
        /// The start of the name of every topic, group and transactional id.
        prefix: String,
        /// The topics of the run.
        topics: Vec<String>,
    },
    /// Reported several times a second while the workloads run.
    Progress {
        /// The number of acknowledged or committed records.
        acknowledged: u64,
        /// The longest time for which a partition of a queue has now had no acknowledgement.
        gap: Duration,
    },
    /// A new phase, or another fact for the user.
    Note(String),
    /// A problem that does not change the verdict.
    Warning(String),
}

/// Receives the events of a run.
pub(crate) type Observer<'a> = &'a (dyn Fn(Event) + Sync);

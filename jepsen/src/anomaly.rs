//! The anomalies. Each has one file with its definition, checker and evidence type.

use std::fmt;

use crate::facts::Facts;
use crate::op::Key;
use crate::step::{Nonmonotonic, Skip};

mod aborted_read;
mod duplicate;
mod empty_history;
mod inconsistent_offsets;
mod int_nonmonotonic_poll;
mod int_nonmonotonic_send;
mod int_poll_skip;
mod int_send_skip;
mod lost_write;
mod nonlinearizable_log;
mod nonmonotonic_poll;
mod nonmonotonic_send;
mod phantom_read;
mod poll_skip;
mod precommitted_read;
mod unseen;

pub use aborted_read::AbortedRead;
pub use duplicate::Duplicate;
pub use empty_history::EmptyHistory;
pub use inconsistent_offsets::{InconsistentOffset, Witness};
pub use lost_write::LostWrite;
pub use nonlinearizable_log::{Known, NonlinearizableLog};
pub use phantom_read::PhantomRead;
pub use precommitted_read::PrecommittedRead;
pub use unseen::Unseen;

/// Declares each anomaly once, with its Jepsen name, module and evidence type.
macro_rules! anomalies {
    ($($(#[$doc:meta])* $anomaly:ident, $name:literal, $file:ident, $evidence:ty;)*) => {
        /// A kind of anomaly. Earlier kinds cast more doubt on the remaining findings.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Anomaly {
            $($(#[$doc])* $anomaly,)*
        }

        /// One occurrence of an anomaly, with its evidence.
        #[derive(Debug, Clone)]
        pub enum Finding<'h> {
            $($(#[$doc])* $anomaly($evidence),)*
        }

        impl Anomaly {
            pub const ALL: &'static [Self] = &[$(Self::$anomaly,)*];

            /// The anomaly's name in Jepsen's results.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$anomaly => $name,)*
                }
            }

            /// Finds every occurrence, in a deterministic order.
            #[must_use]
            pub fn find<'h>(self, facts: &Facts<'h>) -> Vec<Finding<'h>> {
                match self {
                    $(Self::$anomaly => {
                        $file::find(facts).into_iter().map(Finding::$anomaly).collect()
                    })*
                }
            }
        }

        impl Finding<'_> {
            #[must_use]
            pub fn anomaly(&self) -> Anomaly {
                match self {
                    $(Self::$anomaly(_) => Anomaly::$anomaly,)*
                }
            }
        }

        /// A human-readable description of the evidence.
        impl fmt::Display for Finding<'_> {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(Self::$anomaly(evidence) => evidence.fmt(f),)*
                }
            }
        }
    };
}

anomalies! {
    /// Nothing was sent or polled, so the test proves nothing.
    EmptyHistory, "empty-transaction-graph", empty_history, EmptyHistory;
    /// An offset holds two values.
    InconsistentOffsets, "inconsistent-offsets", inconsistent_offsets, InconsistentOffset<'h>;
    /// A value appears at two offsets.
    Duplicate, "duplicate", duplicate, Duplicate<'h>;
    /// A polled value was never sent.
    PhantomRead, "phantom-read", phantom_read, PhantomRead<'h>;
    /// A poll returned a value whose send failed.
    AbortedRead, "G1a", aborted_read, AbortedRead<'h>;
    /// An operation polled a value that it sent itself.
    PrecommittedRead, "precommitted-read", precommitted_read, PrecommittedRead<'h>;
    /// A sent value was never polled, though a later one was.
    LostWrite, "lost-write", lost_write, LostWrite<'h>;
    /// An acknowledged value was never polled.
    Unseen, "unseen", unseen, Unseen<'h>;
    /// One operation's polls skipped a value.
    IntPollSkip, "int-poll-skip", int_poll_skip, Skip<'h>;
    /// One operation's polls repeated a value or went backwards.
    IntNonmonotonicPoll, "int-nonmonotonic-poll", int_nonmonotonic_poll, Nonmonotonic<'h>;
    /// A process skipped a value between two operations' polls.
    PollSkip, "poll-skip", poll_skip, Skip<'h>;
    /// A process repeated a value or went backwards between two operations' polls.
    NonmonotonicPoll, "nonmonotonic-poll", nonmonotonic_poll, Nonmonotonic<'h>;
    /// Another value lies between two sends of one operation.
    IntSendSkip, "int-send-skip", int_send_skip, Skip<'h>;
    /// Two sends of one operation appear in the log in reverse order.
    IntNonmonotonicSend, "int-nonmonotonic-send", int_nonmonotonic_send, Nonmonotonic<'h>;
    /// Two sends of one process appear in the log in reverse order.
    NonmonotonicSend, "nonmonotonic-send", nonmonotonic_send, Nonmonotonic<'h>;
    /// A key's log is not linearizable.
    NonlinearizableLog, "nonlinearizable-log", nonlinearizable_log, NonlinearizableLog<'h>;
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Finding<'_> {
    /// The key that the finding concerns, if any.
    #[must_use]
    pub fn key(&self) -> Option<Key> {
        match self {
            Self::EmptyHistory(_) => None,
            Self::InconsistentOffsets(evidence) => Some(evidence.key),
            Self::Duplicate(evidence) => Some(evidence.key),
            Self::PhantomRead(evidence) => Some(evidence.key),
            Self::AbortedRead(evidence) => Some(evidence.key),
            Self::PrecommittedRead(evidence) => Some(evidence.key),
            Self::LostWrite(evidence) => Some(evidence.key),
            Self::Unseen(evidence) => Some(evidence.key),
            Self::IntPollSkip(skip) | Self::PollSkip(skip) | Self::IntSendSkip(skip) => {
                Some(skip.key)
            }
            Self::IntNonmonotonicPoll(evidence)
            | Self::NonmonotonicPoll(evidence)
            | Self::IntNonmonotonicSend(evidence)
            | Self::NonmonotonicSend(evidence) => Some(evidence.key),
            Self::NonlinearizableLog(evidence) => Some(evidence.key()),
        }
    }
}

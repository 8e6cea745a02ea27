//! The anomalies of all workloads, with their names and meanings.

use std::fmt;

/// Declares each anomaly once. Its meaning is also its documentation.
macro_rules! kinds {
    ($($kind:ident, $name:literal, $meaning:literal;)*) => {
        /// An anomaly of any workload, in the order in which a report lists them.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[non_exhaustive]
        pub enum AnomalyKind {
            $(#[doc = $meaning] $kind,)*
        }

        impl AnomalyKind {
            pub const ALL: &'static [Self] = &[$(Self::$kind,)*];

            /// The anomaly's name: Jepsen's, where it has one.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$kind => $name,)*
                }
            }

            /// One sentence for a reader who does not know the name.
            #[must_use]
            pub fn meaning(self) -> &'static str {
                match self {
                    $(Self::$kind => $meaning,)*
                }
            }
        }
    };
}

kinds! {
    LostWrite, "lost-write",
        "A record was written, but consumers that reached its offset did not find it.";
    Unseen, "unseen", "An acknowledged record was never polled, not even by the final reads.";
    InconsistentOffsets, "inconsistent-offsets", "One offset of a partition held two records.";
    Duplicate, "duplicate", "A record that was sent once is at two offsets.";
    PhantomRead, "phantom-read", "A read returned a value that had not been written.";
    AbortedRead, "G1a", "A read returned a value whose write failed or was aborted.";
    PrecommittedRead, "precommitted-read", "A record was polled before its transaction committed.";
    TornTransaction, "torn-transaction", "Only some of a transaction's records became visible.";
    CircularRead, "G1c-write-read", "Transactions polled each other's records in a cycle.";
    SkippedInput, "skipped-input", "A consumer group moved past a record without consuming it.";
    ReprocessedInput, "reprocessed-input",
        "Two committed transactions of one group consumed the same record.";
    NonlinearizableLog, "nonlinearizable-log",
        "A partition's offsets contradict the real-time order of the operations.";
    NonlinearizableRegister, "nonlinearizable-register",
        "No order of the reads and writes that respects real time explains their results.";
    IntPollSkip, "int-poll-skip", "A consumer skipped a record within one operation.";
    IntNonmonotonicPoll, "int-nonmonotonic-poll",
        "A consumer repeated a record or went backwards within one operation.";
    PollSkip, "poll-skip", "A consumer skipped a record between two operations.";
    NonmonotonicPoll, "nonmonotonic-poll",
        "A consumer repeated a record or went backwards between two operations.";
    IntNonmonotonicSend, "int-nonmonotonic-send",
        "Two records of one operation are in the log in reverse order.";
    NonmonotonicSend, "nonmonotonic-send",
        "Two records of one producer are in the log in reverse order.";
    IntSendSkip, "int-send-skip", "Another record lies between two records of one operation.";
    WriteCycle, "G0", "The records of concurrent transactions are interleaved.";
    MixedCycle, "G1c",
        "A transaction polled a record of another, but wrote before it in some partition.";
    StaleConfigRead, "stale-config-read", "A broker described a config that had been replaced.";
    UnfencedWrite, "G0-transactional-id",
        "The records of two transactions with one transactional id are interleaved.";
    LostDelivery, "lost-delivery",
        "A share group stopped delivering a record before an accept and below the delivery limit.";
    Redelivered, "redelivered", "A share group delivered a record again after a confirmed accept.";
}

impl AnomalyKind {
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.name() == name)
    }

    /// Whether Kafka's semantics allow every occurrence.
    pub(super) fn is_always_allowed(self) -> bool {
        matches!(
            self,
            Self::IntSendSkip | Self::WriteCycle | Self::MixedCycle | Self::StaleConfigRead
        )
    }

    /// The reason that Kafka's semantics allow some or all occurrences.
    pub(super) fn allowed_because(self) -> Option<&'static str> {
        match self {
            Self::IntSendSkip | Self::WriteCycle | Self::MixedCycle => {
                Some("Kafka does not isolate the writes of concurrent producers.")
            }
            Self::PollSkip | Self::NonmonotonicPoll => {
                Some("A rebalance moves a subscribed consumer to its group's committed offset.")
            }
            Self::StaleConfigRead => Some("A broker's metadata may lag behind the controller."),
            _ => None,
        }
    }

    /// Whether the evidence is that no poll returned a value, which only final reads establish.
    pub(super) fn needs_final_reads(self) -> bool {
        matches!(self, Self::LostWrite | Self::Unseen | Self::TornTransaction | Self::LostDelivery)
    }
}

impl fmt::Display for AnomalyKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

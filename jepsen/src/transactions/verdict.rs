//! The anomalies, their findings, and the verdict that sorts them into errors and the rest.

use std::collections::BTreeMap;
use std::fmt;

use super::history::{Event, EventIndex, History, Outcome};

/// The number of findings per anomaly that a verdict displays.
const FINDINGS_SHOWN_MAX: usize = 4;

/// The number of events that a finding displays.
const EVENTS_SHOWN_MAX: usize = 16;

/// Declares each anomaly once, with its name.
macro_rules! anomalies {
    ($($(#[$doc:meta])* $anomaly:ident, $name:literal;)*) => {
        /// A kind of anomaly. Earlier kinds cast more doubt on the remaining findings.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[non_exhaustive]
        pub enum Anomaly {
            $($(#[$doc])* $anomaly,)*
        }

        impl Anomaly {
            pub const ALL: &'static [Self] = &[$(Self::$anomaly,)*];

            /// The anomaly's name: Jepsen's, where it has one.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$anomaly => $name,)*
                }
            }
        }
    };
}

anomalies! {
    /// An event contradicts the others, or a final read or offset is missing.
    Malformed, "malformed-history";
    /// No transaction began, so the test proves nothing.
    EmptyHistory, "empty-transaction-graph";
    /// An offset holds two values.
    InconsistentOffsets, "inconsistent-offsets";
    /// A value appears at two offsets.
    Duplicate, "duplicate";
    /// A value was read that had not been sent.
    PhantomRead, "phantom-read";
    /// A value of an aborted transaction was read.
    AbortedRead, "G1a";
    /// A value was read before the commit of its transaction was requested.
    UncommittedRead, "precommitted-read";
    /// The final reads have no value of a transaction that committed or was read.
    LostTransaction, "lost-transaction";
    /// The final reads have some values of a transaction, but not all.
    TornTransaction, "torn-transaction";
    /// The final read lacks a non-transactional value that was acknowledged or read.
    LostWrite, "lost-write";
    /// A poll passed over a record that the final read has.
    PollSkip, "poll-skip";
    /// A poll returned a record before its position.
    NonmonotonicPoll, "nonmonotonic-poll";
    /// Two sends of one transaction appear in a key in reverse order.
    NonmonotonicSend, "nonmonotonic-send";
    /// A group has an offset that no committed transaction sent.
    OffsetWithoutOutput, "offset-without-output";
    /// A transaction committed, but the group's offset does not reflect it.
    OutputWithoutOffset, "output-without-offset";
    /// A pipeline committed the output of an input record twice.
    ReprocessedInput, "reprocessed-input";
    /// A pipeline's offset passed an input record that has no output.
    SkippedInput, "skipped-input";
    /// A cycle of write-write edges among the transactions of one transactional id.
    UnfencedWrite, "G0-transactional-id";
    /// A cycle of write-read edges alone.
    CircularRead, "G1c-write-read";
    /// A cycle of write-write edges. Allowed.
    WriteCycle, "G0";
    /// A cycle with both write-read and write-write edges. Allowed.
    MixedCycle, "G1c";
}

impl Anomaly {
    /// Whether Kafka's semantics allow the anomaly: it does not isolate writes from each other.
    #[must_use]
    pub fn allowed(self) -> bool {
        matches!(self, Self::WriteCycle | Self::MixedCycle)
    }
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// One occurrence of an anomaly.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Finding<'h> {
    pub anomaly: Anomaly,
    pub description: String,
    /// The events that show the anomaly, in order, each with its position in the history. They
    /// include the [`Event::LateEnd`] of an excused finding.
    pub events: Vec<(usize, &'h Event)>,
}

impl fmt::Display for Finding<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.description)?;
        for (index, event) in self.events.iter().take(EVENTS_SHOWN_MAX) {
            write!(f, "\n  {index}: {event}")?;
        }
        if self.events.len() > EVENTS_SHOWN_MAX {
            write!(f, "\n  and {} more", self.events.len() - EVENTS_SHOWN_MAX)?;
        }
        Ok(())
    }
}

/// Findings by anomaly. No list is empty.
pub type Findings<'h> = BTreeMap<Anomaly, Vec<Finding<'h>>>;

/// The number of transactions with each outcome.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Outcomes {
    pub committed: usize,
    pub aborted: usize,
    pub unknown: usize,
    pub never_ended: usize,
}

/// The result of checking a history of transactions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Verdict<'h> {
    /// Findings that make the history invalid.
    pub errors: Findings<'h>,
    /// Findings that Kafka's semantics [allow](Anomaly::allowed).
    pub allowed: Findings<'h>,
    /// Violations in protocol 1 that an [`Event::LateEnd`] explains.
    pub excused: Findings<'h>,
    pub outcomes: Outcomes,
}

impl<'h> Verdict<'h> {
    /// Whether there are no errors.
    #[must_use]
    pub fn valid(&self) -> bool {
        self.errors.is_empty()
    }

    /// All findings of an anomaly, errors first.
    pub fn found(&self, anomaly: Anomaly) -> impl Iterator<Item = &Finding<'h>> {
        let all = [&self.errors, &self.excused, &self.allowed];
        all.into_iter().filter_map(move |findings| findings.get(&anomaly)).flatten()
    }
}

/// A human-readable summary: the errors first, with a few findings of each anomaly.
impl fmt::Display for Verdict<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Outcomes { committed, aborted, unknown, never_ended } = self.outcomes;
        write!(
            f,
            "{}: {committed} committed, {aborted} aborted, {unknown} unknown, \
             {never_ended} never ended",
            if self.valid() { "valid" } else { "invalid" }
        )?;
        for (findings, note) in
            [(&self.errors, ""), (&self.excused, ", excused"), (&self.allowed, ", allowed")]
        {
            for (anomaly, found) in findings {
                write!(f, "\n{anomaly}: {}{note}", found.len())?;
                for finding in found.iter().take(FINDINGS_SHOWN_MAX) {
                    write!(f, "\n {finding}")?;
                }
                if found.len() > FINDINGS_SHOWN_MAX {
                    write!(f, "\n and {} more", found.len() - FINDINGS_SHOWN_MAX)?;
                }
            }
        }
        Ok(())
    }
}

/// Collects the checkers' findings into a verdict.
pub(super) struct Report<'h> {
    events: &'h [Event],
    verdict: Verdict<'h>,
}

impl<'h> Report<'h> {
    pub(super) fn new(history: &'h History) -> Self {
        Self { events: history.events(), verdict: Verdict::default() }
    }

    /// Adds a finding that no late EndTxn can explain.
    pub(super) fn add(
        &mut self,
        anomaly: Anomaly,
        description: String,
        events: impl IntoIterator<Item = EventIndex>,
    ) {
        self.add_excusable(anomaly, description, events, None);
    }

    /// Adds a finding, as excused if `excuse` names the late EndTxn that explains it.
    pub(super) fn add_excusable(
        &mut self,
        anomaly: Anomaly,
        description: String,
        events: impl IntoIterator<Item = EventIndex>,
        excuse: Option<EventIndex>,
    ) {
        let mut indexes: Vec<_> = events.into_iter().chain(excuse).collect();
        indexes.sort_unstable();
        indexes.dedup();
        let events = indexes.into_iter().map(|index| (index, &self.events[index])).collect();
        let findings = match excuse {
            _ if anomaly.allowed() => &mut self.verdict.allowed,
            Some(_) => &mut self.verdict.excused,
            None => &mut self.verdict.errors,
        };
        findings.entry(anomaly).or_default().push(Finding { anomaly, description, events });
    }

    pub(super) fn finish(mut self, outcomes: impl Iterator<Item = Option<Outcome>>) -> Verdict<'h> {
        let counts = &mut self.verdict.outcomes;
        for outcome in outcomes {
            match outcome {
                Some(Outcome::Committed) => counts.committed += 1,
                Some(Outcome::Aborted) => counts.aborted += 1,
                Some(Outcome::Unknown) => counts.unknown += 1,
                None => counts.never_ended += 1,
            }
        }
        self.verdict
    }
}

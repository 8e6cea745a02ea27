//! Runs all checkers over a history, and separates the errors from the anomalies that the test
//! allows.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::anomaly::{Anomaly, Finding};
use crate::facts::Facts;
use crate::history::History;
use crate::op::Key;

/// The number of findings per anomaly that a verdict displays.
const SHOWN_MAX: usize = 8;

/// The test settings that decide which anomalies are allowed.
#[derive(Debug, Clone, Default)]
pub struct Options {
    pub sub_via: SubVia,
    /// Anomalies that this test allows, such as duplicates without idempotence, or lost writes
    /// without `acks=all`.
    pub tolerated: BTreeSet<Anomaly>,
}

/// How consumers get their partitions: Jepsen's `:sub-via`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum SubVia {
    /// Manual assignment.
    #[default]
    Assign,
    /// Group subscription, which may rebalance between any two operations.
    Subscribe,
}

impl Options {
    /// Whether a history may contain this anomaly and still be valid.
    #[must_use]
    pub fn allow(&self, anomaly: Anomaly) -> bool {
        let by_kind = match anomaly {
            Anomaly::IntSendSkip => true,
            Anomaly::PollSkip | Anomaly::NonmonotonicPoll => self.sub_via == SubVia::Subscribe,
            _ => false,
        };
        by_kind || self.tolerated.contains(&anomaly)
    }
}

/// Findings by anomaly. No list is empty.
pub type Findings<'h> = BTreeMap<Anomaly, Vec<Finding<'h>>>;

/// The result of checking a history.
#[derive(Debug, Clone)]
pub struct Verdict<'h> {
    /// Findings that make the history invalid.
    pub errors: Findings<'h>,
    /// Findings that the options allow.
    pub allowed: Findings<'h>,
    /// The keys with inconsistent offsets or duplicates. Their version order is ambiguous, so other
    /// findings on them may be side effects.
    pub suspect: BTreeSet<Key>,
}

/// Checks a history.
#[must_use]
pub fn analysis<'h>(history: &'h History, options: &Options) -> Verdict<'h> {
    let facts = Facts::of(history);
    let (mut errors, mut allowed) = (Findings::new(), Findings::new());
    for &anomaly in Anomaly::ALL {
        let found = anomaly.find(&facts);
        if !found.is_empty() {
            let findings = if options.allow(anomaly) { &mut allowed } else { &mut errors };
            findings.insert(anomaly, found);
        }
    }
    let mut verdict = Verdict { errors, allowed, suspect: BTreeSet::new() };
    let ambiguous = [Anomaly::InconsistentOffsets, Anomaly::Duplicate];
    let keys = ambiguous.into_iter().flat_map(|anomaly| verdict.found(anomaly));
    verdict.suspect = keys.filter_map(Finding::key).collect();
    verdict
}

impl<'h> Verdict<'h> {
    /// Whether there are no errors.
    #[must_use]
    pub fn valid(&self) -> bool {
        self.errors.is_empty()
    }

    /// Whether every key behaved as a linearizable log, regardless of the options.
    #[must_use]
    pub fn linearizable(&self) -> bool {
        let violations =
            [Anomaly::InconsistentOffsets, Anomaly::Duplicate, Anomaly::NonlinearizableLog];
        violations.into_iter().all(|anomaly| self.found(anomaly).is_empty())
    }

    /// All findings of an anomaly, allowed or not.
    #[must_use]
    pub fn found(&self, anomaly: Anomaly) -> &[Finding<'h>] {
        let findings = self.errors.get(&anomaly).or_else(|| self.allowed.get(&anomaly));
        findings.map_or(&[], Vec::as_slice)
    }
}

/// A human-readable summary: the most severe anomalies first, with a few findings of each.
impl fmt::Display for Verdict<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.valid() { "valid" } else { "invalid" })?;
        for (findings, note) in [(&self.errors, ""), (&self.allowed, ", allowed")] {
            for (anomaly, found) in findings {
                write!(f, "\n{anomaly}: {}{note}", found.len())?;
                for finding in found.iter().take(SHOWN_MAX) {
                    let suspect = finding.key().is_some_and(|key| self.suspect.contains(&key));
                    let is_suspect = suspect && *anomaly > Anomaly::Duplicate;
                    write!(
                        f,
                        "\n {finding}{}",
                        if is_suspect { "\n  (a suspect key)" } else { "" }
                    )?;
                }
                if found.len() > SHOWN_MAX {
                    write!(f, "\n and {} more", found.len() - SHOWN_MAX)?;
                }
            }
        }
        Ok(())
    }
}

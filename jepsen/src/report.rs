//! The result of [`check`](crate::check): a verdict with its evidence, for terminals, programs and
//! browsers.
//!
//! A report owns its data, and its size does not grow with the history. All text from the history
//! has passed `printable`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::check::Workload;
use crate::op::{Kind, Process};

mod chart;
mod evidence;
mod faults;
mod findings;
mod html;
mod json;
mod kind;
mod terminal;
mod text;
mod timeline;

pub(crate) use findings::{Findings, Shown};
pub use kind::AnomalyKind;
pub(crate) use text::printable;

/// The verdict on a history. It will gain no further variant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Validity {
    /// Enough operations succeeded, all were checked, and none shows an error.
    Valid,
    /// The history shows an anomaly that Kafka's semantics forbid.
    Invalid,
    /// The history shows no error, but does not prove enough.
    Inconclusive,
}

impl fmt::Display for Validity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Valid => "valid",
            Self::Invalid => "invalid",
            Self::Inconclusive => "inconclusive",
        })
    }
}

/// The findings of all checkers. `Display` gives a short verdict for a terminal.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Report {
    /// The anomalies that make the history invalid.
    pub errors: BTreeMap<AnomalyKind, Occurrences>,
    /// Values that were never polled in a test that did not finish. They may exist.
    pub unproven: BTreeMap<AnomalyKind, Occurrences>,
    /// The anomalies that Kafka's semantics or the options allow.
    pub allowed: BTreeMap<AnomalyKind, Occurrences>,
    /// The reasons that the history cannot be valid, even without errors.
    pub reasons: Vec<String>,
    pub workloads: BTreeMap<Workload, WorkloadCounts>,
    timeline: Option<timeline::Timeline>,
    faults: faults::Faults,
}

impl Report {
    /// An error outweighs any reason for an inconclusive verdict.
    #[must_use]
    pub fn validity(&self) -> Validity {
        if !self.errors.is_empty() {
            Validity::Invalid
        } else if self.reasons.is_empty() {
            Validity::Valid
        } else {
            Validity::Inconclusive
        }
    }

    /// The number of operations that write or read.
    #[must_use]
    pub fn operations(&self) -> usize {
        self.workloads.values().map(|counts| counts.operations.total()).sum()
    }
}

/// The occurrences of one anomaly.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Occurrences {
    pub count: usize,
    /// The workloads in which it occurred.
    pub workloads: BTreeSet<Workload>,
    /// The first few.
    pub examples: Vec<Example>,
}

/// One occurrence of an anomaly.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Example {
    pub description: String,
    /// The operations that show it, in the order of their outcomes.
    pub operations: Vec<Evidence>,
}

/// The outcome of an operation, abbreviated.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Evidence {
    pub index: usize,
    /// Its line, if the history was read from a file.
    pub line: Option<usize>,
    pub process: Process,
    /// [`Kind::Invoke`] if it never completed.
    pub kind: Kind,
    /// The times of the invocation and the completion in nanoseconds, if the history has them.
    pub invoked: Option<i64>,
    pub completed: Option<i64>,
    /// `:f`, `:value` and `:error`. A long poll has only the records near the anomaly.
    pub text: String,
}

/// The outcomes of a workload's operations. A transaction may count as a write and as a read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct WorkloadCounts {
    pub operations: Counts,
    pub writes: Counts,
    pub reads: Counts,
}

/// Numbers of operations by outcome.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Counts {
    pub ok: usize,
    pub failed: usize,
    pub indeterminate: usize,
}

impl Counts {
    #[must_use]
    pub fn total(&self) -> usize {
        self.ok + self.failed + self.indeterminate
    }

    pub(crate) fn add(&mut self, kind: Kind) {
        match kind {
            Kind::Ok => self.ok += 1,
            Kind::Fail => self.failed += 1,
            Kind::Info | Kind::Invoke => self.indeterminate += 1,
        }
    }
}

//! The short verdict: a line for each workload and anomaly, and one example of the first errors.

use std::collections::BTreeMap;
use std::fmt;

use super::text::{counted, duration, grouped};
use super::{AnomalyKind, Occurrences, Report};

/// The number of errors that have an example.
const EXAMPLES_MAX: usize = 3;

/// The number of operations shown of an example.
const OPERATIONS_MAX: usize = 4;

impl Report {
    /// For example `1,200 operations in 60 s, 4 faults`.
    pub(super) fn extent(&self) -> String {
        let time = self.timeline.as_ref().map(|timeline| duration(timeline.span));
        let time = time.map(|time| format!(" in {time}")).unwrap_or_default();
        let operations = counted(self.operations(), "operation");
        format!("{operations}{time}, {}", counted(self.faults.count, "fault"))
    }
}

impl Occurrences {
    /// For example `3 in assign, subscribe`.
    pub(super) fn extent(&self) -> String {
        let names: Vec<_> = self.workloads.iter().map(|workload| workload.name()).collect();
        let separator = if names.is_empty() { "" } else { " in " };
        format!("{}{separator}{}", grouped(self.count), names.join(", "))
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.validity(), self.extent())?;
        if !self.workloads.is_empty() {
            write!(
                f,
                "\n\n{:<12} {:>9} {:>9} {:>13}",
                "workload", "ok", "failed", "indeterminate"
            )?;
        }
        for (workload, counts) in &self.workloads {
            let all = counts.operations;
            let [ok, failed, info] = [all.ok, all.failed, all.indeterminate].map(grouped);
            write!(f, "\n{workload:<12} {ok:>9} {failed:>9} {info:>13}")?;
        }
        if !self.errors.is_empty() {
            f.write_str("\n")?;
        }
        for (position, (kind, found)) in self.errors.iter().enumerate() {
            write!(f, "\n{kind}: {}. {}", found.extent(), kind.meaning())?;
            if let Some(example) = found.examples.first().filter(|_| position < EXAMPLES_MAX) {
                write!(f, "\n  {}", example.description)?;
                for op in example.operations.iter().take(OPERATIONS_MAX) {
                    let (place, outcome) = (op.place(), op.outcome());
                    write!(f, "\n    {place} process {} {outcome} {}", op.process, op.text)?;
                }
                if example.operations.len() > OPERATIONS_MAX {
                    write!(f, "\n    and {} more", example.operations.len() - OPERATIONS_MAX)?;
                }
            }
        }
        if !(self.reasons.is_empty() && self.allowed.is_empty()) {
            f.write_str("\n")?;
        }
        for reason in &self.reasons {
            write!(f, "\nnot proven: {reason}")?;
        }
        write_counts(f, "suspected, but the final reads are incomplete", &self.unproven)?;
        write_counts(f, "allowed", &self.allowed)
    }
}

fn write_counts(
    f: &mut fmt::Formatter<'_>,
    label: &str,
    anomalies: &BTreeMap<AnomalyKind, Occurrences>,
) -> fmt::Result {
    let counts = anomalies.iter().map(|(kind, found)| format!("{kind} ({})", grouped(found.count)));
    let counts: Vec<_> = counts.collect();
    if counts.is_empty() { Ok(()) } else { write!(f, "\n{label}: {}", counts.join(", ")) }
}

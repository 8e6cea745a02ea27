//! Collects the checkers' findings. It counts all of them, and keeps a few examples of each.

use std::collections::{BTreeMap, BTreeSet};

use super::faults::Faults;
use super::timeline::Timeline;
use super::{AnomalyKind, Evidence, Example, Report, WorkloadCounts};
use crate::check::{CheckOptions, Workload, Workloads};
use crate::history::History;
use crate::op::{Key, Offset, Op};

/// The limit on the examples of an anomaly. Each further workload adds one.
const EXAMPLES_MAX: usize = 10;

/// The limit on the operations of an example.
const OPERATIONS_MAX: usize = 10;

/// The limit on the reasons for an inconclusive verdict.
const REASONS_MAX: usize = 12;

/// The evidence of a finding.
#[derive(Clone, Copy)]
pub(crate) struct Shown<'a> {
    /// The most important operations first.
    pub ops: &'a [&'a Op],
    /// The place whose records to show of long polls.
    pub focus: Option<(Key, Offset)>,
}

impl<'a> Shown<'a> {
    pub(crate) fn ops(ops: &'a [&'a Op]) -> Self {
        Self { ops, focus: None }
    }
}

pub(crate) struct Findings<'a> {
    history: &'a History,
    workloads: &'a Workloads,
    options: &'a CheckOptions,
    is_finished: bool,
    reasons_omitted: usize,
    report: Report,
}

impl<'a> Findings<'a> {
    pub(crate) fn new(
        history: &'a History,
        workloads: &'a Workloads,
        options: &'a CheckOptions,
        is_finished: bool,
    ) -> Self {
        let report = Report {
            errors: BTreeMap::new(),
            unproven: BTreeMap::new(),
            allowed: BTreeMap::new(),
            reasons: Vec::new(),
            workloads: BTreeMap::new(),
            timeline: Timeline::of(history, workloads),
            faults: Faults::of(history),
        };
        Self { history, workloads, options, is_finished, reasons_omitted: 0, report }
    }

    /// Adds a reason that the history cannot be valid.
    pub(crate) fn inconclusive(&mut self, reason: String) {
        if self.report.reasons.len() < REASONS_MAX {
            self.report.reasons.push(reason);
        } else {
            self.reasons_omitted += 1;
        }
    }

    pub(crate) fn add(
        &mut self,
        kind: AnomalyKind,
        shown: Shown<'_>,
        describe: impl FnOnce() -> String,
    ) {
        self.add_many(kind, 1, shown, describe);
    }

    /// Adds one example that stands for `count` occurrences.
    pub(crate) fn add_many(
        &mut self,
        kind: AnomalyKind,
        count: usize,
        shown: Shown<'_>,
        describe: impl FnOnce() -> String,
    ) {
        let is_allowed = kind.is_always_allowed() || self.options.tolerated.contains(&kind);
        self.record(kind, is_allowed, count, shown, describe);
    }

    /// Adds an occurrence that Kafka's semantics allow, though others of its kind are errors.
    pub(crate) fn add_allowed(
        &mut self,
        kind: AnomalyKind,
        shown: Shown<'_>,
        describe: impl FnOnce() -> String,
    ) {
        self.record(kind, true, 1, shown, describe);
    }

    fn record(
        &mut self,
        kind: AnomalyKind,
        is_allowed: bool,
        count: usize,
        shown: Shown<'_>,
        describe: impl FnOnce() -> String,
    ) {
        let section = match kind {
            _ if is_allowed => &mut self.report.allowed,
            _ if kind.needs_final_reads() && !self.is_finished => &mut self.report.unproven,
            _ => &mut self.report.errors,
        };
        let occurrences = section.entry(kind).or_default();
        occurrences.count += count;
        let workload = shown.ops.iter().find_map(|op| self.workloads.of_op(op));
        let is_new = workload.is_some_and(|workload| occurrences.workloads.insert(workload));
        if is_new || occurrences.examples.len() < EXAMPLES_MAX {
            let mut seen = BTreeSet::new();
            let distinct = shown.ops.iter().filter(|op| seen.insert(op.index));
            let evidence = |op: &&Op| Evidence::of(self.history, op, shown.focus);
            let mut operations: Vec<_> = distinct.take(OPERATIONS_MAX).map(evidence).collect();
            operations.sort_by_key(|operation| operation.index);
            occurrences.examples.push(Example { description: describe(), operations });
        }
    }

    pub(crate) fn into_report(mut self, workloads: BTreeMap<Workload, WorkloadCounts>) -> Report {
        if self.reasons_omitted > 0 {
            self.report.reasons.push(format!("and {} more", self.reasons_omitted));
        }
        Report { workloads, ..self.report }
    }
}

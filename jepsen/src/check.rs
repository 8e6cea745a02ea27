//! The entry point for a whole test: runs the checkers of every workload in a history.

use std::collections::BTreeSet;

use crate::edn::Edn;
use crate::facts::Facts;
use crate::history::History;
use crate::op::Process;
use crate::report::{AnomalyKind, Findings, Report, printable};
use crate::{register, share};

mod consumption;
mod logs;
mod success;
mod transactions;
mod workload;

pub use consumption::Guarantee;
pub(crate) use consumption::declared;
pub(crate) use transactions::COMMIT_REQUEST;
pub use workload::Workload;
pub(crate) use workload::{Access, Workloads};

/// The `:f` of the nemesis entry that marks a test as unfinished.
pub(crate) const INCONCLUSIVE: &str = "inconclusive";

/// The settings of [`check`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct CheckOptions {
    /// The workloads that the history must contain. Others are checked too.
    pub workloads: BTreeSet<Workload>,
    /// The successful writes, and the successful reads, that each workload needs.
    pub ok_min: usize,
    /// The percentage of each workload's writes, and of its reads, that must succeed.
    pub ok_percent_min: u8,
    /// Anomalies that this test allows besides those that Kafka does, such as duplicates without
    /// idempotence.
    pub tolerated: BTreeSet<AnomalyKind>,
    /// The limit on the steps of all linearizability searches, besides 100 for each operation.
    /// Only registers with repeated values or compare-and-set need a search.
    pub search_steps_max: u64,
}

impl Default for CheckOptions {
    fn default() -> Self {
        Self {
            workloads: BTreeSet::new(),
            ok_min: 1,
            ok_percent_min: 10,
            tolerated: BTreeSet::new(),
            search_steps_max: 500_000_000,
        }
    }
}

/// Checks a history with any mix of [workloads](Workload), which it infers from the operations.
#[must_use]
pub fn check(history: &History, options: &CheckOptions) -> Report {
    let workloads = Workloads::of(history);
    let unfinished = unfinished(history);
    let mut findings = Findings::new(history, &workloads, options, unfinished.is_empty());
    unfinished.into_iter().for_each(|reason| findings.inconclusive(reason));
    let counts = success::check(history, &workloads, options, &mut findings);
    {
        let facts = Facts::of(history);
        logs::check(&facts, &workloads, &mut findings);
        consumption::check(&facts, &workloads, &mut findings);
        transactions::check(&facts, &mut findings);
        share::check(&facts, &mut findings);
    }
    register::check(history, options.search_steps_max, &mut findings);
    findings.into_report(counts)
}

/// The reasons that the history itself gives for an unfinished test.
fn unfinished(history: &History) -> Vec<String> {
    let nemesis = history.ops().iter().filter(|op| op.process == Process::Nemesis);
    let marks = nemesis.filter(|op| op.action.name() == INCONCLUSIVE);
    let reason = |value| match value {
        Edn::String(reason) => printable(&reason),
        _ => "the test did not finish".to_owned(),
    };
    marks.map(|op| reason(op.action.value())).collect()
}

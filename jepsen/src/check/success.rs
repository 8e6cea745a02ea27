//! Counts each workload's outcomes, and decides whether enough succeeded to prove anything.

use std::collections::BTreeMap;

use super::{Access, CheckOptions, Workload, Workloads};
use crate::history::History;
use crate::op::{Action, Op};
use crate::register::{Role, role_of};
use crate::report::{Counts, Findings, WorkloadCounts, printable};
use crate::share;

pub(super) fn check(
    history: &History,
    workloads: &Workloads,
    options: &CheckOptions,
    findings: &mut Findings<'_>,
) -> BTreeMap<Workload, WorkloadCounts> {
    let mut all: BTreeMap<_, _> =
        options.workloads.iter().map(|workload| (*workload, WorkloadCounts::default())).collect();
    let mut has_config_read = false;
    let mut acknowledgements = Counts::default();
    let mut unchecked: Option<(&Op, usize)> = None;
    for op in history.outcomes() {
        let Some(workload) = workloads.of_op(op) else {
            if matches!(op.action, Action::Other { .. }) {
                unchecked.get_or_insert((op, 0)).1 += 1;
            }
            continue;
        };
        let (counts, access) = (all.entry(workload).or_default(), Access::of(op));
        counts.operations.add(op.kind);
        if access.writes {
            counts.writes.add(op.kind);
        }
        if access.reads {
            counts.reads.add(op.kind);
        }
        if op.action.name() == share::ACKNOWLEDGE {
            acknowledgements.add(op.kind);
        }
        has_config_read |=
            op.is_ok() && role_of(&op.action) == Some((Workload::Configs, Role::Read));
    }
    if let Some((first, count)) = unchecked {
        let name = printable(first.action.name());
        findings.inconclusive(format!("no checker covers :{name}; unchecked operations: {count}"));
    } else if all.is_empty() {
        findings.inconclusive("the history has no writes or reads".to_owned());
    }
    for (workload, counts) in &all {
        let lacks_config_read = *workload == Workload::Configs && !has_config_read;
        let problem = shortfall("writes", counts.writes, options)
            .or_else(|| shortfall("reads", counts.reads, options))
            .or_else(|| {
                shortfall("acknowledgements", acknowledgements, options)
                    .filter(|_| *workload == Workload::Share)
            })
            .or_else(|| lacks_config_read.then(|| NO_CONFIG_READ.to_owned()));
        if let Some(problem) = problem {
            findings.inconclusive(format!("{workload}: {problem}"));
        }
    }
    all
}

const NO_CONFIG_READ: &str = "no :read-config succeeded, so a lost change would look like a lag";

fn shortfall(what: &str, counts: Counts, options: &CheckOptions) -> Option<String> {
    let (ok, total) = (counts.ok, counts.total());
    let (ok_min, percent_min) = (options.ok_min.max(1), usize::from(options.ok_percent_min));
    let needed = match ok {
        _ if ok < ok_min => ok_min.to_string(),
        _ if ok * 100 < total * percent_min => format!("{percent_min}%"),
        _ => return None,
    };
    Some(format!("{ok} of {total} {what} succeeded; the minimum is {needed}"))
}

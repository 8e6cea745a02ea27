//! Tests of `check`: whole histories, their verdicts and their reports.

mod files;
mod logs;
mod model;
mod oracle;
mod registers;
mod reports;
mod share;
mod verdicts;

use jepsen::{CheckOptions, Report, Validity};

/// Checks a history in the short notation.
fn report(lines: &str) -> Report {
    jepsen::check(&crate::short::history(lines), &CheckOptions::default())
}

/// Expands each line into an invocation and its completion, so that no operations overlap. A line
/// has a process, an outcome, `:f`, and the value, or both values around `->`.
fn serial(lines: &str) -> String {
    let expand = |line: &str| {
        let [process, kind, f, values] = line.splitn(4, ' ').collect::<Vec<_>>()[..] else {
            panic!("a line has four fields: {line}")
        };
        let (invoked, completed) = values.split_once(" -> ").unwrap_or((values, values));
        match process {
            ":nemesis" => format!("{line}\n"),
            _ => format!("{process} invoke {f} {invoked}\n{process} {kind} {f} {completed}\n"),
        }
    };
    lines.lines().map(str::trim).filter(|line| !line.is_empty()).map(expand).collect()
}

fn errors(report: &Report) -> Vec<&'static str> {
    report.errors.keys().map(|kind| kind.name()).collect()
}

fn allowed(report: &Report) -> Vec<&'static str> {
    report.allowed.keys().map(|kind| kind.name()).collect()
}

#[track_caller]
fn assert_valid(report: &Report) {
    assert_eq!(report.validity(), Validity::Valid, "{report}");
}

#[track_caller]
fn assert_inconclusive(report: &Report, reason: &str) {
    assert_eq!(report.validity(), Validity::Inconclusive, "{report}");
    assert!(report.reasons.iter().any(|each| each.contains(reason)), "{report}");
}

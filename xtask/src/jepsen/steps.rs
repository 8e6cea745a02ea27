//! The steps of `cargo xtask test`. Each runs a command line of `cargo xtask jepsen` on the debug
//! binary. They count passes, not seconds, so a slow machine injects the same faults.

pub(crate) mod power_cuts;

use super::launch;
use super::options::Options;
use super::summary::Summary;
use crate::step::{Outcome, StepContext};
use anyhow::{Result, ensure};
use serde_json::Value;

/// The second stall hits a node that is not the active controller.
const SLICE: &str = "--nemesis kill,pause,partition,power-loss,disk-stall,disk-stall --passes 1";

/// The second pass overlaps faults.
const ALL_FAULTS: &str =
    "--nemesis all --passes 2 --workload assign,subscribe,transactions,offsets,configs,share";

/// One outage refuses connections, and one hangs. The register workloads store no records.
const TIERED: &str = "--tiered --passes 2 --workload assign,subscribe,transactions,share";

/// Isolated leaders truncate journaled records, and each power loss also damages one journal. The
/// journal is so small that its files are reused.
const JOURNAL: &str = "--nemesis partition,power-loss-all,kill-leader,power-loss --passes 2 \
                       --workload assign,transactions --set ottla.log.journal.bytes=1000000";

/// The runs that show that the checkers can fail, and whether each must lose writes.
const DEMONSTRATIONS: [(&str, &str, bool); 4] = [
    ("acks-1", "--nemesis kill-leader --acks 1 --passes 3", true),
    ("unclean", "--nemesis kill-last-isr --unclean --passes 2", true),
    ("power-loss", "--nemesis power-loss-all --unsynced --passes 1", true),
    ("power-loss-flush", "--nemesis power-loss-all --flush --passes 3", false),
];

pub(crate) fn slice(context: &mut StepContext<'_>) -> Result<Outcome> {
    outcome(check(context, "slice", SLICE, false))
}

pub(crate) fn all_faults(context: &mut StepContext<'_>) -> Result<Outcome> {
    outcome(check(context, "all-faults", ALL_FAULTS, false))
}

pub(crate) fn tiered(context: &mut StepContext<'_>) -> Result<Outcome> {
    outcome(check(context, "tiered", TIERED, false))
}

pub(crate) fn journal(context: &mut StepContext<'_>) -> Result<Outcome> {
    outcome(check(context, "journal", JOURNAL, false))
}

pub(crate) fn lost_writes(context: &mut StepContext<'_>) -> Result<Outcome> {
    demonstrate(context, "ottla", "")
}

pub(crate) fn lost_writes_of_kafka(context: &mut StepContext<'_>) -> Result<Outcome> {
    // Kafka makes a new partition's directory durable only when it next writes a checkpoint. Without
    // frequent ones, the result with `--flush` would depend on the moment of the first power loss.
    demonstrate(context, "kafka", "--kafka --set replica.high.watermark.checkpoint.interval.ms=500")
}

/// Runs every demonstration that this machine allows. The step is skipped if any is left out.
fn demonstrate(context: &mut StepContext<'_>, system: &str, flag: &str) -> Result<Outcome> {
    let (mut notes, mut is_complete) = (Vec::new(), true);
    for (name, line, loses_writes) in DEMONSTRATIONS {
        let line = format!("{line} --workload assign {flag}");
        let result = outcome(check(context, &format!("{system}-{name}"), &line, loses_writes))?;
        is_complete &= matches!(result, Outcome::Passed(_));
        let (Outcome::Passed(note) | Outcome::Skipped(note)) = result;
        notes.push(format!("{name}: {note}"));
    }
    Ok(if is_complete { Outcome::Passed } else { Outcome::Skipped }(notes.join("; ")))
}

fn outcome(result: Result<String>) -> Result<Outcome> {
    result.map(Outcome::Passed).or_else(Outcome::skip_if_missing)
}

struct Finished {
    code: u8,
    summary: Value,
    directory: String,
}

fn execute(context: &mut StepContext<'_>, name: &str, line: &str) -> Result<Finished> {
    let line = format!("--seed 1 {line}");
    let arguments: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
    let plan = launch::prepare(context, &Options::from_words(&arguments)?, Some(name))?;

    context.log.note(&format!("$ cargo xtask jepsen {}", arguments.join(" ")))?;
    let code = launch::execute(&plan, &arguments, context.log.output()?, context.log.output()?)?;
    let (summary, directory) = (Summary::read(&plan.directory)?, plan.directory.display());
    Ok(Finished { code, summary, directory: directory.to_string() })
}

/// Returns a note for the step's line.
fn check(
    context: &mut StepContext<'_>,
    name: &str,
    line: &str,
    loses_writes: bool,
) -> Result<String> {
    let Finished { code, summary, directory } = execute(context, name, line)?;
    ensure!(summary["errors"][0].is_null(), "{}: see {directory}", summary["errors"][0]);
    if loses_writes {
        let lost = summary["anomalies"]["lost-write"].as_u64().unwrap_or(0);
        ensure!(code == 4 && lost > 0, "{name} must report lost writes: see {directory}");
        return Ok(format!("{lost} lost"));
    }
    ensure!(code == 0, "{name} is not valid: see {directory}");
    let faults = || summary["faults"].as_object().into_iter().flatten();
    let effective: u64 = faults().filter_map(|(_, tally)| tally["effective"].as_u64()).sum();
    let impossible: Vec<&str> = faults()
        .filter(|(_, tally)| !tally["obstacle"].is_null())
        .map(|(kind, _)| kind.as_str())
        .collect();
    let note = format!("{effective} faults, {} records", summary["acknowledged"]);
    if impossible.is_empty() {
        return Ok(note);
    }

    let gap = format!("cannot inject {}", impossible.join(", "));
    ensure!(!context.forbids_skips, "{gap}: the reasons are in {directory}");
    Ok(format!("{note}; {gap}"))
}

#[cfg(test)]
mod tests {
    use super::{ALL_FAULTS, DEMONSTRATIONS, JOURNAL, Options, SLICE, TIERED};

    /// Most of them run only with `--full`.
    #[test]
    fn command_lines_parse() {
        let demonstrations = DEMONSTRATIONS.map(|(_, line, _)| line);
        for line in demonstrations.into_iter().chain([SLICE, ALL_FAULTS, TIERED, JOURNAL]) {
            let arguments: Vec<String> = line.split(' ').map(str::to_owned).collect();
            assert!(Options::from_words(&arguments).unwrap().passes().is_some(), "{line}");
        }
    }
}

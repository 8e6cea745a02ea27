//! The steps that cut the power of virtual machines. docs/internals/power-cuts.md describes them.

use super::{Finished, execute, outcome};
use crate::step::{Outcome, StepContext};
use anyhow::{Result, ensure};
use serde_json::Value;
use testkit::machine::FileSystem;

/// Emulation needs long timeouts and little idle work.
const SETTINGS: &str = "--client ottla \
    --set offsets.topic.num.partitions=2 --set transaction.state.log.num.partitions=2 \
    --set initial.broker.registration.timeout.ms=600000 --set replica.lag.time.max.ms=30000 \
    --set replica.fetch.wait.max.ms=5000 --set leader.imbalance.check.interval.seconds=120";

/// A higher rate only saturates emulated machines.
const LOAD: &str = "--rate 2 --concurrency 2 --recovery-time 400";

/// The runs that may lose nothing. They make 52 cuts, at least 19 of them of all machines.
const LOSSLESS: [(&str, &str); 3] = [
    (
        "transactions",
        "--workload transactions --cut-first-start \
         --nemesis cut-all-again,cut-all-late,cut-again --passes 2",
    ),
    ("synced", "--workload assign --nemesis cut-all-again,power-loss-all,cut-again --passes 3"),
    ("unsynced", "--unsynced --workload assign --nemesis cut-again,cut-again,cut-two --passes 2"),
];

const LOSSY: &str = "--unsynced --workload assign --nemesis power-loss-all --passes 3";

/// The anomalies of a log that has lost its end, and has reused the offsets.
const ANOMALIES_OF_A_LOSS: &str = "lost-write,unseen,inconsistent-offsets,nonmonotonic-send,\
                                   nonmonotonic-poll,poll-skip,nonlinearizable-log";

const IGNORED_FLUSHES: &str =
    "--ignore-flushes --workload assign --nemesis power-loss-all --passes 1";

pub(crate) fn ext4(context: &mut StepContext<'_>) -> Result<Outcome> {
    outcome(check_lossless(context, FileSystem::Ext4))
}

pub(crate) fn xfs(context: &mut StepContext<'_>) -> Result<Outcome> {
    outcome(check_lossless(context, FileSystem::Xfs))
}

pub(crate) fn loss_ages(context: &mut StepContext<'_>) -> Result<Outcome> {
    outcome(measure_losses(context))
}

pub(crate) fn ignored_flushes(context: &mut StepContext<'_>) -> Result<Outcome> {
    outcome(check_failure(context))
}

fn check_lossless(context: &mut StepContext<'_>, file_system: FileSystem) -> Result<String> {
    let (mut cuts, mut slowest) = (0, 0.0);
    for (name, flags) in LOSSLESS {
        let line = command_line(file_system, flags);
        let summary = execute_valid(context, &format!("cuts-{file_system}-{name}"), &line)?;

        cuts += list(&summary["cuts"]).count();
        let recoveries = list(&summary["recovery_seconds"]).filter_map(Value::as_f64);
        slowest = recoveries.fold(slowest, f64::max);
    }
    Ok(format!("{cuts} cuts; the slowest recovery took {slowest:.0} s"))
}

/// The ages depend on the host's speed, so they are only reported.
fn measure_losses(context: &mut StepContext<'_>) -> Result<String> {
    let mut notes = Vec::new();
    for file_system in [FileSystem::Ext4, FileSystem::Xfs] {
        let line = format!("{} --allow {ANOMALIES_OF_A_LOSS}", command_line(file_system, LOSSY));
        let summary = execute_valid(context, &format!("cuts-{file_system}-lossy"), &line)?;

        let ages = list(&summary["losses"]).map(|loss| loss["oldest_ms"].to_string());
        notes.push(format!("{} ms on {file_system}", Vec::from_iter(ages).join(", ")));
    }
    Ok(format!("ages of the oldest lost records: {}", notes.join("; ")))
}

/// Both the history and the check of the topic's creation must show the loss.
fn check_failure(context: &mut StepContext<'_>) -> Result<String> {
    let line = command_line(FileSystem::Ext4, IGNORED_FLUSHES);
    let Finished { summary, directory, .. } = execute(context, "cuts-ignored-flushes", &line)?;

    let lost = summary["anomalies"]["lost-write"].as_u64().unwrap_or(0);
    ensure!(lost > 0, "the run must report lost writes: see {directory}");

    let error = summary["errors"][0].as_str().unwrap_or_default();
    ensure!(error.contains("lacks the topic"), "the run must report a lost topic: see {directory}");
    Ok(format!("{lost} records and a topic lost"))
}

fn command_line(file_system: FileSystem, flags: &str) -> String {
    format!("--machines {file_system} {SETTINGS} {flags} -- {LOAD}")
}

/// Returns the summary.
fn execute_valid(context: &mut StepContext<'_>, name: &str, line: &str) -> Result<Value> {
    let Finished { code, summary, directory } = execute(context, name, line)?;
    ensure!(summary["errors"][0].is_null(), "{}: see {directory}", summary["errors"][0]);
    ensure!(code == 0, "{name} is not valid: see {directory}");
    Ok(summary)
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use super::{FileSystem, IGNORED_FLUSHES, LOSSLESS, LOSSY, command_line};
    use crate::jepsen::options::Options;

    #[test]
    fn command_lines_parse() {
        let lossless = LOSSLESS.map(|(_, flags)| flags);
        for flags in lossless.into_iter().chain([LOSSY, IGNORED_FLUSHES]) {
            let line = command_line(FileSystem::Xfs, flags);
            let words = Vec::from_iter(line.split_whitespace().map(str::to_owned));
            assert!(Options::from_words(&words).is_ok(), "{line}");
        }
    }
}

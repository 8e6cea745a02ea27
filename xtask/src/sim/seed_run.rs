//! Runs one seed in its own process and parses the simulator's output.
//!
//! The simulator takes `--seed N [--scenario NAME] [--bug NAME] [--history FILE] [--blind]`. A
//! successful run prints the lines `seed N trace HASH` and `seed N simulated SECONDS`. A failed run
//! prints `seed N violates PROPERTY: ..` or `seed N failed: ..`.
//! Either may add `seed N history: ANOMALIES` or `seed N history: nothing`. A blind run fails only
//! if the client history has an anomaly. `seed N counted COUNT ..` reports the anomalies that were
//! traced to a late EndTxn, and `seed N schedule FILE` the stored schedule of a failure.
//! `seed N density ..` counts the faults and elections.

use super::density::Density;
use super::user_cluster::UserCluster;
use crate::watchdog::{self, Limit};
use anyhow::{Context, Result};
use std::fmt;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;
use testkit::Process;

/// A run that computes longer is considered hung: waiting in simulated time costs almost nothing.
pub(super) const CPU_TIME_MAX: Duration = Duration::from_secs(300);

/// The number of output lines shown for a failed run.
const TAIL: usize = 12;

/// The options shared by all runs of a campaign.
#[derive(Clone, Debug, Default, PartialEq, Eq, clap::Args)]
pub(crate) struct RunOptions {
    /// Run this scenario instead of the swarm.
    #[arg(long, value_name = "NAME")]
    pub(crate) scenario: Option<String>,
    /// Enable a planted bug, and stop at the first seed that detects it.
    #[arg(long, value_name = "NAME")]
    pub(crate) bug: Option<String>,
    /// Write the clients' history in Jepsen's format; for one seed.
    #[arg(long, value_name = "FILE")]
    pub(crate) history: Option<String>,
    /// Check only the clients' history, not the nodes' internal state.
    #[arg(long = "blind")]
    pub(crate) is_blind: bool,
    #[command(flatten)]
    pub(crate) cluster: UserCluster,
}

impl RunOptions {
    /// The command that runs one seed with these options.
    pub(crate) fn command(&self, program: &Path, seed: u64) -> Command {
        let mut command = Command::new(program);
        command.args(["--seed", &seed.to_string()]).args(self.arguments());
        command
    }

    /// The command line that reproduces a seed.
    pub(crate) fn reproduce(&self, seed: u64) -> String {
        let mut words = vec!["reproduce: cargo xtask sim --seed".to_owned(), seed.to_string()];
        words.extend(self.arguments().into_iter().map(shell_word));
        words.join(" ")
    }

    /// The name of the log directory.
    pub(crate) fn name(&self) -> String {
        let blind = self.is_blind.then_some("blind");
        let config = self.cluster.config.as_ref().map(|_| "config");
        let parts = [self.bug.as_deref(), self.scenario.as_deref(), config, blind];
        parts.into_iter().flatten().collect::<Vec<_>>().join("-")
    }

    fn arguments(&self) -> Vec<String> {
        let named =
            [("--scenario", &self.scenario), ("--bug", &self.bug), ("--history", &self.history)];
        let given = named.into_iter().filter_map(|(flag, value)| Some((flag, value.as_ref()?)));
        let given = given.flat_map(|(flag, value)| [flag.to_owned(), value.clone()]);
        let given = given.chain(self.cluster.arguments());
        given.chain(self.is_blind.then(|| "--blind".to_owned())).collect()
    }
}

/// Quotes a word, unless a shell takes it as it is.
fn shell_word(word: String) -> String {
    let is_plain = word.chars().all(|letter| letter.is_alphanumeric() || "-_./".contains(letter));
    if is_plain { word } else { format!("'{}'", word.replace('\'', r"'\''")) }
}

/// The result of one seed.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct SeedRun {
    /// The hash of the trace, if the run succeeded.
    pub(crate) trace: Option<String>,
    /// The simulated duration, in seconds.
    pub(crate) simulated: f64,
    /// The number of anomalies that were traced to a late EndTxn of transaction protocol 1.
    pub(crate) late_end_txn_anomalies: usize,
    pub(crate) density: Density,
    /// The failure, if any.
    pub(crate) violation: Option<Violation>,
}

/// The failure of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Violation {
    /// The name of the violated property, if there is one.
    pub(crate) property: Option<String>,
    /// The anomalies in the client history, if any.
    pub(crate) history: Option<String>,
    /// The file with the run's schedule.
    pub(crate) schedule: Option<PathBuf>,
    /// The reason for the failure, with the last lines of the output.
    pub(crate) message: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl SeedRun {
    /// Runs a seed, and writes its output to a file in `logs`.
    pub(crate) fn run(command: &mut Command, seed: u64, logs: &Path) -> Result<Self> {
        let log = logs.join(format!("{seed}.log"));
        let output = File::create(&log).with_context(|| format!("creating {}", log.display()))?;
        command
            .stdin(Stdio::null())
            .stdout(output.try_clone().context("duplicating the log file handle")?)
            .stderr(output);
        let status =
            watchdog::wait(&mut Process::spawn(command)?, &log, Limit::CpuTime(CPU_TIME_MAX))?;
        let text = String::from_utf8_lossy(&std::fs::read(&log)?).into_owned();
        let reason = match status {
            Ok(status) if status.success() => None,
            Ok(status) => Some(status.to_string()),
            Err(reason) => Some(format!("timed out: {reason}")),
        };
        Ok(Self::parse(&text, seed, reason, &log))
    }

    fn parse(text: &str, seed: u64, mut failure: Option<String>, log: &Path) -> Self {
        let line = |what: &str| line_suffix(text, seed, what);
        let trace = line("trace ").map(str::to_owned);
        if trace.is_none() && failure.is_none() {
            failure = Some("the simulator printed no trace hash".to_owned());
        }
        let violation = failure.map(|reason| Violation {
            property: line("violates ").map(|rest| first_word(rest).to_owned()),
            history: line("history: ").filter(|found| *found != "nothing").map(str::to_owned),
            schedule: line("schedule ").map(PathBuf::from),
            message: format!("{reason}: {}\nfull output: {}", tail(text), log.display()),
        });
        let simulated = line("simulated ").and_then(|seconds| first_word(seconds).parse().ok());
        let counted = line("counted ").and_then(|count| first_word(count).parse().ok());
        Self {
            late_end_txn_anomalies: counted.unwrap_or(0),
            trace: if violation.is_none() { trace } else { None },
            simulated: simulated.unwrap_or(0.0),
            density: line("density ").and_then(Density::parse).unwrap_or_default(),
            violation,
        }
    }
}

/// The rest of the last line that starts with `seed {seed} {what}`.
pub(super) fn line_suffix<'a>(text: &'a str, seed: u64, what: &str) -> Option<&'a str> {
    let prefix = format!("seed {seed} {what}");
    text.lines().rev().find_map(|line| line.strip_prefix(&prefix)).map(str::trim)
}

fn first_word(text: &str) -> &str {
    text.split([' ', ':']).next().unwrap_or(text)
}

fn tail(text: &str) -> String {
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(TAIL)..].join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str, failure: Option<&str>) -> SeedRun {
        SeedRun::parse(text, 7, failure.map(str::to_owned), Path::new("7.log"))
    }

    #[test]
    fn parses_the_trace_of_its_own_seed() {
        let run = parse("starting\nseed 7 trace 00ff\nseed 7 simulated 61.5\n", None);
        assert_eq!(run.trace.as_deref(), Some("00ff"));
        assert_eq!((run.simulated, run.violation), (61.5, None));
        assert!(parse("seed 8 trace 00ff\n", None).violation.is_some());
    }

    #[test]
    fn counted_anomalies_are_no_failure() {
        let run = parse("seed 7 trace 00ff\nseed 7 counted 3 anomalies of a late EndTxn\n", None);
        assert_eq!((run.late_end_txn_anomalies, run.violation), (3, None));
    }

    #[test]
    fn parses_the_property_and_the_history_anomalies() {
        let text = "seed 7 violates acked-durable: offset 3 is gone\nseed 7 history: lost-write\n";
        let violation = parse(text, Some("exit status: 1")).violation.unwrap();
        assert_eq!(violation.property.as_deref(), Some("acked-durable"));
        assert_eq!(violation.history.as_deref(), Some("lost-write"));
        let text = "seed 7 failed: a panic\nseed 7 history: nothing\n";
        let violation = parse(text, Some("exit status: 1")).violation.unwrap();
        assert_eq!((violation.property, violation.history), (None, None));
    }

    #[test]
    fn reproduce_line_includes_all_options() {
        let options = RunOptions { scenario: Some("crash".to_owned()), ..RunOptions::default() };
        assert_eq!(options.reproduce(3), "reproduce: cargo xtask sim --seed 3 --scenario crash");
        let options = RunOptions {
            bug: Some("LostVote".to_owned()),
            is_blind: true,
            ..RunOptions::default()
        };
        assert_eq!(
            options.reproduce(3),
            "reproduce: cargo xtask sim --seed 3 --bug LostVote --blind"
        );
        assert_eq!(options.name(), "LostVote-blind");
    }
}

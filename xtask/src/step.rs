//! A step of `cargo xtask test`: its definition, its context and its outcome.

use crate::project::{Missing, Project};
use crate::step_log::StepLog;
use crate::toolchain::{BuildMode, Toolchain};
use crate::watchdog::Limit;
use anyhow::Result;
use std::process::Command;
use std::time::Duration;

/// How long `cargo test` may go without starting a crate or finishing a test.
const TEST_SILENCE_MAX: Duration = Duration::from_secs(45 * 60);

/// The Rust release whose warnings fail the clippy steps. A later one brings new lints, which must
/// not fail an unchanged checkout. The hosted workflow installs this release.
const LINT_RUST_VERSION: &str = "1.95";

/// Selects the steps of `cargo xtask test`, and their numbers of seeds and faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Level {
    /// `--quick`: for the inner loop.
    Quick,
    /// No flag: for a user who wants to know that Ottla works.
    Standard,
    /// `--ci`: the steps that CI runs after those of `Standard`.
    Ci,
    /// `--full`: everything.
    Full,
}

pub(crate) struct Step {
    pub(crate) name: &'static str,
    /// The levels that run the step. `Full` runs every step, and is not listed.
    pub(crate) levels: &'static [Level],
    pub(crate) run: fn(&mut StepContext<'_>) -> Result<Outcome>,
}

impl Step {
    /// Whether the step builds and runs only simulated code, which has its own target directory.
    pub(crate) fn is_simulation(&self) -> bool {
        self.name.starts_with("simulation: ")
    }

    /// Whether the step packages a binary, or runs one where this user's cache is out of reach.
    pub(crate) fn needs_static_rocksdb(&self) -> bool {
        ["install: ", "release: "].iter().any(|it| self.name.starts_with(it))
    }

    /// Whether a word of the command line selects this step.
    pub(crate) fn matches(&self, word: &str) -> bool {
        self.name.to_lowercase().contains(&word.to_lowercase())
    }
}

/// The result of a step that did not fail.
#[derive(Debug)]
pub(crate) enum Outcome {
    /// Holds a short summary, which may be empty.
    Passed(String),
    /// Holds the reason, such as a missing tool.
    Skipped(String),
}

/// The environment in which a step runs.
#[derive(Debug)]
pub(crate) struct StepContext<'a> {
    pub(crate) project: &'a Project,
    pub(crate) toolchain: &'a Toolchain,
    pub(crate) log: StepLog,
    pub(crate) level: Level,
    /// Whether a skip is a failure, as with `--ci`. A step may then install system packages, and must
    /// leave out none of its checks.
    pub(crate) forbids_skips: bool,
}

impl Outcome {
    /// Turns a [`Missing`] tool into a skipped step, and returns any other error.
    pub(crate) fn skip_if_missing(error: anyhow::Error) -> Result<Self> {
        error.downcast::<Missing>().map(|missing| Self::Skipped(missing.to_string()))
    }
}

impl StepContext<'_> {
    /// A tool that only some checks of a step need. `None` if it is [`Missing`], and they may be left
    /// out.
    pub(crate) fn optional<T>(&self, tool: Result<T>) -> Result<Option<T>> {
        match tool {
            Err(error) if error.is::<Missing>() && !self.forbids_skips => Ok(None),
            tool => tool.map(Some),
        }
    }

    pub(crate) fn cargo(&self, mode: BuildMode, subcommand: &str) -> Command {
        let mut command = self.toolchain.cargo(mode, subcommand);
        command.env("CARGO_TERM_COLOR", "never");
        command
    }

    /// `cargo clippy` with extra cargo `arguments`. All callers share the package selection and the
    /// lint flags, so a second run checks only what its arguments add.
    pub(crate) fn clippy(&self, mode: BuildMode, arguments: &[&str]) -> Command {
        let mut command = self.cargo(mode, "clippy");
        command.arg("--all-targets").args(arguments);
        command.args(mode.packages()).arg("--");

        command.args(if self.has_lint_rust() {
            ["-D", "warnings"]
        } else {
            ["--cap-lints", "warn"]
        });
        if mode == BuildMode::Simulation {
            // In the simulator tokio's `Instant` is the standard one, which madsim intercepts.
            command.args(["-A", "clippy::disallowed_methods"]);
        }
        command
    }

    /// Runs clippy. With another Rust than [`LINT_RUST_VERSION`], the step counts as skipped.
    pub(crate) fn check_lints(&mut self, mode: BuildMode) -> Result<Outcome> {
        self.build(&mut self.clippy(mode, &[]))?;

        if !self.has_lint_rust() {
            return Ok(Outcome::Skipped(format!(
                "only the warnings of Rust {LINT_RUST_VERSION} count; this Rust's are in {}",
                self.log.path().display()
            )));
        }
        Ok(Outcome::Passed(String::new()))
    }

    /// Whether the toolchain is [`LINT_RUST_VERSION`]. Cargo has the version of its Rust.
    fn has_lint_rust(&self) -> bool {
        let version = self.cargo(BuildMode::Real, "version").output();
        let expected = format!("cargo {LINT_RUST_VERSION}.");
        version.is_ok_and(|printed| printed.stdout.starts_with(expected.as_bytes()))
    }

    /// Runs a build or a download, which must succeed. It has no time limit while it works.
    pub(crate) fn build(&mut self, command: &mut Command) -> Result<()> {
        self.log.run_within(command, Limit::Idle)
    }

    /// Runs `cargo test`, and reports the number of passed tests. Failures are repeated at the end of
    /// the log, which is the only part that CI prints.
    pub(crate) fn tests(&mut self, command: &mut Command) -> Result<Outcome> {
        self.tests_within(command, Limit::Silence(TEST_SILENCE_MAX))
    }

    pub(crate) fn tests_within(&mut self, command: &mut Command, limit: Limit) -> Result<Outcome> {
        if let Err(error) = self.log.run_within(command, limit) {
            let failures = failure_summary(&self.log.text()?);
            self.log.note(&failures)?;
            return Err(error);
        }
        let passed: u64 = self.log.text()?.lines().filter_map(tests_passed).sum();
        Ok(Outcome::Passed(format!("{passed} tests")))
    }
}

/// Parses the count in `test result: ok. 12 passed; 0 failed; ..`.
fn tests_passed(line: &str) -> Option<u64> {
    let counts = line.strip_prefix("test result: ok. ")?;
    counts.split_once(" passed")?.0.parse().ok()
}

/// The name of each failed test, with the start of its panic messages.
fn failure_summary(log: &str) -> String {
    const PANIC_LINES: usize = 4;
    const LINE_CHARS_MAX: usize = 400;
    let (mut summary, mut lines_left) = (String::new(), 0);
    for line in log.lines() {
        if line.starts_with("---- ") && line.ends_with(" stdout ----") {
            lines_left = 1;
        } else if line.contains(" panicked at ") || line.contains("(signal: ") {
            lines_left = PANIC_LINES;
        }
        if lines_left > 0 {
            lines_left -= 1;
            summary.extend(line.chars().take(LINE_CHARS_MAX).chain(['\n']));
        }
    }
    summary
}

#[cfg(test)]
mod tests {
    use super::{failure_summary, tests_passed};

    #[test]
    fn summary_keeps_the_failed_test_and_its_panic() {
        let panic = "thread 'a::b' panicked at a.rs:1:2:\nassertion failed\n left: 1\nright: 2\n";
        let log = format!("running 2 tests\n---- a::b stdout ----\nnoise\n{panic}node log\n");
        assert_eq!(failure_summary(&log), format!("---- a::b stdout ----\n{panic}"));
    }

    #[test]
    fn parses_the_passed_count() {
        let line = "test result: ok. 12 passed; 0 failed; 3 ignored; 0 measured; 0 filtered out";
        assert_eq!(tests_passed(line), Some(12));
        assert_eq!(tests_passed("test records::tests::round_trip ... ok"), None);
    }
}

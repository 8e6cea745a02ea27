//! One step of `cargo xtask test`, and how its end is told.

use crate::journal::Journal;
use crate::project::Project;
use crate::python::Missing;
use crate::toolchain::{Toolchain, World};
use anyhow::Result;
use std::process::Command;
use std::time::Duration;

/// A build from nothing on a small machine fits into this.
pub(crate) const BUILD: Duration = Duration::from_secs(45 * 60);

/// How much `cargo xtask test` runs. Each level includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Level {
    /// `--quick`: for the inner loop.
    Quick,
    /// No flag: a slice of every kind of test, within 25 minutes on two cores with a warm cache.
    Standard,
    /// `--full`: everything.
    Full,
}

pub(crate) struct Step {
    pub(crate) name: &'static str,
    /// The lowest level that runs it.
    pub(crate) level: Level,
    pub(crate) run: fn(&mut Stage<'_>) -> Result<Outcome>,
}

impl Step {
    /// Whether a word of the command line picks this step.
    pub(crate) fn is_meant_by(&self, word: &str) -> bool {
        self.name.to_lowercase().contains(&word.to_lowercase())
    }
}

/// How a step ends that does not fail.
#[derive(Debug)]
pub(crate) enum Outcome {
    /// With a note of what was seen, or an empty one.
    Passed(String),
    /// With what is missing.
    Skipped(String),
}

/// What a step works with.
#[derive(Debug)]
pub(crate) struct Stage<'a> {
    pub(crate) project: &'a Project,
    pub(crate) toolchain: &'a Toolchain,
    pub(crate) journal: Journal,
    pub(crate) level: Level,
}

impl Outcome {
    /// What lacks a tool is skipped; whatever else went wrong is a failure.
    pub(crate) fn without(error: anyhow::Error) -> Result<Self> {
        error.downcast::<Missing>().map(|missing| Self::Skipped(missing.to_string()))
    }
}

impl Stage<'_> {
    pub(crate) fn cargo(&self, world: World, subcommand: &str) -> Command {
        let mut command = self.toolchain.cargo(world, subcommand);
        command.env("CARGO_TERM_COLOR", "never");
        command
    }

    /// `cargo clippy` with extra cargo `arguments`. All callers share the package selection and the
    /// lint flags, so a second run checks only what its arguments add.
    pub(crate) fn clippy(&self, world: World, arguments: &[&str]) -> Command {
        let mut command = self.cargo(world, "clippy");
        command.args(["--quiet", "--all-targets"]).args(arguments);
        match world {
            World::Real => {
                command.args(["--workspace", "--exclude", "sim", "--", "-D", "warnings"])
            }
            // In the simulator tokio's `Instant` is the standard one, which madsim intercepts.
            World::Simulation => command
                .args(["--package", "sim", "--", "-D", "warnings"])
                .args(["-A", "clippy::disallowed_methods"]),
        };
        command
    }

    /// Runs a command that must succeed, for as long as a build may take.
    pub(crate) fn build(&mut self, command: &mut Command) -> Result<()> {
        self.journal.run(command, BUILD)
    }

    /// Runs `cargo test`, and counts what it ran.
    pub(crate) fn tests(&mut self, command: &mut Command) -> Result<Outcome> {
        self.build(command)?;
        let passed: u64 = self.journal.text()?.lines().filter_map(tests_passed).sum();
        Ok(Outcome::Passed(format!("{passed} tests")))
    }
}

/// Reads the number out of `test result: ok. 12 passed; 0 failed; ..`.
fn tests_passed(line: &str) -> Option<u64> {
    let counts = line.strip_prefix("test result: ok. ")?;
    counts.split_once(" passed")?.0.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::tests_passed;

    #[test]
    fn the_count_of_a_test_binary_is_read() {
        let line = "test result: ok. 12 passed; 0 failed; 3 ignored; 0 measured; 0 filtered out";
        assert_eq!(tests_passed(line), Some(12));
        assert_eq!(tests_passed("test records::tests::round_trip ... ok"), None);
    }
}

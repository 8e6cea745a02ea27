//! A step of `cargo xtask test`: its definition, its context and its outcome.

use crate::journal::Journal;
use crate::project::Project;
use crate::python::Missing;
use crate::toolchain::{Toolchain, World};
use anyhow::Result;
use std::process::Command;
use std::time::Duration;

/// The timeout of a build, enough for a clean build on a small machine.
pub(crate) const BUILD: Duration = Duration::from_secs(45 * 60);

/// Renamed steps with their released names, which still select them.
const FORMER_NAMES: [(&str, &str); 3] = [
    ("simulation: planted bugs", "simulation: museum"),
    ("client: ottla commands", "client: ottla itself"),
    ("client: tour", "client: the README's tour"),
];

/// How much `cargo xtask test` runs. Each level includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Level {
    /// `--quick`: for the inner loop.
    Quick,
    /// No flag: a sample of every kind of test, within 25 minutes on two cores with a warm cache.
    Standard,
    /// `--full`: everything.
    Full,
}

pub(crate) struct Step {
    pub(crate) name: &'static str,
    /// The lowest level that runs the step.
    pub(crate) level: Level,
    pub(crate) run: fn(&mut Stage<'_>) -> Result<Outcome>,
}

impl Step {
    /// Whether a word of the command line selects this step.
    pub(crate) fn is_meant_by(&self, word: &str) -> bool {
        let former = FORMER_NAMES.iter().filter(|(name, _)| *name == self.name);
        let mut names = former.map(|(_, former)| *former).chain([self.name]);
        names.any(|name| name.to_lowercase().contains(&word.to_lowercase()))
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
pub(crate) struct Stage<'a> {
    pub(crate) project: &'a Project,
    pub(crate) toolchain: &'a Toolchain,
    pub(crate) journal: Journal,
    pub(crate) level: Level,
}

impl Outcome {
    /// Turns a [`Missing`] tool into a skipped step, and returns any other error.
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

    /// Runs a command that must succeed, with the timeout of a build.
    pub(crate) fn build(&mut self, command: &mut Command) -> Result<()> {
        self.journal.run(command, BUILD)
    }

    /// Runs `cargo test`, and reports the number of passed tests.
    pub(crate) fn tests(&mut self, command: &mut Command) -> Result<Outcome> {
        self.build(command)?;
        let passed: u64 = self.journal.text()?.lines().filter_map(tests_passed).sum();
        Ok(Outcome::Passed(format!("{passed} tests")))
    }
}

/// Parses the count in `test result: ok. 12 passed; 0 failed; ..`.
fn tests_passed(line: &str) -> Option<u64> {
    let counts = line.strip_prefix("test result: ok. ")?;
    counts.split_once(" passed")?.0.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::tests_passed;

    #[test]
    fn parses_the_passed_count() {
        let line = "test result: ok. 12 passed; 0 failed; 3 ignored; 0 measured; 0 filtered out";
        assert_eq!(tests_passed(line), Some(12));
        assert_eq!(tests_passed("test records::tests::round_trip ... ok"), None);
    }
}

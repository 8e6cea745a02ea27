//! Tries one mutant against the unit tests and against the simulator.
//!
//! A run without mutants first shows where each mutant would change a value. Anywhere else the
//! mutant's run would be the same run, so it is not tried there.

use super::build::TestProgram;
use super::sites::Mutant;
use crate::sim::corpus::{Kind, Run};
use anyhow::{Context, Result, ensure};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

/// The most runs of the simulator for one mutant.
pub(super) const SEEDS_MAX: usize = 40;

/// The most swarms among them. One takes as long as ten other runs.
const SWARMS_MAX: usize = 6;

/// A run or a group of tests that takes longer has hung.
const TIME_MAX: Duration = Duration::from_secs(120);

/// The limit for all tests of a crate, without a mutant.
const BASELINE_TIME_MAX: Duration = Duration::from_secs(900);

/// The mutants that would have changed a value, by number: how often, and on which threads.
#[derive(Debug, Default)]
pub(super) struct Reached(BTreeMap<usize, (u64, BTreeSet<String>)>);

impl Reached {
    /// Runs `command` without a mutant, unless `file` has its result already.
    pub(super) fn measure(command: &mut Command, file: &Path) -> Result<Self> {
        if !file.is_file() {
            let (partial, log) = (file.with_extension("partial"), file.with_extension("log"));
            std::fs::write(&partial, "")?;
            let failure = failure_of(
                command.env("OTTLA_MUTANTS_REACHED", &partial),
                &log,
                BASELINE_TIME_MAX,
            )?;
            ensure!(failure.is_none(), "{command:?} fails without a mutant: see {}", log.display());
            std::fs::rename(partial, file)?;
        }
        Self::parse(&std::fs::read_to_string(file)?)
            .with_context(|| format!("{} is malformed", file.display()))
    }

    fn parse(text: &str) -> Option<Self> {
        let mut reached = Self::default();
        for line in text.lines() {
            let mut fields = line.split('\t');
            let (times, threads) = reached.0.entry(fields.next()?.parse().ok()?).or_default();
            *times += fields.next()?.parse::<u64>().ok()?;
            threads.insert(fields.next()?.to_owned());
        }
        Some(reached)
    }

    fn times(&self, mutant: &Mutant) -> u64 {
        self.0.get(&mutant.number).map_or(0, |(times, _)| *times)
    }
}

/// The programs of a mutant build, with what each run and each test binary reaches.
pub(super) struct Baseline {
    pub(super) simulator: PathBuf,
    pub(super) runs: Vec<(Run, Reached)>,
    pub(super) tests: Vec<(TestProgram, Reached)>,
}

/// The outcome for one mutant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Verdict {
    /// The number of seeds that ran. With none, no run reaches the mutant.
    pub(super) seeds: usize,
    /// The run that killed it, and its failure.
    pub(super) simulator: Option<String>,
    /// A unit test that killed it.
    pub(super) unit_test: Option<String>,
}

impl Baseline {
    pub(super) fn is_reached(&self, mutant: &Mutant) -> bool {
        self.runs.iter().any(|(_, reached)| reached.times(mutant) > 0)
    }

    pub(super) fn try_mutant(&self, mutant: &Mutant, log: &Path) -> Result<Verdict> {
        let mut verdict =
            Verdict { seeds: 0, simulator: None, unit_test: self.try_unit_tests(mutant, log)? };
        for run in choose_runs(&self.runs, mutant) {
            verdict.seeds += 1;
            let mut command = run.command(&self.simulator);
            if let Some(output) =
                failure_of(command.env("OTTLA_MUTANT", mutant.number.to_string()), log, TIME_MAX)?
            {
                let prefix = format!("seed {} ", run.seed);
                let reason = output.lines().find_map(|line| line.strip_prefix(&prefix));
                verdict.simulator =
                    Some(format!("{run}: {:.160}", reason.unwrap_or("hangs or crashes")));
                break;
            }
        }
        Ok(verdict)
    }

    fn try_unit_tests(&self, mutant: &Mutant, log: &Path) -> Result<Option<String>> {
        for (program, reached) in &self.tests {
            let Some((_, names)) = reached.0.get(&mutant.number) else { continue };
            // Growing groups, so that an early kill saves the rest.
            let mut names: Vec<_> = names.iter().rev().collect();
            let mut size = 4;
            while !names.is_empty() {
                let mut command = test_command(program);
                command.env("OTTLA_MUTANT", mutant.number.to_string()).arg("--exact");
                command.args(names.split_off(names.len().saturating_sub(size)));
                if let Some(output) = failure_of(&mut command, log, TIME_MAX)? {
                    let name = output
                        .lines()
                        .find_map(|line| line.strip_prefix("test ")?.strip_suffix(" ... FAILED"));
                    return Ok(Some(name.unwrap_or("a test hangs or crashes").to_owned()));
                }
                size *= 2;
            }
        }
        Ok(None)
    }
}

pub(super) fn test_command(program: &TestProgram) -> Command {
    let mut command = Command::new(&program.path);
    // With one thread the test runner would not name a thread after each test.
    command.current_dir(&program.directory).arg("--test-threads=2");
    // Property tests draw the same cases every time, and neither shrink nor store a failure.
    command.env("PROPTEST_RNG_SEED", "1").env("PROPTEST_MAX_SHRINK_ITERS", "0");
    command.env("PROPTEST_DISABLE_FAILURE_PERSISTENCE", "1");
    command
}

/// The runs to try, best first. The kinds of scenarios take turns. Within each kind, every
/// scenario comes once before any comes again, and those that reach the mutant most come first.
fn choose_runs<'a>(runs: &'a [(Run, Reached)], mutant: &Mutant) -> Vec<&'a Run> {
    let mut reaching: Vec<_> =
        runs.iter().filter(|(_, reached)| reached.times(mutant) > 0).collect();
    reaching.sort_by_key(|(_, reached)| Reverse(reached.times(mutant)));
    let mut runs: Vec<_> = reaching.into_iter().map(|(run, _)| run).collect();
    interleave(&mut runs, |run| run.scenario.as_str());
    interleave(&mut runs, Run::kind);
    let mut swarms = 0..;
    runs.retain(|run| run.kind() != Kind::Swarm || swarms.next() < Some(SWARMS_MAX));
    runs.truncate(SEEDS_MAX);
    runs
}

/// Reorders the runs so that the groups take turns, and each group keeps its order.
fn interleave<'a, G: Ord>(runs: &mut [&'a Run], group: impl Fn(&'a Run) -> G) {
    let mut counts = BTreeMap::new();
    let mut turn = |run| *counts.entry(group(run)).and_modify(|count| *count += 1).or_insert(0);
    let mut turns: Vec<_> = runs.iter().map(|run| (turn(*run), *run)).collect();
    turns.sort_by_key(|(turn, _)| *turn);
    runs.iter_mut().zip(turns).for_each(|(slot, (_, run))| *slot = run);
}

/// Runs a command with its output in `log`. Returns that output if it fails or hangs.
fn failure_of(command: &mut Command, log: &Path, limit: Duration) -> Result<Option<String>> {
    let output =
        std::fs::File::create(log).with_context(|| format!("creating {}", log.display()))?;
    command
        .env("RUST_BACKTRACE", "0")
        .stdin(Stdio::null())
        .stdout(output.try_clone()?)
        .stderr(output);
    let status = testkit::Process::spawn(command)?.wait_or_kill(limit)?;
    if status.is_some_and(|status| status.success()) {
        return Ok(None);
    }
    Ok(Some(String::from_utf8_lossy(&std::fs::read(log)?).into_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mutant(number: usize) -> Mutant {
        Mutant {
            id: String::new(),
            number,
            area: "",
            location: String::new(),
            description: String::new(),
        }
    }

    fn run(scenario: &str, seed: u64, times: u64) -> (Run, Reached) {
        (
            Run { scenario: scenario.to_owned(), seed },
            Reached::parse(&format!("3\t{times}\t\n")).unwrap(),
        )
    }

    #[test]
    fn kinds_and_scenarios_take_turns_and_unreached_runs_are_left_out() {
        let runs = [
            run("a_swarm", 1, 90),
            run("a_swarm", 2, 80),
            run("b_swarm", 3, 7),
            run("directed", 4, 1),
            run("other", 5, 0),
        ];
        let seeds: Vec<_> = choose_runs(&runs, &mutant(3)).iter().map(|run| run.seed).collect();
        assert_eq!(seeds, [1, 4, 3, 2]);
        assert!(choose_runs(&runs, &mutant(2)).is_empty());
    }

    #[test]
    fn no_mutant_gets_more_than_the_limit() {
        for (scenario, limit) in [("directed", SEEDS_MAX), ("a_swarm", SWARMS_MAX)] {
            let runs: Vec<_> = (0..100).map(|seed| run(scenario, seed, 1)).collect();
            assert_eq!(choose_runs(&runs, &mutant(3)).len(), limit);
        }
    }
}

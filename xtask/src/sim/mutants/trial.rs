//! Tries one mutant against the simulator, or against the other tests.
//!
//! A run without mutants first shows where each mutant would change a value. Anywhere else the
//! mutant's run would be the same run, so it is not tried there.

use super::build::TestProgram;
use super::sites::{Mutant, hash};
use crate::sim::corpus::{self, Kind, Run};
use crate::sim::parallel;
use anyhow::{Context, Result, ensure};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

/// The seeds of the swarm among which a mutant's runs are chosen.
const SWARM_SEEDS: u64 = 250;

/// The most runs of the swarm for one mutant, and the most runs of other scenarios.
const RUNS_MAX: usize = 40;

/// The most tests for one mutant.
const TESTS_MAX: usize = 60;

/// A run or a test that takes longer has hung.
const TIME_MAX: Duration = Duration::from_secs(120);

/// The mutants that would have changed a value, by id, with the logarithm of how often.
#[derive(Debug, Default)]
struct Reached(BTreeMap<String, u32>);

impl Reached {
    /// Runs `command` without a mutant, unless `file` has its result already.
    fn measure(command: &mut Command, file: &Path) -> Result<Self> {
        if !file.is_file() {
            let (partial, log) = (file.with_extension("partial"), file.with_extension("log"));
            std::fs::write(&partial, "")?;
            let failure = failure_of(command.env("OTTLA_MUTANTS_REACHED", &partial), &log)?;
            ensure!(failure.is_none(), "a run fails without a mutant: see {}", log.display());
            std::fs::rename(partial, file)?;
        }
        Ok(Self::parse(&std::fs::read_to_string(file)?))
    }

    fn parse(text: &str) -> Self {
        let mut reached = Self::default();
        text.lines().for_each(|id| *reached.0.entry(id.to_owned()).or_default() += 1);
        reached
    }

    fn times(&self, mutant: &Mutant) -> u32 {
        self.0.get(&mutant.id).copied().unwrap_or(0)
    }
}

/// The outcome of the runs or the tests of one mutant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Verdict {
    /// The number that were tried. With none, nothing reaches the mutant.
    pub(super) tried: usize,
    /// The run or the test that failed.
    pub(super) killer: Option<String>,
}

impl Verdict {
    /// Tries the candidates in order, until one returns a failure.
    fn of<T>(candidates: Vec<T>, failure: impl Fn(T) -> Result<Option<String>>) -> Result<Self> {
        let mut verdict = Self { tried: 0, killer: None };
        for candidate in candidates {
            verdict = Self { tried: verdict.tried + 1, killer: failure(candidate)? };
            if verdict.killer.is_some() {
                break;
            }
        }
        Ok(verdict)
    }
}

/// The simulator of a mutant build, with the mutants that each run reaches.
pub(super) struct Runs {
    simulator: PathBuf,
    runs: Vec<(Run, Reached)>,
}

impl Runs {
    pub(super) fn measure(simulator: PathBuf, results: &Path) -> Result<Self> {
        let runs = corpus::runs(&simulator, SWARM_SEEDS)?;
        eprintln!("finding the mutants that {} runs reach", runs.len());
        let reached = parallel::map(&runs, |run| {
            let file = results.join(format!("{}-{}.reached", run.scenario, run.seed));
            Reached::measure(&mut run.command(&simulator), &file)
        })?;
        Ok(Self { simulator, runs: runs.into_iter().zip(reached).collect() })
    }

    /// The number of runs that reach a mutant.
    pub(super) fn reaching(&self, mutant: &Mutant) -> usize {
        self.runs.iter().filter(|(_, reached)| reached.times(mutant) > 0).count()
    }

    pub(super) fn try_mutant(&self, mutant: &Mutant, log: &Path) -> Result<Verdict> {
        Verdict::of(choose_runs(&self.runs, mutant), |run| {
            let mut command = run.command(&self.simulator);
            Ok(failure_of(command.env("OTTLA_MUTANT", &mutant.id), log)?.map(|output| {
                let prefix = format!("seed {} ", run.seed);
                let reason = output.lines().find_map(|line| line.strip_prefix(&prefix));
                format!("{run}: {:.160}", reason.unwrap_or("hangs or crashes"))
            }))
        })
    }
}

/// A test, which runs in a process of its own, so that all its threads and nodes count for it.
struct Test {
    program: TestProgram,
    name: String,
}

impl Test {
    fn command(&self) -> Command {
        let mut command = Command::new(&self.program.path);
        command.current_dir(&self.program.directory).args(["--exact", &self.name]);
        command.env("CARGO_MANIFEST_DIR", &self.program.directory).env("INSTA_UPDATE", "no");
        // Property tests draw the same cases every time, and neither shrink nor store a failure.
        command.env("PROPTEST_RNG_SEED", "1").env("PROPTEST_MAX_SHRINK_ITERS", "0");
        command.env("PROPTEST_DISABLE_FAILURE_PERSISTENCE", "1");
        command
    }
}

/// The other tests of a mutant build, with the mutants that each reaches.
pub(super) struct Tests(Vec<(Test, Reached)>);

impl Tests {
    pub(super) fn measure(
        programs: &[TestProgram],
        threads: usize,
        results: &Path,
    ) -> Result<Self> {
        let mut tests = Vec::new();
        for program in programs {
            let listed = Command::new(&program.path).arg("--list").output()?;
            ensure!(listed.status.success(), "{} lists no tests", program.path.display());
            let listed = String::from_utf8_lossy(&listed.stdout);
            let names = listed.lines().filter_map(|line| line.strip_suffix(": test"));
            tests.extend(names.map(|it| Test { program: program.clone(), name: it.to_owned() }));
        }
        eprintln!("finding the mutants that {} tests reach", tests.len());
        let reached = parallel::map_on(threads, &tests, |test| {
            let key = hash(format!("{} {}", test.program.path.display(), test.name).as_bytes());
            Reached::measure(&mut test.command(), &results.join(format!("test-{key:016x}.reached")))
        })?;
        Ok(Self(tests.into_iter().zip(reached).collect()))
    }

    pub(super) fn try_mutant(&self, mutant: &Mutant, log: &Path) -> Result<Verdict> {
        Verdict::of(choose_tests(&self.0, mutant), |test| {
            // A test on real time may fail by chance.
            let fails = || failure_of(test.command().env("OTTLA_MUTANT", &mutant.id), log);
            Ok((fails()?.is_some() && fails()?.is_some()).then(|| test.name.clone()))
        })
    }
}

/// The tests to try: first those whose names share the most words with the mutant's file and
/// function, then those that reach the fewest other mutants.
fn choose_tests<'a>(tests: &'a [(Test, Reached)], mutant: &Mutant) -> Vec<&'a Test> {
    let text = format!("{} {}", mutant.location, mutant.description);
    let mut reaching: Vec<_> = tests.iter().filter(|(_, it)| it.times(mutant) > 0).collect();
    reaching.sort_by_cached_key(|(test, reached)| {
        let words = test.name.split([':', '_']).filter(|it| it.len() > 3 && text.contains(it));
        (Reverse(words.count()), reached.0.len())
    });
    reaching.into_iter().map(|(test, _)| test).take(TESTS_MAX).collect()
}

/// The runs to try, best first. The kinds of scenarios take turns. Within each kind, those that reach the
/// mutant most come first, but every scenario other than the swarm comes once before any comes again.
fn choose_runs<'a>(runs: &'a [(Run, Reached)], mutant: &Mutant) -> Vec<&'a Run> {
    let mut reaching: Vec<_> =
        runs.iter().filter(|(_, reached)| reached.times(mutant) > 0).collect();
    reaching.sort_by_key(|(_, reached)| Reverse(reached.times(mutant)));
    let mut runs: Vec<_> = reaching.into_iter().map(|(run, _)| run).collect();
    interleave(&mut runs, |run| (run.kind() != Kind::Swarm).then_some(run.scenario.as_str()));
    interleave(&mut runs, Run::kind);
    let mut counts = [0.., 0..];
    runs.retain(|run| counts[usize::from(run.kind() == Kind::Swarm)].next() < Some(RUNS_MAX));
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
fn failure_of(command: &mut Command, log: &Path) -> Result<Option<String>> {
    let output =
        std::fs::File::create(log).with_context(|| format!("creating {}", log.display()))?;
    command
        .env("RUST_BACKTRACE", "0")
        .stdin(Stdio::null())
        .stdout(output.try_clone()?)
        .stderr(output);
    let status = testkit::Process::spawn(command)?.wait_or_kill(TIME_MAX)?;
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
            id: number.to_string(),
            area: "",
            location: String::new(),
            description: String::new(),
        }
    }

    fn run(scenario: &str, seed: u64, times: usize) -> (Run, Reached) {
        (Run { scenario: scenario.to_owned(), seed }, Reached::parse(&"3\n".repeat(times)))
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
        assert_eq!(seeds, [1, 4, 2, 3]);
        assert!(choose_runs(&runs, &mutant(2)).is_empty());
    }

    #[test]
    fn no_mutant_gets_more_than_the_limit() {
        for scenario in ["directed", "swarm"] {
            let runs: Vec<_> = (0..100).map(|seed| run(scenario, seed, 1)).collect();
            assert_eq!(choose_runs(&runs, &mutant(3)).len(), RUNS_MAX);
        }
    }
}

//! `cargo xtask test`: runs the steps of a level, and prints one line for each. A failed step does
//! not stop the others.
//!
//! The simulator's steps only compute, and their results don't depend on time. Many other steps wait
//! for processes or for one compiler thread. So the simulator's run beside them, at a low priority.

mod report;
mod rust;
mod steps;

use crate::{
    project::Project,
    step::{Level, Outcome, Step, StepContext},
    step_log::StepLog,
    toolchain::Toolchain,
};
use anyhow::{Context, Result, bail};
use launcher::progress;
use report::Summary;
use std::{path::PathBuf, process::ExitCode, sync::Mutex, time::Instant};
use steps::STEPS;

/// The nice value of the simulator's steps, which leaves them a tenth of a busy core.
const SIMULATION_NICENESS: i32 = 10;

/// Most tests of a broker wait for its timers, so one for each core would leave the cores idle.
pub(crate) const TEST_THREADS_PER_CORE: usize = 3;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Run the steps for the inner loop: the tests, a few seeds, clippy and the source checks.
    #[arg(long, group = "level")]
    quick: bool,
    /// Run the steps that CI adds to the default ones: linters, an upgrade, more clients and seeds.
    /// Implies --no-skip.
    #[arg(long, group = "level")]
    ci: bool,
    /// Run every step, with more seeds and with new cases for the property tests.
    #[arg(long, group = "level")]
    full: bool,
    /// Fail a step instead of skipping it. As root, first install the Debian packages that it lacks.
    #[arg(long)]
    no_skip: bool,
    /// Run only the steps whose name contains one of these words, even those of --full.
    words: Vec<String>,
}

impl Options {
    /// A step that is selected by name alone runs as it does in CI.
    fn level(&self) -> Level {
        if self.quick {
            Level::Quick
        } else if self.full {
            Level::Full
        } else if self.ci || !self.words.is_empty() {
            Level::Ci
        } else {
            Level::Standard
        }
    }

    fn forbids_skips(&self) -> bool {
        self.ci || self.no_skip
    }

    fn steps(&self) -> Result<Vec<&'static Step>> {
        let has_words = !self.words.is_empty();
        let offers_all = self.full || (has_words && !self.quick && !self.ci);
        let offered = STEPS.iter().filter(|step| offers_all || step.levels.contains(&self.level()));

        let is_named =
            |step: &&Step| !has_words || self.words.iter().any(|word| step.matches(word));
        let chosen: Vec<&Step> = offered.clone().filter(is_named).collect();
        if chosen.is_empty() {
            let names: Vec<&str> = offered.map(|step| step.name).collect();
            bail!("no step matches; the steps are: {}", names.join(", "));
        }
        Ok(chosen)
    }
}

pub(crate) fn run(options: &Options) -> Result<ExitCode> {
    let started_at = Instant::now();
    let level = options.level();
    let steps = options.steps()?;

    let project = Project::locate()?;
    // CI runs some steps at both of its levels, and needs the logs of both.
    let logs = project.target.join(if options.ci { "xtask-logs/ci" } else { "xtask-logs" });
    std::fs::create_dir_all(&logs).with_context(|| format!("creating {}", logs.display()))?;
    let toolchain = if steps.iter().any(|step| step.needs_static_rocksdb()) {
        Toolchain::prepare_static(&project)?
    } else {
        Toolchain::prepare(&project)?
    };

    let summary = Mutex::new(Summary::start(steps.len(), &logs));
    let forbids_skips = options.forbids_skips();
    let runner = Runner { project, toolchain, level, forbids_skips, logs, summary };

    // Some steps of `--full` report latencies, so they have the machine to themselves.
    let (beside, others): (Vec<_>, Vec<_>) =
        steps.into_iter().partition(|step| level != Level::Full && step.is_simulation());
    std::thread::scope(|scope| {
        let simulation = scope.spawn(|| {
            // On Linux this applies to one thread, and to the processes that it starts.
            rustix::process::nice(SIMULATION_NICENESS).context("lowering the priority")?;
            beside.iter().try_for_each(|step| runner.run(step))
        });
        others.iter().try_for_each(|step| runner.run(step))?;
        simulation.join().expect("a step has panicked")
    })?;

    let summary = runner.summary.into_inner().expect("no step runs under the lock");
    Ok(summary.finish(started_at.elapsed()))
}

/// The state that the two threads of a run share.
struct Runner {
    project: Project,
    toolchain: Toolchain,
    level: Level,
    forbids_skips: bool,
    logs: PathBuf,
    summary: Mutex<Summary>,
}

impl Runner {
    /// Runs a step and reports it. A step's failure is no error here.
    fn run(&self, step: &Step) -> Result<()> {
        let started_at = Instant::now();
        let path = self.logs.join(log_name(step.name));
        let mut context = StepContext {
            project: &self.project,
            toolchain: &self.toolchain,
            log: StepLog::create(path.clone())?,
            level: self.level,
            forbids_skips: self.forbids_skips,
        };

        let show = || report::show_progress(step.name, started_at.elapsed(), &path);
        let result = progress::while_running(show, || (step.run)(&mut context));
        let result = if self.forbids_skips { result.and_then(refuse_skip) } else { result };

        let mut summary = self.summary.lock().expect("no step runs under the lock");
        summary.report(step.name, result, started_at.elapsed(), &context.log)
    }
}

fn refuse_skip(outcome: Outcome) -> Result<Outcome> {
    match outcome {
        Outcome::Passed(_) => Ok(outcome),
        Outcome::Skipped(reason) => bail!("this run may skip nothing: {reason}"),
    }
}

fn log_name(step: &str) -> String {
    let plain = |c: char| if c.is_ascii_alphanumeric() || c == '.' { c } else { '-' };
    format!("{}.log", step.chars().map(plain).collect::<String>().replace("--", "-"))
}

#[cfg(test)]
mod tests {
    use super::{Options, Outcome, STEPS, log_name, refuse_skip};
    use crate::released;

    fn options(line: &str) -> Option<Options> {
        let crate::Command::Test(options) = crate::parse(&format!("test {line}"))? else {
            return None;
        };
        Some(options)
    }

    fn selected(line: &str) -> Option<Vec<&'static str>> {
        Some(options(line)?.steps().ok()?.iter().map(|step| step.name).collect())
    }

    #[test]
    fn default_level_starts_with_the_tests_and_runs_no_linter() {
        let standard = selected("").unwrap();
        assert_eq!(standard[..2], ["build for tests", "tests"]);
        assert!(standard.contains(&"client: confluent-kafka"));
        assert!(standard.contains(&"simulation: seeds"));

        for linter in selected("format lint clippy tidy licences examples").unwrap() {
            assert!(!standard.contains(&linter), "{linter}");
        }
    }

    #[test]
    fn ci_covers_the_inner_loop_and_full_runs_all() {
        let in_ci = [selected("").unwrap(), selected("--ci").unwrap()].concat();
        assert!(selected("--quick").unwrap().iter().all(|name| in_ci.contains(name)));
        assert_eq!(selected("--full").unwrap().len(), STEPS.len());
    }

    #[test]
    fn word_selects_a_full_step_without_the_flag() {
        assert!(!selected("").unwrap().contains(&"stopped upgrade from 0.3.0"));
        assert_eq!(selected("0.3.0").unwrap(), ["stopped upgrade from 0.3.0"]);
        assert_eq!(selected("--quick purity").unwrap(), ["purity"]);
    }

    #[test]
    fn upgrade_steps_are_named_after_their_releases() {
        let in_ci = selected("--ci upgrade").unwrap();
        assert_eq!(in_ci, [format!("rolling upgrade from {}", released::LATEST.name)]);

        let stopped = selected("stopped").unwrap();
        assert_eq!(stopped, [format!("stopped upgrade from {}", released::OLDER.name)]);
    }

    #[test]
    fn skip_fails_only_in_ci_or_on_request() {
        for (line, expected) in [("", false), ("kcat", false), ("--ci", true), ("--no-skip", true)]
        {
            assert_eq!(options(line).unwrap().forbids_skips(), expected, "{line}");
        }

        let error = refuse_skip(Outcome::Skipped("kcat is missing".to_owned())).unwrap_err();
        assert!(error.to_string().ends_with("kcat is missing"), "{error}");
        assert!(refuse_skip(Outcome::Passed(String::new())).is_ok());
    }

    #[test]
    fn unknown_words_and_conflicting_flags_are_refused() {
        for line in ["nonsense", "--fast", "--quick --full", "--ci --full"] {
            assert_eq!(selected(line), None, "{line}");
        }
    }

    #[test]
    fn step_name_maps_to_a_log_file_name() {
        assert_eq!(log_name("client: kafka-python"), "client-kafka-python.log");
    }
}

//! Runs one seed of the default swarm, and measures its CPU time. The result is stored, so that all
//! bugs share the runs without a bug, and an interrupted measurement continues.

use crate::sim::REPORTS_VARIABLE;
use crate::sim::seed_run::{self, CPU_TIME_MAX, RunOptions, SeedRun};
use anyhow::{Context, Result, ensure};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

/// Runs its arguments, and then prints their CPU time as the last line. The shell measures it, so
/// the simulator may be of any version.
const TIMED: &str = r#""$@"; status=$?; times; exit $status"#;

/// The result of one run.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(super) struct TimedRun {
    pub(super) cpu_time: Duration,
    /// The violated property, or the kind of another failure.
    pub(super) failure: Option<String>,
    /// The planted bugs whose switches the run reached. `None` if the simulator does not report them.
    pub(super) switches: Option<Vec<String>>,
}

impl TimedRun {
    /// Whether enabling this bug could change the run.
    pub(super) fn may_reach(&self, bug: &str) -> bool {
        self.switches.as_ref().is_none_or(|switches| switches.iter().any(|name| name == bug))
    }

    fn parse(run: SeedRun, output: &str, seed: u64) -> Result<Self> {
        let cpu_time = output.lines().next_back().and_then(parse_times);
        let failure = run.violation.map(|violation| {
            let kind = if cpu_time.is_some() { "error or panic" } else { "hang" };
            violation.property.unwrap_or_else(|| kind.to_owned())
        });
        ensure!(cpu_time.is_some() || failure.is_some(), "the shell printed no CPU time");

        let switches = seed_run::line_suffix(output, seed, "switches");
        Ok(Self {
            // The watchdog kills the shell together with a run that hangs.
            cpu_time: cpu_time.unwrap_or(CPU_TIME_MAX),
            failure,
            switches: switches.map(|names| names.split_whitespace().map(str::to_owned).collect()),
        })
    }
}

/// The sum of a user and a system time as `times` prints them: `0m1.50s 0m0.02s`.
fn parse_times(line: &str) -> Option<Duration> {
    let parse = |text: &str| {
        let (minutes, seconds) = text.strip_suffix('s')?.split_once('m')?;
        let seconds = minutes.parse::<f64>().ok()? * 60.0 + seconds.parse::<f64>().ok()?;
        Duration::try_from_secs_f64(seconds).ok()
    };
    let (user, system) = line.split_once(' ')?;
    Some(parse(user)? + parse(system)?)
}

/// The options that run the default swarm. Without a scenario, a bug would select its own.
pub(super) fn swarm_with(bug: Option<&str>) -> RunOptions {
    let scenario = Some("swarm".to_owned());
    RunOptions { scenario, bug: bug.map(str::to_owned), ..RunOptions::default() }
}

/// The runs of one simulator binary.
#[derive(Debug)]
pub(super) struct Runs {
    /// A private copy, because a concurrent build replaces the original.
    simulator: PathBuf,
    directory: PathBuf,
    /// A lock for each seed's run without a bug, which several searches need at the same time.
    control_locks: Mutex<BTreeMap<u64, Arc<Mutex<()>>>>,
}

impl Runs {
    /// Stores the results below `parent`, apart from those of other binaries.
    pub(super) fn open(simulator: &Path, parent: &Path) -> Result<Self> {
        let reading = || format!("reading the simulator {}", simulator.display());
        let metadata = simulator.metadata().with_context(reading)?;
        let built_at = metadata.modified()?.duration_since(SystemTime::UNIX_EPOCH)?;
        let directory = parent.join(format!("{}-{}", built_at.as_secs(), metadata.len()));
        create_directory(&directory)?;

        let copy = directory.join(format!("sim-{}", std::process::id()));
        std::fs::copy(simulator, &copy).with_context(reading)?;
        Ok(Self { simulator: copy, directory, control_locks: Mutex::default() })
    }

    pub(super) fn simulator(&self) -> &Path {
        &self.simulator
    }

    /// The directory with the output and the result of each run.
    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    /// The result of a seed with or without a bug. It is run unless the result is stored.
    pub(super) fn get(&self, bug: Option<&str>, seed: u64) -> Result<TimedRun> {
        let lock = bug.is_none().then(|| {
            let mut locks = self.control_locks.lock().expect("no run starts under the lock");
            Arc::clone(locks.entry(seed).or_default())
        });
        let _running = lock.as_ref().map(|lock| lock.lock().expect("a run does not panic"));

        let options = swarm_with(bug);
        let logs = self.directory.join(options.name());
        let file = logs.join(format!("{seed}.json"));
        // A file that an interruption has torn is replaced.
        let stored = std::fs::read(&file).ok();
        if let Some(run) = stored.and_then(|bytes| serde_json::from_slice(&bytes).ok()) {
            return Ok(run);
        }

        create_directory(&logs)?;
        let run = self.run(&options, seed, &logs)?;
        let written = std::fs::write(&file, serde_json::to_vec(&run)?);
        written.with_context(|| format!("writing {}", file.display()))?;
        Ok(run)
    }

    fn run(&self, options: &RunOptions, seed: u64, logs: &Path) -> Result<TimedRun> {
        let simulator = options.command(&self.simulator, seed);
        let mut command = Command::new("sh");
        command.args(["-c", TIMED, "sh"]).arg(simulator.get_program());
        command.args(simulator.get_args()).arg("--coverage");
        // Logs and reports would add to the time, and some locales have a decimal comma.
        command.env_remove("RUST_LOG").env_remove(REPORTS_VARIABLE).env("LC_ALL", "C");

        let run = SeedRun::run(&mut command, seed, logs)?;
        let log = logs.join(format!("{seed}.log"));
        let output = String::from_utf8_lossy(&std::fs::read(&log)?).into_owned();
        TimedRun::parse(run, &output, seed).with_context(|| format!("parsing {}", log.display()))
    }
}

impl Drop for Runs {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.simulator);
    }
}

fn create_directory(path: &Path) -> Result<()> {
    std::fs::create_dir_all(path).with_context(|| format!("creating {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_the_times_of_dash_and_bash() {
        assert_eq!(parse_times("1m1.500000s 0m0.250000s"), Some(Duration::from_millis(61_750)));
        assert_eq!(parse_times("0m0.500s 0m0.000s"), Some(Duration::from_millis(500)));
        assert_eq!(parse_times("seed 7 trace 00ff"), None);
    }

    #[test]
    fn run_without_a_report_of_switches_may_reach_any_bug() {
        let run = |switches: Option<&str>| TimedRun {
            cpu_time: Duration::ZERO,
            failure: None,
            switches: switches.map(|name| vec![name.to_owned()]),
        };
        assert!(run(None).may_reach("A") && run(Some("A")).may_reach("A"));
        assert!(!run(Some("AB")).may_reach("A"));
    }
}

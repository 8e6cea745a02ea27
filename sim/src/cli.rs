//! The command line of the `sim` program.
//!
//! `sim --seed N [--scenario NAME] [--bug NAME] [--history FILE] [--blind]` runs a scenario with a
//! seed and prints the hash of its trace. `sim list` lists the scenarios, and `sim bugs` the
//! planted bugs.
//!
//! `--history` writes the client history in the format of Jepsen's `history.edn`, or as JSON lines
//! if the file name ends in `.json`. `--blind` checks only that history, and prints the anomalies
//! in it. `--coverage` prints the run's choices, and the markers and the planted bugs' switches that
//! it reached. `sim markers` lists the markers that the observer detects, and `sim pairs` the choices
//! that may run together.
//!
//! `--config FILE [--nodes N] [--racks N]` runs the swarm on a user's own cluster. `sim describe`
//! takes the same flags, and prints what becomes of each key and which guarantees remain.
//!
//! A failure writes its schedule and its timeline into the directory `OTTLA_SIM_REPORTS`, if that
//! is set. `sim replay FILE` runs a schedule, and `sim shrink FILE` reduces it.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command line program")]

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail};

use crate::{
    checker::HistoryReport,
    density::Density,
    harness::REPORTS_VARIABLE,
    observer::coverage,
    planted_bugs::{self, PlantedBug},
    replay, report,
    run::{Plan, Recording, record},
    scenario,
    schedule::{Schedule, UserCluster},
    shrink::{self, signature},
    user_config::{ClusterFlags, UserConfig},
};

const USAGE: &str =
    "usage: sim --seed N [--scenario NAME] [--bug NAME] [--history FILE] [--blind] [--coverage]
       sim --seed N --config FILE [--nodes N] [--racks N]
       sim describe --config FILE [--nodes N] [--racks N]
       sim replay FILE
       sim shrink FILE [--seconds N]
       sim list
       sim bugs
       sim markers
       sim pairs";

/// The scenario that can run on a user's cluster.
const SWARM: &str = "swarm";

/// How long `sim shrink` searches by default.
const SHRINK_SECONDS: &str = "120";

/// Runs the command that the process's arguments name.
#[must_use]
pub fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();

    match arguments.as_slice() {
        ["list"] => {
            for scenario in scenario::all() {
                println!("{}", scenario.name);
            }
            ExitCode::SUCCESS
        }
        ["bugs"] => {
            for bug in planted_bugs::ALL {
                print_bug(bug);
            }
            ExitCode::SUCCESS
        }
        ["pairs"] => {
            scenario::allowed_pairs().iter().for_each(|[one, other]| println!("{one} {other}"));
            ExitCode::SUCCESS
        }
        ["markers"] => {
            coverage::ALL.iter().for_each(|marker| println!("{marker}"));
            ExitCode::SUCCESS
        }
        ["describe", options @ ..] => describe(options).unwrap_or_else(refuse),
        ["replay", file] => replay_file(file.as_ref()).unwrap_or_else(refuse),
        ["shrink", file] => shrink_file(file.as_ref(), SHRINK_SECONDS).unwrap_or_else(refuse),
        ["shrink", file, "--seconds", seconds] => {
            shrink_file(file.as_ref(), seconds).unwrap_or_else(refuse)
        }
        options => Options::parse(options).map_or_else(refuse, |request| request.run()),
    }
}

fn refuse(error: impl std::fmt::Display) -> ExitCode {
    eprintln!("{error:#}");
    ExitCode::from(2)
}

/// Prints how the swarm would run a user's cluster.
fn describe(options: &[&str]) -> Result<ExitCode> {
    let mut flags = ClusterFlags::default();
    for pair in options.chunks(2) {
        let [flag, value] = pair else { bail!("{USAGE}") };
        flags.set(flag, value)?;
    }

    println!("{}", flags.load()?.context(USAGE)?);
    Ok(ExitCode::SUCCESS)
}

fn replay_file(file: &Path) -> Result<ExitCode> {
    let recording = replay::replay(&replay::load(file)?)?;
    print_result(&recording);
    if recording.result.is_ok() {
        return Ok(ExitCode::SUCCESS);
    }
    write_report(&recording, "-replay", &format!("cargo xtask sim replay {}", file.display()));
    Ok(ExitCode::FAILURE)
}

/// Shrinks a schedule, and writes the result and its timeline beside it.
fn shrink_file(file: &Path, seconds: &str) -> Result<ExitCode> {
    let seconds: u32 = seconds.parse().with_context(|| format!("invalid --seconds {seconds}"))?;
    let started_at = Instant::now();
    let original = replay::replay(&replay::load(file)?)?;
    let failure =
        original.result.as_ref().err().context("the schedule does not fail on this build")?;
    let (expected, before) = (signature(failure), original.schedule.started().count());
    let jobs = std::thread::available_parallelism().map_or(1, usize::from);
    let time_max = Duration::from_secs(seconds.into());
    let shrunk = shrink::shrink(original.schedule, time_max, jobs, |schedule| {
        let recording = replay::replay(schedule).ok()?;
        (signature(recording.result.as_ref().err()?) == expected).then_some(recording.schedule)
    });
    let recording = replay::replay(&shrunk.schedule)?;
    print_result(&recording);
    println!(
        "shrunk from {before} to {} events in {:.0} s and {} runs{}",
        shrunk.schedule.started().count(),
        started_at.elapsed().as_secs_f64(),
        shrunk.runs,
        if shrunk.is_minimal { "" } else { "; the time ran out" }
    );
    for event in shrunk.schedule.started() {
        let node = event.node.map(|node| format!(" of node {node}")).unwrap_or_default();
        let when = event.when.as_ref().map(|when| format!(", when {when}")).unwrap_or_default();
        println!("{:9.3} s  {}{node}{when}", f64::from(event.at_ms) / 1e3, event.action);
    }
    println!("choices: {}", shrunk.schedule.choices.join(", "));
    let stem = file.with_extension("shrunk");
    let command = format!("cargo xtask sim replay {}.json", stem.display());
    let report = report::write(&recording, &stem, &command)?;
    println!("timeline: {}\nreproduce: {command}", report.timeline.display());
    Ok(ExitCode::SUCCESS)
}

fn print_result(Recording { result, schedule, .. }: &Recording) {
    let seed = schedule.seed;
    match result {
        Ok(outcome) => {
            let simulated = outcome.simulated.as_secs_f64();
            println!("seed {seed} trace {:016x}", outcome.trace);
            println!("seed {seed} simulated {simulated:.1}");
            if let Some(error) = &outcome.ignored_error {
                println!("seed {seed} failure ignored by --blind: {error:#}");
            }
        }
        Err(failure) => {
            match failure.property() {
                Some(property) => {
                    println!("seed {seed} violates {property}: {:#}", failure.error);
                }
                None => println!("seed {seed} failed: {:#}", failure.error),
            }
            if let Some(bug) = &schedule.bug {
                println!("bug {bug} was met {} times", failure.times_met);
            }
        }
    }
}

/// Writes the report of a failed run, if there is a directory for reports.
fn write_report(recording: &Recording, suffix: &str, command: &str) {
    let Some(directory) = std::env::var_os(REPORTS_VARIABLE) else { return };
    let Schedule { scenario, seed, bug, .. } = &recording.schedule;
    let bug = bug.as_ref().map(|bug| format!("{bug}-")).unwrap_or_default();
    let stem = Path::new(&directory).join(format!("{bug}{scenario}-{seed}{suffix}"));
    match report::write(recording, &stem, command) {
        Ok(report) => {
            println!("seed {seed} timeline {}", report.timeline.display());
            println!("seed {seed} schedule {}", report.schedule.display());
        }
        Err(error) => eprintln!("{error:#}"),
    }
}

/// Prints a planted bug as one line of tab-separated fields.
fn print_bug(bug: &PlantedBug) {
    let PlantedBug { tier, title, scenario, properties, .. } = bug;
    let name = bug.name();
    let (tier, seeds, properties) = (tier.name(), tier.seeds_max(), properties.join(","));
    println!("{name}\t{tier}\t{seeds}\t{scenario}\t{properties}\t{title}");
}

/// The parsed command line.
struct Options {
    plan: Plan,
    /// The user's own cluster, and the flags that name it.
    cluster: Option<UserCluster>,
    cluster_flags: ClusterFlags,
    /// The output file for the client history.
    history: Option<PathBuf>,
    prints_coverage: bool,
}

impl Options {
    /// Parses the options. The error is the message to print.
    fn parse(options: &[&str]) -> Result<Self, String> {
        let (mut seed, mut name, mut bug, mut history) = (None, None, None, None);
        let (mut is_blind, mut prints_coverage) = (false, false);
        let mut cluster_flags = ClusterFlags::default();
        let mut options = options.iter();
        while let Some(option) = options.next() {
            if matches!(*option, "--blind" | "--coverage") {
                is_blind |= *option == "--blind";
                prints_coverage |= *option == "--coverage";
                continue;
            }
            let value = *options.next().ok_or(USAGE)?;
            match *option {
                "--seed" => {
                    let number = value.parse::<u64>();
                    let invalid_seed = |_| format!("invalid seed {value}: expected a number");
                    seed = Some(number.map_err(invalid_seed)?);
                }
                "--scenario" => name = Some(value),
                "--bug" => {
                    let planted = planted_bugs::find(value);
                    let planted =
                        planted.ok_or_else(|| format!("no bug {value}: see `sim bugs`"))?;
                    bug = Some(planted);
                }
                "--history" => history = Some(value.into()),
                flag if ClusterFlags::NAMES.contains(&flag) => {
                    cluster_flags.set(flag, value).map_err(|error| error.to_string())?;
                }
                _ => return Err(USAGE.to_owned()),
            }
        }
        let seed = seed.ok_or(USAGE)?;

        let config = cluster_flags.load().map_err(|error| format!("{error:#}"))?;
        let cluster = config.map(UserConfig::into_cluster);
        if cluster.is_some() && *name.get_or_insert(SWARM) != SWARM {
            return Err(format!("--config runs only the scenario {SWARM}"));
        }

        let name = name.or_else(|| bug.map(|planted| planted.scenario));
        let bug = bug.map(|planted| planted.bug);
        let scenario = scenario::pick(name, seed).map_err(|error| error.to_string())?;
        Ok(Self {
            plan: Plan { scenario, seed, bug, is_blind },
            cluster,
            cluster_flags,
            history,
            prints_coverage,
        })
    }

    fn run(&self) -> ExitCode {
        let recording = record(self.plan, self.cluster.clone());
        print_result(&recording);
        // The CPU time varies, and stdout is the same in every run of a seed.
        eprintln!("seed {} density {}", self.plan.seed, Density::of(&recording));
        for marker in recording.reached.keys().filter(|_| self.prints_coverage) {
            println!("seed {} reached {marker}", self.plan.seed);
        }
        for choice in recording.schedule.choices.iter().filter(|_| self.prints_coverage) {
            println!("seed {} chose {choice}", self.plan.seed);
        }
        if self.prints_coverage {
            let names: Vec<_> = recording.switches.iter().map(|bug| format!("{bug:?}")).collect();
            println!("seed {} switches {}", self.plan.seed, names.join(" "));
        }
        let result = &recording.result;
        let report = match result {
            Ok(outcome) => Some(&outcome.history_report),
            Err(failure) => failure.history_report.as_ref(),
        };
        let is_written = report.is_none_or(|report| self.report_history(report));
        if result.is_err() {
            write_report(&recording, "", &self.reproduce_command());
            println!("add --history FILE.edn to write the client history for Jepsen's checker");
            println!("reproduce: {}", self.reproduce_command());
        }
        if result.is_ok() && is_written { ExitCode::SUCCESS } else { ExitCode::FAILURE }
    }

    /// Prints the anomalies of the history and writes it to the output file. Returns false if the
    /// write failed.
    fn report_history(&self, report: &HistoryReport) -> bool {
        let (seed, anomalies) = (self.plan.seed, report.anomalies());
        if !anomalies.is_empty() {
            println!("seed {seed} history: {}", anomalies.join(", "));
        } else if self.plan.is_blind {
            println!("seed {seed} history: nothing");
        }
        match report.late_end_txn_anomalies() {
            0 => {}
            count => println!("seed {seed} counted {count} anomalies of a late EndTxn"),
        }
        let Some(file) = &self.history else { return true };
        let history = report.history();
        let is_json = file.extension().is_some_and(|extension| extension == "json");
        let text = if is_json { history.to_json() } else { history.to_edn() };
        #[allow(clippy::disallowed_methods, reason = "writes to the real file system")]
        let written = std::fs::write(file, text);
        if let Err(error) = &written {
            eprintln!("{}: {error}", file.display());
        }
        written.is_ok()
    }

    /// The command that reproduces this run.
    fn reproduce_command(&self) -> String {
        let Plan { scenario, seed, bug, is_blind } = self.plan;

        // `--config` implies the swarm, and xtask refuses it together with `--scenario`.
        let mut command = if self.cluster.is_some() {
            format!("cargo xtask sim --seed {seed}{}", self.cluster_flags)
        } else {
            format!("cargo xtask sim --scenario {} --seed {seed}", scenario.name)
        };
        if let Some(bug) = bug {
            command = format!("{command} --bug {bug:?}");
        }
        if is_blind { format!("{command} --blind") } else { command }
    }
}

//! `cargo xtask sim`: runs simulator seeds on all cores, one process per seed. Its subcommands
//! shrink failures, and measure how well the simulator finds bugs.

mod campaign;
mod corpus;
pub(crate) mod coverage;
mod fresh;
mod mutants;
mod options;
pub(crate) mod outside_crate;
mod parallel;
mod planted_bugs;
pub(crate) mod regressions;
mod rules;
mod seed_run;
mod shrink;

use crate::project::Project;
use crate::step::{Level, Outcome, StepContext};
use crate::toolchain::{BuildMode, Toolchain};
use anyhow::{Context, Result, bail};
use campaign::{Campaign, Report, Until};
use seed_run::RunOptions;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::process::{Command, ExitCode};
use std::time::Duration;

/// The scenario that checks the client library's delivery guarantees.
const CLIENT_LIBRARY: &str = "client_survives_kills_and_power_loss";

/// The name that lets each seed select a scenario of transactions.
const TRANSACTIONS: &str = "transactions";

/// The variable that tells the simulator where to write the reports of failures.
const REPORTS_VARIABLE: &str = "OTTLA_SIM_REPORTS";

/// A run of a large cluster that takes longer is considered hung.
const SCALE_TIME_MAX: Duration = Duration::from_secs(900);

pub(crate) fn run(arguments: &[String]) -> Result<ExitCode> {
    let project = Project::locate()?;
    let (first, rest) =
        arguments.split_first().map_or(("", arguments), |(it, rest)| (it.as_str(), rest));
    match first {
        "coverage" => coverage::run(&project, rest),
        "fresh" => fresh::run(&project, rest),
        "mutants" => mutants::run(&project, rest),
        "replay" | "shrink" => {
            let mut command = Command::new(built_program(&project)?);
            let status = command.args(arguments).env(REPORTS_VARIABLE, reports(&project)).status();
            let code = status.context("starting the simulator")?.code();
            Ok(code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1).into())
        }
        "shrink-bugs" => shrink::planted_bugs(&project, rest),
        _ => run_seeds(&project, Request::parse(arguments)?),
    }
}

fn run_seeds(project: &Project, request: Request) -> Result<ExitCode> {
    let program = built_program(project)?;
    match request {
        Request::List => run_in_foreground(Command::new(program).arg("list")),
        Request::Bugs => planted_bugs::check_all(project),
        Request::One(seed, options) => {
            let mut command = options.command(&program, seed);
            command.env("RUST_BACKTRACE", "1").env(REPORTS_VARIABLE, reports(project));
            let code = run_in_foreground(&mut command)?;
            if code != ExitCode::SUCCESS {
                println!("{}", options.reproduce(seed));
            }
            Ok(code)
        }
        Request::Campaign(seeds, options) => {
            let until = match options.bug {
                Some(_) => Until::FirstViolation,
                None => Until::LastSeed,
            };
            let campaign = Campaign::new(project, options)?;
            let report = campaign.run(seeds, until)?;
            print_report(&campaign, &report);
            Ok(if report.violations.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
        }
    }
}

fn print_report(campaign: &Campaign, report: &Report) {
    for failure in campaign.failures(report) {
        println!("{failure}\n");
    }
    println!(
        "{} seeds, {} failures, {:.1} s; {:.0} simulated s, {:.1} for each second of a core",
        report.seeds,
        report.violations.len(),
        report.elapsed.as_secs_f64(),
        report.simulated,
        report.speed()
    );
    if report.late_end_txn_anomalies > 0 {
        let count = report.late_end_txn_anomalies;
        println!("{count} anomalies in transaction protocol 1 were traced to a late EndTxn");
    }
}

/// A step of `cargo xtask test`: each seed runs the scenario that it selects.
pub(crate) fn check_seeds(stage: &mut StepContext<'_>) -> Result<Outcome> {
    // Seven seeds in ten select a cluster swarm, which takes several seconds.
    let seeds = match stage.level {
        Level::Quick => 1..=5,
        Level::Standard => 1..=60,
        Level::Full => 1..=1000,
    };
    check(stage, seeds, None)
}

/// A step of `cargo xtask test`: runs the client library against a node that crashes repeatedly.
pub(crate) fn check_client_library(stage: &mut StepContext<'_>) -> Result<Outcome> {
    let seeds = match stage.level {
        Level::Quick => 1..=5,
        Level::Standard => 1..=30,
        Level::Full => 1..=200,
    };
    check(stage, seeds, Some(CLIENT_LIBRARY))
}

/// A step of `cargo xtask test`: each seed runs the scenario of transactions that it selects.
pub(crate) fn check_transactions(stage: &mut StepContext<'_>) -> Result<Outcome> {
    let seeds = match stage.level {
        Level::Quick => 1..=2,
        Level::Standard => 1..=20,
        Level::Full => 1..=300,
    };
    check(stage, seeds, Some(TRANSACTIONS))
}

/// A step of `cargo xtask test`: planted bugs are detected within their seed limits. `--full` plants all.
pub(crate) fn check_planted_bugs(stage: &mut StepContext<'_>) -> Result<Outcome> {
    stage.build(build(stage.toolchain).arg("--quiet"))?;
    let bugs = planted_bugs::list(stage.project)?;
    let names = match stage.level {
        Level::Full => bugs.iter().map(|bug| bug.name.as_str()).collect(),
        Level::Quick | Level::Standard => planted_bugs::QUICK_BUGS.to_vec(),
    };
    let mut undetected = Vec::new();
    for &name in &names {
        let bug = bugs.iter().find(|bug| bug.name == name);
        let bug = bug.with_context(|| format!("`sim bugs` does not list {name}"))?;
        let detection = planted_bugs::detect(stage.project, bug)?;
        stage.log.note(&format!("{detection:?}"))?;
        if !detection.is_detected() {
            undetected.push(name);
        }
    }
    if !undetected.is_empty() {
        bail!("planted bugs not detected: {}", undetected.join(", "));
    }
    Ok(Outcome::Passed(format!("{} bugs", names.len())))
}

/// A step of `cargo xtask test`: runs clusters of 3, 30 and 100 brokers, and logs their costs.
pub(crate) fn check_scale(stage: &mut StepContext<'_>) -> Result<Outcome> {
    stage.build(build(stage.toolchain).arg("--quiet"))?;
    for brokers in [3, 30, 100] {
        let scenario = Some(format!("failover_with_{brokers}_brokers"));
        let options = RunOptions { scenario, ..RunOptions::default() };
        let mut command = options.command(&program(stage.project), 1);
        stage.log.run(command.env("RUST_LOG", "sim::scale=info"), SCALE_TIME_MAX)?;
    }
    Ok(Outcome::Passed(format!("figures in {}", stage.log.path().display())))
}

fn check(
    stage: &mut StepContext<'_>,
    seeds: RangeInclusive<u64>,
    scenario: Option<&str>,
) -> Result<Outcome> {
    stage.build(build(stage.toolchain).arg("--quiet"))?;
    let options = RunOptions { scenario: scenario.map(str::to_owned), ..RunOptions::default() };
    let campaign = Campaign::new(stage.project, options)?;
    let report = campaign.run(seeds, Until::LastSeed)?;
    for failure in campaign.failures(&report) {
        stage.log.note(&failure)?;
    }
    if !report.violations.is_empty() {
        bail!("{} of {} seeds failed", report.violations.len(), report.seeds);
    }
    Ok(Outcome::Passed(format!("{} seeds", report.seeds)))
}

#[derive(Debug, PartialEq, Eq)]
enum Request {
    List,
    Bugs,
    One(u64, RunOptions),
    Campaign(RangeInclusive<u64>, RunOptions),
}

impl Request {
    fn parse(arguments: &[String]) -> Result<Self> {
        match arguments {
            [only] if only == "list" => return Ok(Self::List),
            [only] if only == "bugs" || only == "museum" => return Ok(Self::Bugs),
            _ => {}
        }
        let (mut seeds, mut options) = (None, RunOptions::default());
        let mut rest = arguments.iter();
        while let Some(name) = rest.next() {
            if name == "--blind" {
                options.is_blind = true;
                continue;
            }
            let value = rest.next().with_context(|| format!("{name} needs a value"))?;
            match name.as_str() {
                "--seed" => {
                    let seed = parse_seed(value)?;
                    seeds = Some(seed..=seed);
                }
                "--seeds" => {
                    let (from, to) =
                        value.split_once("..").context("--seeds takes a range A..B")?;
                    seeds = Some(parse_seed(from)?..=parse_seed(to)?);
                }
                "--scenario" => options.scenario = Some(value.clone()),
                "--bug" => options.bug = Some(value.clone()),
                "--history" => options.history = Some(value.clone()),
                unknown => bail!("unknown option {unknown} for sim"),
            }
        }
        let seeds = seeds.context("sim needs --seed N or --seeds A..B")?;
        if seeds.is_empty() {
            bail!("the seed range {}..{} is empty", seeds.start(), seeds.end());
        }
        if seeds.start() == seeds.end() {
            return Ok(Self::One(*seeds.start(), options));
        }
        if options.history.is_some() {
            bail!("--history needs a single seed");
        }
        Ok(Self::Campaign(seeds, options))
    }
}

fn parse_seed(text: &str) -> Result<u64> {
    text.parse().with_context(|| format!("{text:?} is not a seed"))
}

/// The command that builds the simulator.
pub(crate) fn build(toolchain: &Toolchain) -> Command {
    let mut build = toolchain.cargo(BuildMode::Simulation, "build");
    build.args(["--package", "sim", "--bin", "sim"]);
    build
}

pub(crate) fn program(project: &Project) -> PathBuf {
    // The simulator's target directory, its profile and its binary are all named `sim`.
    project.target.join("sim/sim/sim")
}

/// Builds the simulator, and returns its path.
fn built_program(project: &Project) -> Result<PathBuf> {
    if !build(&Toolchain::prepare(project)?).status().context("running cargo build")?.success() {
        bail!("failed to build the simulator");
    }
    Ok(program(project))
}

/// The directory for the schedules and timelines of failures.
fn reports(project: &Project) -> PathBuf {
    let default = || project.target.join("sim-failures");
    std::env::var_os(REPORTS_VARIABLE).map_or_else(default, PathBuf::from)
}

fn run_in_foreground(command: &mut Command) -> Result<ExitCode> {
    let status = command.status().context("starting the simulator")?;
    Ok(if status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Option<Request> {
        let arguments: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        Request::parse(&arguments).ok()
    }

    #[test]
    fn museum_is_an_alias_of_bugs() {
        assert_eq!(parse("bugs"), Some(Request::Bugs));
        assert_eq!(parse("museum"), Some(Request::Bugs));
    }

    #[test]
    fn parses_one_seed_or_an_inclusive_range() {
        assert_eq!(parse("--seed 42"), Some(Request::One(42, RunOptions::default())));
        assert_eq!(
            parse("--seeds 1..500"),
            Some(Request::Campaign(1..=500, RunOptions::default()))
        );
        let options = RunOptions {
            scenario: Some("crash".to_owned()),
            bug: Some("VoteBeforeSync".to_owned()),
            history: Some("h.edn".to_owned()),
            is_blind: true,
        };
        let line = "--scenario crash --bug VoteBeforeSync --seed 7 --blind --history h.edn";
        assert_eq!(parse(line), Some(Request::One(7, options)));
        let invalid = ["", "--seeds 5..1", "--seed", "--seed x", "--beast y"];
        for invalid in invalid.into_iter().chain(["--seeds 1..2 --history h.edn"]) {
            assert_eq!(parse(invalid), None, "{invalid}");
        }
    }
}

//! `cargo xtask sim`: runs simulator seeds on all cores, one process per seed. Its subcommands
//! shrink failures, and measure how well the simulator finds bugs.

mod campaign;
mod corpus;
pub(crate) mod coverage;
mod density;
mod fresh;
mod known_bugs;
mod mutants;
pub(crate) mod outside_crate;
pub(crate) mod parallel;
mod planted_bugs;
pub(crate) mod real_disks;
pub(crate) mod regressions;
mod rules;
mod seed_run;
mod shrink;
mod user_cluster;

use crate::project::Project;
use crate::step::{Level, Outcome, StepContext};
use crate::toolchain::{BuildMode, Toolchain};
use crate::watchdog::Limit;
use anyhow::{Context, Result, bail, ensure};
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

/// The name that lets each seed select a directed or conformance scenario.
const DIRECTED: &str = "directed";

/// The variable that tells the simulator where to write the reports of failures.
const REPORTS_VARIABLE: &str = "OTTLA_SIM_REPORTS";

/// A run of a large cluster that computes longer is considered hung.
const SCALE_TIME_MAX: Duration = Duration::from_secs(900);

#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct Options {
    #[command(subcommand)]
    subcommand: Option<Subcommand>,
    /// Run one simulation, and show its output.
    #[arg(long, value_name = "N", conflicts_with = "seeds")]
    #[arg(required_unless_present_any = ["seeds", "config"])]
    seed: Option<u64>,
    /// Run the seeds A to B, inclusive.
    #[arg(long, value_name = "A..B", value_parser = parse_range)]
    seeds: Option<RangeInclusive<u64>>,
    #[command(flatten)]
    run: RunOptions,
}

#[derive(Debug, clap::Subcommand)]
enum Subcommand {
    /// List the scenarios.
    List,
    /// Enable each planted bug in turn, and report how soon it is detected.
    Bugs,
    /// Measure the CPU time until the default swarm finds each known bug.
    KnownBugs(known_bugs::Options),
    /// Run seeds that were never used, and shrink the failures.
    Fresh {
        #[arg(long, value_name = "N", default_value_t = 30)]
        minutes: u64,
    },
    /// Run the schedule that a failure has stored.
    Replay(Passed),
    /// Reduce that schedule to the faults that the failure needs, within --seconds N.
    Shrink(Passed),
    /// Shrink a failure of each of ten planted bugs, and report the sizes.
    ShrinkBugs {
        #[arg(long, value_name = "N")]
        seconds: Option<u64>,
    },
    /// List the markers, the pairs of features and the lines that a campaign never reaches.
    Coverage(coverage::Options),
    /// Report which of 100 mutants the simulator and the unit tests kill.
    Mutants(mutants::Options),
    /// Compare the simulated disk with ext4 and XFS, after power cuts of a virtual machine.
    RealDisks(real_disks::Options),
}

#[derive(Debug, clap::Args)]
struct Passed {
    /// The schedule's file, and further arguments of the simulator.
    #[arg(value_name = "FILE", required = true, allow_hyphen_values = true)]
    arguments: Vec<String>,
}

fn parse_range(text: &str) -> Result<RangeInclusive<u64>> {
    let (from, to) = text.split_once("..").context("it is no range A..B")?;
    let seeds = from.parse()?..=to.parse()?;
    ensure!(!seeds.is_empty(), "the range is empty");
    Ok(seeds)
}

pub(crate) fn run(options: Options) -> Result<ExitCode> {
    let project = &Project::locate()?;
    let pass_on = |name: &str, Passed { arguments }| {
        let mut command = Command::new(built_program(project)?);
        let status =
            command.arg(name).args(arguments).env(REPORTS_VARIABLE, reports(project)).status();
        let code = status.context("starting the simulator")?.code();
        Ok(code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1).into())
    };
    match options.subcommand {
        Some(Subcommand::List) => {
            run_in_foreground(Command::new(built_program(project)?).arg("list"))
        }
        Some(Subcommand::Bugs) => {
            built_program(project).and_then(|_| planted_bugs::check_all(project))
        }
        Some(Subcommand::KnownBugs(options)) => known_bugs::run(project, &options),
        Some(Subcommand::Fresh { minutes }) => fresh::run(project, minutes),
        Some(Subcommand::Replay(passed)) => pass_on("replay", passed),
        Some(Subcommand::Shrink(passed)) => pass_on("shrink", passed),
        Some(Subcommand::ShrinkBugs { seconds }) => shrink::planted_bugs(project, seconds),
        Some(Subcommand::Coverage(options)) => coverage::run(project, &options),
        Some(Subcommand::Mutants(options)) => mutants::run(project, &options),
        Some(Subcommand::RealDisks(options)) => real_disks::run(&options),
        None => {
            let seeds = options.seed.map(|seed| seed..=seed).or(options.seeds);
            run_seeds(project, seeds.unwrap_or(user_cluster::SEEDS), options.run)
        }
    }
}

fn run_seeds(
    project: &Project,
    seeds: RangeInclusive<u64>,
    options: RunOptions,
) -> Result<ExitCode> {
    let (seed, is_single) = (*seeds.start(), seeds.start() == seeds.end());
    ensure!(is_single || options.history.is_none(), "--history needs a single seed");
    let program = built_program(project)?;
    if !options.cluster.describe(&program)? {
        return Ok(ExitCode::from(2));
    }

    if is_single {
        let mut command = options.command(&program, seed);
        command.env("RUST_BACKTRACE", "1").env(REPORTS_VARIABLE, reports(project));
        let code = run_in_foreground(&mut command)?;
        if code != ExitCode::SUCCESS {
            println!("{}", options.reproduce(seed));
        }
        return Ok(code);
    }
    let until = if options.bug.is_some() { Until::FirstViolation } else { Until::LastSeed };
    let campaign = Campaign::new(project, options)?;
    let report = campaign.run(seeds, until)?;
    print_report(&campaign, &report);
    Ok(if report.violations.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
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
    println!("{}", report.density);
    if report.late_end_txn_anomalies > 0 {
        let count = report.late_end_txn_anomalies;
        println!("{count} anomalies in transaction protocol 1 were traced to a late EndTxn");
    }
}

/// A step of `cargo xtask test`: runs the swarm.
pub(crate) fn check_seeds(stage: &mut StepContext<'_>) -> Result<Outcome> {
    let seeds = match stage.level {
        Level::Quick | Level::Standard => 1..=5,
        // CI has run the standard level's seeds before.
        Level::Ci => 6..=30,
        Level::Full => 1..=1000,
    };
    check(stage, seeds, None)
}

/// A step of `cargo xtask test`: runs the client library against a node that crashes repeatedly.
pub(crate) fn check_client_library(stage: &mut StepContext<'_>) -> Result<Outcome> {
    let seeds = match stage.level {
        Level::Quick | Level::Standard => 1..=5,
        Level::Ci => 1..=30,
        Level::Full => 1..=200,
    };
    check(stage, seeds, Some(CLIENT_LIBRARY))
}

/// A step of `cargo xtask test`: each seed runs the scenario of transactions that it selects.
pub(crate) fn check_transactions(stage: &mut StepContext<'_>) -> Result<Outcome> {
    let seeds = match stage.level {
        Level::Quick | Level::Standard => 1..=2,
        Level::Ci => 1..=20,
        Level::Full => 1..=300,
    };
    check(stage, seeds, Some(TRANSACTIONS))
}

/// A step of `cargo xtask test`: planted bugs are detected within their seed limits. `--full` plants all.
pub(crate) fn check_planted_bugs(stage: &mut StepContext<'_>) -> Result<Outcome> {
    stage.build(&mut build(stage.toolchain))?;
    let mut bugs = planted_bugs::list(stage.project)?;
    if stage.level != Level::Full {
        for bug in &mut bugs {
            bug.use_quick_scenario();
        }
    }

    let names = match stage.level {
        Level::Full => bugs.iter().map(|bug| bug.name.as_str()).collect(),
        Level::Quick | Level::Standard | Level::Ci => planted_bugs::QUICK_BUGS.to_vec(),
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
    stage.build(&mut build(stage.toolchain))?;
    for brokers in [3, 30, 100] {
        let scenario = Some(format!("failover_with_{brokers}_brokers"));
        let options = RunOptions { scenario, ..RunOptions::default() };
        let mut command = options.command(&program(stage.project), 1);
        stage.log.run_within(
            command.env("RUST_LOG", "sim::scale=info"),
            Limit::CpuTime(SCALE_TIME_MAX),
        )?;
    }
    Ok(Outcome::Passed(format!("figures in {}", stage.log.path().display())))
}

fn check(
    stage: &mut StepContext<'_>,
    seeds: RangeInclusive<u64>,
    scenario: Option<&str>,
) -> Result<Outcome> {
    stage.build(&mut build(stage.toolchain))?;
    let options = RunOptions { scenario: scenario.map(str::to_owned), ..RunOptions::default() };
    let campaign = Campaign::new(stage.project, options)?;
    stage.log.note(&format!("running seeds {} to {}", seeds.start(), seeds.end()))?;
    let report = campaign.run(seeds, Until::LastSeed)?;
    for failure in campaign.failures(&report) {
        stage.log.note(&failure)?;
    }
    if !report.violations.is_empty() {
        bail!("{} of {} seeds failed", report.violations.len(), report.seeds);
    }
    Ok(Outcome::Passed(format!("{} seeds", report.seeds)))
}

/// The command that builds the simulator.
pub(crate) fn build(toolchain: &Toolchain) -> Command {
    let mut build = toolchain.cargo(BuildMode::Simulation, "build");
    build.args(["--package", "ottla-sim", "--bin", "sim"]);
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

    fn parse(line: &str) -> Option<Options> {
        let crate::Command::Sim(options) = crate::parse(&format!("sim {line}"))? else {
            return None;
        };
        Some(options)
    }

    #[test]
    fn user_cluster_needs_no_seed_and_is_in_the_reproduce_line() {
        let options = parse("--config my$.properties --nodes 6 --racks 3").unwrap().run;
        assert_eq!(
            options.reproduce(4),
            "reproduce: cargo xtask sim --seed 4 --config 'my$.properties' --nodes 6 --racks 3"
        );
        for invalid in ["--seed 1 --nodes 3", "--config a --scenario b", "--config a --racks x"] {
            assert!(parse(invalid).is_none(), "{invalid}");
        }
    }

    #[test]
    fn parses_one_seed_or_an_inclusive_range() {
        assert_eq!(parse("--seeds 1..500").unwrap().seeds, Some(1..=500));
        let options = RunOptions {
            scenario: Some("crash".to_owned()),
            bug: Some("VoteBeforeSync".to_owned()),
            history: Some("h.edn".to_owned()),
            is_blind: true,
            ..RunOptions::default()
        };
        let parsed =
            parse("--scenario crash --bug VoteBeforeSync --seed 7 --blind --history h.edn");
        assert_eq!(parsed.map(|it| (it.seed, it.run)), Some((Some(7), options)));
        for invalid in ["", "--seeds 5..1", "--seed", "--seed x", "--beast y"] {
            assert!(parse(invalid).is_none(), "{invalid}");
        }
    }
}

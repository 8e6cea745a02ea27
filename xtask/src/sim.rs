//! `cargo xtask sim`: runs simulator seeds on all cores, one process per seed, and checks that
//! planted bugs are detected.

mod campaign;
mod planted_bugs;
mod seed_run;

use crate::project::Project;
use crate::step::{Level, Outcome, Stage};
use crate::toolchain::{Toolchain, World};
use anyhow::{Context, Result, bail};
use campaign::{Campaign, Report, Until};
use seed_run::Play;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::process::{Command, ExitCode};

/// The scenario that checks the client library's delivery guarantees.
const CLIENT_LIBRARY: &str = "client_survives_kills_and_power_loss";

pub(crate) fn run(arguments: &[String]) -> Result<ExitCode> {
    let request = Request::parse(arguments)?;
    let project = Project::locate()?;
    let toolchain = Toolchain::prepare(&project)?;
    if !build(&toolchain).status().context("running cargo build")?.success() {
        bail!("failed to build the simulator");
    }
    let (program, logs) = (program(&project), logs(&project));
    match request {
        Request::List => show(Command::new(program).arg("list")),
        Request::Bugs => planted_bugs::tour(&program, &logs),
        Request::One(seed, play) => {
            let code = show(play.command(&program, seed).env("RUST_BACKTRACE", "1"))?;
            if code != ExitCode::SUCCESS {
                println!("{}", play.reproduce(seed));
            }
            Ok(code)
        }
        Request::Campaign(seeds, play) => {
            let until = match play.bug {
                Some(_) => Until::TheFirstViolation,
                None => Until::TheEnd,
            };
            let campaign = Campaign::new(&program, &logs, play)?;
            let report = campaign.run(seeds, until)?;
            tell(&campaign, &report);
            Ok(if report.violations.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
        }
    }
}

fn tell(campaign: &Campaign, report: &Report) {
    for failure in failures(campaign, report) {
        println!("{failure}\n");
    }
    println!(
        "{} seeds, {} failures, {:.1} s; {:.0} simulated s, {:.1} for each second of a core",
        report.seeds,
        report.violations.len(),
        report.took.as_secs_f64(),
        report.simulated,
        report.speed()
    );
}

fn failures(campaign: &Campaign, report: &Report) -> Vec<String> {
    let failure = |(seed, violation): &(u64, seed_run::Violation)| {
        format!("seed {seed}: {violation}\n{}", campaign.reproduce(*seed))
    };
    report.violations.iter().map(failure).collect()
}

/// A step of `cargo xtask test`: each seed runs the scenario that it selects.
pub(crate) fn check_seeds(stage: &mut Stage<'_>) -> Result<Outcome> {
    // Seven seeds in ten select a cluster swarm, which takes several seconds.
    let seeds = match stage.level {
        Level::Quick => 1..=5,
        Level::Standard => 1..=60,
        Level::Full => 1..=1000,
    };
    check(stage, seeds, None)
}

/// A step of `cargo xtask test`: runs the client library against a node that crashes repeatedly.
pub(crate) fn check_client_library(stage: &mut Stage<'_>) -> Result<Outcome> {
    let seeds = match stage.level {
        Level::Quick => 1..=5,
        Level::Standard => 1..=30,
        Level::Full => 1..=200,
    };
    check(stage, seeds, Some(CLIENT_LIBRARY))
}

/// A step of `cargo xtask test`: planted bugs are detected within their seed limits. `--full` plants all.
pub(crate) fn check_museum(stage: &mut Stage<'_>) -> Result<Outcome> {
    stage.build(build(stage.toolchain).arg("--quiet"))?;
    let (program, logs) = (program(stage.project), logs(stage.project));
    let exhibits = planted_bugs::exhibits(&program)?;
    let names = match stage.level {
        Level::Full => exhibits.iter().map(|exhibit| exhibit.name.as_str()).collect(),
        Level::Quick | Level::Standard => planted_bugs::SLICE.to_vec(),
    };
    let mut slow = Vec::new();
    for &name in &names {
        let exhibit = exhibits.iter().find(|exhibit| exhibit.name == name);
        let exhibit = exhibit.with_context(|| format!("`sim bugs` does not list {name}"))?;
        let hunt = planted_bugs::hunt(&program, &logs, exhibit)?;
        stage.journal.note(&format!("{hunt:?}"))?;
        if !hunt.is_caught() {
            slow.push(name);
        }
    }
    if !slow.is_empty() {
        bail!("planted bugs not detected: {}", slow.join(", "));
    }
    Ok(Outcome::Passed(format!("{} bugs", names.len())))
}

fn check(
    stage: &mut Stage<'_>,
    seeds: RangeInclusive<u64>,
    scenario: Option<&str>,
) -> Result<Outcome> {
    stage.build(build(stage.toolchain).arg("--quiet"))?;
    let play = Play { scenario: scenario.map(str::to_owned), ..Play::default() };
    let campaign = Campaign::new(&program(stage.project), &logs(stage.project), play)?;
    let report = campaign.run(seeds, Until::TheEnd)?;
    for failure in failures(&campaign, &report) {
        stage.journal.note(&failure)?;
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
    One(u64, Play),
    Campaign(RangeInclusive<u64>, Play),
}

impl Request {
    fn parse(arguments: &[String]) -> Result<Self> {
        match arguments {
            [only] if only == "list" => return Ok(Self::List),
            [only] if only == "bugs" || only == "museum" => return Ok(Self::Bugs),
            _ => {}
        }
        let (mut seeds, mut play) = (None, Play::default());
        let mut rest = arguments.iter();
        while let Some(name) = rest.next() {
            if name == "--blind" {
                play.is_blind = true;
                continue;
            }
            let value = rest.next().with_context(|| format!("{name} needs a value"))?;
            match name.as_str() {
                "--seed" => {
                    let seed = number(value)?;
                    seeds = Some(seed..=seed);
                }
                "--seeds" => {
                    let (from, to) =
                        value.split_once("..").context("--seeds takes a range A..B")?;
                    seeds = Some(number(from)?..=number(to)?);
                }
                "--scenario" => play.scenario = Some(value.clone()),
                "--bug" => play.bug = Some(value.clone()),
                "--history" => play.history = Some(value.clone()),
                unknown => bail!("unknown option {unknown} for sim"),
            }
        }
        let seeds = seeds.context("sim needs --seed N or --seeds A..B")?;
        if seeds.is_empty() {
            bail!("the seed range {}..{} is empty", seeds.start(), seeds.end());
        }
        if seeds.start() == seeds.end() {
            return Ok(Self::One(*seeds.start(), play));
        }
        if play.history.is_some() {
            bail!("--history needs a single seed");
        }
        Ok(Self::Campaign(seeds, play))
    }
}

fn number(text: &str) -> Result<u64> {
    text.parse().with_context(|| format!("{text:?} is not a seed"))
}

/// The command that builds the simulator.
pub(crate) fn build(toolchain: &Toolchain) -> Command {
    let mut build = toolchain.cargo(World::Simulation, "build");
    build.args(["--package", "sim", "--bin", "sim"]);
    build
}

pub(crate) fn program(project: &Project) -> PathBuf {
    // The simulator's target directory, its profile and its binary are all named `sim`.
    project.target.join("sim/sim/sim")
}

fn logs(project: &Project) -> PathBuf {
    project.target.join("xtask-logs")
}

fn show(command: &mut Command) -> Result<ExitCode> {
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
        assert_eq!(parse("--seed 42"), Some(Request::One(42, Play::default())));
        assert_eq!(parse("--seeds 1..500"), Some(Request::Campaign(1..=500, Play::default())));
        let play = Play {
            scenario: Some("crash".to_owned()),
            bug: Some("VoteBeforeSync".to_owned()),
            history: Some("h.edn".to_owned()),
            is_blind: true,
        };
        let line = "--scenario crash --bug VoteBeforeSync --seed 7 --blind --history h.edn";
        assert_eq!(parse(line), Some(Request::One(7, play)));
        let wrong = ["", "--seeds 5..1", "--seed", "--seed x", "--beast y"];
        for wrong in wrong.into_iter().chain(["--seeds 1..2 --history h.edn"]) {
            assert_eq!(parse(wrong), None, "{wrong}");
        }
    }
}

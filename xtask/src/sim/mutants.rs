//! `cargo xtask sim mutants`: mutates the rules, and reports which mutants the unit tests and the
//! simulator kill. `docs/internals/simulation.md#mutation-testing` describes the method.

mod build;
mod sites;
#[cfg(test)]
mod switch;
mod trial;

use super::rules::AREA_NAMES;
use super::{corpus, parallel};
use crate::project::Project;
use crate::toolchain::Toolchain;
use anyhow::{Context, Result};
use build::Scratch;
use sites::{Mutant, hash};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};
use trial::{Baseline, Reached, Verdict};

/// The size of a sample is this times the number of areas.
const MUTANTS_PER_AREA: usize = 25;

/// The seeds of each main swarm among which a mutant's runs are chosen.
const SWARM_SEEDS: u64 = 24;

/// The mutants that no client could tell from the original, each with the reason.
const EQUIVALENT: &str = "sim/equivalent-mutants.txt";

/// The exit status when the time is up. The same command then continues.
const UNFINISHED: u8 = 3;

#[derive(Debug, clap::Args)]
pub(super) struct Options {
    /// The number of the random sample.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    sample: u64,
    /// Start no mutant after this time. The same command then continues.
    #[arg(long, value_name = "N", default_value_t = 60)]
    minutes: u64,
    /// Try these mutants instead of a sample.
    #[arg(long, value_name = "ID,..")]
    only: Option<String>,
}

pub(super) fn run(project: &Project, options: &Options) -> Result<ExitCode> {
    let (sample, time_max) =
        (options.sample, Duration::from_secs(options.minutes.saturating_mul(60)));
    let toolchain = &Toolchain::prepare(project)?;
    let started_at = Instant::now();

    let scratch = Scratch::prepare(project, project.target.join("mutants/source"))?;
    let chosen = match &options.only {
        Some(ids) => ids.split(',').map(|id| find(&scratch.mutants, id)).collect::<Result<_>>()?,
        None => draw_sample(&scratch.mutants, sample),
    };
    let results = project.target.join(format!("mutants/{:016x}", scratch.fingerprint));
    std::fs::create_dir_all(&results).with_context(|| format!("creating {}", results.display()))?;
    eprintln!("{} mutants; the results are kept in {}", scratch.mutants.len(), results.display());
    let baseline = measure_baseline(project, toolchain, &scratch, &results)?;
    write_list(&scratch.mutants, &baseline, &results.join("mutants.tsv"))?;

    let verdicts = parallel::map(&chosen, |mutant| {
        let file = results.join(format!("{}.verdict", mutant.id));
        if !file.is_file() && started_at.elapsed() < time_max {
            let verdict = baseline.try_mutant(mutant, &file.with_extension("log"))?;
            std::fs::write(&file, verdict.to_line()).context("storing a verdict")?;
            eprintln!("{} {}: {}", mutant.id, mutant.location, verdict.summary());
        }
        Ok(std::fs::read_to_string(file).ok().and_then(|line| Verdict::from_line(&line)))
    })?;
    let tried: Vec<_> =
        chosen.iter().zip(verdicts).filter_map(|(mutant, it)| Some((*mutant, it?))).collect();
    let equivalent = std::fs::read_to_string(project.root.join(EQUIVALENT)).context(EQUIVALENT)?;
    let equivalent = equivalent.lines().filter_map(|line| line.split_once(' ')).collect();
    print!("{}", report(&tried, &equivalent)?);
    let reached = scratch.mutants.iter().filter(|mutant| baseline.is_reached(mutant)).count();
    println!(
        "\n{} runs reach {reached} of all {} mutants.",
        baseline.runs.len(),
        scratch.mutants.len()
    );
    if tried.len() < chosen.len() {
        println!(
            "The time is up with {} mutants left: run the command again.",
            chosen.len() - tried.len()
        );
        return Ok(ExitCode::from(UNFINISHED));
    }
    Ok(ExitCode::SUCCESS)
}

fn find<'a>(mutants: &'a [Mutant], id: &str) -> Result<&'a Mutant> {
    mutants
        .iter()
        .find(|mutant| mutant.id == id)
        .with_context(|| format!("no mutant has the id {id:?}"))
}

/// Draws equally many mutants of each area, by a hash of the sample's number and their ids. No
/// mutant of an earlier sample is drawn.
fn draw_sample(mutants: &[Mutant], sample: u64) -> Vec<&Mutant> {
    let draw = |area| {
        let mut left: Vec<_> = mutants.iter().filter(|mutant| mutant.area == area).collect();
        let mut drawn = Vec::new();
        for number in (1..=sample).take(left.len() + 1) {
            left.sort_by_key(|mutant| hash(format!("{number} {}", mutant.id).as_bytes()));
            drawn = left.drain(..MUTANTS_PER_AREA.min(left.len())).collect();
        }
        drawn.sort_by_key(|mutant| mutant.number);
        drawn
    };
    AREA_NAMES.into_iter().flat_map(draw).collect()
}

fn measure_baseline(
    project: &Project,
    toolchain: &Toolchain,
    scratch: &Scratch,
    results: &Path,
) -> Result<Baseline> {
    let simulator = results.join("sim");
    if !simulator.is_file() {
        scratch.build_simulator(project, toolchain, &simulator)?;
    }
    let programs = scratch.build_tests(toolchain)?;
    let runs = corpus::runs(&simulator, SWARM_SEEDS)?;
    eprintln!("finding the mutants that {} runs and the unit tests reach", runs.len());
    let by_runs = parallel::map(&runs, |run| {
        let file = results.join(format!("{}-{}.reached", run.scenario, run.seed));
        Reached::measure(&mut run.command(&simulator), &file)
    })?;
    let by_tests = parallel::map(&programs, |program| {
        let file =
            results.join(program.path.file_name().unwrap_or_default()).with_extension("reached");
        Reached::measure(&mut trial::test_command(program), &file)
    })?;
    Ok(Baseline {
        simulator,
        runs: runs.into_iter().zip(by_runs).collect(),
        tests: programs.into_iter().zip(by_tests).collect(),
    })
}

/// Lists all mutants, and whether a run reaches each.
fn write_list(mutants: &[Mutant], baseline: &Baseline, file: &Path) -> Result<()> {
    let line = |mutant: &Mutant| {
        let Mutant { id, number, area, location, description } = mutant;
        let reached = if baseline.is_reached(mutant) { "reached" } else { "unreached" };
        format!("{id}\t{number}\t{area}\t{reached}\t{location}\t{description}\n")
    };
    std::fs::write(file, mutants.iter().map(line).collect::<String>())
        .context("listing the mutants")
}

impl Verdict {
    fn to_line(&self) -> String {
        let [simulator, unit_test] =
            [&self.simulator, &self.unit_test].map(|it| it.as_deref().unwrap_or_default());
        format!("{}\t{unit_test}\t{simulator}", self.seeds)
    }

    fn from_line(line: &str) -> Option<Self> {
        let mut fields = line.splitn(3, '\t');
        let seeds = fields.next()?.parse().ok()?;
        let mut killer = || fields.next().map(|text| (!text.is_empty()).then(|| text.to_owned()));
        Some(Self { seeds, unit_test: killer()?, simulator: killer()? })
    }

    fn summary(&self) -> String {
        let simulator = match (&self.simulator, self.seeds) {
            (Some(run), seeds) => format!("killed at seed {seeds} ({run})"),
            (None, 0) => "not reached".to_owned(),
            (None, seeds) => format!("survives {seeds} seeds"),
        };
        format!(
            "simulator: {simulator}; unit tests: {}",
            self.unit_test.as_deref().unwrap_or("survives")
        )
    }
}

/// Each mutant's verdict, and the kill rates. A mutant that the simulator kills is not equivalent.
fn report(tried: &[(&Mutant, Verdict)], reasons: &BTreeMap<&str, &str>) -> Result<String> {
    let (mut text, mut equivalent) = (String::new(), BTreeSet::new());
    for (Mutant { id, location, description, .. }, verdict) in tried {
        writeln!(text, "{id} {location} {description:.200}\n    {}", verdict.summary())?;
        if let Some(reason) = reasons.get(id.as_str()).filter(|_| verdict.simulator.is_none()) {
            writeln!(text, "    equivalent: {reason}")?;
            equivalent.insert(id);
        }
    }
    text.push_str("\n| area | mutants | equivalent | simulator | unit tests | either | not reached | simulator, raw | of non-equivalent |\n|---|---|---|---|---|---|---|---|---|\n");
    for area in AREA_NAMES.into_iter().chain(["all"]) {
        let own: Vec<_> =
            tried.iter().filter(|(mutant, _)| area == "all" || mutant.area == area).collect();
        let count = |counts: fn(&Verdict) -> bool| {
            own.iter().filter(|(_, verdict)| counts(verdict)).count()
        };
        let (all, killed) = (own.len(), count(|it| it.simulator.is_some()));
        let same = own.iter().filter(|(mutant, _)| equivalent.contains(&mutant.id)).count();
        let [raw, adjusted] = [all, all - same].map(|of| (100 * killed + of / 2) / of.max(1));
        let (units, either) = (
            count(|it| it.unit_test.is_some()),
            count(|it| it.unit_test.is_some() || it.simulator.is_some()),
        );
        let unreached = count(|it| it.seeds == 0);
        writeln!(
            text,
            "| {area} | {all} | {same} | {killed} | {units} | {either} | {unreached} | {raw} % | {adjusted} % |"
        )?;
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mutants(count: usize) -> Vec<Mutant> {
        let mutant = |number: usize| Mutant {
            id: number.to_string(),
            number,
            area: AREA_NAMES[number % 4],
            location: String::new(),
            description: String::new(),
        };
        (0..count).map(mutant).collect()
    }

    #[test]
    fn samples_are_disjoint_and_even_across_areas() {
        let mutants = mutants(240);
        let [first, second, third, fourth] =
            [1, 2, 3, u64::MAX].map(|sample| draw_sample(&mutants, sample));
        assert_eq!([first.len(), second.len(), third.len(), fourth.len()], [100, 100, 40, 0]);
        assert_eq!(second.iter().filter(|mutant| mutant.area == "election").count(), 25);
        assert!(first.iter().all(|mutant| !second.contains(mutant)));
    }

    #[test]
    fn verdict_is_stored_without_loss() {
        let verdict = Verdict { seeds: 3, simulator: Some("a\tb".to_owned()), unit_test: None };
        assert_eq!(Verdict::from_line(&verdict.to_line()), Some(verdict));
        assert_eq!(Verdict::from_line("3"), None);
    }

    #[test]
    fn only_survivors_count_as_equivalent() {
        let mutants = mutants(4);
        let verdict = |seeds, is_killed: bool| Verdict {
            seeds,
            simulator: is_killed.then(String::new),
            unit_test: None,
        };
        let tried: Vec<_> = mutants
            .iter()
            .zip([verdict(1, true), verdict(40, false), verdict(0, false), verdict(2, true)])
            .collect();
        let report =
            report(&tried, &BTreeMap::from([("0", "wrongly listed"), ("1", "a shortcut")]))
                .unwrap();
        assert!(report.ends_with("| all | 4 | 1 | 2 | 0 | 2 | 1 | 50 % | 67 % |\n"), "{report}");
    }
}

//! `cargo xtask sim mutants`: mutates the product's code, and reports which mutants the simulator and
//! the other tests kill. `docs/internals/simulation.md#mutation-testing` describes the method.

mod areas;
mod build;
mod sites;
#[cfg(test)]
mod switch;
mod trial;

use super::parallel;
use crate::project::{Project, cores};
use crate::test::TEST_THREADS_PER_CORE;
use crate::toolchain::Toolchain;
use anyhow::{Context, Result};
use build::Scratch;
use sites::{Mutant, hash};
use std::collections::BTreeMap;
use std::fmt::{self, Write};
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};
use trial::{Runs, Tests, Verdict};

/// The size of a sample is this times the number of areas.
const MUTANTS_PER_AREA: usize = 10;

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
    /// Do not try the simulator's survivors against the other tests.
    #[arg(long)]
    simulator_only: bool,
    /// Only build the simulator and list the mutants. `OTTLA_MUTANT=ID` turns one on.
    #[arg(long, conflicts_with_all = ["sample", "minutes", "only", "simulator_only"])]
    build: bool,
}

/// The verdicts of the mutants that were tried, by id.
type Verdicts = BTreeMap<String, Verdict>;

pub(super) fn run(project: &Project, options: &Options) -> Result<ExitCode> {
    let time_max = Duration::from_secs(options.minutes.saturating_mul(60));
    let toolchain = &Toolchain::prepare(project)?;
    let started_at = Instant::now();

    let scratch = Scratch::prepare(project, project.target.join("mutants/source"))?;
    let chosen = match &options.only {
        Some(ids) => ids.split(',').map(|id| find(&scratch.mutants, id)).collect::<Result<_>>()?,
        None => draw_sample(&scratch.mutants, options.sample),
    };
    let results = project.target.join(format!("mutants/{:016x}", scratch.fingerprint));
    std::fs::create_dir_all(&results).with_context(|| format!("creating {}", results.display()))?;
    eprintln!("{} mutants; the results are kept in {}", scratch.mutants.len(), results.display());
    let simulator = results.join("sim");
    if !simulator.is_file() {
        write_list(&scratch.mutants, None, &results)?;
        scratch.build_simulator(project, toolchain, &simulator)?;
    }
    if options.build {
        println!("{}", simulator.display());
        return Ok(ExitCode::SUCCESS);
    }
    let runs = Runs::measure(simulator, &results)?;
    write_list(&scratch.mutants, Some(&runs), &results)?;

    let trials = Trials { results: &results, started_at, time_max };
    let by_runs = trials.run("runs", cores(), &chosen, |it, log| runs.try_mutant(it, log))?;
    let (mut by_tests, mut left) = (Verdicts::new(), chosen.len() - by_runs.len());
    let survivors: Vec<_> = chosen.iter().copied().filter(|it| !is_killed(&by_runs, it)).collect();
    if left == 0 && !survivors.is_empty() && !options.simulator_only {
        let threads = TEST_THREADS_PER_CORE * cores();
        let tests = Tests::measure(&scratch.build_tests(toolchain)?, threads, &results)?;
        by_tests = trials.run("tests", threads, &survivors, |it, log| tests.try_mutant(it, log))?;
        left = survivors.len() - by_tests.len();
    }
    if left > 0 {
        println!("The time is up with {left} mutants left: run the command again.");
        return Ok(ExitCode::from(UNFINISHED));
    }
    let equivalent = std::fs::read_to_string(project.root.join(EQUIVALENT)).context(EQUIVALENT)?;
    let equivalent = equivalent.lines().filter_map(|line| line.split_once(' ')).collect();
    print!("{}", report(&chosen, &by_runs, &by_tests, &equivalent)?);
    let reached = scratch.mutants.iter().filter(|mutant| runs.reaching(mutant) > 0).count();
    println!("\nThe simulator reaches {reached} of all {} mutants.", scratch.mutants.len());
    Ok(ExitCode::SUCCESS)
}

/// The stored verdicts, and the time for further ones.
struct Trials<'a> {
    results: &'a Path,
    started_at: Instant,
    time_max: Duration,
}

impl Trials<'_> {
    /// Tries the mutants that have no stored verdict of this kind, until the time is up.
    fn run(
        &self,
        kind: &str,
        threads: usize,
        mutants: &[&Mutant],
        trial: impl Fn(&Mutant, &Path) -> Result<Verdict> + Sync,
    ) -> Result<Verdicts> {
        let verdicts = parallel::map_on(threads, mutants, |mutant| {
            let file = self.results.join(format!("{}-{kind}.verdict", mutant.id));
            if !file.is_file() && self.started_at.elapsed() < self.time_max {
                let verdict = trial(mutant, &file.with_extension("log"))?;
                std::fs::write(&file, verdict.to_line()).context("storing a verdict")?;
                eprintln!("{} {} {kind}: {verdict}", mutant.id, mutant.location);
            }
            let line = std::fs::read_to_string(file).unwrap_or_default();
            Ok(Verdict::from_line(&line).map(|verdict| (mutant.id.clone(), verdict)))
        })?;
        Ok(verdicts.into_iter().flatten().collect())
    }
}

fn is_killed(verdicts: &Verdicts, mutant: &Mutant) -> bool {
    verdicts.get(&mutant.id).is_some_and(|verdict| verdict.killer.is_some())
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
        drawn.sort_by_key(|mutant| &mutant.location);
        drawn
    };
    areas::names().flat_map(draw).collect()
}

/// Lists all mutants, with the number of runs that reach each if that is known.
fn write_list(mutants: &[Mutant], runs: Option<&Runs>, results: &Path) -> Result<()> {
    let line = |mutant: &Mutant| {
        let Mutant { id, area, location, description } = mutant;
        let reaching = runs.map(|runs| runs.reaching(mutant).to_string()).unwrap_or_default();
        format!("{id}\t{area}\t{reaching}\t{location}\t{description}\n")
    };
    std::fs::write(results.join("mutants.tsv"), mutants.iter().map(line).collect::<String>())
        .context("listing the mutants")
}

impl Verdict {
    fn to_line(&self) -> String {
        format!("{}\t{}", self.tried, self.killer.as_deref().unwrap_or_default())
    }

    fn from_line(line: &str) -> Option<Self> {
        let (tried, killer) = line.split_once('\t')?;
        let killer = (!killer.is_empty()).then(|| killer.to_owned());
        Some(Self { tried: tried.parse().ok()?, killer })
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.killer, self.tried) {
            (Some(killer), tried) => write!(f, "killed at try {tried} ({killer})"),
            (None, 0) => f.write_str("not reached"),
            (None, tried) => write!(f, "survives {tried}"),
        }
    }
}

/// Each mutant's verdicts, and the kill rates. A mutant that the simulator kills is not equivalent.
fn report(
    mutants: &[&Mutant],
    by_runs: &Verdicts,
    by_tests: &Verdicts,
    reasons: &BTreeMap<&str, &str>,
) -> Result<String> {
    let reason = |it: &Mutant| reasons.get(it.id.as_str()).filter(|_| !is_killed(by_runs, it));
    let mut text = String::new();
    for mutant @ Mutant { id, location, description, .. } in mutants {
        writeln!(text, "{id} {location} {description:.200}\n    runs: {}", by_runs[id])?;
        if let Some(verdict) = by_tests.get(id) {
            writeln!(text, "    tests: {verdict}")?;
        }
        if let Some(reason) = reason(mutant) {
            writeln!(text, "    equivalent: {reason}")?;
        }
    }
    text.push_str("\n| area | mutants | equivalent | not reached | killed by the simulator | with the other tests |\n|---|---|---|---|---|---|\n");
    for area in areas::names().chain(["all"]) {
        let own = mutants.iter().filter(|mutant| area == "all" || mutant.area == area);
        let (same, others): (Vec<&Mutant>, _) = own.partition(|it| reason(it).is_some());
        let share = |verdicts: &[&Verdicts]| {
            let killed = others.iter().filter(|it| verdicts.iter().any(|by| is_killed(by, it)));
            let (killed, of) = (killed.count(), others.len());
            format!("{killed} ({} %)", (100 * killed + of / 2) / of.max(1))
        };
        let (all, same) = (same.len() + others.len(), same.len());
        let unreached = others.iter().filter(|it| by_runs[&it.id].tried == 0).count();
        let (simulator, either) = (share(&[by_runs]), share(&[by_runs, by_tests]));
        writeln!(text, "| {area} | {all} | {same} | {unreached} | {simulator} | {either} |")?;
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mutants(count: usize) -> Vec<Mutant> {
        let areas: Vec<_> = areas::names().collect();
        let mutant = |number: usize| Mutant {
            id: number.to_string(),
            area: areas[number % areas.len()],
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
        assert_eq!(second.iter().filter(|mutant| mutant.area == "storage").count(), 10);
        assert!(first.iter().all(|mutant| !second.contains(mutant)));
    }

    #[test]
    fn verdict_is_stored_without_loss() {
        let verdict = Verdict { tried: 3, killer: Some("a\tb".to_owned()) };
        assert_eq!(Verdict::from_line(&verdict.to_line()), Some(verdict));
        assert_eq!(Verdict::from_line("3"), None);
    }

    #[test]
    fn only_survivors_count_as_equivalent() {
        let mutants = mutants(4);
        let verdicts = |lines: &[(&str, &str)]| -> Verdicts {
            lines.iter().map(|(id, it)| (id.to_string(), Verdict::from_line(it).unwrap())).collect()
        };
        let by_runs = verdicts(&[("0", "1\trun"), ("1", "40\t"), ("2", "0\t"), ("3", "2\trun")]);
        let by_tests = verdicts(&[("1", "1\ttest"), ("2", "1\ttest")]);
        let reasons = BTreeMap::from([("0", "wrongly listed"), ("1", "a shortcut")]);
        let report = report(&Vec::from_iter(&mutants), &by_runs, &by_tests, &reasons).unwrap();
        assert!(report.ends_with("| all | 4 | 1 | 1 | 2 (67 %) | 3 (100 %) |\n"), "{report}");
    }
}

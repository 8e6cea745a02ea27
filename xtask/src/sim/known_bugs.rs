//! `cargo xtask sim known-bugs`: measures the CPU time until the default swarm finds each known bug.
//! `docs/internals/simulation.md#known-bugs` describes the method.

mod list;
mod search;
mod timed_run;

use super::{corpus, parallel};
use crate::project::{Project, cores};
use anyhow::{Context, Result, ensure};
use list::{KnownBug, Selection};
use search::{Find, Search};
use std::collections::BTreeSet;
use std::num::NonZero;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;
use timed_run::Runs;

#[derive(Debug, clap::Args)]
pub(super) struct Options {
    #[command(flatten)]
    selection: Selection,
    /// The CPU time after which a bug counts as missed.
    #[arg(long, value_name = "N", default_value_t = 600, value_parser = clap::value_parser!(u64).range(1..))]
    cpu_seconds: u64,
    /// The seed at which each search starts.
    #[arg(long, value_name = "N", default_value_t = 1)]
    first_seed: u64,
    /// Measure this simulator binary instead of building one. The bugs that it lacks are left out.
    #[arg(long, value_name = "FILE")]
    simulator: Option<PathBuf>,
    /// The number of bugs to search for at a time. The default is the number of cores.
    #[arg(long, value_name = "N")]
    jobs: Option<NonZero<usize>>,
}

/// A bug, with the result of its search.
type Measured<'a> = (&'a KnownBug, Search);

pub(super) fn run(project: &Project, options: &Options) -> Result<ExitCode> {
    let text = std::fs::read_to_string(project.root.join(list::FILE));
    let bugs = text.map_err(anyhow::Error::from).and_then(|text| list::parse(&text));
    let bugs = options.selection.apply(bugs.with_context(|| format!("reading {}", list::FILE))?)?;

    let simulator = options.simulator.clone().map_or_else(|| super::built_program(project), Ok)?;
    let runs = Runs::open(&simulator, &project.target.join("known-bugs"))?;
    let bugs = planted_in(&runs, bugs)?;

    println!("| bug | group | CPU s | seed | failure | seeds | with the bug |");
    println!("|---|---|---|---|---|---|---|");
    let time_max = Duration::from_secs(options.cpu_seconds);
    let searches = parallel::map_on(options.jobs.map_or_else(cores, NonZero::get), &bugs, |bug| {
        let run = |armed: Option<&str>, seed| runs.get(armed, seed);
        let search = Search::run(&bug.name, options.first_seed, time_max, run)?;
        println!("{}", row(bug, &search));
        Ok(search)
    })?;

    let measured: Vec<Measured<'_>> = bugs.iter().zip(searches).collect();
    println!("\n{}", summary(&measured, time_max).join("\n"));
    println!("the output of each run is in {}", runs.directory().display());

    let failing: BTreeSet<_> =
        measured.iter().flat_map(|(_, search)| &search.failing_seeds).collect();
    for &&seed in &failing {
        println!(
            "seed {seed} fails without a bug\n{}",
            timed_run::swarm_with(None).reproduce(seed)
        );
    }
    Ok(if failing.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// The bugs that the simulator has switches for. Names the others.
fn planted_in(runs: &Runs, bugs: Vec<KnownBug>) -> Result<Vec<KnownBug>> {
    let lines = corpus::lines_of(runs.simulator(), "bugs")?;
    let planted: BTreeSet<_> = lines.iter().filter_map(|line| line.split('\t').next()).collect();
    let (bugs, absent): (Vec<_>, Vec<_>) =
        bugs.into_iter().partition(|bug| planted.contains(bug.name.as_str()));
    ensure!(!bugs.is_empty(), "the simulator has none of the selected bugs");

    if !absent.is_empty() {
        let names: Vec<_> = absent.iter().map(|bug| bug.name.as_str()).collect();
        println!("left out, because the simulator lacks them: {}\n", names.join(", "));
    }
    Ok(bugs)
}

fn row(bug: &KnownBug, search: &Search) -> String {
    let KnownBug { name, group, is_held_out } = bug;
    let mark = if *is_held_out { ", held out" } else { "" };
    let result = match &search.find {
        Some(Find { seed, cpu_time, failure }) => {
            format!("{:.1} | {seed} | {failure}", cpu_time.as_secs_f64())
        }
        None => "missed | - | -".to_owned(),
    };
    format!("| {name} | {group}{mark} | {result} | {} | {} |", search.seeds, search.tried)
}

/// The lines with the figures of each group, of the held-out bugs and of all, and then the misses.
fn summary(measured: &[Measured<'_>], time_max: Duration) -> Vec<String> {
    let figures = |label: &str, includes: &dyn Fn(&KnownBug) -> bool| {
        let included = measured.iter().filter(|(bug, _)| includes(bug));
        let searches: Vec<_> = included.map(|(_, search)| search).collect();
        let found = searches.iter().filter(|search| search.find.is_some()).count();
        let median = match search::median(searches.iter().copied()) {
            Some(median) => format!("{:.1}", median.as_secs_f64()),
            None => format!("over {}", time_max.as_secs()),
        };
        let count = searches.len();
        (count > 0).then(|| format!("{label}: {found} of {count} found, median {median} CPU s"))
    };

    let groups: BTreeSet<_> = measured.iter().map(|(bug, _)| bug.group.as_str()).collect();
    let mut lines = Vec::new();
    for group in groups {
        lines.extend(figures(group, &|bug| bug.group == group));
    }
    lines.extend(figures("held out", &|bug| bug.is_held_out));
    lines.extend(figures("all", &|_| true));

    for (bug, Search { find, seeds, tried, .. }) in measured {
        if find.is_none() {
            lines.push(format!("missed {}: {tried} of {seeds} seeds ran with it", bug.name));
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_has_each_group_the_held_out_bugs_and_the_misses() {
        let bugs = list::parse("A old\nB old\nC new held-out").unwrap();
        let search = |seconds: Option<u64>| {
            let cpu_time = seconds.map(Duration::from_secs);
            let failure = "min-isr".to_owned();
            let find = cpu_time.map(|cpu_time| Find { seed: 9, cpu_time, failure });
            Search { find, seeds: 9, tried: 4, failing_seeds: Vec::new() }
        };
        let measured: Vec<_> = bugs.iter().zip([Some(2), Some(5), None].map(search)).collect();

        assert_eq!(row(&bugs[0], &measured[0].1), "| A | old | 2.0 | 9 | min-isr | 9 | 4 |");
        assert_eq!(row(&bugs[2], &measured[2].1), "| C | new, held out | missed | - | - | 9 | 4 |");
        let expected = [
            "new: 0 of 1 found, median over 60 CPU s",
            "old: 2 of 2 found, median 3.5 CPU s",
            "held out: 0 of 1 found, median over 60 CPU s",
            "all: 2 of 3 found, median 5.0 CPU s",
            "missed C: 4 of 9 seeds ran with it",
        ];
        assert_eq!(summary(&measured, Duration::from_secs(60)), expected);
    }
}

//! `cargo xtask sim coverage`: runs a campaign, and lists the markers, the swarm's pairs of choices and the
//! lines of the state machines that it never reached.

mod lines;

use super::{corpus, parallel};
use crate::project::Project;
use crate::step::{Outcome, StepContext};
use crate::tidy::tracked_files;
use anyhow::{Context, Result, ensure};
use lines::Instrumented;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::path::Path;
use std::process::{Command, ExitCode};

/// The seeds of the swarm. Its rarest pairs occur in one seed of 200.
const SWARM_SEEDS: u64 = 600;

/// The markers that a campaign need not reach, each with the reason.
const OPTIONAL: &str = "sim/optional-markers.txt";

/// Their markers are examples and tests.
const NOT_MARKED: [&str; 3] =
    ["client/protocol/src/coverage.rs", "client/protocol/src/variation.rs", "xtask/"];

#[derive(Debug, clap::Args)]
pub(super) struct Options {
    /// The seeds of the swarm.
    #[arg(long, value_name = "N", default_value_t = SWARM_SEEDS)]
    swarm_seeds: u64,
    /// Report only the markers, which needs no instrumented build.
    #[arg(long)]
    no_lines: bool,
}

pub(super) fn run(project: &Project, options: &Options) -> Result<ExitCode> {
    let seeds = options.swarm_seeds;
    let markers = if options.no_lines {
        Markers::measure(project, &super::built_program(project)?, seeds, |_| {})?
    } else {
        let build = Instrumented::build(project)?;
        let markers = Markers::measure(project, &build.program, seeds, |it| build.prepare(it))?;
        println!("{}", build.report(project)?);
        markers
    };
    print!("{}", markers.report()?);
    markers.verdict().map(|()| ExitCode::SUCCESS)
}

/// A step of `cargo xtask test`: the campaign reaches every required marker.
pub(crate) fn check(stage: &mut StepContext<'_>) -> Result<Outcome> {
    stage.build(&mut super::build(stage.toolchain))?;
    let program = super::program(stage.project);
    let markers = Markers::measure(stage.project, &program, SWARM_SEEDS, |_| {})?;
    stage.log.note(&markers.report()?)?;
    markers.verdict()?;
    Ok(Outcome::Passed(format!("{} markers", markers.runs_reaching.len())))
}

/// The markers that a campaign has reached.
#[derive(Debug, Default)]
struct Markers {
    runs: usize,
    failed_runs: Vec<String>,
    /// For every marker, the number of runs that reached it.
    runs_reaching: BTreeMap<String, usize>,
    optional: BTreeMap<String, String>,
    /// The allowed pairs of the swarm's choices that no run has had.
    missing_pairs: Vec<String>,
}

impl Markers {
    fn measure(
        project: &Project,
        program: &Path,
        swarm_seeds: u64,
        prepare: impl Fn(&mut Command) + Sync,
    ) -> Result<Self> {
        let mut all: BTreeSet<_> = corpus::lines_of(program, "markers")?.into_iter().collect();
        for file in tracked_files(&project.root)? {
            if file.ends_with(".rs") && !NOT_MARKED.iter().any(|path| file.starts_with(path)) {
                all.extend(markers_in(&std::fs::read_to_string(project.root.join(file))?));
            }
        }
        let mut markers =
            Self { missing_pairs: corpus::lines_of(program, "pairs")?, ..Self::default() };
        let optional = std::fs::read_to_string(project.root.join(OPTIONAL)).context(OPTIONAL)?;
        for line in optional.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let entry = line.split_once(": ").filter(|(marker, _)| all.contains(*marker));
            let (marker, reason) =
                entry.with_context(|| format!("{OPTIONAL}: expected MARKER: REASON in {line}"))?;
            markers.optional.insert(marker.to_owned(), reason.to_owned());
        }
        markers.runs_reaching = all.into_iter().map(|marker| (marker, 0)).collect();
        let runs = corpus::runs(program, swarm_seeds)?;
        let outputs = parallel::map(&runs, |run| {
            let mut command = run.command(program);
            prepare(
                command.arg("--coverage").env(super::REPORTS_VARIABLE, super::reports(project)),
            );
            command.output().context("starting the simulator")
        })?;
        for (run, output) in runs.iter().zip(outputs) {
            markers.runs += 1;
            markers.failed_runs.extend((!output.status.success()).then(|| run.to_string()));
            let prefix = format!("seed {} reached ", run.seed);
            let text = String::from_utf8_lossy(&output.stdout);
            markers.count_pairs(&text);
            for marker in text.lines().filter_map(|line| line.strip_prefix(&prefix)) {
                *markers.runs_reaching.entry(marker.to_owned()).or_default() += 1;
            }
        }
        Ok(markers)
    }

    fn count_pairs(&mut self, output: &str) {
        let chosen: BTreeSet<_> =
            output.lines().filter_map(|line| Some(line.split_once(" chose ")?.1)).collect();
        self.missing_pairs.retain(|pair| !pair.split(' ').all(|it| chosen.contains(it)));
    }

    /// Every marker, the rarest last.
    fn report(&self) -> Result<String> {
        let mut rows: Vec<_> = self.runs_reaching.iter().collect();
        rows.sort_by_key(|(_, runs)| std::cmp::Reverse(**runs));
        let mut text = "| runs | marker |\n|---|---|\n".to_owned();
        for (marker, runs) in &rows {
            match (runs, self.optional.get(*marker)) {
                (0, None) => writeln!(text, "| never | {marker} |")?,
                (0, Some(reason)) => writeln!(text, "| never | {marker} (optional: {reason}) |")?,
                _ => writeln!(text, "| {runs} | {marker} |")?,
            }
        }
        let reached = rows.iter().filter(|(_, runs)| **runs > 0).count();
        writeln!(text, "\n{} runs reach {reached} of {} markers.", self.runs, rows.len())?;
        writeln!(text, "{} allowed pairs never ran together.", self.missing_pairs.len())?;
        self.missing_pairs.iter().try_for_each(|pair| writeln!(text, "- {pair}"))?;
        Ok(text)
    }

    fn verdict(&self) -> Result<()> {
        ensure!(self.failed_runs.is_empty(), "these runs fail: {}", self.failed_runs.join("; "));
        let unreached = self.runs_reaching.iter().filter(|(_, runs)| **runs == 0);
        let missed: Vec<_> = unreached
            .map(|(marker, _)| marker.as_str())
            .filter(|marker| !self.optional.contains_key(*marker))
            .collect();
        ensure!(missed.is_empty(), "required markers were never reached: {}", missed.join("; "));
        Ok(())
    }
}

/// The first argument of each `sometimes!` and `rarely!` in a source file.
fn markers_in(source: &str) -> impl Iterator<Item = String> {
    let calls = ["sometimes!(", "rarely!("].into_iter().flat_map(|it| source.split(it).skip(1));
    calls.filter_map(|arguments| {
        let (marker, _) = arguments.trim_start().strip_prefix('"')?.split_once('"')?;
        Some(marker.to_owned())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markers_are_found_also_across_lines() {
        let source = "sometimes!(\"a\"); f(\"b\"); sometimes!(\n  \"c\",\n  x == \"d\")";
        assert_eq!(markers_in(source).collect::<Vec<_>>(), ["a", "c"]);
    }

    #[test]
    fn pair_is_listed_until_one_run_has_both_choices() {
        let missing_pairs = ["Kill Tiering", "Security Tiering"].map(String::from).into();
        let mut markers = Markers { missing_pairs, ..Markers::default() };
        markers.count_pairs("seed 1 chose Tiering\nseed 1 chose Kill\n");
        markers.count_pairs("seed 2 chose Security\nseed 2 chose source: Tiering\n");
        assert!(markers.report().unwrap().ends_with("together.\n- Security Tiering\n"));
    }

    #[test]
    fn unreached_marker_fails_unless_it_is_optional() {
        let runs_reaching = BTreeMap::from([("common".to_owned(), 3), ("rare".to_owned(), 0)]);
        let mut markers = Markers { runs: 3, runs_reaching, ..Markers::default() };
        assert!(markers.verdict().unwrap_err().to_string().ends_with("never reached: rare"));
        markers.optional.insert("rare".to_owned(), "a reason".to_owned());
        markers.verdict().unwrap();
        assert!(markers.report().unwrap().contains("| never | rare (optional: a reason) |"));
    }
}

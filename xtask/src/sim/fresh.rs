//! `cargo xtask sim fresh`: runs seeds that no earlier campaign has used, and shrinks the failures.

use super::campaign::{Campaign, Until};
use super::{DIRECTED, seed_run::RunOptions, shrink};
use crate::project::{Project, cores};
use anyhow::Result;
use std::process::ExitCode;
use std::time::{Duration, Instant, SystemTime};

/// The scenarios take turns. `None` is the swarm.
const TURNS: [Option<&str>; 6] = [None, None, Some(DIRECTED), None, None, Some("conformance")];

/// The length of a turn.
const SEEDS_PER_CORE: u64 = 20;

/// Seeds are numbered by the clock, and no machine runs this many in a second.
const SEEDS_PER_SECOND: u64 = 1_000;

/// The number of failures to shrink. Later ones often have the same cause.
const SHRUNK_MAX: usize = 3;

pub(super) fn run(project: &Project, minutes: u64) -> Result<ExitCode> {
    let time_max = Duration::from_secs(minutes.saturating_mul(60));
    super::built_program(project)?;
    let first = SystemTime::UNIX_EPOCH.elapsed()?.as_secs() * SEEDS_PER_SECOND;
    let (started_at, mut next, mut failures) = (Instant::now(), first, Vec::new());
    for scenario in TURNS.into_iter().cycle().take_while(|_| started_at.elapsed() < time_max) {
        let options = RunOptions { scenario: scenario.map(str::to_owned), ..RunOptions::default() };
        let last = next + SEEDS_PER_CORE * u64::try_from(cores())? - 1;
        let campaign = Campaign::new(project, options)?;
        let report = campaign.run(next..=last, Until::LastSeed)?;
        print!("{}, {next}..{last}: ", scenario.unwrap_or("the swarm"));
        super::print_report(&campaign, &report);
        failures.extend(report.violations);
        next = last + 1;
    }
    let schedules = failures.iter().filter_map(|(_, violation)| violation.schedule.as_deref());
    for schedule in schedules.take(SHRUNK_MAX) {
        match shrink::output(project, schedule, shrink::SECONDS) {
            Ok(output) => println!("{output}"),
            Err(error) => println!("{error:#}"),
        }
    }
    println!("{} fresh seeds from {first} on, {} failures", next - first, failures.len());
    if failures.is_empty() {
        return Ok(ExitCode::SUCCESS);
    }
    println!("the reports are in {}", super::reports(project).display());
    Ok(ExitCode::FAILURE)
}

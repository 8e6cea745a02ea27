//! `cargo xtask sim shrink-bugs`: measures the shrinker on the failures of planted bugs.

use super::planted_bugs;
use crate::project::Project;
use anyhow::{Context, Result, ensure};
use std::path::Path;
use std::process::{Command, ExitCode};

/// The time that the shrinker gets for one failure.
pub(super) const SECONDS: u64 = 120;

const BUGS: usize = 10;

/// Shrinks the first failure of each of the first ten bugs that a swarm finds within 50 seeds. The
/// faults of a directed scenario are in its code, so there is nothing to shrink.
pub(super) fn planted_bugs(project: &Project, seconds: Option<u64>) -> Result<ExitCode> {
    super::built_program(project)?;
    let mut bugs = planted_bugs::list(project)?;
    bugs.retain(|bug| bug.tier == "A" && bug.scenario.contains("swarm"));
    println!("| bug | events | shrunk | seconds |\n|---|---|---|---|");
    let mut sizes = Vec::new();
    for bug in bugs.iter().take(BUGS) {
        let detection = planted_bugs::detect(project, bug)?;
        let schedule = detection.schedule().with_context(|| format!("{} not found", bug.name))?;
        let output = output(project, schedule, seconds.unwrap_or(SECONDS))?;
        let [before, after, seconds] = figures(&output).context(output)?;
        println!("| {} | {before} | {after} | {seconds} |", bug.name);
        sizes.push(after);
    }
    sizes.sort_unstable();
    let upper_median = sizes.get(sizes.len() / 2).context("no swarm has a planted bug")?;
    println!("\nmore than half shrink to {upper_median} events or fewer");
    Ok(ExitCode::SUCCESS)
}

/// Runs `sim shrink`, which writes the result beside the schedule, and returns its output.
pub(super) fn output(project: &Project, schedule: &Path, seconds: u64) -> Result<String> {
    let mut command = Command::new(super::program(project));
    command.arg("shrink").arg(schedule).args(["--seconds", &seconds.to_string()]);
    let output = command.output().context("running `sim shrink`")?;
    let error = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "shrinking {}: {}", schedule.display(), error.trim_end());
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// The numbers in `shrunk from A to B events in C s`.
fn figures(output: &str) -> Option<[u64; 3]> {
    let line = output.lines().find(|line| line.starts_with("shrunk from "))?;
    let mut numbers = line.split(' ').filter_map(|word| word.parse().ok());
    Some([numbers.next()?, numbers.next()?, numbers.next()?])
}

#[cfg(test)]
mod tests {
    #[test]
    fn figures_come_from_the_summary_line() {
        let output = "seed 3 failed: 1 2\nshrunk from 31 to 2 events in 44 s and 60 runs\n";
        assert_eq!(super::figures(output), Some([31, 2, 44]));
        assert_eq!(super::figures("seed 3 trace 0"), None);
    }
}

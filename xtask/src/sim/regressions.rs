//! The seeds that once failed, which every CI run repeats.

use super::{corpus::Run, parallel, seed_run::SeedRun};
use crate::step::{Outcome, StepContext};
use anyhow::{Context, Result, ensure};

const LIST: &str = "sim/regression-seeds.txt";

/// A step of `cargo xtask test`.
pub(crate) fn check(stage: &mut StepContext<'_>) -> Result<Outcome> {
    let project = stage.project;
    let runs = parse(&std::fs::read_to_string(project.root.join(LIST))?).context(LIST)?;
    stage.build(&mut super::build(stage.toolchain))?;
    stage.log.note(&format!("running the {} seeds of {LIST}", runs.len()))?;
    let failures = parallel::map(&runs, |run| {
        let logs = project.target.join("xtask-logs/seeds").join(&run.scenario);
        std::fs::create_dir_all(&logs)?;
        let mut command = run.command(&super::program(project));
        command.env(super::REPORTS_VARIABLE, super::reports(project));
        let violation = SeedRun::run(&mut command, run.seed, &logs)?.violation;
        Ok(violation.map(|violation| format!("{run}: {violation}")))
    })?;
    let failures: Vec<_> = failures.into_iter().flatten().collect();
    stage.log.note(&failures.join("\n"))?;
    ensure!(failures.is_empty(), "{} of {} seeds failed", failures.len(), runs.len());
    Ok(Outcome::Passed(format!("{} seeds", runs.len())))
}

/// Parses lines of the form `SCENARIO SEED REASON`.
fn parse(list: &str) -> Result<Vec<Run>> {
    let run = |line: &str| {
        let mut words = line.split_whitespace();
        let run = Run { scenario: words.next()?.to_owned(), seed: words.next()?.parse().ok()? };
        words.next().map(|_| run)
    };
    let entries = list.lines().filter(|line| !line.trim().is_empty() && !line.starts_with('#'));
    entries
        .map(|line| run(line).with_context(|| format!("expected SCENARIO SEED REASON: {line}")))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entry_needs_a_scenario_a_seed_and_a_reason() {
        let runs = parse("# a comment\n\nswarm 7 a lost write\n").unwrap();
        assert_eq!(runs, [Run { scenario: "swarm".to_owned(), seed: 7 }]);
        assert!(parse("swarm 7").is_err() && parse("swarm x reason").is_err());
    }
}

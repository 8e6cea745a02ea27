//! The runs that stand for the whole simulator in coverage reports and in mutation testing.

use anyhow::{Context, Result, ensure};
use std::path::Path;
use std::process::Command;

/// The seeds of a scenario that compares random steps with a model.
const MODEL_SEEDS: u64 = 10;

/// The seeds of a directed scenario, which vary only its timing, and of a preset of the swarm.
const OTHER_SEEDS: u64 = 2;

/// Scenarios that measure costs, and reach no further state.
const EXCLUDED: [&str; 2] = ["failover_with_30_brokers", "failover_with_100_brokers"];

/// One run of the simulator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Run {
    pub(crate) scenario: String,
    pub(crate) seed: u64,
}

/// The kinds of scenarios, which their names tell apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Conformance,
    Directed,
    Swarm,
}

impl Run {
    pub(crate) fn kind(&self) -> Kind {
        match &self.scenario {
            name if name.contains("swarm") => Kind::Swarm,
            name if name.contains("_conform") => Kind::Conformance,
            _ => Kind::Directed,
        }
    }

    pub(crate) fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        command.args(["--scenario", &self.scenario, "--seed", &self.seed.to_string()]);
        command
    }
}

impl std::fmt::Display for Run {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "--scenario {} --seed {}", self.scenario, self.seed)
    }
}

/// Every scenario, from seed 1 on. The swarm gets `swarm_seeds` seeds.
pub(crate) fn runs(program: &Path, swarm_seeds: u64) -> Result<Vec<Run>> {
    let mut runs = Vec::new();
    for scenario in
        lines_of(program, "list")?.into_iter().filter(|name| !EXCLUDED.contains(&name.as_str()))
    {
        let seeds = match scenario.as_str() {
            "swarm" => swarm_seeds,
            name if name.ends_with("_model") => MODEL_SEEDS,
            _ => OTHER_SEEDS,
        };
        runs.extend((1..=seeds).map(|seed| Run { scenario: scenario.clone(), seed }));
    }
    Ok(runs)
}

/// The output of a listing command of the simulator.
pub(crate) fn lines_of(program: &Path, command: &str) -> Result<Vec<String>> {
    let output = Command::new(program)
        .arg(command)
        // An instrumented simulator would leave its counters in the current directory.
        .env("LLVM_PROFILE_FILE", "/dev/null")
        .output()
        .with_context(|| format!("running `sim {command}`"))?;
    ensure!(output.status.success(), "`sim {command}` failed");
    Ok(String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned).collect())
}

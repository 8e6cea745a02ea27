//! The simulator's speed: simulated seconds per CPU second.

use crate::bench::Bench;
use crate::cell::{Cell, CellResults};
use crate::measure::{Aim, Quantity};
use crate::usage;
use anyhow::{Context, Result, ensure};
use std::path::Path;
use std::process::{Command, Stdio};

/// A swarm of mostly three-broker clusters with all faults enabled.
const SCENARIO: &str = "a_cluster_keeps_its_word_under_everything";

const SEEDS: u64 = 8;
const SEEDS_QUICK: u64 = 2;

const SPEED: [Quantity; 1] =
    [Quantity::new("simulated", "s for each second of a core").aim(Aim::AtLeast(60.0))];

pub(super) fn cells() -> Vec<Cell> {
    vec![Cell::new("the simulator, a swarm's seed", simulate)]
}

fn simulate(bench: &Bench) -> Result<CellResults> {
    let Some(program) = &bench.sim else {
        return Ok(CellResults {
            notes: vec!["The simulator was not built, so it was not measured.".to_owned()],
            ..CellResults::default()
        });
    };
    let seeds = if bench.quick { SEEDS_QUICK } else { SEEDS };
    let mut seed = 0;
    bench.repeat(&SPEED, usize::try_from(seeds)?, || {
        seed += 1;
        Ok([speed(program, seed)?])
    })
}

/// Runs one seed. The simulator never waits, so its CPU time equals its run time on a dedicated
/// core.
fn speed(program: &Path, seed: u64) -> Result<f64> {
    let before = usage::cpu_of_exited_children()?;
    let output = Command::new(program)
        .args(["--scenario", SCENARIO, "--seed", &seed.to_string()])
        .stderr(Stdio::null())
        .output()
        .context("running the simulator")?;
    let took = usage::cpu_of_exited_children()? - before;
    ensure!(output.status.success(), "seed {seed} failed");
    let text = String::from_utf8_lossy(&output.stdout);
    let prefix = format!("seed {seed} simulated ");
    let simulated = text.lines().find_map(|line| line.strip_prefix(&prefix));
    let simulated: f64 = simulated
        .context("the simulator printed no simulated time")?
        .trim()
        .parse()
        .context("parsing the simulated time")?;
    Ok(simulated / took.as_secs_f64())
}

//! The steps that run cargo on the workspace: its tests, rustfmt, clippy and rustdoc.

use super::TEST_THREADS_PER_CORE;
use crate::jepsen::preload::{self, Counter, Preload, Setting};
use crate::project::cores;
use crate::scratch::Scratch;
use crate::sim;
use crate::step::Level::{Ci, Full};
use crate::step::{Outcome, StepContext};
use crate::toolchain::BuildMode;
use crate::watchdog::Limit;
use anyhow::{Context, Result, ensure};
use std::process::Command;
use std::time::UNIX_EPOCH;

/// The test of the `model` crate that has a step of its own.
const LARGE_MODEL_CHECK: &str = "large_bounds";

const TEN_YEARS_SECONDS: i64 = 3653 * 24 * 60 * 60;

pub(super) fn format(context: &mut StepContext<'_>) -> Result<Outcome> {
    let root = context.project.root.join("Cargo.toml");
    // This crate is a separate workspace, which `--all` does not cover.
    let rdkafka = context.project.clients().join("rdkafka/Cargo.toml");
    for manifest in [root, rdkafka] {
        let mut command = Command::new(env!("CARGO"));
        command.args(["fmt", "--all", "--check", "--manifest-path"]).arg(manifest);
        context.build(command.args(["--", "--color", "never"]))?;
    }
    Ok(Outcome::Passed(String::new()))
}

pub(super) fn clippy(context: &mut StepContext<'_>) -> Result<Outcome> {
    context.check_lints(BuildMode::Real)
}

/// `cargo test` for all packages of a mode, in one command so that they share their dependencies.
fn cargo_test(context: &mut StepContext<'_>, mode: BuildMode) -> Result<Command> {
    let mut command = context.cargo(mode, "test");
    command.arg("--no-fail-fast").args(mode.packages());
    // Otherwise the seed is the one in `.cargo/config.toml`.
    if context.level == Full {
        let seed = UNIX_EPOCH.elapsed().context("reading the clock")?.as_secs().to_string();
        context.log.note(&format!("PROPTEST_RNG_SEED={seed} repeats these property tests"))?;
        command.env("PROPTEST_RNG_SEED", seed);
    }
    Ok(command)
}

pub(super) fn build_tests(context: &mut StepContext<'_>) -> Result<Outcome> {
    let mut command = cargo_test(context, BuildMode::Real)?;
    context.build(command.arg("--no-run"))?;
    Ok(Outcome::Passed(String::new()))
}

pub(super) fn tests(context: &mut StepContext<'_>) -> Result<Outcome> {
    let mut command = cargo_test(context, BuildMode::Real)?;
    context.tests(command.arg("--").arg(test_threads()))
}

/// Runs the tests, and the nodes that they start, with the wall clock shifted. A test that depends on
/// the age of a fixture, a certificate or a token then fails today, and not on some later day.
pub(super) fn tests_ten_years_ahead(context: &mut StepContext<'_>) -> Result<Outcome> {
    if !cfg!(target_os = "linux") {
        return Ok(Outcome::Skipped("shifting the clock needs Linux".to_owned()));
    }

    let Scratch(directory) = &Scratch::create()?;
    preload::build_library(&context.project.root.join("xtask/faults"), directory)?;
    let clock = Preload::create(directory, &directory.join("control"), directory, None)?;
    clock.set(Setting::ClockOffsetSeconds, TEN_YEARS_SECONDS)?;

    // As a runner, `env` loads the library into the test programs, and not into cargo.
    let mut runner = vec!["env".into(), "FAULTS_MTIMES=1".into()];
    runner.extend(clock.environment.iter().map(|setting| setting.to_string_lossy()));
    let runner = format!("target.'cfg(unix)'.runner={}", serde_json::to_string(&runner)?);

    let mut command = cargo_test(context, BuildMode::Real)?;
    command.args(["--tests", "--config", &runner, "--"]).arg(test_threads());
    let outcome = context.tests(&mut command)?;
    ensure!(clock.count(Counter::ShiftedClockReads)? > 0, "no test has read the shifted clock");
    Ok(outcome)
}

fn test_threads() -> String {
    format!("--test-threads={}", TEST_THREADS_PER_CORE * cores())
}

pub(super) fn simulation_clippy(context: &mut StepContext<'_>) -> Result<Outcome> {
    context.check_lints(BuildMode::Simulation)
}

pub(super) fn build_simulation(context: &mut StepContext<'_>) -> Result<Outcome> {
    context.build(&mut sim::build(context.toolchain))?;
    if matches!(context.level, Ci | Full) {
        for mut command in simulation_test_commands(context)? {
            context.build(command.arg("--no-run"))?;
        }
    }
    Ok(Outcome::Passed(String::new()))
}

pub(super) fn simulation_tests(context: &mut StepContext<'_>) -> Result<Outcome> {
    let [mut unit, mut integration] = simulation_test_commands(context)?;
    for command in [&mut unit, &mut integration] {
        command.arg("--").args((context.level == Full).then_some("--include-ignored"));
        command.args(["--skip", LARGE_MODEL_CHECK]);
    }
    context.tests(&mut unit)?;
    context.tests(&mut integration)
}

pub(super) fn chaos(context: &mut StepContext<'_>) -> Result<Outcome> {
    long_test(context, "--test=cli", "three_seeds_survive_60_faults")
}

pub(super) fn rehearsed_losses(context: &mut StepContext<'_>) -> Result<Outcome> {
    long_test(context, "--test=cli", "five_rehearsed_losses_come_true")
}

pub(super) fn killed_migrations(context: &mut StepContext<'_>) -> Result<Outcome> {
    long_test(context, "--test=it", "migrations_of_later_levels_survive_a_kill_at_each_write")
}

pub(super) fn large_balancing_plan(context: &mut StepContext<'_>) -> Result<Outcome> {
    long_test(context, "--lib", "hundred_brokers_with_100_000_partitions_fit_the_work_limit")
}

/// Runs an ignored test, each of whose waits has its own time limit.
fn long_test(context: &mut StepContext<'_>, target: &str, name: &str) -> Result<Outcome> {
    let mut command = cargo_test(context, BuildMode::Real)?;
    command.args([target, "--", "--ignored", name]);
    let outcome = context.tests_within(&mut command, Limit::Idle)?;

    ensure!(context.log.text()?.contains(&format!("{name} ... ok")), "no test is named {name}");
    Ok(outcome)
}

pub(super) fn model_check(context: &mut StepContext<'_>) -> Result<Outcome> {
    let mut command = cargo_test(context, BuildMode::Simulation)?;
    command.args(["--test", "bounds", "--", "--ignored", "--nocapture", LARGE_MODEL_CHECK]);
    // The states are finite, so computing is progress.
    context.tests_within(&mut command, Limit::Idle)
}

/// The commands for the simulator's unit tests and for its integration tests. The former compile the
/// `sim` crate a second time and run for seconds, so it is not optimised for them.
fn simulation_test_commands(context: &mut StepContext<'_>) -> Result<[Command; 2]> {
    let mut unit = context.cargo(BuildMode::Simulation, "test");
    unit.args(["--package", "ottla-sim", "--lib"]);
    unit.args(["--config", "profile.sim.package.ottla-sim.opt-level=0"]);
    let mut integration = cargo_test(context, BuildMode::Simulation)?;
    integration.args(["--test", "*"]);
    Ok([unit, integration])
}

pub(super) fn documentation(context: &mut StepContext<'_>) -> Result<Outcome> {
    let mut command = context.cargo(BuildMode::Real, "doc");
    command.env("RUSTDOCFLAGS", "-D warnings");
    context.build(command.arg("--no-deps").args(BuildMode::Real.packages()))?;
    Ok(Outcome::Passed(String::new()))
}

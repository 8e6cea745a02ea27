//! `cargo xtask test`: runs the CI steps and prints one line for each. A failed step does not stop
//! the others.
//!
//! The simulator's steps only compute, and their results don't depend on time. Many other steps wait
//! for processes or for one compiler thread. So the simulator's run beside them, at a low priority.

mod report;

use crate::{
    applications,
    applications::streams_groups,
    clients,
    clients::{kafka_commands, share_groups, transactions},
    containers,
    dist::check as install,
    fixtures,
    jepsen::steps as jepsen,
    layers, lint, mirroring,
    project::{Project, cores},
    purity, released_api, sim,
    step::{
        Level::{self, Full, Quick, Standard},
        Outcome, Step, StepContext,
    },
    step_log::StepLog,
    tidy, tiered_storage,
    tiered_storage::{long_retention, stores},
    toolchain::{BuildMode, Toolchain},
    upgrade,
    watchdog::Limit,
};
use anyhow::{Context, Result, bail};
use launcher::progress;
use report::Summary;
use std::{
    process::{Command, ExitCode},
    sync::Mutex,
    time::{Instant, UNIX_EPOCH},
};

/// Ordered so that the fastest feedback comes first.
const STEPS: &[Step] = &[
    Step { name: "format", level: Quick, run: format },
    Step { name: "tidy", level: Quick, run: tidy::check },
    Step { name: "links", level: Quick, run: crate::manual::check_links },
    Step { name: "layers", level: Quick, run: layers::check },
    Step { name: "purity", level: Quick, run: purity::check_crates },
    Step { name: "lint", level: Standard, run: lint::check },
    Step { name: "clippy", level: Quick, run: clippy },
    Step { name: "released API", level: Standard, run: released_api::check },
    Step { name: "build for tests", level: Quick, run: build_tests },
    Step { name: "tests", level: Quick, run: tests },
    Step { name: "simulation: clippy", level: Standard, run: simulation_clippy },
    Step { name: "simulation: released API", level: Standard, run: released_api::check_simulation },
    Step { name: "simulation: build", level: Quick, run: build_simulation },
    Step { name: "simulation: tests", level: Standard, run: simulation_tests },
    Step { name: "simulation: seeds", level: Quick, run: sim::check_seeds },
    Step { name: "simulation: our client", level: Quick, run: sim::check_client_library },
    Step { name: "simulation: transactions", level: Quick, run: sim::check_transactions },
    Step { name: "simulation: regression seeds", level: Standard, run: sim::regressions::check },
    Step { name: "simulation: planted bugs", level: Standard, run: sim::check_planted_bugs },
    Step { name: "simulation: model check", level: Full, run: model_check },
    Step { name: "simulation: scale", level: Full, run: sim::check_scale },
    Step { name: "simulation: coverage", level: Full, run: sim::coverage::check },
    Step { name: "simulation: outside crate", level: Full, run: sim::outside_crate::check },
    Step { name: "client: ottla commands", level: Quick, run: clients::cli_commands },
    Step { name: "client: tour", level: Quick, run: clients::tour },
    Step { name: "client: ottla library", level: Quick, run: clients::ottla_library },
    Step { name: "client: confluent-kafka", level: Standard, run: clients::confluent_kafka },
    Step { name: "client: kafka-python", level: Full, run: clients::kafka_python },
    Step { name: "client: aiokafka", level: Full, run: clients::aiokafka },
    Step { name: "client: kcat", level: Standard, run: clients::kcat },
    Step { name: "client: rdkafka", level: Full, run: clients::rdkafka },
    Step { name: "client: kafkajs", level: Full, run: clients::kafkajs },
    Step { name: "client: the manual's programs", level: Full, run: clients::manual::programs },
    Step { name: "client: Java", level: Standard, run: clients::java },
    Step { name: "schemas: confluent-kafka", level: Standard, run: clients::schemas },
    Step { name: "schemas: registry, kill -9", level: Full, run: clients::built_in_registry },
    Step { name: "transactions: Java, confluent", level: Standard, run: transactions::check },
    Step { name: "transactions: kafka-python", level: Full, run: transactions::kafka_python },
    Step { name: "transactions: aiokafka", level: Full, run: transactions::aiokafka },
    Step { name: "transactions: kafkajs", level: Full, run: transactions::kafkajs },
    Step { name: "transactions: franz-go", level: Full, run: transactions::franz_go },
    Step { name: "transactions: Kafka's command", level: Full, run: transactions::kafka_command },
    Step { name: "transactions: DumpLogSegments", level: Full, run: transactions::dump_segments },
    Step { name: "share: Java", level: Standard, run: share_groups::java_client },
    Step { name: "share: three clients, kill -9", level: Full, run: share_groups::queue },
    Step { name: "share: franz-go's tests", level: Full, run: share_groups::franz_go_tests },
    Step { name: "share: Kafka's commands", level: Full, run: share_groups::kafka_commands },
    Step { name: "streams: Kafka's command", level: Full, run: streams_groups::kafka_command },
    Step { name: "console: Chromium", level: Full, run: crate::console::pages },
    Step { name: "console: Chromium, records", level: Full, run: crate::console::records },
    Step { name: "console: Chromium, actions", level: Full, run: crate::console::actions },
    Step { name: "console: Chromium, charts", level: Full, run: crate::console::charts },
    Step { name: "console: Chromium, schemas", level: Full, run: crate::console::schemas },
    Step { name: "console: Chromium, rights", level: Full, run: crate::console::settings },
    Step { name: "console: 10,000 partitions", level: Full, run: crate::console::many_partitions },
    Step { name: "kill -9 under load", level: Standard, run: clients::kill_under_load },
    Step { name: "jepsen: slice", level: Standard, run: jepsen::slice },
    Step { name: "jepsen: all faults", level: Full, run: jepsen::all_faults },
    Step { name: "jepsen: tiered storage", level: Full, run: jepsen::tiered },
    Step { name: "jepsen: journal", level: Full, run: jepsen::journal },
    Step { name: "jepsen: lost writes", level: Full, run: jepsen::lost_writes },
    Step { name: "jepsen: Kafka's lost writes", level: Full, run: jepsen::lost_writes_of_kafka },
    Step { name: "tiered storage: S3", level: Standard, run: tiered_storage::round_trip },
    Step { name: "tiered storage: MinIO", level: Full, run: long_retention::check },
    Step { name: "tiered storage: Azurite", level: Full, run: stores::azurite },
    Step { name: "tiered storage: versioning", level: Full, run: stores::versioned_minio },
    Step { name: "fixtures: pytest", level: Standard, run: fixtures::pytest },
    Step { name: "fixtures: JUnit", level: Standard, run: fixtures::junit },
    Step { name: "fixtures: Rust", level: Standard, run: fixtures::rust },
    Step { name: "fixtures: Go and Node.js", level: Full, run: fixtures::recipes },
    Step { name: "rolling upgrade from 69bfdfb", level: Full, run: upgrade::from_69bfdfb },
    Step { name: "rolling upgrade from 0.1.0", level: Full, run: upgrade::from_0_1_0 },
    Step { name: "rolling upgrade from 0.2.0", level: Full, run: upgrade::from_0_2_0 },
    Step { name: "rolling upgrade from 0.3.0", level: Full, run: upgrade::from_0_3_0 },
    Step { name: "rolling restart with probes", level: Full, run: crate::rolling_restart::check },
    Step { name: "balancing runbooks", level: Full, run: crate::balancing::runbooks },
    Step { name: "security: real clients", level: Full, run: clients::security::real_clients },
    Step { name: "security: Kerberos", level: Full, run: clients::kerberos },
    Step { name: "security: runbooks", level: Full, run: clients::security::runbooks },
    Step { name: "import from Apache Kafka", level: Full, run: crate::import::check },
    Step { name: "mirroring: move from Kafka", level: Full, run: mirroring::move_from_kafka },
    Step { name: "mirroring: Kafka 3.5", level: Full, run: mirroring::move_from_kafka_3 },
    Step { name: "mirroring: standby", level: Full, run: mirroring::standby },
    Step { name: "application: message copier", level: Full, run: applications::message_copier },
    Step { name: "application: Kafka Streams", level: Full, run: applications::streams },
    Step { name: "application: Streams group", level: Full, run: applications::streams_group },
    Step { name: "application: Flink", level: Full, run: applications::flink },
    Step { name: "application: Spark", level: Full, run: applications::spark },
    Step { name: "containers: lint and render", level: Full, run: containers::lint },
    Step { name: "containers: processes", level: Full, run: containers::processes },
    Step { name: "containers: chart", level: Full, run: containers::chart },
    Step { name: "containers: memory", level: Full, run: containers::memory },
    Step { name: "containers: wiped volumes", level: Full, run: containers::wiped_volumes },
    Step { name: "segments: DumpLogSegments", level: Standard, run: clients::dump_log_segments },
    Step { name: "Kafka's server.properties", level: Standard, run: clients::shipped_config },
    Step { name: "Kafka's commands: ours", level: Standard, run: kafka_commands::ours },
    Step { name: "Kafka's commands: originals", level: Full, run: kafka_commands::originals },
    Step { name: "prometheus: rules, dashboard", level: Full, run: crate::prometheus::check },
    Step { name: "broker-loggers", level: Full, run: clients::broker_loggers },
    Step { name: "admin tools, telemetry", level: Full, run: clients::admin_tools },
    Step { name: "permissions of Kafka", level: Full, run: crate::permissions::compare_with_kafka },
    Step { name: "kafka-metadata-quorum", level: Full, run: clients::metadata_quorum },
    Step { name: "kafka-reassign-partitions", level: Full, run: clients::reassign_partitions },
    Step { name: "disaster recovery", level: Full, run: clients::recovery },
    Step { name: "damaged files", level: Full, run: crate::damage::table },
    Step { name: "test kit: chaos", level: Full, run: chaos },
    Step { name: "MirrorMaker 2", level: Full, run: clients::mirror_maker },
    Step { name: "documentation", level: Full, run: documentation },
    Step { name: "debug binary: purity", level: Standard, run: purity::check_debug },
    Step { name: "release: purity", level: Full, run: purity::check_release },
    Step { name: "install: packages", level: Full, run: install::packages },
    Step { name: "install: systemd", level: Full, run: install::systemd },
    Step { name: "install: PID 1", level: Full, run: install::pid_1 },
    Step { name: "install: cargo install", level: Full, run: install::cargo_install },
];

/// The test of the `model` crate that has a step of its own.
const LARGE_MODEL_CHECK: &str = "large_bounds";

/// The nice value of the simulator's steps, which leaves them a tenth of a busy core.
const SIMULATION_NICENESS: i32 = 10;

/// Most tests of a broker wait for its timers, so one for each core would leave the cores idle.
pub(crate) const TEST_THREADS_PER_CORE: usize = 3;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Run only the steps for the inner loop.
    #[arg(long, conflicts_with = "full")]
    quick: bool,
    /// Run every step, with more seeds and with new cases for the property tests.
    #[arg(long)]
    full: bool,
    /// Run only the steps whose name contains one of these words, even those of --full.
    words: Vec<String>,
}

impl Options {
    fn level(&self) -> Level {
        match (self.quick, self.full) {
            (true, _) => Quick,
            (_, true) => Full,
            _ => Standard,
        }
    }

    fn steps(&self) -> Result<Vec<&'static Step>> {
        let words = &self.words;
        let highest = if self.quick || words.is_empty() { self.level() } else { Full };
        let available = STEPS.iter().filter(|step| step.level <= highest);
        let is_named = |step: &&Step| words.is_empty() || words.iter().any(|it| step.matches(it));
        let chosen: Vec<&Step> = available.clone().filter(is_named).collect();
        if chosen.is_empty() {
            let names: Vec<&str> = available.map(|step| step.name).collect();
            bail!("no step matches; the steps are: {}", names.join(", "));
        }
        Ok(chosen)
    }
}

pub(crate) fn run(options: &Options) -> Result<ExitCode> {
    let (level, steps, started_at) = (options.level(), options.steps()?, Instant::now());
    let project = Project::locate()?;
    let logs = project.target.join("xtask-logs");
    std::fs::create_dir_all(&logs).with_context(|| format!("creating {}", logs.display()))?;
    let toolchain = match steps.iter().any(|step| step.needs_static_rocksdb()) {
        true => Toolchain::prepare_static(&project)?,
        false => Toolchain::prepare(&project)?,
    };
    let summary = Mutex::new(Summary::default());
    let run_steps = |steps: Vec<&Step>| {
        steps.into_iter().try_for_each(|step| {
            let log = StepLog::create(logs.join(log_name(step.name)))?;
            let (started_at, path) = (Instant::now(), log.path().to_owned());
            let mut context = StepContext { project: &project, toolchain: &toolchain, log, level };
            let show = || report::show_progress(step.name, started_at.elapsed(), &path);
            let result = progress::while_running(show, || (step.run)(&mut context));
            let mut summary = summary.lock().expect("no step runs under the lock");
            summary.report(step.name, result, started_at.elapsed(), &context.log)
        })
    };
    // Some steps of `--full` report latencies, so they have the machine to themselves.
    let (beside, others) = steps.into_iter().partition(|step| level < Full && step.is_simulation());
    std::thread::scope(|scope| {
        let simulation = scope.spawn(|| {
            // On Linux this applies to one thread, and to the processes that it starts.
            rustix::process::nice(SIMULATION_NICENESS).context("lowering the priority")?;
            run_steps(beside)
        });
        run_steps(others)?;
        simulation.join().expect("a step has panicked")
    })?;
    Ok(summary.into_inner().expect("no step runs under the lock").finish(started_at.elapsed()))
}

fn log_name(step: &str) -> String {
    let plain = |c: char| if c.is_ascii_alphanumeric() || c == '.' { c } else { '-' };
    format!("{}.log", step.chars().map(plain).collect::<String>().replace("--", "-"))
}

fn format(context: &mut StepContext<'_>) -> Result<Outcome> {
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

fn clippy(context: &mut StepContext<'_>) -> Result<Outcome> {
    context.build(&mut context.clippy(BuildMode::Real, &[]))?;
    Ok(Outcome::Passed(String::new()))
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

fn build_tests(context: &mut StepContext<'_>) -> Result<Outcome> {
    let mut command = cargo_test(context, BuildMode::Real)?;
    context.build(command.arg("--no-run"))?;
    Ok(Outcome::Passed(String::new()))
}

fn tests(context: &mut StepContext<'_>) -> Result<Outcome> {
    let mut command = cargo_test(context, BuildMode::Real)?;
    let threads = format!("--test-threads={}", TEST_THREADS_PER_CORE * cores());
    context.tests(command.args(["--", &threads]))
}

fn simulation_clippy(context: &mut StepContext<'_>) -> Result<Outcome> {
    context.build(&mut context.clippy(BuildMode::Simulation, &[]))?;
    Ok(Outcome::Passed(String::new()))
}

fn build_simulation(context: &mut StepContext<'_>) -> Result<Outcome> {
    context.build(&mut sim::build(context.toolchain))?;
    if context.level > Quick {
        for mut command in simulation_test_commands(context)? {
            context.build(command.arg("--no-run"))?;
        }
    }
    Ok(Outcome::Passed(String::new()))
}

fn simulation_tests(context: &mut StepContext<'_>) -> Result<Outcome> {
    let [mut unit, mut integration] = simulation_test_commands(context)?;
    for command in [&mut unit, &mut integration] {
        command.arg("--").args((context.level == Full).then_some("--include-ignored"));
        command.args(["--skip", LARGE_MODEL_CHECK]);
    }
    context.tests(&mut unit)?;
    context.tests(&mut integration)
}

fn chaos(context: &mut StepContext<'_>) -> Result<Outcome> {
    let mut command = cargo_test(context, BuildMode::Real)?;
    command.args(["--test", "cli", "--", "--ignored", "three_seeds_survive_60_faults"]);
    // Each fault has its own time limit.
    context.tests_within(&mut command, Limit::Idle)
}

fn model_check(context: &mut StepContext<'_>) -> Result<Outcome> {
    let mut command = cargo_test(context, BuildMode::Simulation)?;
    command.args(["--test", "bounds", "--", "--ignored", "--nocapture", LARGE_MODEL_CHECK]);
    // The states are finite, so computing is progress.
    context.tests_within(&mut command, Limit::Idle)
}

/// The commands for the simulator's unit tests and for its integration tests. The former compile the
/// `sim` crate a second time and run for seconds, so it is not optimised for them.
fn simulation_test_commands(context: &mut StepContext<'_>) -> Result<[Command; 2]> {
    let mut unit = context.cargo(BuildMode::Simulation, "test");
    unit.args(["--package", "sim", "--lib"]);
    unit.args(["--config", "profile.sim.package.sim.opt-level=0"]);
    let mut integration = cargo_test(context, BuildMode::Simulation)?;
    integration.args(["--test", "*"]);
    Ok([unit, integration])
}

fn documentation(context: &mut StepContext<'_>) -> Result<Outcome> {
    let mut command = context.cargo(BuildMode::Real, "doc");
    command.env("RUSTDOCFLAGS", "-D warnings");
    context.build(command.arg("--no-deps").args(BuildMode::Real.packages()))?;
    Ok(Outcome::Passed(String::new()))
}

#[cfg(test)]
mod tests {
    use super::{STEPS, log_name};

    fn selected(line: &str) -> Option<Vec<&'static str>> {
        let crate::Command::Test(options) = crate::parse(&format!("test {line}"))? else {
            return None;
        };
        Some(options.steps().ok()?.iter().map(|step| step.name).collect())
    }

    #[test]
    fn each_level_adds_steps_and_full_runs_all() {
        let [quick, standard, full] = ["--quick", "", "--full"].map(|line| selected(line).unwrap());
        assert!(quick.len() < standard.len() && standard.len() < full.len());
        assert!(quick.iter().all(|name| standard.contains(name)));
        assert_eq!(full.len(), STEPS.len());
    }

    #[test]
    fn word_selects_a_full_step_without_the_flag() {
        assert!(!selected("").unwrap().contains(&"rolling upgrade from 69bfdfb"));
        assert_eq!(selected("69bfdfb").unwrap(), ["rolling upgrade from 69bfdfb"]);
        assert_eq!(selected("--quick purity").unwrap(), ["purity"]);
    }

    #[test]
    fn former_names_still_select_their_steps() {
        assert_eq!(selected("museum").unwrap(), ["simulation: planted bugs"]);
        assert_eq!(selected("itself readme").unwrap(), ["client: ottla commands", "client: tour"]);
    }

    #[test]
    fn unknown_words_and_conflicting_flags_are_refused() {
        for line in ["nonsense", "--fast", "--quick --full"] {
            assert_eq!(selected(line), None, "{line}");
        }
    }

    #[test]
    fn step_name_maps_to_a_log_file_name() {
        assert_eq!(log_name("client: kafka-python"), "client-kafka-python.log");
    }
}

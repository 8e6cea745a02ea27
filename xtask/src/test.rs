//! `cargo xtask test`: runs the CI steps and prints one line for each. A failed step does not stop
//! the others.

use crate::clients::transactions;
use crate::containers;
use crate::dist::check as install;
use crate::jepsen::steps as jepsen;
use crate::project::Project;
use crate::step::Level::{self, Full, Quick, Standard};
use crate::step::{Outcome, Step, StepContext};
use crate::step_log::StepLog;
use crate::toolchain::{BuildMode, Toolchain};
use crate::{applications, clients, layers, lint, purity, released_api, sim, tidy, upgrade};
use anyhow::{Context, Result, bail};
use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

/// Ordered so that the fastest feedback comes first.
const STEPS: &[Step] = &[
    Step { name: "format", level: Quick, run: format },
    Step { name: "tidy", level: Quick, run: tidy::check },
    Step { name: "layers", level: Quick, run: layers::check },
    Step { name: "purity", level: Quick, run: purity::check_crates },
    Step { name: "lint", level: Standard, run: lint::check },
    Step { name: "clippy", level: Quick, run: clippy },
    Step { name: "released API", level: Quick, run: released_api::check },
    Step { name: "tests", level: Quick, run: tests },
    Step { name: "simulation: clippy", level: Quick, run: simulation_clippy },
    Step { name: "simulation: released API", level: Quick, run: released_api::check_simulation },
    Step { name: "simulation: tests", level: Quick, run: simulation_tests },
    Step { name: "simulation: seeds", level: Quick, run: sim::check_seeds },
    Step { name: "simulation: our client", level: Quick, run: sim::check_client_library },
    Step { name: "simulation: transactions", level: Quick, run: sim::check_transactions },
    Step { name: "simulation: regression seeds", level: Quick, run: sim::regressions::check },
    Step { name: "simulation: planted bugs", level: Standard, run: sim::check_planted_bugs },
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
    Step { name: "client: Java", level: Standard, run: clients::java },
    Step { name: "transactions: Java, confluent", level: Standard, run: transactions::check },
    Step { name: "transactions: kafka-python", level: Full, run: transactions::kafka_python },
    Step { name: "transactions: aiokafka", level: Full, run: transactions::aiokafka },
    Step { name: "transactions: kafkajs", level: Full, run: transactions::kafkajs },
    Step { name: "transactions: franz-go", level: Full, run: transactions::franz_go },
    Step { name: "transactions: Kafka's command", level: Full, run: transactions::kafka_command },
    Step { name: "transactions: DumpLogSegments", level: Full, run: transactions::dump_segments },
    Step { name: "console: Chromium", level: Full, run: crate::console::pages },
    Step { name: "console: 10,000 partitions", level: Full, run: crate::console::many_partitions },
    Step { name: "kill -9 under load", level: Standard, run: clients::kill_under_load },
    Step { name: "jepsen: slice", level: Standard, run: jepsen::slice },
    Step { name: "jepsen: all faults", level: Full, run: jepsen::all_faults },
    Step { name: "jepsen: lost writes", level: Full, run: jepsen::lost_writes },
    Step { name: "jepsen: Kafka's lost writes", level: Full, run: jepsen::lost_writes_of_kafka },
    Step { name: "rolling upgrade from 69bfdfb", level: Full, run: upgrade::rolling_upgrade },
    Step { name: "rolling restart with probes", level: Full, run: crate::rolling_restart::check },
    Step { name: "balancing runbooks", level: Full, run: crate::balancing::runbooks },
    Step { name: "security: real clients", level: Full, run: clients::security::real_clients },
    Step { name: "security: runbooks", level: Full, run: clients::security::runbooks },
    Step { name: "import from Apache Kafka", level: Full, run: crate::import::check },
    Step { name: "application: message copier", level: Full, run: applications::message_copier },
    Step { name: "application: Kafka Streams", level: Full, run: applications::streams },
    Step { name: "application: Flink", level: Full, run: applications::flink },
    Step { name: "application: Spark", level: Full, run: applications::spark },
    Step { name: "containers: lint and render", level: Full, run: containers::lint },
    Step { name: "containers: processes", level: Full, run: containers::processes },
    Step { name: "containers: wiped volumes", level: Full, run: containers::wiped_volumes },
    Step { name: "segments: DumpLogSegments", level: Standard, run: clients::dump_log_segments },
    Step { name: "Kafka's server.properties", level: Standard, run: clients::shipped_config },
    Step { name: "prometheus: rules, dashboard", level: Full, run: crate::prometheus::check },
    Step { name: "broker-loggers", level: Full, run: clients::broker_loggers },
    Step { name: "admin tools, telemetry", level: Full, run: clients::admin_tools },
    Step { name: "permissions of Kafka", level: Full, run: crate::permissions::compare_with_kafka },
    Step { name: "kafka-metadata-quorum", level: Full, run: clients::metadata_quorum },
    Step { name: "kafka-reassign-partitions", level: Full, run: clients::reassign_partitions },
    Step { name: "disaster recovery", level: Full, run: clients::recovery },
    Step { name: "MirrorMaker 2", level: Full, run: clients::mirror_maker },
    Step { name: "documentation", level: Standard, run: documentation },
    Step { name: "debug binary: purity", level: Standard, run: purity::check_debug },
    Step { name: "release: purity", level: Full, run: purity::check_release },
    Step { name: "install: packages", level: Full, run: install::packages },
    Step { name: "install: systemd", level: Full, run: install::systemd },
    Step { name: "install: PID 1", level: Full, run: install::pid_1 },
    Step { name: "install: cargo install", level: Full, run: install::cargo_install },
];

/// The number of lines shown from the end of a failed step's log.
const LOG_TAIL_LINES: usize = 80;

pub(crate) fn run(arguments: &[String]) -> Result<ExitCode> {
    let (level, chosen) = select(arguments)?;
    let project = Project::locate()?;
    let logs = project.target.join("xtask-logs");
    std::fs::create_dir_all(&logs).with_context(|| format!("creating {}", logs.display()))?;
    let toolchain = Toolchain::prepare(&project)?;
    let mut summary = Summary::default();
    for step in chosen {
        let journal = StepLog::create(logs.join(log_name(step.name)))?;
        let context = StepContext { project: &project, toolchain: &toolchain, log: journal, level };
        summary.run_step(step, context)?;
    }
    Ok(summary.finish())
}

/// The level and the steps that a command line selects.
fn select(arguments: &[String]) -> Result<(Level, Vec<&'static Step>)> {
    let (flags, words): (Vec<&str>, Vec<&str>) =
        arguments.iter().map(String::as_str).partition(|argument| argument.starts_with('-'));
    let level = match flags[..] {
        [] => Standard,
        ["--quick"] => Quick,
        ["--full"] => Full,
        _ => bail!("test takes either --quick or --full, not {}", flags.join(" ")),
    };
    // A word also selects steps that only `--full` runs otherwise.
    let highest = if level == Standard && !words.is_empty() { Full } else { level };
    let available = STEPS.iter().filter(|step| step.level <= highest);
    let is_named = |step: &&Step| words.is_empty() || words.iter().any(|word| step.matches(word));
    let chosen: Vec<&Step> = available.clone().filter(is_named).collect();
    if chosen.is_empty() {
        let names: Vec<&str> = available.map(|step| step.name).collect();
        bail!("no step matches; the steps are: {}", names.join(", "));
    }
    Ok((level, chosen))
}

#[derive(Debug, Default)]
struct Summary {
    passed: usize,
    failed: Vec<(&'static str, PathBuf)>,
    skipped: Vec<(&'static str, String)>,
}

impl Summary {
    fn run_step(&mut self, step: &Step, mut context: StepContext<'_>) -> Result<()> {
        print!("{:<30}", step.name);
        std::io::stdout().flush().context("printing")?;
        let started_at = Instant::now();
        let result = (step.run)(&mut context);
        let took = duration(started_at.elapsed());
        match result {
            Ok(Outcome::Passed(note)) => {
                println!("{:<8}{took:>9}  {note}", "ok");
                self.passed += 1;
            }
            Ok(Outcome::Skipped(reason)) => {
                println!("{:<8}{took:>9}  {reason}", "skipped");
                self.skipped.push((step.name, reason));
            }
            Err(error) => {
                println!("{:<8}{took:>9}  {error:#}", "FAILED");
                let path = context.log.path().to_owned();
                print_tail(&context.log)?;
                self.failed.push((step.name, path));
            }
        }
        Ok(())
    }

    fn finish(self) -> ExitCode {
        println!();
        for (name, reason) in &self.skipped {
            println!("skipped: {name}: {reason}");
        }
        for (name, log) in &self.failed {
            println!("failed: {name}; full log: {}", log.display());
        }
        let (failed, skipped) = (self.failed.len(), self.skipped.len());
        println!("{} passed, {failed} failed, {skipped} skipped", self.passed);
        if self.failed.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
    }
}

fn print_tail(journal: &StepLog) -> Result<()> {
    let text = journal.text()?;
    let lines: Vec<&str> = text.lines().collect();
    for line in &lines[lines.len().saturating_sub(LOG_TAIL_LINES)..] {
        println!("    {line}");
    }
    Ok(())
}

fn log_name(step: &str) -> String {
    let plain = |c: char| if c.is_ascii_alphanumeric() || c == '.' { c } else { '-' };
    format!("{}.log", step.chars().map(plain).collect::<String>().replace("--", "-"))
}

fn duration(time: Duration) -> String {
    let seconds = time.as_secs();
    match seconds / 60 {
        0 => format!("{:.1} s", time.as_secs_f64()),
        minutes => format!("{minutes} m {:02} s", seconds % 60),
    }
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

fn tests(context: &mut StepContext<'_>) -> Result<Outcome> {
    let mut command = context.cargo(BuildMode::Real, "test");
    context.tests(command.args(["--quiet", "--workspace", "--exclude", "sim", "--no-fail-fast"]))
}

fn simulation_clippy(context: &mut StepContext<'_>) -> Result<Outcome> {
    context.build(&mut context.clippy(BuildMode::Simulation, &[]))?;
    Ok(Outcome::Passed(String::new()))
}

fn simulation_tests(context: &mut StepContext<'_>) -> Result<Outcome> {
    let mut command = context.cargo(BuildMode::Simulation, "test");
    context.tests(command.args([
        "--quiet",
        "--package",
        "sim",
        "--package",
        "billing",
        "--no-fail-fast",
    ]))
}

fn documentation(context: &mut StepContext<'_>) -> Result<Outcome> {
    let mut command = context.cargo(BuildMode::Real, "doc");
    command.env("RUSTDOCFLAGS", "-D warnings");
    context.build(command.args(["--quiet", "--workspace", "--exclude", "sim", "--no-deps"]))?;
    Ok(Outcome::Passed(String::new()))
}

#[cfg(test)]
mod tests {
    use super::{STEPS, duration, log_name, select};
    use std::time::Duration;

    fn selected(line: &str) -> Option<Vec<&'static str>> {
        let arguments: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        Some(select(&arguments).ok()?.1.iter().map(|step| step.name).collect())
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
        assert_eq!(selected("upgrade").unwrap(), ["rolling upgrade from 69bfdfb"]);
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

    #[test]
    fn duration_shows_minutes_from_60_seconds() {
        assert_eq!(duration(Duration::from_millis(59_900)), "59.9 s");
        assert_eq!(duration(Duration::from_secs(125)), "2 m 05 s");
    }
}

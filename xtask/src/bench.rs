//! `cargo xtask bench`: builds the `bench` program and `ottla`, and runs the benchmarks.

use crate::dist::run_build as build;
use crate::kafka::Kafka;
use crate::project::{Missing, Project};
use crate::step::{Level, StepContext};
use crate::step_log::StepLog;
use crate::toolchain::{BuildMode, Toolchain};
use crate::{clients, dist, go, programs, sim};
use anyhow::{Context, Result, bail};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

const COMPARE: &str = "compare";
const TIERED: &str = "tiered";
const MIRRORING: &str = "mirroring";

/// The first words that select a group of benchmarks instead of those of a single node.
const GROUPS: [&str; 7] = [COMPARE, "growth", "cluster", "network", "security", TIERED, MIRRORING];

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// `list` lists the benchmarks. A first word of compare, growth (many partitions, segments,
    /// groups and connections), cluster, network, security, tiered or mirroring selects that group.
    /// Other words select the benchmarks whose names contain one of them.
    words: Vec<String>,
    /// Smaller loads, and no repetitions.
    #[arg(long)]
    quick: bool,
    /// Run the comparison on Apache Kafka too, in turns, and write a table and a chart.
    #[arg(long, value_parser = ["kafka"])]
    against: Option<String>,
    /// Run the comparison, or the group growth or security, on this build of Ottla too.
    #[arg(long, value_name = "FILE")]
    baseline: Option<String>,
    /// Measure this binary instead of building one.
    #[arg(long, value_name = "FILE")]
    ottla: Option<PathBuf>,
    /// Measure the profile-guided build of the packages, instead of the plain production build.
    #[arg(long, conflicts_with = "ottla")]
    pgo: bool,
    /// The time of each benchmark of compare and growth.
    #[arg(long, value_name = "N")]
    seconds: Option<String>,
    /// The time that Kafka may take to warm up for each.
    #[arg(long, value_name = "SECONDS")]
    warm_up: Option<String>,
}

impl Options {
    /// The group of benchmarks, and the words that select among them.
    fn selection(&self) -> Result<(Option<&str>, &[String])> {
        let is_comparison = self.against.is_some() || self.baseline.is_some();
        let (group, words) = match self.words.split_first() {
            Some((group, words)) if GROUPS.contains(&group.as_str()) => {
                (Some(group.as_str()), words)
            }
            _ => (is_comparison.then_some(COMPARE), &self.words[..]),
        };
        if let Some(other) = group.filter(|group| *group != COMPARE && self.against.is_some()) {
            bail!("the benchmarks of `{other}` do not run on Kafka");
        }
        Ok((group, words))
    }
}

pub(crate) fn run(options: &Options) -> Result<ExitCode> {
    let (group, words) = options.selection()?;
    let project = Project::locate()?;
    let toolchain = match options.ottla {
        Some(_) => Toolchain::unprepared(&project),
        None => Toolchain::prepare_static(&project)?,
    };
    build(toolchain.cargo(BuildMode::Real, "build").args([
        "--profile=production",
        "--package",
        "bench",
    ]))?;
    let program = project.target.join("production/bench");
    if options.words == ["list"] {
        return run_for_exit_code(Command::new(program).arg("list"));
    }
    let ottla = match &options.ottla {
        Some(file) => file.clone(),
        None if options.pgo => dist::pgo::build(&project, &toolchain)?,
        None => dist::build_plain(&project, &toolchain)?,
    };

    let directory = project.target.join("bench");
    std::fs::create_dir_all(&directory)
        .with_context(|| format!("creating {}", directory.display()))?;
    let results = directory.join("results.json");
    let mut run = Command::new(program);
    run.arg("run").args(group).args(words).args(options.quick.then_some("--quick"));
    let Options { baseline, seconds, warm_up, .. } = options;
    for (flag, value) in [("baseline", baseline), ("seconds", seconds), ("warm-up", warm_up)] {
        run.args(value.as_ref().map(|value| format!("--{flag}={value}")));
    }
    run.arg("--ottla").arg(ottla);
    run.arg("--dir").arg(&directory).arg("--results").arg(&results);
    match group {
        Some("cluster") => {
            build(&mut sim::build(&Toolchain::prepare(&project)?))?;
            run.arg("--sim").arg(sim::program(&project));
        }
        Some(group @ (COMPARE | TIERED | MIRRORING)) => {
            let log = StepLog::create(directory.join("build.log"))?;
            let see_log = format!("see {}", log.path().display());
            let mut context =
                StepContext { project: &project, toolchain: &toolchain, log, level: Level::Full };
            if group == TIERED {
                run.arg("--minio").arg(programs::minio(&mut context).context(see_log)?);
            } else if group == MIRRORING {
                add_kafka_and_mirror_maker(&mut context, &mut run).context(see_log)?;
            } else {
                add_kafka_and_client(&mut context, options.against.is_some(), &mut run)
                    .context(see_log)?;
            }
        }
        Some(_) => {}
        None => {
            if let Some(rdkafka) = rdkafka(&project)? {
                run.arg("--rdkafka").arg(rdkafka);
            }
        }
    }
    let code = run_for_exit_code(&mut run)?;
    eprintln!("full results: {}", relative_to_current_dir(&results));
    Ok(code)
}

/// Adds the franz-go client to `run` if Go is installed, and Kafka's jars if they are wanted.
fn add_kafka_and_client(
    context: &mut StepContext<'_>,
    wants_kafka: bool,
    run: &mut Command,
) -> Result<()> {
    if wants_kafka {
        run.args(["--kafka", Kafka::prepare(context)?.class_path()]);
    }
    let program = context.project.target.join("go/bench-client");
    match go::command(context.project, &context.project.clients().join("bench"), "build") {
        Ok(mut build) => {
            context.build(build.arg("-o").arg(&program).arg("."))?;
            run.arg("--franz-go").arg(program);
        }
        Err(error) => {
            eprintln!("skipping the franz-go benchmarks: {}", error.downcast::<Missing>()?)
        }
    }
    Ok(())
}

fn add_kafka_and_mirror_maker(context: &mut StepContext<'_>, run: &mut Command) -> Result<()> {
    run.args(["--kafka", Kafka::prepare(context)?.class_path()]);
    run.arg("--mirror-maker").arg(clients::mirror_maker_class_path(context)?);
    Ok(())
}

/// Builds the librdkafka client program. Returns `None` if a build tool is missing.
fn rdkafka(project: &Project) -> Result<Option<PathBuf>> {
    let (mut command, program) = match clients::rdkafka_build(project, true) {
        Ok(build) => build,
        Err(missing) => {
            eprintln!("skipping the librdkafka benchmarks: {missing}");
            return Ok(None);
        }
    };
    build(&mut command)?;
    Ok(Some(program))
}

fn run_for_exit_code(command: &mut Command) -> Result<ExitCode> {
    let status = command.status().context("running bench")?;
    Ok(if status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn relative_to_current_dir(path: &Path) -> String {
    let here = std::env::current_dir().unwrap_or_default();
    path.strip_prefix(here).unwrap_or(path).display().to_string()
}

#[cfg(test)]
mod tests {
    fn selection(line: &str) -> Option<(Option<String>, String)> {
        let crate::Command::Bench(options) = crate::parse(&format!("bench {line}"))? else {
            return None;
        };
        let (group, words) = options.selection().ok()?;
        Some((group.map(str::to_owned), words.join(" ")))
    }

    #[test]
    fn kafka_or_a_baseline_selects_the_comparison() {
        for (line, group, words) in [
            ("--quick --against kafka produce", Some("compare"), "produce"),
            ("--baseline cluster commits", Some("compare"), "commits"),
            ("--baseline old growth", Some("growth"), ""),
            ("tiered leader", Some("tiered"), "leader"),
            ("mirroring lag", Some("mirroring"), "lag"),
            ("--ottla new start cluster", None, "start cluster"),
        ] {
            assert_eq!(selection(line), Some((group.map(str::to_owned), words.to_owned())));
        }
    }

    #[test]
    fn bad_options_are_refused_before_the_build() {
        for line in ["--against", "--against other", "cluster --against kafka", "--ottla"] {
            assert_eq!(selection(line), None, "{line}");
        }
    }
}

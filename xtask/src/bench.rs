//! `cargo xtask bench`: builds the `bench` program and `ottla`, and runs the benchmarks.

use crate::dist::run_build as build;
use crate::kafka::Kafka;
use crate::project::{Missing, Project};
use crate::step::{Level, StepContext};
use crate::step_log::StepLog;
use crate::toolchain::{BuildMode, Toolchain};
use crate::{clients, dist, go};
use anyhow::{Context, Result};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// `list` lists the benchmarks. Other words select those of a table, or those whose names
    /// contain one of them.
    words: Vec<String>,
    /// Smaller loads, and no repetitions.
    #[arg(long)]
    quick: bool,
    /// Measure Apache Kafka and MirrorMaker too.
    #[arg(long, value_parser = ["kafka"])]
    against: Option<String>,
    /// Measure this build of Ottla too. May be repeated.
    #[arg(long, value_name = "FILE")]
    baseline: Vec<String>,
    /// Measure this binary instead of building one.
    #[arg(long, value_name = "FILE")]
    ottla: Option<PathBuf>,
    /// Measure the profile-guided build of the packages, instead of the plain production build.
    #[arg(long, conflicts_with = "ottla")]
    pgo: bool,
    /// Write the tables and charts into the performance page and the README.
    #[arg(long, requires = "against", conflicts_with_all = ["quick", "ottla"])]
    publish: bool,
    /// The least time for the rounds of each benchmark.
    #[arg(long, value_name = "N")]
    seconds: Option<String>,
    /// The limit for Kafka's warm-up.
    #[arg(long, value_name = "SECONDS")]
    warm_up: Option<String>,
}

pub(crate) fn run(options: &Options) -> Result<ExitCode> {
    let project = Project::locate()?;
    let toolchain = match options.ottla {
        Some(_) => Toolchain::unprepared(&project),
        None => Toolchain::prepare_static(&project)?,
    };
    build(toolchain.cargo(BuildMode::Real, "build").args([
        "--profile=production",
        "--package",
        "ottla-bench",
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
    run.arg("run").args(&options.words).args(options.quick.then_some("--quick"));
    run.args(options.baseline.iter().map(|file| format!("--baseline={file}")));
    for (flag, value) in [("seconds", &options.seconds), ("warm-up", &options.warm_up)] {
        run.args(value.as_ref().map(|value| format!("--{flag}={value}")));
    }
    run.arg("--ottla").arg(ottla);
    run.arg("--dir").arg(&directory).arg("--results").arg(&results);
    if options.ottla.is_none() {
        run.args(["--profile", if options.pgo { "pgo" } else { "production" }]);
    }
    if options.publish {
        run.arg("--publish").arg(&project.root);
    }
    let log = StepLog::create(directory.join("build.log"))?;
    let see_log = format!("see {}", log.path().display());
    let mut context = StepContext {
        project: &project,
        toolchain: &toolchain,
        log,
        level: Level::Full,
        forbids_skips: false,
    };
    add_kafka_and_client(&mut context, options.against.is_some(), &mut run).context(see_log)?;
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
        run.arg("--mirror-maker").arg(clients::mirror_maker_class_path(context)?);
    }
    let program = context.project.target.join("go/bench-client");
    match go::command(context.project, &context.project.clients().join("bench"), "build") {
        Ok(mut build) => {
            context.build(build.arg("-o").arg(&program).arg("."))?;
            run.arg("--franz-go").arg(program);
        }
        Err(error) => {
            eprintln!("the franz-go benchmarks will fail: {}", error.downcast::<Missing>()?)
        }
    }
    Ok(())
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
    #[test]
    fn bad_options_are_refused_before_the_build() {
        for line in ["--against", "--against other", "--publish", "--ottla"] {
            assert!(crate::parse(&format!("bench {line}")).is_none(), "{line}");
        }
    }
}

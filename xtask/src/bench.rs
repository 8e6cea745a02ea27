//! `cargo xtask bench`: builds `ottla` and the `bench` program in release mode, and runs the
//! benchmarks.

use crate::kafka::Kafka;
use crate::project::{Missing, Project};
use crate::step::{Level, StepContext};
use crate::step_log::StepLog;
use crate::toolchain::{BuildMode, Toolchain};
use crate::{clients, go, sim};
use anyhow::{Context, Result, bail, ensure};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

const COMPARE: &str = "compare";

/// The first words that select a group of benchmarks instead of those of a single node.
const GROUPS: [&str; 5] = [COMPARE, "growth", "cluster", "network", "security"];

/// The options that `bench run` gets with their values.
const OPTIONS_WITH_VALUE: [&str; 3] = ["--baseline", "--seconds", "--warm-up"];

#[derive(Debug, Default, PartialEq)]
struct Options {
    /// A prebuilt binary.
    ottla: Option<PathBuf>,
    is_against_kafka: bool,
    group: Option<&'static str>,
    /// The arguments of `bench run` that follow the group.
    rest: Vec<String>,
}

impl Options {
    fn parse(arguments: &[String]) -> Result<Self> {
        let (mut options, mut has_word) = (Self::default(), false);
        let mut arguments = arguments.iter().map(String::as_str);
        while let Some(argument) = arguments.next() {
            let mut value =
                || arguments.next().with_context(|| format!("{argument} needs a value"));
            match argument {
                "--ottla" => options.ottla = Some(value()?.into()),
                "--against" => {
                    let broker = value()?;
                    ensure!(broker == "kafka", "--against takes only `kafka`, but got {broker:?}");
                    options.is_against_kafka = true;
                }
                name if OPTIONS_WITH_VALUE.contains(&name) => {
                    options.rest.extend([name, value()?].map(str::to_owned));
                }
                flag if flag.starts_with("--") => options.rest.push(flag.to_owned()),
                word => {
                    match GROUPS.into_iter().find(|group| !has_word && *group == word) {
                        Some(group) => options.group = Some(group),
                        None => options.rest.push(word.to_owned()),
                    }
                    has_word = true;
                }
            }
        }
        if options.is_against_kafka || options.rest.iter().any(|word| word == "--baseline") {
            let group = *options.group.get_or_insert(COMPARE);
            ensure!(
                group == COMPARE || !options.is_against_kafka,
                "the benchmarks of `{group}` do not run on Kafka"
            );
        }
        Ok(options)
    }
}

pub(crate) fn run(arguments: &[String]) -> Result<ExitCode> {
    let options = Options::parse(arguments)?;
    let project = Project::locate()?;
    let toolchain = Toolchain::prepare(&project)?;
    build(toolchain.cargo(BuildMode::Real, "build").args(["--release", "--package", "bench"]))?;
    let program = project.target.join("release/bench");
    if let [word] = arguments
        && word == "list"
    {
        return run_for_exit_code(Command::new(program).arg("list"));
    }
    let ottla = match options.ottla {
        Some(file) => file,
        None => {
            let mut cargo = toolchain.cargo(BuildMode::Real, "build");
            build(cargo.args(["--release", "--package", "broker", "--bin", "ottla"]))?;
            project.target.join("release/ottla")
        }
    };

    let directory = project.target.join("bench");
    std::fs::create_dir_all(&directory)
        .with_context(|| format!("creating {}", directory.display()))?;
    let results = directory.join("results.json");
    let mut run = Command::new(program);
    run.arg("run").args(options.group).args(&options.rest);
    run.arg("--ottla").arg(ottla);
    run.arg("--dir").arg(&directory).arg("--results").arg(&results);
    match options.group {
        Some("cluster") => {
            build(&mut sim::build(&toolchain))?;
            run.arg("--sim").arg(sim::program(&project));
        }
        Some(COMPARE) => {
            let log = StepLog::create(directory.join("build.log"))?;
            let see_log = format!("see {}", log.path().display());
            let mut context =
                StepContext { project: &project, toolchain: &toolchain, log, level: Level::Full };
            add_kafka_and_client(&mut context, options.is_against_kafka, &mut run)
                .context(see_log)?;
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

fn build(command: &mut Command) -> Result<()> {
    if !command.status().context("running cargo build")?.success() {
        bail!("the build failed");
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
    use super::Options;

    fn parse(line: &str) -> anyhow::Result<Options> {
        Options::parse(&line.split(' ').map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn kafka_or_a_baseline_selects_the_comparison() {
        let options = parse("--quick --against kafka produce").unwrap();
        assert_eq!((options.group, options.is_against_kafka), (Some("compare"), true));
        assert_eq!(options.rest, ["--quick", "produce"]);
        assert_eq!(parse("--baseline cluster commits").unwrap().group, Some("compare"));
        assert_eq!(parse("--baseline old growth").unwrap().group, Some("growth"));
        assert_eq!(parse("--ottla new start cluster").unwrap().group, None);
    }

    #[test]
    fn bad_options_are_refused_before_the_build() {
        for line in ["--against", "--against other", "cluster --against kafka", "--ottla"] {
            assert!(parse(line).is_err(), "{line}");
        }
    }
}

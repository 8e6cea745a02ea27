//! `cargo xtask bench`: builds `ottla` and the `bench` program in release mode, and runs the
//! benchmarks.

use crate::clients;
use crate::project::Project;
use crate::sim;
use crate::toolchain::{BuildMode, Toolchain};
use anyhow::{Context, Result, bail, ensure};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

pub(crate) fn run(arguments: &[String]) -> Result<ExitCode> {
    let project = Project::locate()?;
    let toolchain = Toolchain::prepare(&project)?;
    build(toolchain.cargo(BuildMode::Real, "build").args(["--release", "--package", "bench"]))?;
    let program = project.target.join("release/bench");
    if let [word] = arguments
        && word == "list"
    {
        return run_for_exit_code(Command::new(program).arg("list"));
    }
    let mut arguments = arguments.to_vec();
    let ottla = match arguments.iter().position(|argument| argument == "--ottla") {
        Some(at) => {
            arguments.remove(at);
            ensure!(at < arguments.len(), "--ottla needs the path of a prebuilt binary");
            PathBuf::from(arguments.remove(at))
        }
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
    run.arg("run").args(&arguments);
    run.arg("--ottla").arg(ottla);
    run.arg("--dir").arg(&directory).arg("--results").arg(&results);
    let group = first_word(&arguments);
    if group == Some("cluster") {
        build(&mut sim::build(&toolchain))?;
        run.arg("--sim").arg(sim::program(&project));
    } else if !matches!(group, Some("network" | "security"))
        && let Some(rdkafka) = rdkafka(&project)?
    {
        run.arg("--rdkafka").arg(rdkafka);
    }
    let code = run_for_exit_code(&mut run)?;
    eprintln!("full results: {}", relative_to_current_dir(&results));
    Ok(code)
}

/// The first positional argument, which may select a group of benchmarks.
fn first_word(arguments: &[String]) -> Option<&str> {
    let mut arguments = arguments.iter().map(String::as_str);
    loop {
        match arguments.next()? {
            "--baseline" => _ = arguments.next(),
            flag if flag.starts_with("--") => {}
            word => return Some(word),
        }
    }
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

//! The program behind `cargo xtask`. It serves `run`, `env` and `cargo` itself. For any other command
//! line, including help and mistakes, it builds and starts `xtask`.

#![allow(clippy::print_stderr)]

use anyhow::{Context, Result};
use launcher::project::Project;
use launcher::{env, run, toolchain};
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

fn main() -> ExitCode {
    let words: Result<Vec<String>, _> =
        std::env::args_os().skip(1).map(std::ffi::OsString::into_string).collect();
    let result = match words.as_deref() {
        Ok([name]) if name == "run" => run::run(&[]),
        Ok([name, dashes, rest @ ..]) if name == "run" && dashes == "--" => run::run(rest),
        Ok([name]) if name == "env" => env::run(env::Format::Shell),
        Ok([name, flag]) if name == "env" && flag == "--json" => env::run(env::Format::Json),
        Ok([name, subcommand, rest @ ..]) if name == "cargo" && !subcommand.starts_with('-') => {
            toolchain::run_cargo(subcommand, rest)
        }
        _ => run_xtask(),
    };
    result.unwrap_or_else(|error| {
        eprintln!("xtask: {error:#}");
        ExitCode::FAILURE
    })
}

fn run_xtask() -> Result<ExitCode> {
    let project = Project::locate()?;
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["run", "--package", "ottla-xtask", "--target-dir"]).arg(&project.target);
    cargo.arg("--manifest-path").arg(project.root.join("Cargo.toml"));
    // The first build is long enough to show its progress.
    cargo.args(project.target.join("debug/xtask").exists().then_some("--quiet"));
    Err(cargo.arg("--").args(std::env::args_os().skip(1)).exec()).context("running cargo run")
}

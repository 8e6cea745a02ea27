//! `cargo xtask jepsen`: runs `ottla verify` against a real cluster of Ottla or Apache Kafka while a
//! nemesis injects faults. docs/jepsen.md describes the faults.
//!
//! `launch` prepares a run and starts `run` as another process, in namespaces of its own. There
//! `schedule` chooses the faults, and `nemesis` injects them into the `cluster`.

mod cluster;
mod damage;
mod fault;
mod launch;
mod metadata;
mod nemesis;
mod network;
mod options;
mod plan;
mod power_loss;
mod preload;
mod random;
pub(crate) mod run;
mod schedule;
pub(crate) mod steps;
mod summary;
pub(crate) mod verify;
mod volume;

use crate::project::Project;
use crate::step::{Level, StepContext};
use crate::step_log::StepLog;
use crate::toolchain::Toolchain;
use anyhow::{Context, Result};
use options::{HELP, Options};
use std::process::{ExitCode, Stdio};

/// The internal command of the process that [`run`] runs in.
pub(crate) const RUN_COMMAND: &str = "jepsen-run";

const USAGE_ERROR: u8 = 2;

pub(crate) fn command(arguments: &[String]) -> Result<ExitCode> {
    if arguments.iter().any(|word| word == "--help" || word == "-h") {
        print!("{HELP}");
        return Ok(ExitCode::SUCCESS);
    }
    if let Err(error) = Options::parse(arguments) {
        eprintln!("xtask: {error:#}");
        return Ok(USAGE_ERROR.into());
    }
    execute(arguments, None).map(ExitCode::from)
}

/// Runs a command line, and returns the exit code. `name` replaces the seed in the default directory.
pub(crate) fn execute(arguments: &[String], name: Option<&str>) -> Result<u8> {
    let (options, project) = (Options::parse(arguments)?, Project::locate()?);
    let toolchain = match options.ottla {
        Some(_) => Toolchain::unprepared(&project),
        None => Toolchain::prepare(&project)?,
    };
    let logs = project.target.join("xtask-logs");
    std::fs::create_dir_all(&logs).with_context(|| format!("creating {}", logs.display()))?;
    let log = StepLog::create(logs.join("jepsen-build.log"))?;
    println!("building; the output is in {}", log.path().display());
    let mut context =
        StepContext { project: &project, toolchain: &toolchain, log, level: Level::Full };
    let plan = launch::prepare(&mut context, &options, name)?;
    launch::execute(&plan, arguments, Stdio::inherit(), Stdio::inherit())
}

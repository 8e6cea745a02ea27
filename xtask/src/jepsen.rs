//! `cargo xtask jepsen`: runs `ottla verify` against a real cluster of Ottla or Apache Kafka while a
//! nemesis injects faults. docs/internals/jepsen.md describes the faults.
//!
//! `launch` prepares a run and starts `run` as another process, in namespaces of its own. There
//! `schedule` chooses the faults, and `nemesis` injects them into the `cluster`.

mod cgroup;
mod cluster;
mod damage;
mod fault;
mod launch;
mod loss_age;
mod nemesis;
mod network;
pub(crate) mod options;
mod plan;
mod power_loss;
pub(crate) mod preload;
pub(crate) mod run;
mod schedule;
mod soak;
pub(crate) mod steps;
mod summary;
mod terms;
mod tls;
mod volume;

use crate::project::Project;
use crate::step::{Level, StepContext};
use crate::step_log::StepLog;
use crate::toolchain::Toolchain;
use anyhow::{Context, Result};
use options::Options;
use std::process::Stdio;

/// The internal command of the process that [`run`] runs in.
pub(crate) const RUN_COMMAND: &str = "jepsen-run";

/// Runs a command line, and returns the exit code. `name` replaces the seed in the default directory.
pub(crate) fn execute(arguments: &[String], name: Option<&str>) -> Result<u8> {
    let (options, project) = (Options::from_words(arguments)?, Project::locate()?);
    let toolchain = match options.ottla {
        Some(_) => Toolchain::unprepared(&project),
        None => Toolchain::prepare(&project)?,
    };
    let logs = project.target.join("xtask-logs");
    std::fs::create_dir_all(&logs).with_context(|| format!("creating {}", logs.display()))?;
    let log = StepLog::create(logs.join("jepsen-build.log"))?;
    println!("building; the output is in {}", log.path().display());
    let mut context = StepContext {
        project: &project,
        toolchain: &toolchain,
        log,
        level: Level::Full,
        forbids_skips: false,
    };
    let plan = launch::prepare(&mut context, &options, name)?;
    launch::execute(&plan, arguments, Stdio::inherit(), Stdio::inherit())
}

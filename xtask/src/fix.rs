//! `cargo xtask fix`: applies clippy's suggestions and formats the sources.

use crate::project::Project;
use crate::toolchain::{BuildMode, Toolchain};
use anyhow::{Result, bail};
use std::process::{Command, ExitCode};

pub(crate) fn run() -> Result<ExitCode> {
    let project = Project::locate()?;
    let toolchain = Toolchain::prepare(&project)?;
    let fix = |mode| {
        let mut command = toolchain.cargo(mode, "clippy");
        command.args(["--fix", "--allow-dirty", "--allow-staged", "--all-targets"]);
        command
    };
    let mut real = fix(BuildMode::Real);
    real.args(BuildMode::Real.packages());
    let mut simulation = fix(BuildMode::Simulation);
    simulation.args(BuildMode::Simulation.packages());
    let mut format = Command::new(env!("CARGO"));
    format.current_dir(&project.root).args(["fmt", "--all"]);
    for mut command in [real, simulation, format] {
        if !command.status()?.success() {
            bail!("{command:?} failed");
        }
    }
    Ok(ExitCode::SUCCESS)
}

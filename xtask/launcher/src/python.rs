//! Python virtual environments under the target directory, one per set of requirements.

use crate::project::{Missing, Project, require, run_checked};
use anyhow::{Context, Result};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The interpreter of a virtual environment with these requirements. Creates the environment if it
/// is missing or its requirements differ.
pub fn environment(project: &Project, name: &str, requirements: &str) -> Result<PathBuf> {
    let directory = project.target.join("python").join(name);
    let python = directory.join("bin/python");
    // The stamp is written last, so it marks a complete installation.
    let stamp = directory.join("requirements.txt");
    if python.is_file() && std::fs::read_to_string(&stamp).is_ok_and(|it| it == requirements) {
        return Ok(python);
    }
    require(&["python3"])?;
    if directory.exists() {
        std::fs::remove_dir_all(&directory).context("removing an old virtual environment")?;
    }
    run_checked(Command::new("python3").args(["-m", "venv"]).arg(&directory)).map_err(|error| {
        let hint = "Debian, Ubuntu: apt-get install python3-venv";
        Missing(format!("Python's venv does not work ({hint}): {error:#}"))
    })?;
    let wanted = directory.join("wanted.txt");
    std::fs::write(&wanted, requirements).context("writing the requirements")?;
    let mut install = Command::new(&python);
    install.args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check"]);
    run_checked(install.arg("-r").arg(&wanted)).context("pip install failed")?;
    std::fs::rename(&wanted, &stamp).context("marking the environment as complete")?;
    Ok(python)
}

/// A command that runs a Python program in `clients` without writing bytecode there.
pub fn program(python: &Path, clients: &Path, file: &str) -> Command {
    let mut command = Command::new(python);
    command.arg(clients.join(file)).env("PYTHONDONTWRITEBYTECODE", "1");
    command
}

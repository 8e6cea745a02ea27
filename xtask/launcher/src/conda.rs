//! Installs packages of conda-forge with micromamba, mamba or conda.

use crate::project::installed;
use std::ffi::OsString;
use std::path::Path;
use std::process::{Command, Stdio};

/// The command that creates an environment with `packages`, or `None` without an installer.
pub fn create(prefix: &Path, packages: &[&str]) -> Option<Command> {
    let mut command = Command::new(installer()?);
    command.args(["create", "--yes", "--quiet", "--override-channels", "--channel", "conda-forge"]);
    command.arg("--prefix").arg(prefix).args(packages).stdin(Stdio::null());
    Some(command)
}

fn installer() -> Option<OsString> {
    let on_path = ["micromamba", "mamba", "conda"].into_iter().find(|name| installed(name));
    // Their shell hooks define a function and one of these variables, and may leave the PATH alone.
    let mut named = ["MAMBA_EXE", "CONDA_EXE"].into_iter().filter_map(std::env::var_os);
    on_path.map(OsString::from).or_else(|| named.find(|file| Path::new(file).is_file()))
}

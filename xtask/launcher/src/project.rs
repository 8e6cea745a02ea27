//! Locations of the checkout, the target directory and installed programs.

use anyhow::{Context, Result, bail};
use std::fmt;
use std::num::NonZero;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The checkout and its target directory.
#[derive(Debug, Clone)]
pub struct Project {
    /// The directory of the root `Cargo.toml`.
    pub root: PathBuf,
    /// Cargo's target directory, however it is configured.
    pub target: PathBuf,
}

impl Project {
    pub fn locate() -> Result<Self> {
        // Read at run time, because a target directory may outlive the checkout that it was built
        // from.
        let manifest_directory = std::env::var_os("CARGO_MANIFEST_DIR")
            .context("CARGO_MANIFEST_DIR is not set: run `cargo xtask`")?;
        let root = Path::new(&manifest_directory)
            .ancestors()
            .find(|directory| directory.join("xtask/Cargo.toml").is_file())
            .context("CARGO_MANIFEST_DIR is outside Ottla's checkout: run `cargo xtask`")?
            .to_owned();
        // This program is in `<target>/debug`.
        let program = std::env::current_exe().context("locating the xtask binary")?;
        let target =
            program.ancestors().nth(2).context("the xtask binary is not in a target directory")?;
        Ok(Self { root, target: target.to_owned() })
    }

    /// The directory of the test programs for real clients.
    pub fn clients(&self) -> PathBuf {
        self.root.join("xtask/clients")
    }
}

pub fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, NonZero::get)
}

/// Whether `program` is on the `PATH`.
pub fn installed(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|dir| dir.join(program).is_file())
}

/// A tool that is not installed. A step that needs it is reported as skipped.
#[derive(Debug)]
pub struct Missing(pub String);

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Missing {}

/// Fails with [`Missing`] unless all `programs` are on the `PATH`.
pub fn require(programs: &[&str]) -> Result<()> {
    if let Some(program) = programs.iter().find(|program| !installed(program)) {
        bail!(Missing(format!("{program} is missing")));
    }
    Ok(())
}

/// Runs a program that must succeed, and returns its standard output.
pub(crate) fn run_checked(command: &mut Command) -> Result<Vec<u8>> {
    let done = command.output().with_context(|| format!("starting {command:?}"))?;
    if !done.status.success() {
        let errors = String::from_utf8_lossy(&done.stderr);
        bail!("{command:?} ended with {}\n{}", done.status, errors.trim_end());
    }
    Ok(done.stdout)
}

//! The build requirements beyond Rust: a C and C++ compiler, libclang, and RocksDB's archive. A
//! missing one is built or installed if possible, and reported otherwise.

use crate::project::{Project, installed};
use crate::{libclang, rocksdb};
use anyhow::{Context, Result, bail};
use std::ffi::OsString;
use std::fs::{File, TryLockError};
use std::process::Command;

/// An environment in which every crate of the workspace builds.
#[derive(Debug)]
pub(crate) struct Toolchain {
    project: Project,
    environment: Vec<(&'static str, OsString)>,
}

/// Whether a build is for production or for the simulator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BuildMode {
    /// Tokio with the system's clock and disk.
    Real,
    /// The same crates inside the simulator.
    Simulation,
}

impl BuildMode {
    /// Cargo's arguments that select every package with code for this mode.
    pub(crate) fn packages(self) -> &'static [&'static str] {
        match self {
            Self::Real => &["--workspace", "--exclude", "sim"],
            Self::Simulation => &["--package", "sim", "--package", "billing", "--package", "model"],
        }
    }
}

/// The flags of a simulation build: `madsim` replaces the runtime, and `planted_bugs` compiles the
/// planted bugs in.
pub(crate) const SIMULATION_FLAGS: &str = "--cfg madsim --cfg planted_bugs";

impl Toolchain {
    /// Finds or builds the requirements. The first call may take many minutes, and prints a notice.
    pub(crate) fn prepare(project: &Project) -> Result<Self> {
        require_compilers()?;
        // Without the lock, two concurrent first runs would delete each other's build directories.
        let lock = project.target.join("xtask.lock");
        let lock = File::create(&lock).with_context(|| format!("creating {}", lock.display()))?;
        if matches!(lock.try_lock(), Err(TryLockError::WouldBlock)) {
            eprintln!("waiting for another xtask to prepare the build");
            lock.lock().context("waiting for another xtask")?;
        }
        let mut environment = libclang::environment(project)?;
        environment.extend(rocksdb::environment(project, &environment)?);
        Ok(Self { project: project.clone(), environment })
    }

    /// A toolchain for a command that builds no Rust code.
    pub(crate) fn unprepared(project: &Project) -> Self {
        Self { project: project.clone(), environment: Vec::new() }
    }

    /// `cargo SUBCOMMAND` in the given mode. Each mode has its own target directory, because a
    /// change of `RUSTFLAGS` rebuilds everything.
    pub(crate) fn cargo(&self, mode: BuildMode, subcommand: &str) -> Command {
        let mut command = Command::new(env!("CARGO"));
        command.current_dir(&self.project.root).arg(subcommand);
        command.envs(self.environment.iter().cloned());
        match mode {
            BuildMode::Real => command.env("CARGO_TARGET_DIR", &self.project.target),
            BuildMode::Simulation => {
                let flags = match std::env::var("RUSTFLAGS") {
                    Ok(inherited) => format!("{inherited} {SIMULATION_FLAGS}"),
                    Err(_) => SIMULATION_FLAGS.to_owned(),
                };
                command.env("RUSTFLAGS", flags).args(["--profile", "sim"]);
                command.env("CARGO_TARGET_DIR", self.project.target.join("sim"))
            }
        };
        command
    }
}

fn require_compilers() -> Result<()> {
    let c = std::env::var("CC").unwrap_or_else(|_| "cc".into());
    let cpp = std::env::var("CXX").unwrap_or_else(|_| "c++".into());
    for (variable, compiler) in [("CC", c), ("CXX", cpp)] {
        // The variable may hold a wrapper and its compiler, as in "ccache g++".
        let program = compiler.split_whitespace().next().unwrap_or_default();
        if !installed(program) && !std::path::Path::new(program).is_file() {
            bail!(
                "`{compiler}` is missing: install a C and C++ compiler (Debian, Ubuntu: apt-get \
                 install g++; Fedora: dnf install gcc-c++; macOS: xcode-select --install), or \
                 set {variable}"
            );
        }
    }
    Ok(())
}

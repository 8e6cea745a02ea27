//! The build requirements beyond Rust: a C and C++ compiler, libclang, and RocksDB's library. A
//! missing one is built or installed if possible, and reported otherwise.

use crate::project::{Project, installed};
use crate::rocksdb::Linkage;
use crate::{cache, libclang, rocksdb};
use anyhow::{Context, Result, bail};
use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

/// Environment variables, with their values.
pub(crate) type Environment = Vec<(&'static str, OsString)>;

/// An environment in which every crate of the workspace builds.
#[derive(Debug)]
pub struct Toolchain {
    project: Project,
    environment: Environment,
}

/// Whether a build is for production or for the simulator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BuildMode {
    /// Tokio with the system's clock and disk.
    Real,
    /// The same crates inside the simulator.
    Simulation,
}

impl BuildMode {
    /// Cargo's arguments that select every package with code for this mode.
    pub fn packages(self) -> &'static [&'static str] {
        match self {
            Self::Real => &[
                "--workspace",
                "--exclude=ottla-sim",
                "--exclude=ottla-billing",
                "--exclude=ottla-model",
            ],
            Self::Simulation => &[
                "--package",
                "ottla-sim",
                "--package",
                "ottla-billing",
                "--package",
                "ottla-model",
            ],
        }
    }
}

/// The flags of a simulation build: `madsim` replaces the runtime, and `planted_bugs` compiles the
/// planted bugs in.
pub const SIMULATION_FLAGS: &str = "--cfg madsim --cfg planted_bugs";

impl Toolchain {
    /// Finds or builds the requirements. The first call may take many minutes, and prints a notice.
    pub fn prepare(project: &Project) -> Result<Self> {
        Self::with_linkage(project, Linkage::Any)
    }

    /// Like [`Self::prepare`], for binaries that are measured, or that run without this user's cache.
    pub fn prepare_static(project: &Project) -> Result<Self> {
        Self::with_linkage(project, Linkage::Static)
    }

    fn with_linkage(project: &Project, linkage: Linkage) -> Result<Self> {
        require_compilers()?;
        // Without the lock, two concurrent first runs would delete each other's libclang.
        let lock = cache::lock(&project.target)?;
        let mut environment = libclang::environment(project)?;
        drop(lock);
        environment.extend(rocksdb::environment(project, linkage, &environment)?);
        Ok(Self { project: project.clone(), environment })
    }

    /// A toolchain for a command that builds no Rust code.
    pub fn unprepared(project: &Project) -> Self {
        Self { project: project.clone(), environment: Vec::new() }
    }

    /// The value of a variable in this toolchain's builds.
    pub(crate) fn variable(&self, name: &str) -> Option<OsString> {
        let own = self.environment.iter().find(|(variable, _)| *variable == name);
        own.map(|(_, value)| value.clone()).or_else(|| std::env::var_os(name))
    }

    /// `cargo SUBCOMMAND` in the given mode. Each mode has its own target directory, because a
    /// change of `RUSTFLAGS` rebuilds everything.
    pub fn cargo(&self, mode: BuildMode, subcommand: &str) -> Command {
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

/// `cargo xtask cargo`. Plain cargo would compile RocksDB again, for each profile and checkout.
pub fn run_cargo(subcommand: &str, arguments: &[String]) -> Result<ExitCode> {
    let project = Project::locate()?;
    // An installed binary outlives the cache.
    let linkage = if subcommand == "install" { Linkage::Static } else { Linkage::Any };
    let mut cargo = Toolchain::with_linkage(&project, linkage)?.cargo(BuildMode::Real, subcommand);
    Err(cargo.current_dir(".").args(arguments).exec()).context("running cargo")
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

//! The released commit: its sources and its `ottla` binary, both taken from git's history.

use crate::project::Project;
use crate::step::StepContext;
use crate::toolchain::BuildMode;
use anyhow::{Context, Result, ensure};
use std::path::{Path, PathBuf};
use std::process::Command;

pub(crate) const COMMIT: &str = "69bfdfb62bbedc429fc5d06f7a1fadc18d6303f0";

/// The environment variable that names a prebuilt binary of that commit.
const BINARY_VARIABLE: &str = "OTTLA_RELEASED";

/// The released binary, or the reason why this checkout cannot build it.
pub(crate) fn binary(context: &mut StepContext<'_>) -> Result<Result<PathBuf, String>> {
    if let Some(binary) = std::env::var_os(BINARY_VARIABLE) {
        return Ok(Ok(binary.into()));
    }
    let directory = context.project.target.join("released").join(COMMIT);
    let binary = directory.join("ottla");
    if binary.is_file() {
        return Ok(Ok(binary));
    }
    let lookup = git(context.project).args(["cat-file", "-e", COMMIT]).output();
    if !lookup.context("running git")?.status.success() {
        return Ok(Err(format!(
            "this clone lacks commit {COMMIT:.7}: run `git fetch --unshallow`, or set {BINARY_VARIABLE}"
        )));
    }

    let source = directory.join("source");
    extract(context.project, &source)?;
    // The toolchain's environment links the RocksDB archive of the current build.
    let mut build = context.cargo(BuildMode::Real, "build");
    build.current_dir(&source).env("CARGO_TARGET_DIR", source.join("target"));
    context.build(build.args(["--quiet", "--locked", "--package", "broker", "--bin", "ottla"]))?;
    std::fs::rename(source.join("target/debug/ottla"), &binary).context("moving the binary")?;
    std::fs::remove_dir_all(&source).with_context(|| format!("removing {}", source.display()))?;
    Ok(Ok(binary))
}

/// Writes the released sources to `directory`. The files get the commit's time, so cargo resumes an
/// interrupted build of them.
pub(crate) fn extract(project: &Project, directory: &Path) -> Result<()> {
    std::fs::create_dir_all(directory)
        .with_context(|| format!("creating {}", directory.display()))?;
    let archive = directory.join("source.tar");
    let mut pack = git(project);
    pack.args(["archive", COMMIT, "--output"]).arg(&archive);
    let mut unpack = Command::new("tar");
    unpack.arg("-xf").arg(&archive).arg("-C").arg(directory);
    for mut command in [pack, unpack] {
        let output = command.output().with_context(|| format!("running {command:?}"))?;
        let errors = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{command:?} failed: {}", errors.trim_end());
    }
    Ok(())
}

fn git(project: &Project) -> Command {
    let mut git = Command::new("git");
    // With an explicit directory git also reads a checkout that another user owns.
    git.current_dir(&project.root).arg("--git-dir=.git");
    git
}

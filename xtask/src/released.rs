//! The `ottla` binary of the released commit, built once from git's history.

use crate::step::Stage;
use crate::toolchain::World;
use anyhow::{Context, Result};
use std::path::PathBuf;
use std::process::Command;

const COMMIT: &str = "69bfdfb62bbedc429fc5d06f7a1fadc18d6303f0";

/// The environment variable that names a ready binary of that commit.
const BINARY_VARIABLE: &str = "OTTLA_RELEASED";

/// The released binary, or the reason why this checkout cannot build it.
pub(crate) fn binary(stage: &mut Stage<'_>) -> Result<Result<PathBuf, String>> {
    if let Some(binary) = std::env::var_os(BINARY_VARIABLE) {
        return Ok(Ok(binary.into()));
    }
    let directory = stage.project.target.join("released").join(COMMIT);
    let binary = directory.join("ottla");
    if binary.is_file() {
        return Ok(Ok(binary));
    }
    let lookup = git(stage).args(["cat-file", "-e", COMMIT]).output().context("running git")?;
    if !lookup.status.success() {
        return Ok(Err(format!(
            "this clone lacks commit {COMMIT:.7}: run `git fetch --unshallow`, or set {BINARY_VARIABLE}"
        )));
    }

    // A build that was interrupted continues here: the files keep the commit's time.
    let source = directory.join("source");
    std::fs::create_dir_all(&source).with_context(|| format!("creating {}", source.display()))?;
    let archive = source.join("source.tar");
    stage.build(git(stage).args(["archive", COMMIT, "--output"]).arg(&archive))?;
    stage.build(Command::new("tar").arg("-xf").arg(&archive).arg("-C").arg(&source))?;
    // The toolchain's environment links the RocksDB archive of the current build.
    let mut build = stage.cargo(World::Real, "build");
    build.current_dir(&source).env("CARGO_TARGET_DIR", source.join("target"));
    stage.build(build.args(["--quiet", "--locked", "--package", "broker", "--bin", "ottla"]))?;
    std::fs::rename(source.join("target/debug/ottla"), &binary).context("keeping the binary")?;
    std::fs::remove_dir_all(&source).with_context(|| format!("removing {}", source.display()))?;
    Ok(Ok(binary))
}

fn git(stage: &Stage<'_>) -> Command {
    let mut git = Command::new("git");
    // With an explicit directory git also reads a checkout that another user owns.
    git.current_dir(&stage.project.root).arg("--git-dir=.git");
    git
}

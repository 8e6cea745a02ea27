//! The released commits: their sources and their `ottla` binaries, both taken from git's history.

use crate::project::Project;
use crate::step::StepContext;
use crate::toolchain::BuildMode;
use anyhow::{Context, Result, ensure};
use launcher::cache;
use std::path::{Path, PathBuf};
use std::process::Command;

#[derive(Debug)]
pub(crate) struct Release {
    pub(crate) name: &'static str,
    pub(crate) commit: &'static str,
    /// The highest `metadata.version` that it supports.
    pub(crate) metadata_version: u8,
    /// The environment variable that names a prebuilt binary.
    binary_variable: &'static str,
}

pub(crate) const FIRST: Release = Release {
    name: "69bfdfb",
    commit: "69bfdfb62bbedc429fc5d06f7a1fadc18d6303f0",
    metadata_version: 2,
    binary_variable: "OTTLA_RELEASED",
};

pub(crate) const V0_1_0: Release = Release {
    name: "0.1.0",
    commit: "1e8968595bf341563c1e14e6e5789141e6111ae1",
    metadata_version: 4,
    binary_variable: "OTTLA_RELEASED_0_1_0",
};

pub(crate) const V0_2_0: Release = Release {
    name: "0.2.0",
    commit: "4cdad37ddcc649e58cdf74a04549ab524ad65054",
    metadata_version: 5,
    binary_variable: "OTTLA_RELEASED_0_2_0",
};

pub(crate) const V0_3_0: Release = Release {
    name: "0.3.0",
    commit: "dc2805565b16a970c74b92fa99ee2417565273be",
    metadata_version: 6,
    binary_variable: "OTTLA_RELEASED_0_3_0",
};

/// Oldest first.
pub(crate) const RELEASES: [Release; 4] = [FIRST, V0_1_0, V0_2_0, V0_3_0];

/// The released binary, or the reason why this checkout cannot build it.
pub(crate) fn binary(
    context: &mut StepContext<'_>,
    &Release { commit, binary_variable, .. }: &Release,
) -> Result<Result<PathBuf, String>> {
    if let Some(binary) = std::env::var_os(binary_variable) {
        return Ok(Ok(binary.into()));
    }
    let binary = cache::directory(context.project).join("released").join(commit).join("ottla");
    // The RocksDB library that it links may be gone.
    let starts = |file: &Path| {
        Command::new(file).arg("--version").output().is_ok_and(|it| it.status.success())
    };
    if starts(&binary) {
        return Ok(Ok(binary));
    }
    let lookup = git(context.project).args(["cat-file", "-e", commit]).output();
    if !lookup.context("running git")?.status.success() {
        return Ok(Err(format!(
            "this clone lacks commit {commit:.7}: run `git fetch --unshallow`, or set {binary_variable}"
        )));
    }

    cache::fill(&binary, starts, |partial| {
        let source = context.project.target.join("released").join(commit).join("source");
        extract(context.project, commit, &source)?;
        // The toolchain's environment links the RocksDB library of the current build.
        let mut build = context.cargo(BuildMode::Real, "build");
        build.current_dir(&source).env("CARGO_TARGET_DIR", source.join("target"));
        context.build(build.args(["--locked", "--package", "broker", "--bin", "ottla"]))?;
        std::fs::copy(source.join("target/debug/ottla"), partial).context("copying the binary")?;
        std::fs::remove_dir_all(&source).with_context(|| format!("removing {}", source.display()))
    })?;
    Ok(Ok(binary))
}

/// Writes a commit's sources to `directory`. The files get the commit's time, so cargo resumes an
/// interrupted build of them.
pub(crate) fn extract(project: &Project, commit: &str, directory: &Path) -> Result<()> {
    std::fs::create_dir_all(directory)
        .with_context(|| format!("creating {}", directory.display()))?;
    let archive = directory.join("source.tar");
    let mut pack = git(project);
    pack.args(["archive", commit, "--output"]).arg(&archive);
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

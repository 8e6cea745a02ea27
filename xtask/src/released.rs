//! The released commits: their sources and their `ottla` binaries, both taken from git's history.

use crate::project::{Missing, Project};
use crate::step::StepContext;
use crate::toolchain::BuildMode;
use anyhow::{Context, Result, bail, ensure};
use launcher::cache;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The packages of [`BuildMode::Real`], with or without the prefix that their names have had since 0.5.0.
const PACKAGES: [&str; 4] =
    ["--workspace", "--exclude=*sim", "--exclude=*billing", "--exclude=*model"];

#[derive(Debug)]
pub(crate) struct Release {
    pub(crate) name: &'static str,
    commit: &'static str,
    /// The highest `metadata.version` that it supports.
    pub(crate) metadata_version: u64,
}

/// A rolling upgrade starts from this release, and the programs of its manual keep working.
pub(crate) const LATEST: Release = Release {
    name: "0.4.0",
    commit: "a03a45d63ccd484001c88ed4d8bc7edc2243fde0",
    metadata_version: 7,
};

/// A cluster of this release must stop for its upgrade.
pub(crate) const OLDER: Release = Release {
    name: "0.3.0",
    commit: "dc2805565b16a970c74b92fa99ee2417565273be",
    metadata_version: 6,
};

impl Release {
    /// The file that a variable such as `OTTLA_RELEASED_0_4_0` names, or else a cached build. Fails
    /// with [`Missing`] if that needs a commit that this clone lacks.
    pub(crate) fn binary(&self, context: &mut StepContext<'_>) -> Result<PathBuf> {
        let variable = format!("OTTLA_RELEASED_{}", self.name.replace('.', "_"));
        if let Some(binary) = std::env::var_os(variable) {
            return Ok(binary.into());
        }

        // The RocksDB library that a cached binary links may be gone.
        let starts = |file: &Path| {
            Command::new(file).arg("--version").output().is_ok_and(|output| output.status.success())
        };
        let cache = cache::directory(context.project);
        let binary = cache.join("released").join(self.commit).join("ottla");
        cache::fill(&binary, starts, |partial| self.build(context, partial))?;
        Ok(binary)
    }

    /// Builds the debug binary into `file`, with the third-party crates that this checkout's tests use.
    fn build(&self, context: &mut StepContext<'_>, file: &Path) -> Result<()> {
        let source = context.project.target.join("released").join(self.commit).join("source");
        self.extract(context.project, &source)?;

        // Compiled crates are shared through the build directory. The finished programs go to the
        // target directory, so this `ottla` does not replace the checkout's.
        let mut build = context.cargo(BuildMode::Real, "build");
        build.current_dir(&source).env("CARGO_TARGET_DIR", source.join("target"));
        build.env("CARGO_BUILD_BUILD_DIR", &context.project.target);

        // A wrapper gives the workspace's crates other file names. Without one, a crate with the same
        // version in both trees would overwrite the checkout's, and so outdate all that link it.
        build.env("RUSTC_WORKSPACE_WRAPPER", "env");
        build.env("CARGO_INCREMENTAL", "0").env("OTTLA_COMMIT", self.commit);

        // The features are those of `cargo test` only with its packages, and with a target that may
        // use dev-dependencies. The examples are the cheapest such targets.
        build.args(PACKAGES).args(["--locked", "--bin", "ottla", "--examples"]);
        context.build(&mut build)?;

        std::fs::copy(source.join("target/debug/ottla"), file).context("copying the binary")?;
        std::fs::remove_dir_all(&source).with_context(|| format!("removing {}", source.display()))
    }

    /// Writes the sources to `directory`. The files get the commit's time, so cargo resumes an
    /// interrupted build of them.
    pub(crate) fn extract(&self, project: &Project, directory: &Path) -> Result<()> {
        std::fs::create_dir_all(directory)
            .with_context(|| format!("creating {}", directory.display()))?;

        let archive = directory.join("source.tar");
        output(self.git(project)?.args(["archive", self.commit, "--output"]).arg(&archive))?;
        output(Command::new("tar").arg("-xf").arg(&archive).arg("-C").arg(directory)).map(drop)
    }

    /// The text of a file, given its path from the root.
    pub(crate) fn read(&self, project: &Project, file: &str) -> Result<String> {
        output(self.git(project)?.args(["cat-file", "blob", &format!("{}:{file}", self.commit)]))
    }

    /// Git in the checkout. Fails with [`Missing`] if the clone lacks this release.
    fn git(&self, project: &Project) -> Result<Command> {
        let git = || {
            let mut git = Command::new("git");
            // With an explicit directory git also reads a checkout that another user owns.
            git.current_dir(&project.root).arg("--git-dir=.git");
            git
        };

        let lookup = git().args(["cat-file", "-e", self.commit]).output();
        if !lookup.context("running git")?.status.success() {
            let Self { name, commit, .. } = self;
            bail!(Missing(format!(
                "this clone lacks commit {commit:.8} of release {name}: run `git fetch --unshallow`"
            )));
        }
        Ok(git())
    }
}

/// The output of a command that must succeed.
fn output(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| format!("running {command:?}"))?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{command:?} failed: {}", errors.trim_end());
    String::from_utf8(output.stdout).with_context(|| format!("{command:?} printed no text"))
}

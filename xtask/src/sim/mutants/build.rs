//! Builds all mutants at once, in a scratch copy of the checkout.

use super::areas;
use super::sites::{self, Mutant, hash};
use crate::project::Project;
use crate::tidy::tracked_files;
use crate::toolchain::{BuildMode, Toolchain};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;

/// The crates with mutants.
const TESTED_DIRECTORIES: [&str; 9] = [
    "broker",
    "broker/base",
    "broker/coordinator",
    "broker/replica",
    "broker/replica_manager",
    "broker/storage",
    "broker/tiering",
    "controller",
    "controller/metadata",
];

/// The scratch copy, with every mutant behind its switch.
pub(super) struct Scratch {
    root: PathBuf,
    pub(super) mutants: Vec<Mutant>,
    /// A hash of the Rust sources. Results of other sources are not reused.
    pub(super) fingerprint: u64,
}

/// A binary of tests, and the directory that it runs in.
#[derive(Clone)]
pub(super) struct TestProgram {
    pub(super) path: PathBuf,
    pub(super) directory: PathBuf,
}

impl Scratch {
    /// Updates the copy. Unchanged files keep their times, so that cargo does not rebuild them.
    pub(super) fn prepare(project: &Project, root: PathBuf) -> Result<Self> {
        let mut files = BTreeMap::new();
        for file in tracked_files(&project.root)? {
            let bytes = std::fs::read(project.root.join(&file))
                .with_context(|| format!("reading {file}"))?;
            files.insert(file, bytes);
        }
        files.insert(
            "client/protocol/src/mutant_switch.rs".to_owned(),
            include_bytes!("switch.rs").to_vec(),
        );
        let mut edit = |file: &str, change: &mut dyn FnMut(&str) -> Result<String>| -> Result<()> {
            let bytes = files.get_mut(file).with_context(|| format!("{file} is missing"))?;
            *bytes = change(str::from_utf8(bytes)?)
                .with_context(|| format!("mutating {file}"))?
                .into_bytes();
            Ok(())
        };
        let mut mutants = Vec::new();
        for (area, file) in areas::files(&project.root)? {
            edit(&file, &mut |source| sites::mutate(area, &file, source, &mut mutants))?;
        }
        edit("client/protocol/src/lib.rs", &mut |source| {
            Ok(format!("{source}pub mod mutant_switch;\n"))
        })?;
        // With another version, the copy's crates get build outputs of their own in the shared target
        // directory, while those of the dependencies are reused.
        let version = format!("\nversion = \"{}", env!("CARGO_PKG_VERSION"));
        edit("Cargo.toml", &mut |source| {
            ensure!(source.contains(&version), "the workspace's version is not that of xtask");
            Ok(source.replacen(&version, &format!("{version}+mutants"), 1))
        })?;
        let mut fingerprint = 0_u64;
        for (file, bytes) in &files {
            write_if_changed(&root.join(file), bytes).with_context(|| format!("copying {file}"))?;
            if file.ends_with(".rs") && !file.starts_with("xtask/") {
                fingerprint = fingerprint.rotate_left(1) ^ hash(bytes);
            }
        }
        Ok(Self { root, mutants, fingerprint })
    }

    /// Builds the simulator, and copies it to `program`.
    pub(super) fn build_simulator(
        &self,
        project: &Project,
        toolchain: &Toolchain,
        program: &Path,
    ) -> Result<()> {
        let mut build = crate::sim::build(toolchain);
        let status =
            build.current_dir(&self.root).arg("--quiet").status().context("running cargo build")?;
        ensure!(status.success(), "failed to build the mutants in {}", self.root.display());
        // The next build of the checkout restores the simulator that this one has replaced.
        std::fs::copy(crate::sim::program(project), program).context("copying the simulator")?;
        Ok(())
    }

    /// Builds the tests of the crates that have mutants.
    pub(super) fn build_tests(&self, toolchain: &Toolchain) -> Result<Vec<TestProgram>> {
        let mut build = toolchain.cargo(BuildMode::Real, "test");
        build.current_dir(&self.root).args([
            "--quiet",
            "--no-run",
            "--tests",
            "--message-format",
            "json",
        ]);
        // With the features of the whole workspace, its dependencies are not built again.
        build.args(BuildMode::Real.packages());
        let output = build.stderr(Stdio::inherit()).output().context("running cargo test")?;
        ensure!(output.status.success(), "failed to build the tests in {}", self.root.display());
        let program = |line: &str| {
            let message: Value = serde_json::from_str(line).ok()?;
            let directory = Path::new(message["manifest_path"].as_str()?).parent()?.to_owned();
            let is_tested = TESTED_DIRECTORIES.iter().any(|it| self.root.join(it) == directory);
            let path = message["executable"].as_str()?.into();
            (is_tested && message["profile"]["test"] == true)
                .then_some(TestProgram { path, directory })
        };
        let mut programs: Vec<_> =
            String::from_utf8_lossy(&output.stdout).lines().filter_map(program).collect();
        programs.sort_by(|one, other| one.path.cmp(&other.path));
        Ok(programs)
    }
}

fn write_if_changed(path: &Path, bytes: &[u8]) -> std::io::Result<()> {
    if std::fs::read(path).is_ok_and(|old| old == bytes) {
        return Ok(());
    }
    path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    std::fs::write(path, bytes)
}

//! `cargo xtask pgo`: builds `ottla` with fat LTO and profile-guided optimisation. An instrumented
//! build runs the training loads, and a second build uses their profile.

mod training;

use super::{build_command_with, build_plain, files, output, run_build};
use crate::programs;
use crate::project::Project;
use crate::step::{Level, StepContext};
use crate::step_log::StepLog;
use crate::toolchain::Toolchain;
use anyhow::{Context, Result, ensure};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

/// The weight of the cluster's counts. LLVM ranks code by count, and the clients' loops over each
/// record would otherwise outrank the handling of requests.
const NODE_WEIGHT: u32 = 10;

pub(crate) fn run() -> Result<ExitCode> {
    let project = Project::locate()?;
    println!("{}", build(&project, &Toolchain::prepare_static(&project)?)?.display());
    Ok(ExitCode::SUCCESS)
}

/// Returns the binary, which is a plain production build if there is no suitable llvm-profdata.
pub(crate) fn build(project: &Project, toolchain: &Toolchain) -> Result<PathBuf> {
    let directory = project.target.join("pgo-training");
    testkit::recreate_dir(&directory)?;
    let log = StepLog::create(directory.join("training.log"))?;
    let see_log = format!("see {}", log.path().display());
    let mut context =
        StepContext { project, toolchain, log, level: Level::Full, forbids_skips: false };
    let binary = match find_profdata(&mut context) {
        Ok(profdata) => {
            eprintln!("PGO 1/3: building the instrumented binary");
            let raw = directory.join("raw");
            let instrumented = compile(&context, "generate", &raw)?;
            eprintln!("PGO 2/3: training");
            let nodes =
                training::run(&mut context.log, &instrumented, &directory).context(see_log)?;
            let profile = directory.join("ottla.profdata");
            merge(&profdata, &nodes, &raw, &profile)?;
            eprintln!("PGO 3/3: building the optimised binary");
            compile(&context, "use", &profile)?
        }
        Err(error) => {
            eprintln!(
                "warning: building without fat LTO and profile-guided optimisation: {error:#}\n\
                 To enable them, run `rustup component add llvm-tools`."
            );
            build_plain(project, toolchain)?
        }
    };
    // Cargo's own file is the instrumented binary during the next run.
    let copy = project.target.join("pgo/ottla");
    files::copy(&binary, &copy)?;
    Ok(copy)
}

/// Builds with `-Cprofile-STAGE=PATH`, and returns the binary.
fn compile(context: &StepContext<'_>, stage: &str, path: &Path) -> Result<PathBuf> {
    let StepContext { project, toolchain, .. } = context;
    let flag = format!("-Cprofile-{stage}={}", path.display());
    let host = rustc("--print=host-tuple")?;
    let built = project.target.join(&host).join("pgo");
    // Cargo does not see the flag, and compiles a crate again only if its files are gone. They stay
    // for a retry after a failed training.
    let last_flag = built.join("pgo-flag");
    if files::read(&last_flag).is_ok_and(|last| last != flag) {
        let crates = built.join("deps");
        std::fs::remove_dir_all(&crates).with_context(|| format!("removing {crates:?}"))?;
    }
    files::write(&last_flag, &flag)?;
    let mut build = build_command_with(project, toolchain, &["--profile=pgo", "--target", &host])?;
    build.env("RUSTC_WRAPPER", project.root.join("xtask/src/dist/pgo/rustc.sh"));
    run_build(build.env("OTTLA_PGO_FLAG", flag))?;
    Ok(built.join("ottla"))
}

/// Merges the raw profiles of the cluster's `nodes`, and those in the directory `others`.
fn merge(profdata: &Path, nodes: &[PathBuf], others: &Path, profile: &Path) -> Result<()> {
    let mut merge = Command::new(profdata);
    merge.args(["merge", "--output"]).args([profile, others]);
    for node in nodes {
        // A process that is killed leaves an empty file, which a merge would accept.
        let summary = output(Command::new(profdata).arg("show").arg(node))?;
        let count = number_after(&summary, "Maximum function count:");
        ensure!(count.is_some_and(|count| count > 0), "the profile {} is empty", node.display());
        merge.arg(format!("--weighted-input={NODE_WEIGHT},{}", node.display()));
    }
    output(&mut merge).map(drop)
}

/// An llvm-profdata of rustc's major version of LLVM, with which the raw format changes.
fn find_profdata(context: &mut StepContext<'_>) -> Result<PathBuf> {
    let major = number_after(&rustc("-vV")?, "LLVM version:").context("rustc does not use LLVM")?;
    let matches = |program: &PathBuf| {
        output(Command::new(program).args(["merge", "--version"]))
            .is_ok_and(|printed| number_after(&printed, "LLVM version") == Some(major))
    };
    let rustup = Path::new(&rustc("--print=target-libdir")?).with_file_name("bin/llvm-profdata");
    if let Some(program) = [rustup, "llvm-profdata".into()].into_iter().find(matches) {
        return Ok(program);
    }
    // Debian's llvm-N puts this name on the PATH.
    let program = format!("llvm-profdata-{major}");
    programs::install_conda(context, &format!("llvm-tools-{major}"), &program)
        .with_context(|| format!("no llvm-profdata of LLVM {major}"))
}

pub(crate) fn rustc(argument: &str) -> Result<String> {
    output(Command::new(std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into())).arg(argument))
}

fn number_after(text: &str, label: &str) -> Option<u64> {
    text.split_once(label)?
        .1
        .trim_start()
        .split(|it: char| !it.is_ascii_digit())
        .next()?
        .parse()
        .ok()
}

#[cfg(test)]
mod tests {
    use super::number_after;

    #[test]
    fn major_version_is_read_from_any_vendor() {
        for text in ["Debian LLVM version 22.1.6\n", "LLVM:\n  LLVM version 22.1.2-rust-1.95.0"] {
            assert_eq!(number_after(text, "LLVM version"), Some(22));
        }
        assert_eq!(number_after("Apple LLVM version unknown", "LLVM version"), None);
    }
}

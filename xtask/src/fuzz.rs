//! `cargo xtask fuzz`: runs the libFuzzer targets. They are built with stable Rust, with coverage
//! instrumentation and overflow checks but without a sanitizer.

use crate::dist::{pgo::rustc, run_build};
use crate::project::Project;
use crate::sim::parallel;
use crate::tidy::tracked_files;
use crate::toolchain::{BuildMode, Toolchain};
use anyhow::{Context, Result, ensure};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

const INSTRUMENTATION: &str = "--cfg fuzzing -Cdebug-assertions -Cpasses=sancov-module \
    -Cllvm-args=-sanitizer-coverage-level=4 -Cllvm-args=-sanitizer-coverage-inline-8bit-counters \
    -Cllvm-args=-sanitizer-coverage-pc-table -Cllvm-args=-sanitizer-coverage-trace-compares";

/// These crates take long to optimise, and the targets run little of their code.
const UNOPTIMISED: [&str; 8] =
    ["base", "broker", "client", "controller", "replica_manager", "runner", "testkit", "tools"];

/// An input that takes more time or memory counts as a crash.
const LIMITS: [&str; 3] = ["-timeout=10", "-rss_limit_mb=2048", "-max_len=4096"];

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Run only these targets.
    targets: Vec<String>,
    /// The time for each target.
    #[arg(long, value_name = "N", default_value_t = 600, value_parser = clap::value_parser!(u32).range(1..))]
    seconds: u32,
}

struct Target {
    name: String,
    /// The directory of its crate.
    directory: PathBuf,
}

pub(crate) fn run(options: &Options) -> Result<ExitCode> {
    let project = Project::locate()?;
    let targets = select(&project.root, &options.targets)?;
    let (output, host) = (project.target.join("fuzz"), rustc("--print=host-tuple")?);
    let mut build = Toolchain::prepare(&project)?.cargo(BuildMode::Real, "build");
    build.env("RUSTFLAGS", INSTRUMENTATION).env("CARGO_TARGET_DIR", &output);
    build.args(
        UNOPTIMISED
            .map(|name| format!("--config=profile.release.package.ottla-{name}.opt-level=0")),
    );
    // With `--target`, build scripts and macros are not instrumented.
    build.args(["--locked", "--release", "--target", &host, "--package", "*-fuzz"]);
    run_build(build.args(targets.iter().flat_map(|target| ["--bin", &target.name])))?;
    let programs = output.join(host).join("release");
    let passed = parallel::map(&targets, |target| {
        fuzz(target, &programs.join(&target.name), &output.join(&target.name), options.seconds)
    })?;
    Ok(if passed.contains(&false) { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

fn select(root: &Path, names: &[String]) -> Result<Vec<Target>> {
    let target = |file: &String| {
        let (directory, name) = file.strip_suffix(".rs")?.split_once("/fuzz_targets/")?;
        Some(Target { name: name.to_owned(), directory: root.join(directory) })
    };
    let mut targets: Vec<_> = tracked_files(root)?.iter().filter_map(target).collect();
    let known: Vec<_> = targets.iter().map(|target| target.name.clone()).collect();
    for name in names {
        ensure!(
            known.contains(name),
            "no target is named {name}; the targets are: {}",
            known.join(", ")
        );
    }
    targets.retain(|target| names.is_empty() || names.contains(&target.name));
    Ok(targets)
}

/// Returns whether no input crashed. `output` keeps the log, the crashes, and the corpus for the next run.
fn fuzz(target: &Target, program: &Path, output: &Path, seconds: u32) -> Result<bool> {
    let (corpus, log) = (output.join("corpus"), output.join("log"));
    std::fs::create_dir_all(&corpus).with_context(|| format!("creating {}", corpus.display()))?;
    let seeds = [
        target.directory.join("seeds").join(&target.name),
        target.directory.with_file_name("testdata"),
    ];
    let mut command = Command::new(program);
    command.current_dir(output).args(LIMITS).arg(format!("-max_total_time={seconds}"));
    command.arg(corpus).args(seeds.iter().filter(|directory| directory.is_dir()));
    let status =
        command.stderr(std::fs::File::create(&log)?).status().context("running the fuzzer")?;
    let text = std::fs::read(&log)?;
    match String::from_utf8_lossy(&text).lines().last().filter(|_| status.success()) {
        Some(summary) => println!("{:<20}ok      {summary}", target.name),
        None => println!("{:<20}FAILED  see {}", target.name, log.display()),
    }
    Ok(status.success())
}

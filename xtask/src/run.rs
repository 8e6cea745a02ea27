//! `cargo xtask run`: builds the release binary and starts a single node.

use crate::project::Project;
use crate::toolchain::{BuildMode, Toolchain};
use anyhow::{Context, Result, bail};
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

pub(crate) fn run(arguments: &[String]) -> Result<ExitCode> {
    let node_arguments = match arguments.split_first() {
        None => &[],
        Some((separator, node_arguments)) if separator == "--" => node_arguments,
        Some((other, _)) => {
            bail!("unexpected argument {other:?}: put arguments for `ottla start` after `--`")
        }
    };
    let project = Project::locate()?;
    let toolchain = Toolchain::prepare(&project)?;
    let mut build = toolchain.cargo(BuildMode::Real, "build");
    build.args(["--release", "--package", "broker", "--bin", "ottla"]);
    if !build.status().context("running cargo build")?.success() {
        bail!("the build failed");
    }
    let binary = project.target.join("release/ottla");
    // The node prints example commands with its `argv[0]`, so make that relative to the user's
    // directory.
    let here = std::env::current_dir().context("reading the current directory")?;
    let program_name = binary.strip_prefix(&here).unwrap_or(&binary);
    // Without a configuration file the node listens on 127.0.0.1:9092 and stores its data in
    // `data`. `exec` lets it receive signals and set the exit code.
    let failure = Command::new(&binary)
        .arg0(program_name)
        .current_dir(&project.root)
        .arg("start")
        .args(node_arguments)
        .exec();
    Err(failure).context("starting ottla")
}

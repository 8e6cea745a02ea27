//! The Go toolchain, with its caches under the target directory, which CI keeps between runs.

use crate::project::{Project, require};
use anyhow::Result;
use std::path::Path;
use std::process::Command;

/// `go SUBCOMMAND` in the directory of a module.
pub(crate) fn command(project: &Project, module: &Path, subcommand: &str) -> Result<Command> {
    require(&["go"])?;
    let caches = project.target.join("go");
    let mut command = Command::new("go");
    command.current_dir(module);
    command.env("GOCACHE", caches.join("build")).env("GOMODCACHE", caches.join("modules"));
    // `cargo clean` cannot remove a read-only module cache, and git refuses to describe a checkout
    // that another user owns.
    command.args([subcommand, "-modcacherw", "-buildvcs=false"]);
    Ok(command)
}

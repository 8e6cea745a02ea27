//! npm packages under the target directory, one folder per set of packages.

use crate::project::require;
use crate::step::StepContext;
use anyhow::{Context, Result};
use std::path::PathBuf;
use std::process::Command;

/// The `node_modules` directory with these `packages`, each `NAME@VERSION`. Installs them if the
/// folder `name` is missing or holds others.
pub(crate) fn modules(
    context: &mut StepContext<'_>,
    name: &str,
    packages: &[&str],
) -> Result<PathBuf> {
    require(&["node", "npm"])?;
    let folder = context.project.target.join(name);
    // The stamp is written last, so it marks a complete installation.
    let (stamp, wanted) = (folder.join("installed"), packages.join(" "));
    if !std::fs::read_to_string(&stamp).is_ok_and(|installed| installed == wanted) {
        let mut install = Command::new("npm");
        install.args(["install", "--no-audit", "--no-fund", "--prefix"]).arg(&folder);
        context.build(install.args(packages)).with_context(|| format!("fetching {wanted}"))?;
        std::fs::write(&stamp, wanted).context("marking the packages as complete")?;
    }
    Ok(folder.join("node_modules"))
}

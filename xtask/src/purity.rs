//! Checks that the sans-IO crates link no runtime or storage engine, and that production does not
//! link the simulator.

use crate::step::{Outcome, StepContext};
use crate::toolchain::BuildMode;
use crate::{clients, dist};
use anyhow::{Context, Result, bail, ensure};
use std::collections::BTreeSet;
use std::path::Path;

/// The crates that perform no I/O.
const PURE: [&str; 12] = [
    "ottla-properties",
    "ottla-protocol",
    "ottla-sasl",
    "ottla-metadata",
    "ottla-replica",
    "ottla-coordinator",
    "ottla-storage",
    "ottla-tiering",
    "ottla-archive",
    "ottla-registry",
    "ottla-simdisk",
    "ottla-jepsen",
];

/// The crates that provide I/O. `ottla-tokio` and `madsim-tokio` re-export tokio.
const IMPURE: [&str; 8] = [
    "tokio",
    "ottla-tokio",
    "madsim-tokio",
    "madsim",
    "rocksdb",
    "librocksdb-sys",
    "openraft",
    "mio",
];

/// The simulator's crates. `madsim-tokio` is allowed: outside a simulation it is only `pub use
/// tokio::*`.
const SIMULATOR: [&str; 3] = ["madsim", "ottla-simdisk", "ottla-sim"];

/// Words that the `ottla` binary must not contain, as a symbol or as text.
const TRACES: [&str; 2] = ["planted_bugs", "madsim"];

/// The names under which tokio is linked, which do not indicate the simulator.
const TOKIO: [&str; 2] = ["madsim_tokio", "madsim-tokio"];

pub(crate) fn check_crates(context: &mut StepContext<'_>) -> Result<Outcome> {
    // No crate links a package under a misspelt or former name, so its check would always pass.
    let lock = std::fs::read_to_string(context.project.root.join("Cargo.lock"))
        .context("reading Cargo.lock")?;
    for name in IMPURE.iter().chain(&SIMULATOR) {
        ensure!(lock.contains(&format!("name = \"{name}\"\n")), "Cargo.lock has no package {name}");
    }

    for name in PURE {
        forbid(context, name, &IMPURE)?;
    }
    forbid(context, "ottla-broker", &SIMULATOR)?;
    Ok(Outcome::Passed(format!("{} pure crates", PURE.len())))
}

fn forbid(context: &mut StepContext<'_>, package: &str, forbidden: &[&str]) -> Result<()> {
    let linked = linked_into(context, package)?;
    ensure!(linked.contains(package), "cargo tree does not list {package} itself: {linked:?}");
    context.log.note(&format!("{package} links {} crates", linked.len()))?;

    let found: Vec<&str> =
        forbidden.iter().copied().filter(|name| linked.contains(*name)).collect();
    if !found.is_empty() {
        bail!("{package} links {}: see cargo tree -p {package} -i {}", found.join(", "), found[0]);
    }
    Ok(())
}

/// The names of all crates that `package` links, without dev and build dependencies.
fn linked_into(context: &StepContext<'_>, package: &str) -> Result<BTreeSet<String>> {
    let mut command = context.cargo(BuildMode::Real, "tree");
    command.args(["--package", package, "--edges", "normal", "--prefix", "none"]);
    let listed = command.args(["--format", "{p}"]).output().context("running cargo tree")?;
    if !listed.status.success() {
        bail!("cargo tree: {}", String::from_utf8_lossy(&listed.stderr).trim_end());
    }
    let text = String::from_utf8_lossy(&listed.stdout);
    Ok(text.lines().filter_map(|line| line.split_whitespace().next()).map(str::to_owned).collect())
}

/// Searches the debug binary, which other steps build anyway. It has the release's `cfg` flags.
pub(crate) fn check_debug(context: &mut StepContext<'_>) -> Result<Outcome> {
    let path = clients::ottla(context)?;
    check_binary(context, &path)
}

pub(crate) fn check_release(context: &mut StepContext<'_>) -> Result<Outcome> {
    let path = dist::check::release_binary(context)?;
    check_binary(context, &path)
}

fn check_binary(context: &mut StepContext<'_>, path: &Path) -> Result<Outcome> {
    let binary = std::fs::read(path).with_context(|| format!("reading {}", path.display()))?;
    for trace in TRACES {
        if let Some(at) = find(&binary, trace.as_bytes()) {
            let around = &binary[at.saturating_sub(60)..binary.len().min(at + 60)];
            context.log.note(&String::from_utf8_lossy(around))?;
            bail!("{} contains `{trace}` at byte {at}", path.display());
        }
    }
    Ok(Outcome::Passed(format!("{} MB, no trace of the simulator", binary.len() / 1_000_000)))
}

/// The first position of `needle` in any letter case, ignoring the names in [`TOKIO`].
fn find(haystack: &[u8], needle: &[u8]) -> Option<usize> {
    let is_tokio = |rest: &[u8]| TOKIO.iter().any(|name| rest.starts_with(name.as_bytes()));
    let mut windows = haystack.windows(needle.len()).enumerate();
    let found = |&(at, window): &(usize, &[u8])| {
        window.eq_ignore_ascii_case(needle) && !is_tokio(&haystack[at..])
    };
    windows.find(found).map(|(at, _)| at)
}

#[cfg(test)]
mod tests {
    use super::find;

    #[test]
    fn search_ignores_case_and_tokio() {
        assert_eq!(find(b"\0\0MadSim\0", b"madsim"), Some(2));
        assert_eq!(find(b"\0\0mad\0sim", b"madsim"), None);
        assert_eq!(find(b"madsim_tokio.896f15d79b404221-cgu.0, madsim::rand", b"madsim"), Some(37));
    }
}

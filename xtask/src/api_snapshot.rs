//! `cargo xtask api-snapshot`: adds the latest release to `xtask/released-api`.
//!
//! The input is rustdoc's JSON for the latest release. The output is Rust code that uses each
//! public item as a downstream program could. The compiler then decides what is compatible, so an
//! item may be renamed or moved as long as an alias keeps that code compiling.

mod functions;
mod items;
mod paths;
mod syntax;
mod traits;

use crate::project::Project;
use crate::released::{self, RELEASES};
use crate::toolchain::{BuildMode, SIMULATION_FLAGS, Toolchain};
use anyhow::{Context, Result, ensure};
use paths::PublicPaths;
use rustdoc_types::{Crate, FORMAT_VERSION};
use std::collections::BTreeSet;
use std::path::Path;
use std::process::ExitCode;

/// The crates whose API is released, apart from `sim`, which needs the simulator's `cfg` flags.
const RELEASED: [&str; 4] = ["broker", "client", "jepsen", "protocol"];

/// Crates that are checked only where a released signature names one of their types.
const INTERNAL: [&str; 11] = [
    "controller",
    "coordinator",
    "metadata",
    "properties",
    "replica",
    "sasl",
    "simdisk",
    "storage",
    "store",
    "tiering",
    "tls",
];

/// The crate whose items are released where `broker` re-exports them.
const BASE: &str = "base";

pub(crate) fn run() -> Result<ExitCode> {
    let project = Project::locate()?;
    let toolchain = Toolchain::prepare(&project)?;
    let [.., released::Release { commit, .. }] = RELEASES;
    let directory = project.target.join("api-snapshot").join(commit);
    released::extract(&project, commit, &directory.join("source"))?;
    let generated = project.root.join("xtask/released-api/src/generated");

    let mut libraries = [&RELEASED[..], &INTERNAL].concat();
    // Up to 0.2.0, it was a part of `broker`.
    libraries.extend(directory.join("source/broker").join(BASE).is_dir().then_some(BASE));
    let mut crates = document(&toolchain, BuildMode::Real, &directory, &libraries)?;
    crates.extend(document(&toolchain, BuildMode::Simulation, &directory, &["sim"])?);
    add_uses(&crates, &generated)?;
    Ok(ExitCode::SUCCESS)
}

/// Extends the files in `generated`.
fn add_uses(crates: &[Crate], generated: &Path) -> Result<()> {
    let broker = crates.iter().find(|it| paths::crate_name(it) == "broker").context("no broker")?;
    let exports = |krate| match paths::crate_name(krate) {
        BASE => (krate, paths::reexports(broker, krate)),
        _ => (krate, paths::exports(krate)),
    };
    let crates: Vec<_> = crates.iter().map(exports).collect();
    let paths = PublicPaths::new(&crates);
    for (krate, exports) in crates {
        let name = paths::crate_name(krate);
        if INTERNAL.contains(&name) {
            continue;
        }
        let file = generated.join(if name == BASE { "broker" } else { name }).with_extension("rs");
        let earlier = std::fs::read_to_string(&file)
            .with_context(|| format!("reading {}", file.display()))?;
        let text = union(&earlier, &items::uses(krate, exports, &paths));
        std::fs::write(&file, &text).with_context(|| format!("writing {}", file.display()))?;
        let unchecked = text.matches(syntax::UNCHECKED).count();
        println!("{name}: {} lines, {unchecked} uses left out", text.lines().count());
    }
    Ok(())
}

/// The top-level items of both sources, each once.
fn union(earlier: &str, latest: &str) -> String {
    let lines: Vec<&str> = earlier.lines().chain(latest.lines()).collect();
    let items = lines.chunk_by(|_, next| next.starts_with([' ', '}']));
    let mut seen = BTreeSet::new();
    items.filter(|item| seen.insert(*item)).map(|item| item.join("\n") + "\n").collect()
}

/// Runs rustdoc on `packages` of the sources in `directory`, and parses its JSON.
fn document(
    toolchain: &Toolchain,
    mode: BuildMode,
    directory: &Path,
    packages: &[&str],
) -> Result<Vec<Crate>> {
    // Not the checkout's target directory: cargo would mistake one commit's crates for the other's.
    let (target, cfg) = match mode {
        BuildMode::Real => (directory.join("target"), ""),
        BuildMode::Simulation => (directory.join("target/sim"), SIMULATION_FLAGS),
    };
    let mut command = toolchain.cargo(mode, "doc");
    command.current_dir(directory.join("source")).env("CARGO_TARGET_DIR", &target);
    // JSON output is unstable, and `RUSTC_BOOTSTRAP` enables it on a stable toolchain.
    command.env("RUSTC_BOOTSTRAP", "1");
    command.env("RUSTDOCFLAGS", format!("-Z unstable-options --output-format json {cfg}"));
    command.args(["--locked", "--no-deps", "--lib"]);
    command.args(packages.iter().flat_map(|package| ["--package", package]));
    ensure!(command.status().context("running cargo doc")?.success(), "cargo doc failed");
    packages.iter().map(|package| parse(&target.join(format!("doc/{package}.json")))).collect()
}

fn parse(file: &Path) -> Result<Crate> {
    let bytes = std::fs::read(file).with_context(|| format!("reading {}", file.display()))?;
    let json: serde_json::Value = serde_json::from_slice(&bytes)?;
    let version = &json["format_version"];
    ensure!(
        version == FORMAT_VERSION,
        "rustdoc wrote JSON format {version}, not {FORMAT_VERSION}: use the Rust version named in \
         xtask/Cargo.toml, or upgrade rustdoc-types to 0.{version}"
    );
    serde_json::from_value(json).with_context(|| format!("parsing {}", file.display()))
}

#[cfg(test)]
mod tests {
    use super::union;

    #[test]
    fn union_keeps_earlier_items_and_adds_changed_ones_whole() {
        let earlier = "use a as _;\nconst _: () = {\n  fn f() {}\n};\n";
        let changed = "const _: () = {\n  fn f() {}\n  fn g() {}\n};\n";
        assert_eq!(union(earlier, &format!("{changed}use a as _;\n")), [earlier, changed].concat());
        assert_eq!(union(earlier, earlier), earlier);
    }
}

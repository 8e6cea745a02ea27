//! The steps that type-check the Rust examples of the latest release's manual against this checkout.
//!
//! They run rustc on the crates that the clippy steps have checked, and so take seconds. Cargo would
//! check all of those again for a package outside the workspace.

use crate::released::LATEST;
use crate::step::{Outcome, StepContext};
use crate::toolchain::{BuildMode, SIMULATION_FLAGS};
use anyhow::{Context, Result, ensure};
use pulldown_cmark::{CodeBlockKind, Event, Parser, Tag};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A page with blocks of Rust, or a source file that a page links.
struct Source {
    /// The path from the root of the release.
    file: &'static str,
    /// The program around each example, which has [`EXAMPLE`] in its place.
    frame: &'static str,
    /// The name under which later sources import it, if it is a library.
    library: Option<&'static str>,
}

/// A line of a user's `Cargo.toml`: `NAME = { package = "PACKAGE", .. }`.
struct Dependency {
    name: &'static str,
    package: &'static str,
}

const EXAMPLE: &str = "@EXAMPLE@";

const fn whole(file: &'static str) -> Source {
    Source { file, frame: EXAMPLE, library: None }
}

const REAL_DEPENDENCIES: [Dependency; 2] = [
    Dependency { name: "client", package: "ottla-client" },
    Dependency { name: "ottla_fixture", package: "ottla-fixture" },
];

const REAL_SOURCES: [Source; 4] = [
    whole("docs/develop/rust-client.md"),
    whole("client/README.md"),
    Source {
        frame: "fn example() -> std::io::Result<()> {\n@EXAMPLE@\nOk(())\n}",
        ..whole("docs/develop/testing.md")
    },
    whole("broker/testkit/examples/rust/failover.rs"),
];

const SIMULATION_DEPENDENCIES: [Dependency; 4] = [
    Dependency { name: "anyhow", package: "anyhow" },
    Dependency { name: "client", package: "ottla-client" },
    Dependency { name: "sim", package: "ottla-sim" },
    Dependency { name: "tokio", package: "madsim-tokio" },
];

const SIMULATION_SOURCES: [Source; 3] = [
    Source { library: Some("billing"), ..whole("sim/examples/billing/src/lib.rs") },
    whole("sim/examples/billing/tests/simulation.rs"),
    // The page leaves out the imports of the example above.
    Source {
        frame: "@EXAMPLE@
            use anyhow::{Result, ensure};
            use billing::{Payments, charge_then_commit as service};
            use client::{Producer, ProducerOptions, ProducerRecord};
            use sim::{cluster_spec::ClusterSpec, harness::Simulation};
            use std::time::Duration;",
        ..whole("docs/develop/simulate.md")
    },
];

pub(crate) fn check(context: &mut StepContext<'_>) -> Result<Outcome> {
    type_check(context, BuildMode::Real, &REAL_DEPENDENCIES, &REAL_SOURCES)
        .or_else(Outcome::skip_if_missing)
}

pub(crate) fn check_simulation(context: &mut StepContext<'_>) -> Result<Outcome> {
    type_check(context, BuildMode::Simulation, &SIMULATION_DEPENDENCIES, &SIMULATION_SOURCES)
        .or_else(Outcome::skip_if_missing)
}

fn type_check(
    context: &mut StepContext<'_>,
    mode: BuildMode,
    dependencies: &[Dependency],
    sources: &[Source],
) -> Result<Outcome> {
    let mut flags = dependency_flags(context, mode, dependencies)?;
    let mut directory = context.project.target.join("released-examples");
    if mode == BuildMode::Simulation {
        flags.extend(SIMULATION_FLAGS.split(' ').map(str::to_owned));
        directory.set_file_name("released-examples-sim");
    }
    testkit::recreate_dir(&directory)?;

    let mut count = 0;
    for source in sources {
        let examples = source.examples(&LATEST.read(context.project, source.file)?);
        ensure!(!examples.is_empty(), "{} of {} has no example", source.file, LATEST.name);

        for example in examples {
            count += 1;
            let name = source.library.map_or_else(|| format!("example_{count}"), str::to_owned);
            let file = directory.join(format!("{name}.rs"));
            std::fs::write(&file, source.frame.replace(EXAMPLE, &example))
                .with_context(|| format!("writing {}", file.display()))?;

            let mut rustc = rustc(&file, &directory);
            rustc.arg(if source.library.is_some() { "--crate-type=lib" } else { "--test" });
            context.build(rustc.args(&flags)).with_context(|| {
                format!("an example in {} of {} no longer compiles", source.file, LATEST.name)
            })?;
        }

        if let Some(name) = source.library {
            flags.push(format!("--extern={name}={}/lib{name}.rmeta", directory.display()));
        }
    }
    Ok(Outcome::Passed(format!("{count} examples of {}", LATEST.name)))
}

/// Type-checks a file. Warnings, such as for a function that nothing calls, break no promise.
fn rustc(file: &Path, output: &Path) -> Command {
    let mut rustc = Command::new(std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()));
    rustc.args(["--edition=2024", "--emit=metadata", "--cap-lints=allow", "--out-dir"]);
    rustc.args([output, file]);
    rustc
}

/// The flags with which rustc finds the dependencies as clippy has checked them.
fn dependency_flags(
    context: &mut StepContext<'_>,
    mode: BuildMode,
    dependencies: &[Dependency],
) -> Result<Vec<String>> {
    // The first run shows its progress, if there is any work. The second only lists the files.
    context.build(&mut context.clippy(mode, &[])).context("clippy fails on the workspace")?;
    let mut list = context.clippy(mode, &["--message-format=json"]);
    let listed = list.stderr(context.log.output()?).output().context("running clippy")?;

    let text = String::from_utf8_lossy(&listed.stdout);
    let messages: Vec<Value> = text.lines().flat_map(serde_json::from_str).collect();

    let mut flags = Vec::new();
    for Dependency { name, package } in dependencies {
        let file = messages.iter().find_map(|message| checked_library(message, package));
        let file = file.with_context(|| format!("clippy has checked no package {package}"))?;
        flags.push(format!("--extern={name}={}", file.display()));
        flags.extend(file.parent().map(|others| format!("-Ldependency={}", others.display())));
    }
    Ok(flags)
}

/// The metadata file of the package's library, if a message of cargo reports it. A copy for build
/// scripts, which also has an rlib, is another crate to rustc.
fn checked_library(message: &Value, package: &str) -> Option<PathBuf> {
    let is_package = message["package_id"].as_str()?.contains(&format!("#{package}@"));
    let is_library = message["target"]["kind"][0] == "lib" && message["profile"]["test"] == false;

    match message["filenames"].as_array()?.as_slice() {
        [Value::String(file)] if is_package && is_library && file.ends_with(".rmeta") => {
            Some(file.into())
        }
        _ => None,
    }
}

impl Source {
    /// The examples in the text of this file.
    fn examples(&self, text: &str) -> Vec<String> {
        if self.file.ends_with(".rs") {
            return vec![text.to_owned()];
        }

        let mut blocks = Vec::new();
        let mut events = Parser::new(text);
        while let Some(event) = events.next() {
            if let Event::Start(Tag::CodeBlock(CodeBlockKind::Fenced(language))) = event
                && language.split(',').next() == Some("rust")
            {
                let mut block = String::new();
                while let Some(Event::Text(code)) = events.next() {
                    block.push_str(&code);
                }
                blocks.push(block);
            }
        }
        blocks
    }
}

#[cfg(test)]
mod tests {
    use super::{REAL_SOURCES, SIMULATION_SOURCES, checked_library, whole};
    use serde_json::json;

    #[test]
    fn only_the_rust_blocks_of_a_page_are_examples() {
        let page = "```toml\na\n```\n\n```rust\nb\nc\n```\nText.\n```rust,no_run\nd\n```\n";
        assert_eq!(whole("a.md").examples(page), ["b\nc\n", "d\n"]);
    }

    #[test]
    fn every_frame_has_a_place_for_its_example() {
        for source in REAL_SOURCES.iter().chain(&SIMULATION_SOURCES) {
            assert_eq!(source.frame.matches(super::EXAMPLE).count(), 1, "{}", source.file);
        }
    }

    #[test]
    fn library_is_neither_a_test_nor_a_copy_for_build_scripts() {
        let find = |package, is_test: bool, files: &[&str]| {
            let message = json!({
                "package_id": "path+file:///ottla/client#ottla-client@0.5.0",
                "target": {"kind": ["lib"]},
                "profile": {"test": is_test},
                "filenames": files,
            });
            checked_library(&message, package)
        };
        assert_eq!(find("ottla-client", false, &["a.rmeta"]), Some("a.rmeta".into()));
        assert_eq!(find("ottla-client", true, &["a.rmeta"]), None);
        assert_eq!(find("ottla-client", false, &["a.rlib", "a.rmeta"]), None);
        assert_eq!(find("client", false, &["a.rmeta"]), None);
    }
}

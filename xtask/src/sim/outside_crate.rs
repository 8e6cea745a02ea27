//! Follows `docs/develop/simulate.md`: tests the example application as a crate outside the
//! checkout, which depends on the checkout's last commit through a git URL.

use super::REPORTS_VARIABLE;
use crate::scratch::Scratch;
use crate::step::{Outcome, StepContext};
use crate::toolchain::{BuildMode, SIMULATION_FLAGS};
use anyhow::{Context, Result, ensure};

const GUIDE: &str = "docs/develop/simulate.md";

/// The guide's placeholder for the repository.
const URL: &str = "https://example.com/ottla.git";

/// A step of `cargo xtask test`.
pub(crate) fn check(stage: &mut StepContext<'_>) -> Result<Outcome> {
    let root = &stage.project.root;
    let guide = std::fs::read_to_string(root.join(GUIDE)).context(GUIDE)?;
    let command = format!("RUSTFLAGS=\"{SIMULATION_FLAGS}\" cargo test --profile sim");
    ensure!(guide.contains(&command), "{GUIDE} lacks the command that this step runs: {command}");
    let settings = guide.split_once("```toml\n").and_then(|(_, rest)| rest.split_once("```"));
    let settings = settings.with_context(|| format!("{GUIDE} has no TOML block"))?.0;
    let settings = settings.replace(URL, &format!("file://{}", root.display()));

    let Scratch(directory) = &Scratch::create()?;
    for file in ["src/lib.rs", "tests/simulation.rs"] {
        let copy = directory.join(file);
        copy.parent().map_or(Ok(()), std::fs::create_dir_all)?;
        std::fs::copy(root.join("sim/examples/billing").join(file), copy).context(file)?;
    }
    let package = "[package]\nname = \"billing\"\nedition = \"2024\"\n";
    std::fs::write(directory.join("Cargo.toml"), format!("{package}\n{settings}"))?;
    // With the checkout's versions, most dependencies are already built.
    std::fs::copy(root.join("Cargo.lock"), directory.join("Cargo.lock"))?;

    let mut test = stage.cargo(BuildMode::Simulation, "test");
    test.current_dir(directory).env(REPORTS_VARIABLE, directory.join("reports"));
    stage.tests(&mut test)
}

//! The CI steps that type-check `xtask/released-api`, a program that uses every released public
//! item, against the current crates. [`crate::api_snapshot`] generates that program.

use crate::released::COMMIT;
use crate::step::{Outcome, Stage};
use crate::toolchain::World;
use anyhow::{Result, bail};

/// Without its `check` feature the crate is empty, so the other steps do not pay for it.
const ARGUMENTS: [&str; 4] = ["--package", "released-api", "--features", "released-api/check"];

pub(crate) fn check(stage: &mut Stage<'_>) -> Result<Outcome> {
    type_check(stage, World::Real)
}

pub(crate) fn check_simulation(stage: &mut Stage<'_>) -> Result<Outcome> {
    type_check(stage, World::Simulation)
}

fn type_check(stage: &mut Stage<'_>, world: World) -> Result<Outcome> {
    let Err(error) = stage.build(&mut stage.clippy(world, &ARGUMENTS)) else {
        return Ok(Outcome::Passed(format!("compatible with {COMMIT:.7}")));
    };
    if stage.journal.text()?.contains("could not compile `released-api`") {
        bail!(
            "the public API of {COMMIT:.7} is broken: restore the item or add a deprecated alias; \
             do not edit xtask/released-api"
        );
    }
    Err(error.context("the API was not checked, because clippy fails on the workspace"))
}

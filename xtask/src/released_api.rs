//! The CI steps that type-check `xtask/released-api`, a program that uses every released public
//! item, against the current crates. [`crate::api_snapshot`] generates that program.

use crate::released::RELEASES;
use crate::step::{Outcome, StepContext};
use crate::toolchain::BuildMode;
use anyhow::{Result, bail};

/// Without its `check` feature the crate is empty, so the other steps do not pay for it.
const ARGUMENTS: [&str; 4] = ["--package", "released-api", "--features", "released-api/check"];

pub(crate) fn check(context: &mut StepContext<'_>) -> Result<Outcome> {
    type_check(context, BuildMode::Real)
}

pub(crate) fn check_simulation(context: &mut StepContext<'_>) -> Result<Outcome> {
    type_check(context, BuildMode::Simulation)
}

fn type_check(context: &mut StepContext<'_>, mode: BuildMode) -> Result<Outcome> {
    let Err(error) = context.build(&mut context.clippy(mode, &ARGUMENTS)) else {
        let releases = RELEASES.map(|release| release.name).join(", ");
        return Ok(Outcome::Passed(format!("compatible with {releases}")));
    };
    if context.log.text()?.contains("could not compile `released-api`") {
        bail!(
            "the public API of a release is broken: restore the item or add a deprecated alias; \
             do not edit xtask/released-api"
        );
    }
    Err(error.context("the API was not checked, because clippy fails on the workspace"))
}

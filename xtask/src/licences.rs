//! The `licences` step: `cargo deny` checks every dependency's licence and source against
//! `deny.toml`. Advisories appear without a commit, so the nightly workflow checks those instead.

use crate::programs;
use crate::step::{Outcome, StepContext};
use anyhow::Result;
use std::process::Command;

const PACKAGE: &str = "cargo-deny=0.19.0";

pub(crate) fn check(context: &mut StepContext<'_>) -> Result<Outcome> {
    let program = match programs::install_conda(context, PACKAGE, "cargo-deny") {
        Ok(program) => program,
        Err(error) => return Outcome::skip_if_missing(error),
    };

    let mut deny = Command::new(program);
    deny.current_dir(&context.project.root).args(["--workspace", "--locked", "--color", "never"]);
    context.build(deny.args(["check", "licenses", "sources"]))?;
    Ok(Outcome::Passed("cargo deny".to_owned()))
}

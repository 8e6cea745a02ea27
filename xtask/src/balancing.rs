//! The step that follows the runbooks of `docs/balancing.md` on real processes, under a producer
//! with `acks=all`. The checks are in `clients/balancing.py`.

use crate::clients::debug_binary;
use crate::project::require;
use crate::python;
use crate::step::{Outcome, StepContext};
use anyhow::Result;
use std::time::Duration;

/// The timeout of the program, which normally takes about a minute.
const TIMEOUT: Duration = Duration::from_secs(10 * 60);

pub(crate) fn runbooks(context: &mut StepContext<'_>) -> Result<Outcome> {
    if let Err(error) = require(&["python3"]) {
        return Outcome::skip_if_missing(error);
    }
    let clients = context.project.clients();
    let mut program = python::program("python3".as_ref(), &clients, "balancing.py");
    program.env("OTTLA", debug_binary(context, "ottla")?);
    context.log.run(&mut program, TIMEOUT)?;
    let passed = context.log.text()?.lines().filter(|line| line.starts_with("ok ")).count();
    Ok(Outcome::Passed(format!("{passed} checks")))
}

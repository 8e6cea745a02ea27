//! The steps that use the web console in headless Chromium. The scripts in `xtask/console` start
//! their own nodes, and leave a screenshot of each page in `console` under the target directory.

use crate::step::{Outcome, StepContext};
use crate::{clients, cluster, npm, programs};
use anyhow::Result;
use std::process::Command;
use std::time::Duration;

const PACKAGES: [&str; 2] = ["playwright-core@1.66.1", "kafkajs@2.2.4"];

const TIMEOUT: Duration = Duration::from_secs(10 * 60);

/// Visits every page of a three-node cluster whose names and records hold markup, and kills nodes.
pub(crate) fn pages(context: &mut StepContext<'_>) -> Result<Outcome> {
    run(context, "pages").or_else(Outcome::skip_if_missing)
}

/// Pages through 10,000 partitions, first in one topic and then in many.
pub(crate) fn many_partitions(context: &mut StepContext<'_>) -> Result<Outcome> {
    run(context, "many_partitions").or_else(Outcome::skip_if_missing)
}

fn run(context: &mut StepContext<'_>, script: &str) -> Result<Outcome> {
    let modules = npm::modules(context, "playwright", &PACKAGES)?;
    programs::install_debian(context, "chromium", "chromium")?;
    let binary = clients::ottla(context)?;
    let mut command = Command::new("node");
    command.arg(context.project.root.join(format!("xtask/console/{script}.js")));
    command.arg(binary).arg(context.project.target.join("console").join(script));
    command.arg(cluster::free_ports()?.to_string()).env("NODE_PATH", modules);
    context.log.run(&mut command, TIMEOUT)?;
    Ok(Outcome::Passed(String::new()))
}

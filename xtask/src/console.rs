//! The steps that use the web console in headless Chromium. The scripts in `xtask/console` get a
//! cluster, and leave a screenshot of each page in `console` under the target directory.

use crate::cluster::NODES;
use crate::step::{Outcome, StepContext};
use crate::{clients, cluster, npm, programs};
use anyhow::Result;
use std::process::Command;
use std::time::Duration;

const PACKAGES: [&str; 2] = ["playwright-core@1.66.1", "kafkajs@2.2.4"];

const PAGES_SETTINGS: [&str; 3] = [
    "offsets.topic.num.partitions=3",
    "transaction.state.log.num.partitions=3",
    "group.initial.rebalance.delay.ms=0",
];

const TIMEOUT: Duration = Duration::from_secs(10 * 60);

/// Visits every page of a three-node cluster whose names and records hold markup, and kills nodes. A
/// second cluster is the source of a mirror.
pub(crate) fn pages(context: &mut StepContext<'_>) -> Result<Outcome> {
    run(context, "pages", NODES, &PAGES_SETTINGS, true).or_else(Outcome::skip_if_missing)
}

/// Pages through 10,000 partitions, first in one topic and then in many.
pub(crate) fn many_partitions(context: &mut StepContext<'_>) -> Result<Outcome> {
    run(context, "many_partitions", 1, &["offsets.topic.num.partitions=1"], false)
        .or_else(Outcome::skip_if_missing)
}

fn run(
    context: &mut StepContext<'_>,
    script: &str,
    nodes: u16,
    settings: &[&str],
    has_source: bool,
) -> Result<Outcome> {
    let modules = npm::modules(context, "playwright", &PACKAGES)?;
    programs::install_debian(context, "chromium", "chromium")?;
    let binary = clients::ottla(context)?;
    let mut command = Command::new("node");
    command.arg(context.project.root.join(format!("xtask/console/{script}.js")));
    let directory = context.project.target.join("console").join(script);
    let cluster = cluster::dev_cluster(&binary, &directory, nodes, settings)?;
    let start_source =
        || cluster::dev_cluster(&binary, &directory.with_file_name("source"), 1, settings);
    let source = has_source.then(start_source).transpose()?;
    command.arg(binary).arg(&directory).arg(cluster.ready().to_string()).env("NODE_PATH", modules);
    command.args(source.as_ref().map(|source| source.bootstrap()));
    context.log.run(&mut command, TIMEOUT)?;
    // A controlled shutdown of thousands of partitions is slow.
    (1..=nodes).try_for_each(|node| cluster.kill(node))?;
    Ok(Outcome::Passed(String::new()))
}

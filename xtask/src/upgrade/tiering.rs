//! A bucket that the release begins, and that both builds continue.

use super::WAIT_MAX;
use crate::mirroring::views;
use crate::verify::Verify;
use anyhow::{Context, Result, ensure};
use std::path::Path;
use testkit::{Cli, Cluster, wait};

/// Creates the bucket's directory, and returns the settings with which nodes use it promptly.
pub(super) fn settings(bucket: &Path) -> Result<[String; 4]> {
    testkit::recreate_dir(bucket)?;
    Ok([
        "remote.log.storage.system.enable=true".to_owned(),
        format!("ottla.remote.storage.url=file://{}", bucket.display()),
        "remote.log.manager.task.interval.ms=500".to_owned(),
        "log.retention.check.interval.ms=500".to_owned(),
    ])
}

/// Tiers a topic of the load until its first segment has left the disks, so that the load's last reads
/// need the release's objects.
pub(super) fn offload(nodes: &Cluster, cli: &Cli, load: &Verify) -> Result<()> {
    let topic = load.topics().into_iter().next().context("the workloads have no topic")?;
    let configs = ["remote.storage.enable=true", "local.retention.bytes=1", "segment.ms=2000"];
    cli.run(&format!("topic alter {topic} --config {}", configs.join(" --config ")))?;

    let first = format!("{topic}-0/{:020}.log", 0);
    let is_tiered = || Ok(nodes.nodes().all(|node| !node.data_dir().join(&first).exists()));
    wait::until(format_args!("{first} has left the disks"), WAIT_MAX, is_tiered)?;

    // Hundreds of tiny remote segments would take all the time of these debug builds.
    cli.run(&format!("topic alter {topic} --config segment.ms=15000")).map(drop)
}

/// The bucket must still have all records of the load's topic for a restore.
pub(super) fn check_bucket(nodes: &Cluster, cli: &Cli) -> Result<()> {
    let config = nodes.node(1).properties_file();
    let plan = cli.json(&format!("restore --dry-run --config {}", config.display()))?;

    ensure!(!plan["topics"][0].is_null(), "the bucket has no topic: {plan}");
    for topic in views::list(&plan["topics"]) {
        let is_whole = topic["losses"][0].is_null() && topic["partitions"][0]["start_offset"] == 0;
        ensure!(is_whole, "the bucket lacks records: {plan}");
    }
    Ok(())
}

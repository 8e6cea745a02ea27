//! The journal, tiered storage and a mirror, turned on under load after a rolling upgrade.

use super::{RECORDS_PER_PHASE, WAIT_MAX};
use crate::{cluster::NODES, verify::Verify};
use anyhow::{Context, Result, ensure};
use std::path::Path;
use testkit::{Cli, Cluster, Node, wait};

/// Makes a topic that both builds have written durable, and kills a node that has a journal.
pub(super) fn use_journal(
    nodes: &mut Cluster,
    cli: &Cli,
    topic: &str,
    load: &mut Verify,
) -> Result<()> {
    cli.run(&format!("topic alter {topic} --config flush.messages=1"))?;
    load.await_progress(RECORDS_PER_PHASE)?;
    let journal = nodes.node(1).data_dir().join("journal-0.v1");
    ensure!(journal.exists(), "{} is missing", journal.display());
    nodes.node_mut(1).kill()?;
    nodes.start()?;
    nodes.wait_until_healthy(WAIT_MAX, || load.ensure_running())
}

/// Tiers that topic until the release's segment has left the disks, so that the last reads need the bucket.
pub(super) fn use_tiered_storage(
    nodes: &mut Cluster,
    cli: &Cli,
    topic: &str,
    load: &mut Verify,
) -> Result<()> {
    let bucket = nodes.node(1).data_dir().with_file_name("bucket");
    std::fs::create_dir_all(&bucket)?;
    for id in 1..=NODES {
        nodes.node_mut(id).stop()?;
        nodes.node_mut(id).properties.extend([
            "remote.log.storage.system.enable=true",
            &format!("ottla.remote.storage.url=file://{}", bucket.display()),
            "remote.log.manager.task.interval.ms=500",
            "log.retention.check.interval.ms=500",
        ]);
        nodes.start()?;
        nodes.wait_until_healthy(WAIT_MAX, || load.ensure_running())?;
    }
    let configs = ["remote.storage.enable=true", "local.retention.bytes=1", "segment.ms=2000"];
    cli.run(&format!("topic alter {topic} --config {}", configs.join(" --config ")))?;
    let first = format!("{topic}-0/{:020}.log", 0);
    let is_tiered = || Ok((1..=NODES).all(|id| !nodes.node(id).data_dir().join(&first).exists()));
    wait::until(format_args!("{first} has left the disks"), WAIT_MAX, is_tiered)?;
    // Hundreds of tiny remote segments would take all the time of these debug builds.
    cli.run(&format!("topic alter {topic} --config segment.ms=30000")).map(drop)
}

/// The bucket that the release began has gained an id, and still has all records for a restore.
pub(super) fn check_bucket(nodes: &Cluster, cli: &Cli) -> Result<()> {
    let refusal = cli.output("cluster forget-store", "")?;
    ensure!(
        String::from_utf8_lossy(&refusal.stderr).contains("not gone"),
        "the store has no id: {refusal:?}"
    );
    let plan = cli.json(&format!(
        "restore --dry-run --config {}",
        nodes.node(1).properties_file().display()
    ))?;

    let topics = plan["topics"].as_array().filter(|topics| !topics.is_empty());
    for topic in topics.with_context(|| format!("the bucket has no topic: {plan}"))? {
        let is_whole = topic["losses"][0].is_null() && topic["partitions"][0]["start_offset"] == 0;
        ensure!(is_whole, "{plan}");
    }
    Ok(())
}

/// Starts to copy a topic from a node that runs the release, and returns that node.
pub(super) fn start_mirror(cli: &Cli, released: &Path, directory: &Path) -> Result<Node> {
    let mut node = Node::single(released, &directory.join("source"), [""; 0])?;
    node.start()?;
    let source = Cli::new(released, node.bootstrap());
    source.run("topic create moved")?;
    source.run_with_input("produce moved", "copied\n")?;
    let flags = "--topics moved --config mirror.promote.quiet.ms=500";
    cli.run(&format!("mirror create old --source {} {flags}", node.bootstrap()))?;
    wait::until("the mirror topic exists", WAIT_MAX, || {
        Ok(cli.run("topic describe moved").is_ok())
    })?;
    Ok(node)
}

pub(super) fn promote_mirror(cli: &Cli, source: &Node) -> Result<()> {
    Cli::new(&cli.ottla, source.bootstrap()).run_with_input("produce moved", "later\n")?;
    cli.run("mirror promote old")?;
    cli.run_with_input("produce moved", "local\n")?;
    let records = cli.run("consume moved --from-beginning --exit")?;
    ensure!(records == "copied\nlater\nlocal\n", "the promoted topic has {records:?}");
    Ok(())
}

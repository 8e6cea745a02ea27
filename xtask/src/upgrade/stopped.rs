//! The upgrade from a release that is too old for a rolling one. A node of this build refuses to join
//! that release's running nodes, and changes nothing. Once all nodes have stopped, it migrates their
//! metadata.

use super::{Builds, SETTINGS, WAIT_MAX, await_level, await_records, fail_to_start};
use crate::cluster::NODES;
use crate::released::{LATEST, OLDER};
use crate::step::StepContext;
use anyhow::{Context, Result, ensure};
use std::path::Path;
use testkit::{Cli, Cluster, Layout};

const TOPIC: &str = "orders";

/// The exit code of `ottla` for a condition that may pass, so that a service manager tries again.
const FAULT: i32 = 1;

/// The way out, which the message of the refusal names.
const REMEDY: &str = "stop all nodes";

pub(super) fn check(_: &mut StepContext<'_>, builds: &Builds, directory: &Path) -> Result<String> {
    let layout = Layout::new(&builds.released, &directory.join("cluster"), NODES);
    let layout = Layout { states_replication: true, ..layout };
    let mut nodes = Cluster::launch(layout.with(SETTINGS))?;
    let mut records = String::new();

    let old = nodes.cli();
    await_level(&old, OLDER.metadata_version)?;
    old.run(&format!("topic create {TOPIC} --partitions 1 --replication-factor {NODES}"))?;
    produce(&old, &mut records, "before the upgrade")?;

    for id in 1..=NODES {
        let node = nodes.node_mut(id);
        node.stop()?;
        let code = fail_to_start(node, &builds.current, REMEDY)?;
        ensure!(code == FAULT, "node {id} has refused to start with code {code}, not {FAULT}");
        produce(&old, &mut records, &format!("without node {id}"))?;

        node.program = builds.released.as_path().into();
        start(&mut nodes).with_context(|| format!("returning node {id} to {}", OLDER.name))?;
    }

    nodes.stop()?;
    for node in nodes.nodes_mut() {
        node.program = builds.current.as_path().into();
    }
    start(&mut nodes).context("starting all nodes with this build")?;

    let new = Cli::new(&builds.current, nodes.bootstrap());
    await_level(&new, LATEST.metadata_version)?;
    produce(&new, &mut records, "after the upgrade")?;
    await_records(&new, TOPIC, &records)?;

    nodes.stop()?;
    Ok(format!("{NODES} refusals, and a migration to level {}", LATEST.metadata_version))
}

/// Writes a record, and adds its line to `records`.
fn produce(cli: &Cli, records: &mut String, value: &str) -> Result<()> {
    let line = format!("{value}\n");
    cli.run_with_input(&format!("produce {TOPIC}"), &line)?;
    records.push_str(&line);
    Ok(())
}

fn start(nodes: &mut Cluster) -> Result<()> {
    nodes.start()?;
    nodes.wait_until_healthy(WAIT_MAX, || Ok(()))
}

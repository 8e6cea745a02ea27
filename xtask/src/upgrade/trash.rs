//! The trash in a rollback. A deleted topic holds the downgrade until it is undeleted. The release
//! ignores the other entries, so they must outlast it.

use super::WAIT_MAX;
use crate::cluster::NODES;
use anyhow::{Context, Result, ensure};
use std::process::Command;
use testkit::{Cli, Node, Process, wait};

/// The machine's volume may be fuller than the default allows.
pub(super) const SETTING: &str = "ottla.trash.volume.percent.max=100";

const DELETED: &str = "deleted";
const STRAY: &str = "stray";
const RECORDS: &str = "first\nsecond\n";

/// Deletes a tiered topic. It also gives `node` a log of `other_cluster`, which its next start moves
/// to the trash.
pub(super) fn fill(cli: &Cli, node: &Node, other_cluster: &Node) -> Result<()> {
    let flags = format!("--replication-factor {NODES} --config remote.storage.enable=true");
    create(cli, DELETED, &flags)?;
    cli.run(&format!("topic delete {DELETED}"))?;

    create(&Cli::new(&cli.ottla, other_cluster.bootstrap()), STRAY, "")?;
    let log = other_cluster.data_dir().join(format!("{STRAY}-0"));
    let mut copy = Command::new("cp");
    Process::run(copy.arg("-R").arg(log).arg(node.data_dir()), b"", WAIT_MAX).map(drop)
}

pub(super) fn undelete(cli: &Cli) -> Result<()> {
    await_entry(cli)?;
    cli.run(&format!("topic undelete {DELETED}")).map(drop)
}

/// After the rollback and the second upgrade, the records of both can still be read.
pub(super) fn check_records(cli: &Cli) -> Result<()> {
    let entry = await_entry(cli)?;
    cli.run(&format!("trash restore {entry} --as from-the-trash"))?;

    for topic in [DELETED, "from-the-trash"] {
        let records = cli.run(&format!("consume {topic} --from-beginning --exit"))?;
        ensure!(records == RECORDS, "{topic} has {records:?}");
    }
    Ok(())
}

fn create(cli: &Cli, topic: &str, flags: &str) -> Result<()> {
    cli.run(&format!("topic create {topic} --partitions 1 {flags}"))?;
    cli.run_with_input(&format!("produce {topic}"), RECORDS).map(drop)
}

/// Returns the id of the stray log's entry.
fn await_entry(cli: &Cli) -> Result<String> {
    wait::retry("the stray log is in the trash", WAIT_MAX, || {
        let trash = cli.json("trash list")?;
        let mut entries = trash["entries"].as_array().into_iter().flatten();

        let id =
            entries.find(|entry| entry["topic"] == STRAY).and_then(|entry| entry["id"].as_str());
        id.map(str::to_owned).with_context(|| format!("the trash has {trash}"))
    })
}

//! The trash through every change of builds: each must restore what the other has put there.

use super::{WAIT_MAX, await_records};
use crate::mirroring::views;
use anyhow::{Context, Result};
use std::process::Command;
use testkit::{Cli, Node, Process, wait};

/// The machine's volume may be fuller than the default allows.
pub(super) const SETTING: &str = "ottla.trash.volume.percent.max=100";

const STRAY: &str = "stray";
const RECORDS: &str = "first\nsecond\n";

/// Creates and deletes the tiered topic of a round.
pub(super) fn delete_topic(cli: &Cli, round: u32) -> Result<()> {
    let topic = deleted_topic(round);
    create(cli, &topic, "--config remote.storage.enable=true")?;
    cli.run(&format!("topic delete {topic}")).map(drop)
}

pub(super) fn undelete_topic(cli: &Cli, round: u32) -> Result<()> {
    let topic = deleted_topic(round);
    cli.run(&format!("topic undelete {topic}"))?;
    await_records(cli, &topic, RECORDS)
}

fn deleted_topic(round: u32) -> String {
    format!("deleted-{round}")
}

/// Gives `node` a log of `other_cluster`, which its next start moves to the trash.
pub(super) fn plant_stray_log(cli: &Cli, node: &Node, other_cluster: &Node) -> Result<()> {
    create(&Cli::new(&cli.ottla, other_cluster.bootstrap()), STRAY, "")?;

    let log = other_cluster.data_dir().join(format!("{STRAY}-0"));
    let mut copy = Command::new("cp");
    Process::run(copy.arg("-R").arg(log).arg(node.data_dir()), b"", WAIT_MAX).map(drop)
}

/// Returns the id of the stray log's entry.
pub(super) fn await_stray_log(cli: &Cli) -> Result<String> {
    wait::retry("the stray log is in the trash", WAIT_MAX, || {
        let trash = cli.json("trash list")?;
        let entry = views::list(&trash["entries"]).find(|entry| entry["topic"] == STRAY);

        let id = entry.and_then(|entry| entry["id"].as_str());
        id.map(str::to_owned).with_context(|| format!("the trash has {trash}"))
    })
}

pub(super) fn restore_stray_log(cli: &Cli) -> Result<()> {
    let entry = await_stray_log(cli)?;
    cli.run(&format!("trash restore {entry} --as from-the-trash"))?;
    await_records(cli, "from-the-trash", RECORDS)
}

fn create(cli: &Cli, topic: &str, flags: &str) -> Result<()> {
    cli.run(&format!("topic create {topic} --partitions 1 {flags}"))?;
    cli.run_with_input(&format!("produce {topic}"), RECORDS).map(drop)
}

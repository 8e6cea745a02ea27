//! A consumer group and a share group, which must keep their positions through every change of builds.

use anyhow::{Result, ensure};
use testkit::Cli;

/// A small internal topic, and prompt assignments.
pub(super) const SETTINGS: [&str; 6] = [
    "share.coordinator.state.topic.num.partitions=3",
    "group.consumer.min.heartbeat.interval.ms=500",
    "group.consumer.heartbeat.interval.ms=500",
    "group.share.assignment.interval.ms=0",
    "group.share.min.heartbeat.interval.ms=500",
    "group.share.heartbeat.interval.ms=500",
];

const GROUP_FLAGS: [&str; 2] = ["--group billing --from-beginning", "--share-group workers"];

pub(super) fn create_topic(cli: &Cli) -> Result<()> {
    cli.run("topic create jobs --partitions 1")?;
    cli.run("config set group workers share.auto.offset.reset=earliest").map(drop)
}

/// Produces two records, and checks that each group gets them instead of those of an earlier round.
pub(super) fn check_continue(cli: &Cli, round: u32) -> Result<()> {
    let expected = format!("first {round}\nsecond {round}\n");
    cli.run_with_input("produce jobs", &expected)?;

    for flags in GROUP_FLAGS {
        let records = cli.run(&format!("consume jobs {flags} --count 2"))?;
        ensure!(records == expected, "{flags} has returned {records:?}, not {expected:?}");
    }
    Ok(())
}

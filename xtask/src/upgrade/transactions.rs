//! Transactions in a rolling upgrade. A node of 69bfdfb cannot replicate their markers, so they stay
//! disabled until every node is upgraded and `transaction.version` is raised.

use crate::aborted_record::{produce_and_abort, read_through};
use anyhow::{Result, ensure};
use testkit::Cli;

const ENABLE: &str = "cluster upgrade --feature transaction.version=2";
const PRODUCE: &str = "produce transactions --transactional-id upgrade";

pub(super) fn create_topic(cli: &Cli) -> Result<()> {
    cli.run("topic create transactions --partitions 1 --replication-factor 3").map(drop)
}

/// Checks that transactions can be neither enabled nor used while a released node runs.
pub(super) fn check_unsupported(cli: &Cli) -> Result<()> {
    cli.expect_refusal(ENABLE, "", "does not support this")?;
    check_disabled(cli)
}

pub(super) fn enable(cli: &Cli) -> Result<()> {
    check_disabled(cli)?;
    cli.run(ENABLE).map(drop)
}

/// Commits one transaction, and aborts another.
pub(super) fn check(cli: &Cli) -> Result<()> {
    cli.run_with_input(PRODUCE, "committed\n")?;
    produce_and_abort(cli, "transactions", "upgrade", "aborted\n")?;
    // A `read_committed` consumer reaches this record only if both transactions have ended.
    cli.run_with_input("produce transactions", "plain\n")?;
    for (isolation, expected) in [
        ("read_committed", "committed\nplain\n"),
        ("read_uncommitted", "committed\naborted\nplain\n"),
    ] {
        let records = read_through(cli, "transactions", isolation, "plain\n")?;
        ensure!(records == expected, "{isolation} returned {records:?}, not {expected:?}");
    }
    Ok(())
}

/// Checks that a transactional producer fails, with an error that names the remedy.
fn check_disabled(cli: &Cli) -> Result<()> {
    cli.expect_refusal(PRODUCE, "", "ottla cluster upgrade")
}

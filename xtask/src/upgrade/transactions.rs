//! Transactions in a rolling upgrade. A node of 69bfdfb cannot replicate their markers, so they stay
//! disabled until every node is upgraded and `transaction.version` is raised.

use super::WAIT_MAX;
use anyhow::{Context, Result, ensure};
use std::io::Write;
use std::process::Stdio;
use testkit::{Cli, Process, Signal, wait};

const ENABLE: &str = "cluster upgrade --feature transaction.version=2";
const PRODUCE: &str = "produce transactions --transactional-id upgrade";

/// The exit code of `ottla` after a signal.
const INTERRUPTED: i32 = 130;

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
    produce_and_abort(cli, "aborted\n")?;
    // A `read_committed` consumer reaches this record only if both transactions have ended.
    cli.run_with_input("produce transactions", "plain\n")?;
    for (isolation, expected) in [
        ("read_committed", "committed\nplain\n"),
        ("read_uncommitted", "committed\naborted\nplain\n"),
    ] {
        let records = read_through(cli, isolation, "plain\n")?;
        ensure!(records == expected, "{isolation} returned {records:?}, not {expected:?}");
    }
    Ok(())
}

/// Checks that a transactional producer fails, with an error that names the remedy.
fn check_disabled(cli: &Cli) -> Result<()> {
    cli.expect_refusal(PRODUCE, "", "ottla cluster upgrade")
}

/// Sends `line` in a transaction, and interrupts the producer once the record is in the log.
fn produce_and_abort(cli: &Cli, line: &str) -> Result<()> {
    let mut command = cli.command(PRODUCE);
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
    let mut producer = Process::spawn(&mut command)?;
    // The end of the input would commit, so the pipe stays open.
    let mut input = producer.stdin();
    input.write_all(line.as_bytes()).context("writing to ottla produce")?;
    read_through(cli, "read_uncommitted", line)?;

    producer.signal(Signal::INT)?;
    let status = producer.wait(WAIT_MAX)?;
    ensure!(status.code() == Some(INTERRUPTED), "ottla produce exited with {status} after SIGINT");
    Ok(())
}

/// The lines of the topic, as soon as they end with `last_line`.
fn read_through(cli: &Cli, isolation: &str, last_line: &str) -> Result<String> {
    let consume =
        format!("consume transactions --from-beginning --exit --isolation-level {isolation}");
    let read =
        wait::poll(WAIT_MAX, || Ok(Some(cli.run(&consume)?).filter(|it| it.ends_with(last_line))));
    read?.with_context(|| format!("{isolation} does not return {last_line:?}"))
}

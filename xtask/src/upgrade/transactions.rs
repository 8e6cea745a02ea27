//! Transactions in a rolling upgrade. A released node cannot replicate their markers, so they stay
//! disabled until every node is upgraded and `transaction.version` is raised.

use super::commands::{expect_refusal, expect_success};
use super::{PHASE_TIMEOUT, POLL_INTERVAL, Process};
use crate::cluster::Nodes;
use crate::step_log::wait;
use anyhow::{Context, Result, ensure};
use std::io::Write;
use std::process::{Command, Stdio};
use std::time::Instant;

const TOPIC: &str = "transactions";

const ENABLE: [&str; 4] = ["cluster", "upgrade", "--feature", "transaction.version=2"];
const PRODUCE: [&str; 4] = ["produce", TOPIC, "--transactional-id", "upgrade"];

/// The exit code of `ottla` after a signal.
const INTERRUPTED: i32 = 130;

pub(super) fn create_topic(nodes: &Nodes) -> Result<()> {
    nodes.create_topic(TOPIC, 1)
}

/// Checks that transactions can be neither enabled nor used while a released node runs.
pub(super) fn check_unsupported(nodes: &Nodes) -> Result<()> {
    expect_refusal(nodes, &ENABLE, "does not support this")?;
    check_disabled(nodes)
}

/// Enables transactions once every node is upgraded, and then commits one and aborts another.
pub(super) fn enable_and_check(nodes: &Nodes) -> Result<()> {
    check_disabled(nodes)?;
    expect_success(nodes, &ENABLE, "")?;
    expect_success(nodes, &PRODUCE, "committed\n")?;
    produce_and_abort(nodes, "aborted\n")?;
    // A `read_committed` consumer reaches this record only if both transactions have ended.
    expect_success(nodes, &["produce", TOPIC], "plain\n")?;
    for (isolation, expected) in [
        ("read_committed", "committed\nplain\n"),
        ("read_uncommitted", "committed\naborted\nplain\n"),
    ] {
        let records = read_through(nodes, isolation, "plain\n")?;
        ensure!(records == expected, "{isolation} returned {records:?}, not {expected:?}");
    }
    Ok(())
}

/// Checks that a transactional producer fails, with an error that names the remedy.
fn check_disabled(nodes: &Nodes) -> Result<()> {
    expect_refusal(nodes, &PRODUCE, "ottla cluster upgrade")
}

/// Sends `line` in a transaction, and interrupts the producer once the record is in the log.
fn produce_and_abort(nodes: &Nodes, line: &str) -> Result<()> {
    let mut command = nodes.command(&PRODUCE);
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
    let mut producer = Process(command.spawn().context("starting ottla produce")?);
    // The end of the input would commit, so the pipe stays open.
    let mut input = producer.0.stdin.take().context("ottla has no stdin")?;
    input.write_all(line.as_bytes()).context("writing to ottla produce")?;
    read_through(nodes, "read_uncommitted", line)?;

    let signalled = Command::new("kill").args(["-INT", &producer.0.id().to_string()]).status();
    ensure!(signalled.context("running kill")?.success(), "cannot interrupt ottla produce");
    let status = wait(&mut producer.0, PHASE_TIMEOUT)?.context("ottla produce ignored SIGINT")?;
    ensure!(status.code() == Some(INTERRUPTED), "ottla produce exited with {status} after SIGINT");
    Ok(())
}

/// The lines of the topic, as soon as they end with `last_line`.
fn read_through(nodes: &Nodes, isolation: &str, last_line: &str) -> Result<String> {
    let consume = ["consume", TOPIC, "--from-beginning", "--exit", "--isolation-level", isolation];
    let deadline = Instant::now() + PHASE_TIMEOUT;
    loop {
        let records = expect_success(nodes, &consume, "")?;
        if records.ends_with(last_line) {
            return Ok(records);
        }
        ensure!(
            Instant::now() < deadline,
            "{isolation} returns {records:?}, without {last_line:?}"
        );
        std::thread::sleep(POLL_INTERVAL);
    }
}

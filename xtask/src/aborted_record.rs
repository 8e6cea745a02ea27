//! Writes an open or an aborted record with `ottla produce`.

use std::{
    io::Write,
    process::{ChildStdin, Stdio},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use testkit::{Cli, Process, Signal, wait};

const WAIT_MAX: Duration = Duration::from_secs(120);

/// The exit code of `ottla` after a signal.
const INTERRUPTED: i32 = 130;

/// Sends `line` in a transaction, and interrupts the producer once the record is in the log.
pub(crate) fn produce_and_abort(cli: &Cli, topic: &str, id: &str, line: &str) -> Result<()> {
    let (mut producer, _input) = produce_open(cli, topic, id, line)?;
    producer.signal(Signal::INT)?;
    let status = producer.wait(WAIT_MAX)?;
    ensure!(status.code() == Some(INTERRUPTED), "ottla produce exited with {status} after SIGINT");
    Ok(())
}

/// Sends `line` in a transaction, and waits until it is in the log. Closing the pipe commits it.
pub(crate) fn produce_open(
    cli: &Cli,
    topic: &str,
    id: &str,
    line: &str,
) -> Result<(Process, ChildStdin)> {
    let flags = format!("--transactional-id {id} --transaction-timeout 10m");
    let mut command = cli.command(&format!("produce {topic} {flags}"));
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
    let mut producer = Process::spawn(&mut command)?;
    let mut input = producer.stdin();
    input.write_all(line.as_bytes()).context("writing to ottla produce")?;
    read_through(cli, topic, "read_uncommitted", line)?;
    Ok((producer, input))
}

/// The lines of the topic, as soon as they end with `last_line`.
pub(crate) fn read_through(
    cli: &Cli,
    topic: &str,
    isolation: &str,
    last_line: &str,
) -> Result<String> {
    let consume = format!("consume {topic} --from-beginning --exit --isolation-level {isolation}");
    let read =
        wait::poll(WAIT_MAX, || Ok(Some(cli.run(&consume)?).filter(|it| it.ends_with(last_line))));
    read?.with_context(|| format!("{isolation} does not return {last_line:?}"))
}

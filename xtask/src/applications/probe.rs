//! Drives `Probe.java`, which writes the input and observes the output with Kafka's Java client.

use super::input::Input;
use super::java::{Java, open_log};
use super::output::Record;
use super::{KEYS, OUTPUT_TOPIC, PARTITIONS};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{ChildStdin, ChildStdout, Stdio};

/// The directory in `clients/applications` that holds the probe.
pub(super) const LIBRARIES: &str = "kafka";

#[derive(Debug)]
pub(super) struct Probe {
    commands: ChildStdin,
    responses: BufReader<ChildStdout>,
    _jvm: testkit::Process,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Progress {
    /// The input records sent so far.
    pub(super) produced: u64,
    /// The output records that the continuous `read_committed` consumer has seen.
    pub(super) committed: u64,
}

/// An ongoing transaction with records in the output.
#[derive(Debug)]
pub(super) struct OpenTransaction {
    pub(super) id: String,
    /// The node id of its coordinator.
    pub(super) coordinator: u16,
}

/// The output, as new consumers read it from the start.
#[derive(Debug)]
pub(super) struct Output {
    pub(super) committed: Vec<Record>,
    /// The number of records that only a `read_uncommitted` consumer sees.
    pub(super) aborted: u64,
}

impl Probe {
    /// Starts the probe, and with it the input.
    pub(super) fn start(
        java: &Java,
        bootstrap: &str,
        input: &Input,
        directory: &Path,
    ) -> Result<Self> {
        let mut command = java.command(directory);
        command.args(["Probe", bootstrap, &input.argument(), OUTPUT_TOPIC]);
        command.args([PARTITIONS.to_string(), KEYS.to_string()]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        command.stderr(open_log(&directory.join("probe.log"))?);
        let mut jvm = testkit::Process::spawn(&mut command)?;
        let (commands, responses) = (jvm.stdin(), BufReader::new(jvm.stdout()));
        Ok(Self { commands, responses, _jvm: jvm })
    }

    pub(super) fn progress(&mut self) -> Result<Progress> {
        let response = self.execute("progress")?;
        let (produced, committed) =
            (number(&response["produced"])?, number(&response["committed"])?);
        Ok(Progress { produced, committed })
    }

    pub(super) fn open_transactions(&mut self) -> Result<Vec<OpenTransaction>> {
        let response = self.execute("open-transactions")?;
        let parse = |transaction: &Value| {
            let id = transaction["id"].as_str().context("a transaction has no id")?.to_owned();
            Ok(OpenTransaction {
                id,
                coordinator: number(&transaction["coordinator"])?.try_into()?,
            })
        };
        response.as_array().context("expected a list of transactions")?.iter().map(parse).collect()
    }

    /// Ends the input, and returns the number of its records. All of them are acknowledged.
    pub(super) fn stop_input(&mut self) -> Result<u64> {
        number(&self.execute("stop-input")?)
    }

    /// The records that the continuous `read_committed` consumer has seen, during all faults.
    pub(super) fn observed(&mut self) -> Result<Vec<Record>> {
        Ok(serde_json::from_value(self.execute("observed")?)?)
    }

    /// Reads the output. Fails unless the transactions that are open now end.
    pub(super) fn read(&mut self) -> Result<Output> {
        let mut response = self.execute("read")?;
        let aborted = number(&response["aborted"])?;
        Ok(Output { committed: serde_json::from_value(response["committed"].take())?, aborted })
    }

    /// The probe limits the time of every command, and exits if one fails.
    fn execute(&mut self, command: &str) -> Result<Value> {
        let mut line = String::new();
        let length =
            writeln!(self.commands, "{command}").and_then(|()| self.responses.read_line(&mut line));
        ensure!(length.is_ok_and(|length| length > 0), "the probe failed: see probe.log");
        serde_json::from_str(&line).with_context(|| format!("parsing the response to {command}"))
    }
}

fn number(value: &Value) -> Result<u64> {
    value.as_u64().with_context(|| format!("expected a number from the probe, not {value}"))
}

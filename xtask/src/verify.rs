//! Runs `ottla verify`, which has the workloads and the checkers. It reports its progress as lines
//! of JSON, records the faults that it is told of, and makes the final reads when its stdin closes.

use crate::go;
use crate::step::StepContext;
use crate::step_log::StepLog;
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;
use testkit::{Cli, Process, wait};

/// The timeout for the topics to be created, and for the first acknowledgement.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(180);

/// The timeout for the final reads and the checks.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1800);

/// The timeout for more records to be acknowledged.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(120);

/// A load that a failed step leaves behind ends by itself.
const LOAD_LIMITS: &str = "--time 3600 --operations 1500000";

/// Builds the franz-go client. Fails with `Missing` without Go.
pub(crate) fn build_client(context: &mut StepContext<'_>) -> Result<PathBuf> {
    let program = context.project.target.join("go/verify-client");
    let module = context.project.clients().join("verify");
    let mut build = go::command(context.project, &module, "build")?;
    context.build(build.arg("-o").arg(&program).arg("."))?;
    Ok(program)
}

/// The franz-go client, or `None` without Go if the step may do without it.
pub(crate) fn third_party_client(context: &mut StepContext<'_>) -> Result<Option<PathBuf>> {
    let client = build_client(context);
    context.optional(client)
}

#[derive(Debug, Default)]
struct Progress {
    topics: Option<Vec<String>>,
    acknowledged: u64,
    longest_gap_ms: u64,
    verdict: Option<Value>,
}

impl Progress {
    fn update(&mut self, event: Value) {
        match event["event"].as_str() {
            Some("running") => self.topics = serde_json::from_value(event["topics"].clone()).ok(),
            Some("progress") => {
                self.acknowledged = event["acknowledged"].as_u64().unwrap_or(0);
                self.longest_gap_ms =
                    self.longest_gap_ms.max(event["gap_ms"].as_u64().unwrap_or(0));
            }
            Some("verdict") => self.verdict = Some(event),
            _ => {}
        }
    }
}

/// The process is killed when this is dropped.
#[derive(Debug)]
pub(crate) struct Verify {
    process: Process,
    input: ChildStdin,
    progress: Arc<Mutex<Progress>>,
    reader: JoinHandle<()>,
}

impl Verify {
    /// Starts workloads that run while a step follows a procedure. Their files go to `directory`.
    pub(crate) fn load(cli: &Cli, flags: &str, directory: &Path, log: &StepLog) -> Result<Self> {
        let mut command = cli.command(&format!("verify {LOAD_LIMITS} {flags}"));
        command.stderr(log.output()?);
        Self::start(command, directory, None)
    }

    /// Starts `command`, which is `ottla verify` with its cluster and time, and waits until the
    /// workloads run. Without a `client` program they use Ottla's client.
    pub(crate) fn start(
        mut command: Command,
        directory: &Path,
        client: Option<&Path>,
    ) -> Result<Self> {
        command.arg("--nemesis-stdio").arg("--dir").arg(directory);
        if let Some(client) = client {
            // The value is a shell command, so the path goes into a variable.
            command.env("VERIFY_CLIENT", client).args(["--client", r#"exec "$VERIFY_CLIENT""#]);
        }
        let mut process = Process::spawn(command.stdin(Stdio::piped()).stdout(Stdio::piped()))?;
        let (input, output) = (process.stdin(), process.stdout());
        let progress = Arc::new(Mutex::new(Progress::default()));
        let shared = Arc::clone(&progress);
        // The thread ends with the process.
        let reader = std::thread::spawn(move || {
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                let event = serde_json::from_str(&line).unwrap_or_default();
                shared.lock().unwrap_or_else(PoisonError::into_inner).update(event);
            }
        });
        let mut verify = Self { process, input, progress, reader };
        wait::until("the workloads run", STARTUP_TIMEOUT, || {
            verify.ensure_running().map(|()| verify.progress().topics.is_some())
        })?;
        Ok(verify)
    }

    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The topics, in the order of the workloads.
    pub(crate) fn topics(&self) -> Vec<String> {
        self.progress().topics.clone().unwrap_or_default()
    }

    pub(crate) fn acknowledged(&self) -> u64 {
        self.progress().acknowledged
    }

    /// The longest time without an acknowledgement on a partition since the previous call.
    pub(crate) fn take_longest_gap(&self) -> Duration {
        Duration::from_millis(std::mem::take(&mut self.progress().longest_gap_ms))
    }

    pub(crate) fn ensure_running(&mut self) -> Result<()> {
        self.process.ensure_running()
    }

    /// Waits until so many further records are acknowledged.
    pub(crate) fn await_progress(&mut self, records: u64) -> Result<()> {
        let goal = self.acknowledged() + records;
        wait::until(
            format_args!("{records} more records are acknowledged"),
            PROGRESS_TIMEOUT,
            || self.ensure_running().map(|()| self.acknowledged() >= goal),
        )
    }

    /// Records the `start` or `stop` of a fault in the history.
    pub(crate) fn record(&mut self, change: &str, fault: &str, text: &str) -> Result<()> {
        let line = json!({"type": change, "fault": fault, "text": text});
        self.input.write_all(format!("{line}\n").as_bytes()).context("writing to ottla verify")
    }

    /// Ends the workloads, and waits for the final reads and the checks. Returns the last event, with
    /// the fields `verdict`, `anomalies` and `acknowledged`.
    pub(crate) fn finish(self) -> Result<Value> {
        let Self { mut process, input, progress, reader } = self;
        drop(input);
        let status = process.wait(EXIT_TIMEOUT)?;
        reader.join().ok().context("reading the output of ottla verify")?;
        let verdict = progress.lock().unwrap_or_else(PoisonError::into_inner).verdict.take();
        let is_verdict = |verdict: &Value| status.code() == Some(exit_code(verdict).into());
        verdict.filter(is_verdict).with_context(|| format!("ottla verify failed, with {status}"))
    }

    /// Like [`Self::finish`], and the history must be valid.
    pub(crate) fn finish_valid(self) -> Result<Value> {
        let verdict = self.finish()?;
        let Value::String(validity) = &verdict["verdict"] else { unreachable!("it has a code") };
        let (anomalies, reasons) = (&verdict["anomalies"], &verdict["reasons"]);
        ensure!(validity == "valid", "the history is {validity}: {anomalies} {reasons}");
        Ok(verdict)
    }

    /// Like [`Self::finish_valid`], and every write must have been acknowledged. Returns their number.
    pub(crate) fn finish_without_failures(self) -> Result<u64> {
        let verdict = self.finish_valid()?;
        for (name, counts) in verdict["workloads"].as_object().context("no workload ran")? {
            let writes = &counts["writes"];
            let are_all_ok = writes["failed"] == 0 && writes["indeterminate"] == 0;
            ensure!(are_all_ok, "not all writes of the workload {name} succeeded: {writes}");
        }
        verdict["acknowledged"].as_u64().context("the verdict has no count")
    }
}

/// The exit code of `ottla verify` for a verdict.
pub(crate) fn exit_code(verdict: &Value) -> u8 {
    match verdict["verdict"].as_str() {
        Some("valid") => 0,
        Some("invalid") => 4,
        Some("inconclusive") => 5,
        _ => 1,
    }
}

#[cfg(test)]
mod tests {
    use super::Progress;
    use serde_json::json;

    #[test]
    fn progress_keeps_the_last_count_and_the_longest_gap() {
        let mut progress = Progress::default();
        for (acknowledged, gap) in [(10, 20), (30, 900), (40, 10)] {
            progress
                .update(json!({"event": "progress", "acknowledged": acknowledged, "gap_ms": gap}));
        }
        progress.update(json!("not an event"));
        assert_eq!((progress.acknowledged, progress.longest_gap_ms), (40, 900));
    }
}

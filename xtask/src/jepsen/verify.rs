//! Runs `ottla verify`, which has the workloads and the checkers. It reports its progress as lines
//! of JSON, records the faults that it is told of, and makes the final reads when its stdin closes.

use crate::go;
use crate::project::Missing;
use crate::step::StepContext;
use crate::step_log::wait;
use anyhow::{Context, Result, bail};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// The timeout for the topics to be created, and for the first acknowledgement.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(180);

/// The timeout for the final reads and the checks.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1800);

/// Builds the franz-go client. Fails with `Missing` without Go.
pub(super) fn build_client(context: &mut StepContext<'_>) -> Result<PathBuf> {
    let program = context.project.target.join("go/verify-client");
    let module = context.project.clients().join("verify");
    let mut build = go::command(context.project, &module, "build")?;
    context.build(build.arg("-o").arg(&program).arg("."))?;
    Ok(program)
}

/// The franz-go client, or `None` without Go.
pub(crate) fn third_party_client(context: &mut StepContext<'_>) -> Result<Option<PathBuf>> {
    build_client(context).map(Some).or_else(|error| error.downcast::<Missing>().map(|_| None))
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
    child: Child,
    progress: Arc<Mutex<Progress>>,
    reader: Option<JoinHandle<()>>,
}

impl Verify {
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
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut child = child.context("starting ottla verify")?;
        let output = child.stdout.take().context("ottla verify has no stdout")?;
        let progress = Arc::new(Mutex::new(Progress::default()));
        let shared = Arc::clone(&progress);
        // The thread ends with the process.
        let reader = std::thread::spawn(move || {
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                let event = serde_json::from_str(&line).unwrap_or_default();
                shared.lock().unwrap_or_else(PoisonError::into_inner).update(event);
            }
        });
        let mut verify = Self { child, progress, reader: Some(reader) };
        let deadline = Instant::now() + STARTUP_TIMEOUT;
        while verify.progress().topics.is_none() {
            verify.ensure_running()?;
            if Instant::now() > deadline {
                bail!("the workloads did not start within {STARTUP_TIMEOUT:?}");
            }
            std::thread::sleep(Duration::from_millis(20));
        }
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
    pub(super) fn take_longest_gap(&self) -> Duration {
        Duration::from_millis(std::mem::take(&mut self.progress().longest_gap_ms))
    }

    pub(crate) fn ensure_running(&mut self) -> Result<()> {
        match self.child.try_wait().context("polling ottla verify")? {
            Some(status) => bail!("ottla verify ended early, with {status}"),
            None => Ok(()),
        }
    }

    /// Records the `start` or `stop` of a fault in the history.
    pub(crate) fn record(&mut self, change: &str, fault: &str, text: &str) -> Result<()> {
        let line = json!({"type": change, "fault": fault, "text": text});
        let input = self.child.stdin.as_mut().context("ottla verify has no stdin")?;
        input.write_all(format!("{line}\n").as_bytes()).context("writing to ottla verify")
    }

    /// Ends the workloads, and waits for the final reads and the checks. Returns the last event, with
    /// the fields `verdict`, `anomalies` and `acknowledged`.
    pub(crate) fn finish(mut self) -> Result<Value> {
        drop(self.child.stdin.take());
        let status = wait(&mut self.child, EXIT_TIMEOUT)?;
        let status = status.with_context(|| format!("no verdict within {EXIT_TIMEOUT:?}"))?;
        if let Some(reader) = self.reader.take() {
            reader.join().ok().context("reading the output of ottla verify")?;
        }
        let verdict = self.progress().verdict.take();
        let is_verdict = |verdict: &Value| status.code() == Some(exit_code(verdict).into());
        verdict.filter(is_verdict).with_context(|| format!("ottla verify failed, with {status}"))
    }
}

/// The exit code of `ottla verify` for a verdict.
pub(super) fn exit_code(verdict: &Value) -> u8 {
    match verdict["verdict"].as_str() {
        Some("valid") => 0,
        Some("invalid") => 4,
        Some("inconclusive") => 5,
        _ => 1,
    }
}

impl Drop for Verify {
    fn drop(&mut self) {
        // It may have exited already. Its client exits when its stdin closes.
        let _ = self.child.kill();
        let _ = self.child.wait();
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

//! Kills a node repeatedly with SIGKILL under load. Every acknowledged record must remain, once and
//! in order.

use super::{rdkafka_program, with_node};
use crate::step::{Level, Outcome, StepContext};
use crate::step_log::wait;
use anyhow::{Context, Result, bail};
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

const KILLS: u64 = 10;
const KILLS_FULL: u64 = 50;

/// The timeout for the restarted node to acknowledge the next records.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(60);

/// The timeout for the last deliveries and for reading everything back.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(400);

pub(crate) fn kill_under_load(context: &mut StepContext<'_>) -> Result<Outcome> {
    let program = match rdkafka_program(context)? {
        Ok(program) => program,
        Err(missing) => return Ok(Outcome::Skipped(missing)),
    };
    let kills = if context.level == Level::Full { KILLS_FULL } else { KILLS };
    let mut acknowledged = 0;
    with_node(context, "kill", |context, node| {
        let mut load = Load::start(&program, &node.bootstrap(), context)?;
        for kill in 1..=kills {
            // Vary the count, so that the kills hit different phases of the node's work.
            let more = 200 + kill * 137 % 1500;
            load.wait_for_acks(more).with_context(|| format!("before kill {kill}"))?;
            node.kill_and_restart().with_context(|| format!("after kill {kill}"))?;
            context
                .log
                .note(&format!("kill {kill}: {} acknowledged", load.acknowledged_count()))?;
        }
        load.wait_for_acks(1).context("after the last kill")?;
        acknowledged = load.acknowledged_count();
        load.finish(context)
    })?;
    Ok(Outcome::Passed(format!("{kills} kills, at least {acknowledged} records")))
}

/// The running producer.
struct Load {
    child: Child,
    acknowledged: Arc<AtomicU64>,
    reader: Option<JoinHandle<Vec<String>>>,
}

impl Load {
    fn start(program: &Path, bootstrap: &str, context: &StepContext<'_>) -> Result<Self> {
        let mut child = Command::new(program)
            .args(["load", bootstrap])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(context.log.output()?)
            .spawn()
            .context("starting the load")?;
        let output = child.stdout.take().context("the producer has no stdout")?;
        let acknowledged = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&acknowledged);
        // The thread ends with the process, and returns the lines that are not counts.
        let reader = std::thread::spawn(move || {
            let mut other = Vec::new();
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                match line.strip_prefix("acknowledged ").map(str::parse) {
                    Some(Ok(count)) => counter.store(count, Ordering::SeqCst),
                    _ => other.push(line),
                }
            }
            other
        });
        Ok(Self { child, acknowledged, reader: Some(reader) })
    }

    fn acknowledged_count(&self) -> u64 {
        self.acknowledged.load(Ordering::SeqCst)
    }

    /// Waits until `more` further records are acknowledged.
    fn wait_for_acks(&mut self, more: u64) -> Result<()> {
        let goal = self.acknowledged_count() + more;
        let deadline = Instant::now() + PROGRESS_TIMEOUT;
        while self.acknowledged_count() < goal {
            if let Some(status) = self.child.try_wait().context("polling the producer")? {
                bail!("the producer exited with {status}");
            }
            if Instant::now() > deadline {
                bail!(
                    "{} of {goal} records were acknowledged in {PROGRESS_TIMEOUT:?}",
                    self.acknowledged_count()
                );
            }
            std::thread::sleep(Duration::from_millis(2));
        }
        Ok(())
    }

    /// Closes the producer's stdin, upon which it flushes and verifies the log.
    fn finish(mut self, context: &mut StepContext<'_>) -> Result<()> {
        drop(self.child.stdin.take());
        let status = wait(&mut self.child, VERIFY_TIMEOUT)?;
        let reader = self.reader.take().context("the producer's output was already read")?;
        for line in reader.join().unwrap_or_default() {
            context.log.note(&line)?;
        }
        match status {
            Some(status) if status.success() => Ok(()),
            Some(status) => bail!("the producer's verification failed: {status}"),
            None => bail!("the producer did not exit within {VERIFY_TIMEOUT:?}"),
        }
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

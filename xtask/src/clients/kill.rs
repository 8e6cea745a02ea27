//! Kills a node repeatedly with SIGKILL under load. Every acknowledged record must remain, once and
//! in order.

use super::{rdkafka_program, with_node};
use crate::journal::wait;
use crate::step::{Level, Outcome, Stage};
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
const PROGRESS: Duration = Duration::from_secs(60);

/// The timeout for the last deliveries and for reading everything back.
const JUDGEMENT: Duration = Duration::from_secs(400);

pub(crate) fn kill_under_load(stage: &mut Stage<'_>) -> Result<Outcome> {
    let program = match rdkafka_program(stage)? {
        Ok(program) => program,
        Err(missing) => return Ok(Outcome::Skipped(missing)),
    };
    let kills = if stage.level == Level::Full { KILLS_FULL } else { KILLS };
    let mut acknowledged = 0;
    with_node(stage, "kill", |stage, node| {
        let mut load = Load::start(&program, &node.bootstrap(), stage)?;
        for kill in 1..=kills {
            // Vary the count, so that the kills hit different phases of the node's work.
            let more = 200 + kill * 137 % 1500;
            load.acknowledges(more).with_context(|| format!("before kill {kill}"))?;
            node.kill_and_restart().with_context(|| format!("after kill {kill}"))?;
            stage.journal.note(&format!("kill {kill}: {} acknowledged", load.so_far()))?;
        }
        load.acknowledges(1).context("after the last kill")?;
        acknowledged = load.so_far();
        load.end(stage)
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
    fn start(program: &Path, bootstrap: &str, stage: &Stage<'_>) -> Result<Self> {
        let mut child = Command::new(program)
            .args(["load", bootstrap])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(stage.journal.output()?)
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

    fn so_far(&self) -> u64 {
        self.acknowledged.load(Ordering::SeqCst)
    }

    /// Waits until `more` further records are acknowledged.
    fn acknowledges(&mut self, more: u64) -> Result<()> {
        let goal = self.so_far() + more;
        let deadline = Instant::now() + PROGRESS;
        while self.so_far() < goal {
            if let Some(status) = self.child.try_wait().context("polling the producer")? {
                bail!("the producer exited with {status}");
            }
            if Instant::now() > deadline {
                bail!("{} of {goal} records were acknowledged in {PROGRESS:?}", self.so_far());
            }
            std::thread::sleep(Duration::from_millis(2));
        }
        Ok(())
    }

    /// Closes the producer's stdin, upon which it flushes and verifies the log.
    fn end(mut self, stage: &mut Stage<'_>) -> Result<()> {
        drop(self.child.stdin.take());
        let status = wait(&mut self.child, JUDGEMENT)?;
        let reader = self.reader.take().context("the producer's output was already read")?;
        for line in reader.join().unwrap_or_default() {
            stage.journal.note(&line)?;
        }
        match status {
            Some(status) if status.success() => Ok(()),
            Some(status) => bail!("the producer's verification failed: {status}"),
            None => bail!("the producer did not exit within {JUDGEMENT:?}"),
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

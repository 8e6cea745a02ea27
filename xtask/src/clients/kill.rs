//! Kills a node repeatedly with SIGKILL under load. Every acknowledged record must remain, once and
//! in order.

use super::{rdkafka_program, with_node};
use crate::step::{Level, Outcome, StepContext};
use anyhow::{Context, Result};
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;
use testkit::{Process, wait};

const KILLS: u64 = 10;
const KILLS_FULL: u64 = 50;

/// The timeout for the restarted node to acknowledge the next records.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(60);

/// The timeout for the last deliveries and for reading everything back.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(400);

pub(crate) fn kill_under_load(context: &mut StepContext<'_>) -> Result<Outcome> {
    let program = match rdkafka_program(context) {
        Ok(program) => program,
        Err(error) => return Outcome::skip_if_missing(error),
    };
    let kills = if context.level == Level::Full { KILLS_FULL } else { KILLS };
    let mut acknowledged = 0;
    with_node(context, "kill", |context, node| {
        let mut load = Load::start(&program, &node.bootstrap().to_string(), context)?;
        for kill in 1..=kills {
            // Vary the count, so that the kills hit different phases of the node's work.
            let more = 200 + kill * 137 % 1500;
            load.wait_for_acks(more).with_context(|| format!("before kill {kill}"))?;
            node.kill()?;
            node.start().with_context(|| format!("after kill {kill}"))?;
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
    process: Process,
    acknowledged: Arc<AtomicU64>,
    reader: JoinHandle<Vec<String>>,
}

impl Load {
    fn start(program: &Path, bootstrap: &str, context: &StepContext<'_>) -> Result<Self> {
        let mut command = Command::new(program);
        command.args(["load", bootstrap]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = Process::spawn(command.stderr(context.log.output()?))?;
        let output = process.stdout();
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
        Ok(Self { process, acknowledged, reader })
    }

    fn acknowledged_count(&self) -> u64 {
        self.acknowledged.load(Ordering::SeqCst)
    }

    /// Waits until `more` further records are acknowledged.
    fn wait_for_acks(&mut self, more: u64) -> Result<()> {
        let goal = self.acknowledged_count() + more;
        wait::until(format_args!("{goal} records are acknowledged"), PROGRESS_TIMEOUT, || {
            self.process.ensure_running().map(|()| self.acknowledged_count() >= goal)
        })
    }

    /// Closes the producer's stdin, upon which it flushes and verifies the log.
    fn finish(mut self, context: &mut StepContext<'_>) -> Result<()> {
        drop(self.process.stdin());
        let verified = self.process.finish(VERIFY_TIMEOUT);
        for line in self.reader.join().unwrap_or_default() {
            context.log.note(&line)?;
        }
        verified.context("the producer's verification failed")
    }
}

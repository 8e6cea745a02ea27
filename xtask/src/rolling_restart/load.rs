//! A producer of numbered records with `acks=all`, and the check that each is in the topic once.

use super::{Nodes, Process, WAIT_MAX, wait_until};
use crate::step_log::{StepLog, finish};
use anyhow::{Context, Result, anyhow, ensure};
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::Duration;

const TOPIC: &str = "load";

/// The pause between two records.
const INTERVAL: Duration = Duration::from_millis(1);

/// The number of acknowledgements that shows that writes continue.
const PROGRESS_RECORDS: usize = 1000;

#[derive(Debug)]
pub(super) struct Load {
    producer: Process,
    /// One line for each acknowledged record.
    acknowledgements: PathBuf,
    /// Dropping this ends the producer's input.
    feeding: Sender<()>,
    /// Returns the number of records.
    feeder: JoinHandle<io::Result<usize>>,
}

impl Load {
    /// Creates the topic with the cluster's default replication, and starts to write.
    pub(super) fn start(log: &mut StepLog, nodes: &Nodes, directory: &Path) -> Result<Self> {
        log.run(&mut nodes.client(&["topic", "create", TOPIC, "--partitions", "12"]), WAIT_MAX)?;
        let acknowledgements = directory.join("acknowledgements.json");
        let mut producer = nodes
            .client(&["produce", TOPIC, "--acks", "all", "-K", ":", "--output", "json"])
            .stdin(Stdio::piped())
            .stdout(File::create(&acknowledgements).context("creating a file")?)
            .stderr(log.output()?)
            .spawn()
            .context("starting the producer")?;
        let mut input = producer.stdin.take().context("the producer has no input")?;
        let (feeding, is_feeding) = mpsc::channel();
        let feeder = std::thread::spawn(move || {
            let mut count = 0;
            while is_feeding.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                // The key spreads the records over all partitions.
                input.write_all(format!("{count}:{count}\n").as_bytes())?;
                count += 1;
            }
            Ok(count)
        });
        let load = Self { producer: Process(producer), acknowledgements, feeding, feeder };
        // A group adds the partitions of `__consumer_offsets` to those that the probes consider.
        let consume = ["consume", TOPIC, "--group", "reader", "--from-beginning", "--count", "1"];
        log.run(&mut nodes.client(&consume), WAIT_MAX)?;
        Ok(load)
    }

    pub(super) fn wait_for_progress(&self) -> Result<()> {
        let expected = count_lines(&self.acknowledgements)? + PROGRESS_RECORDS;
        wait_until("more writes are acknowledged", || {
            // A producer that has failed is reported by `finish`.
            Ok(self.feeder.is_finished() || count_lines(&self.acknowledgements)? >= expected)
        })
    }

    /// Ends the load, checks that every record was acknowledged and is stored once, and returns
    /// their number.
    pub(super) fn finish(mut self, log: &mut StepLog, nodes: &Nodes) -> Result<usize> {
        drop(self.feeding);
        finish(&mut self.producer.0, "the producer", WAIT_MAX)?;
        let sent = self.feeder.join().map_err(|_| anyhow!("the feeder panicked"))??;
        let acknowledged = count_lines(&self.acknowledgements)?;
        ensure!(acknowledged == sent, "{acknowledged} of {sent} records were acknowledged");

        let records = self.acknowledgements.with_file_name("records.txt");
        let mut consume = nodes.client(&["consume", TOPIC, "--from-beginning", "--exit"]);
        consume.stdout(File::create(&records).context("creating a file")?).stderr(log.output()?);
        finish(&mut consume.spawn().context("starting the consumer")?, "the consumer", WAIT_MAX)?;
        let text = std::fs::read_to_string(&records).context("reading the records")?;
        let mut numbers = text.lines().map(str::parse).collect::<Result<Vec<usize>, _>>()?;
        numbers.sort_unstable();
        ensure!(
            numbers.iter().copied().eq(0..sent),
            "the topic's {} records are not the {sent} that were sent: see {}",
            numbers.len(),
            records.display()
        );
        Ok(sent)
    }
}

fn count_lines(file: &Path) -> Result<usize> {
    Ok(std::fs::read_to_string(file).context("reading the acknowledgements")?.lines().count())
}

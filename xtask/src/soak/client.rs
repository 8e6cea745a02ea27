//! The soak's clients: Python programs that print their progress line by line, record their
//! histories, and finish when their stdin closes.

use super::{PARTITIONS, Soak, TOPIC};
use crate::step_log::wait;
use anyhow::{Context, Result, bail};
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// The records per second of both producers together.
const RATE: u32 = 1500;

/// The delivery timeout in seconds of the `hasty` producer. A failover may take longer, so some of
/// its sends fail.
const SHORT_DELIVERY_TIMEOUT: &str = "1";

/// The timeout for every client to make its first progress.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(60);

/// The timeout for the last deliveries, including librdkafka's retries, and for the last reads.
const EXIT_TIMEOUT: Duration = Duration::from_secs(900);

/// The size of each client's range of Jepsen process ids.
const PROCESS_IDS_PER_CLIENT: u32 = 100_000_000;

#[derive(Debug)]
pub(super) struct Clients {
    producers: Vec<Client>,
    consumers: Vec<Client>,
}

impl Clients {
    /// Starts two producers, one of them with a short delivery timeout, and one consumer per
    /// library.
    pub(super) fn start(soak: &Soak, bootstrap: &str) -> Result<Self> {
        let producers: [(&str, &[&str]); 2] =
            [("patient", &[]), ("hasty", &["--patience", SHORT_DELIVERY_TIMEOUT])];
        let consumers = ["confluent-kafka", "kafka-python"];
        let mut first_process = 0;
        let mut start = |name: &str, mut program: Command| {
            program.args(["--bootstrap", bootstrap, "--topic", TOPIC]);
            program.args(["--partitions", &PARTITIONS.to_string()]);
            program.args(["--first-process", &first_process.to_string()]);
            first_process += PROCESS_IDS_PER_CLIENT;
            Client::start(soak, name, program)
        };
        let mut clients = Self { producers: Vec::new(), consumers: Vec::new() };
        let writers = producers.len();
        for (writer, (name, options)) in producers.into_iter().enumerate() {
            let mut program = soak.program("producer.py");
            program.args(["--writer", &writer.to_string(), "--writers", &writers.to_string()]);
            let rate = f64::from(RATE) / f64::from(u32::try_from(writers)?);
            program.args(["--rate", &rate.to_string()]).args(options);
            clients.producers.push(start(name, program)?);
        }
        for library in consumers {
            let mut program = soak.program("consumer.py");
            program.arg(library);
            clients.consumers.push(start(library, program)?);
        }
        Ok(clients)
    }

    pub(super) fn wait_for_progress(&mut self) -> Result<()> {
        let deadline = Instant::now() + STARTUP_TIMEOUT;
        while self.all().any(|client| client.progress.count() == 0) {
            self.ensure_running()?;
            if Instant::now() > deadline {
                bail!("a client made no progress within {STARTUP_TIMEOUT:?}");
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        self.longest_gap();
        Ok(())
    }

    /// Fails if a client has exited, which none does before its stdin closes.
    pub(super) fn ensure_running(&mut self) -> Result<()> {
        for client in self.producers.iter_mut().chain(&mut self.consumers) {
            if let Some(status) = client.child.try_wait().context("polling a client")? {
                bail!("{} exited with {status}: see {}", client.name, client.log.display());
            }
        }
        Ok(())
    }

    pub(super) fn acknowledged(&self) -> u64 {
        self.producers.iter().map(|producer| producer.progress.count()).sum()
    }

    pub(super) fn failed(&self) -> u64 {
        let failed = |producer: &Client| producer.progress.failed.load(Ordering::Relaxed);
        self.producers.iter().map(failed).sum()
    }

    /// The longest time without an acknowledgement on a partition since the previous call.
    pub(super) fn longest_gap(&self) -> Duration {
        let gap = |producer: &Client| producer.progress.gap_ms.swap(0, Ordering::Relaxed);
        Duration::from_millis(self.producers.iter().map(gap).max().unwrap_or_default())
    }

    /// Stops the producers and then the consumers, so that the consumers read every record. Returns
    /// the history files.
    pub(super) fn finish(self) -> Result<Vec<PathBuf>> {
        let mut histories = Vec::new();
        for mut clients in [self.producers, self.consumers] {
            clients.iter_mut().for_each(Client::close_stdin);
            for client in clients {
                histories.push(client.finish()?);
            }
        }
        Ok(histories)
    }

    fn all(&self) -> impl Iterator<Item = &Client> {
        self.producers.iter().chain(&self.consumers)
    }
}

/// The latest progress report of a client.
#[derive(Debug, Default)]
struct Progress {
    /// Records acknowledged for a producer, records read for a consumer.
    count: AtomicU64,
    failed: AtomicU64,
    /// The longest gap reported since the last call of [`Clients::longest_gap`].
    gap_ms: AtomicU64,
}

impl Progress {
    fn count(&self) -> u64 {
        self.count.load(Ordering::Relaxed)
    }

    /// Parses a progress line: a count, followed for producers by the failures and a gap.
    fn update(&self, line: &str) {
        let mut numbers = line.split_whitespace().map_while(|word| word.parse().ok());
        if let Some(count) = numbers.next() {
            self.count.store(count, Ordering::Relaxed);
        }
        if let (Some(failed), Some(gap_ms)) = (numbers.next(), numbers.next()) {
            self.failed.store(failed, Ordering::Relaxed);
            self.gap_ms.fetch_max(gap_ms, Ordering::Relaxed);
        }
    }
}

#[derive(Debug)]
struct Client {
    name: String,
    child: Child,
    progress: Arc<Progress>,
    reader: Option<JoinHandle<()>>,
    history: PathBuf,
    log: PathBuf,
}

impl Client {
    fn start(soak: &Soak, name: &str, mut program: Command) -> Result<Self> {
        let history = soak.file(&format!("{name}.json"));
        let mut child = program
            .arg("--history")
            .arg(&history)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(soak.log(name)?)
            .spawn()
            .with_context(|| format!("starting {name}"))?;
        let output = child.stdout.take().context("the client has no stdout")?;
        let progress = Arc::new(Progress::default());
        let shared = Arc::clone(&progress);
        // The thread ends with the process.
        let reader = std::thread::spawn(move || {
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                shared.update(&line);
            }
        });
        let (name, log) = (name.to_owned(), soak.file(&format!("{name}.log")));
        Ok(Self { name, child, progress, reader: Some(reader), history, log })
    }

    fn close_stdin(&mut self) {
        drop(self.child.stdin.take());
    }

    /// Waits for the client to exit, and returns its history file.
    fn finish(mut self) -> Result<PathBuf> {
        let status = wait(&mut self.child, EXIT_TIMEOUT)?;
        if let Some(reader) = self.reader.take() {
            reader.join().ok().context("reading a client's output")?;
        }
        match status {
            Some(status) if status.success() => Ok(self.history.clone()),
            Some(status) => {
                bail!("{} exited with {status}: see {}", self.name, self.log.display())
            }
            None => bail!("{} did not exit within {EXIT_TIMEOUT:?}", self.name),
        }
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::Progress;
    use std::sync::atomic::Ordering;

    #[test]
    fn progress_keeps_the_longest_gap() {
        let progress = Progress::default();
        for line in ["10 0 20", "30 2 900", "40 2 10", "no numbers"] {
            progress.update(line);
        }
        assert_eq!(progress.count(), 40);
        assert_eq!(progress.failed.load(Ordering::Relaxed), 2);
        assert_eq!(progress.gap_ms.load(Ordering::Relaxed), 900);
    }
}

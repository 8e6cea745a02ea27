//! `ottla backup create` and `restore` beside a plain consumer and producer, on one node and a directory.

mod committer;

use super::{LARGE_BATCH_BYTES, PARTITIONS, RECORD_BYTES};
use crate::bench::{Bench, Side, TOPIC};
use crate::cell::CellResults;
use crate::cluster::Cluster;
use crate::comparison::target::Topic;
use crate::load::join;
use crate::measure::{Quantity, Rank};
use crate::topics::TopicLayout;
use crate::{coordinators, usage};
use anyhow::{Context, Result, ensure};
use committer::Committer;
use protocol::api::find_coordinator::{KEY_GROUP, KEY_TRANSACTION};
use serde_json::Value;
use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};
use testkit::{Cli, Process};

/// The larger size. The smaller one is a tenth of it.
const GIGABYTES: u64 = 2;

const CUTS_PER_ROUND: usize = 5;

/// A broker refuses a hold soon after the previous one.
const PAUSE_BETWEEN_CUTS: Duration = Duration::from_millis(500);

const COMMAND_TIMEOUT: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

const AT_FULL_SIZE: [Quantity; 8] = [
    Quantity::rate("backup, MB/s", Rank::Page),
    Quantity::rate("consumer, MB/s", Rank::Detail),
    Quantity::rate("backup / consumer", Rank::Page),
    Quantity::rate("restore, MB/s", Rank::Page),
    Quantity::rate("producer, MB/s", Rank::Detail),
    Quantity::rate("restore / producer", Rank::Page),
    Quantity::cost("backup, peak MiB", Rank::Page),
    Quantity::cost("restore, peak MiB", Rank::Page),
];

const AT_A_TENTH: [Quantity; 2] = [
    Quantity::cost("backup, peak MiB at a tenth", Rank::Page),
    Quantity::cost("restore, peak MiB at a tenth", Rank::Page),
];

const COMMITS: [Quantity; 3] = [
    Quantity::cost("longest commit during cuts, ms", Rank::Page),
    Quantity::cost("longest commit without cuts, ms", Rank::Page),
    Quantity::cost("longest hold, ms", Rank::Detail),
];

pub(super) fn run(bench: &Bench, side: Side, results: &mut CellResults) -> Result<()> {
    // Kafka has no backup, and a baseline may lack the commands.
    if side != Side::Ottla {
        return Ok(());
    }

    let records = bench.gigabytes(GIGABYTES) / RECORD_BYTES;
    for _ in 0..bench.repeats {
        let small = round_trip(bench, records / 10)?;
        let RoundTrip { producer, consumer, backup, restore } = round_trip(bench, records)?;
        let rate = |run: &Run| (records * RECORD_BYTES) as f64 / 1e6 / run.seconds;
        let values = [
            rate(&backup),
            rate(&consumer),
            rate(&backup) / rate(&consumer),
            rate(&restore),
            rate(&producer),
            rate(&restore) / rate(&producer),
            backup.peak_mib,
            restore.peak_mib,
        ];
        results.add(side, &AT_FULL_SIZE, &values);
        results.add(side, &AT_A_TENTH, &[small.backup.peak_mib, small.restore.peak_mib]);

        results.add(side, &COMMITS, &commits(bench)?);
    }
    Ok(())
}

struct RoundTrip {
    producer: Run,
    consumer: Run,
    backup: Run,
    restore: Run,
}

/// Produces, consumes and backs up the records, and restores them into a new node.
fn round_trip(bench: &Bench, records: u64) -> Result<RoundTrip> {
    let commands = Commands::new(bench)?;
    let prepare_writes = || {
        bench.sync_file_system()?;
        bench.pretouch_memory(records * RECORD_BYTES)
    };

    let (source, topic) = start_with_topic(bench, PARTITIONS)?;
    let produce =
        format!("produce {TOPIC} -n {records} -s {RECORD_BYTES} --batch-size {LARGE_BATCH_BYTES}");
    prepare_writes()?;
    let producer = commands.perf(address(&source), &produce)?;
    ensure!(producer.output["records"] == records, "the producer reports {}", producer.output);

    bench.sync_file_system()?;
    let consumer = commands.perf(address(&source), &format!("consume {TOPIC}"))?;
    let consumed = consumer.output["records"].as_u64();
    ensure!(consumed >= Some(records), "the consumer reports {}", consumer.output);

    prepare_writes()?;
    let backup = commands.backup(address(&source), "create")?;
    ensure!(backup.output["consistent"] == true, "the backup reports {}", backup.output);
    let ends = topic.end_offsets()?;
    drop(source);

    let target = start(bench)?;
    prepare_writes()?;
    let restore = commands.backup(address(&target), "restore")?;
    let restored = Topic { leaders: target.leaders(&topic.name, 0..PARTITIONS)?, ..topic };
    ensure!(restored.end_offsets()? == ends, "the restored topic has other end offsets");

    Ok(RoundTrip { producer, consumer, backup, restore })
}

/// The values of [`COMMITS`]. The producer runs as long without cuts as with them.
fn commits(bench: &Bench) -> Result<[f64; 3]> {
    let commands = Commands::new(bench)?;
    let (cluster, topic) = start_with_topic(bench, 1)?;
    let mut committer = Committer::open(address(&cluster), topic.name)?;
    bench.sync_file_system()?;

    let (node, started_at) = (address(&cluster), Instant::now());
    let (during_cuts, longest_hold) = thread::scope(|scope| {
        let cutting = scope.spawn(|| take_cuts(&commands, node));
        let longest = committer.longest_commit_while(|| !cutting.is_finished())?;
        anyhow::Ok((longest, join(cutting)?))
    })?;

    let deadline = Instant::now() + started_at.elapsed();
    let without_cuts = committer.longest_commit_while(|| Instant::now() < deadline)?;
    Ok([during_cuts.as_secs_f64() * 1000.0, without_cuts.as_secs_f64() * 1000.0, longest_hold])
}

/// Returns the longest hold, in milliseconds.
fn take_cuts(commands: &Commands, node: SocketAddr) -> Result<f64> {
    let mut longest_hold = 0.0_f64;
    for _ in 0..CUTS_PER_ROUND {
        thread::sleep(PAUSE_BETWEEN_CUTS);
        let backup = commands.backup(node, "create")?.output;
        ensure!(backup["consistent"] == true, "the backup reports {backup}");
        longest_hold = longest_hold.max(backup["hold_ms"].as_f64().context("no hold_ms")?);
    }
    Ok(longest_hold)
}

fn start(bench: &Bench) -> Result<Cluster> {
    Cluster::start(bench.layout(Side::Ottla, 1)?, |_| {})
}

/// Starts a node that has its internal topics, and [`TOPIC`] with a record in each partition.
fn start_with_topic(bench: &Bench, partitions: i32) -> Result<(Cluster, Topic)> {
    let cluster = start(bench)?;
    for key_type in [KEY_GROUP, KEY_TRANSACTION] {
        coordinators::find(&cluster, key_type, &[TOPIC.to_owned()])?;
    }

    let layout = TopicLayout { partitions, replicas: 1 };
    let topic = Topic::create(&cluster, TOPIC.into(), layout, &[])?;
    Ok((cluster, topic))
}

fn address(cluster: &Cluster) -> SocketAddr {
    cluster.nodes()[0].address
}

/// A command that has succeeded.
struct Run {
    output: Value,
    /// From the start of its process to the exit.
    seconds: f64,
    peak_mib: f64,
}

/// Runs the measured binary's commands.
struct Commands {
    ottla: PathBuf,
    /// It has the store and the commands' output, and is removed on drop.
    directory: PathBuf,
}

impl Commands {
    fn new(bench: &Bench) -> Result<Self> {
        let directory = std::path::absolute(bench.subdirectory("backup"))?;
        fs::create_dir_all(directory.join("store")).context("creating the store")?;
        Ok(Self { ottla: bench.ottla.clone(), directory })
    }

    fn perf(&self, node: SocketAddr, line: &str) -> Result<Run> {
        self.measure(Cli::new(&self.ottla, node).command("perf").args(line.split(' ')))
    }

    fn backup(&self, node: SocketAddr, action: &str) -> Result<Run> {
        let url = format!("file://{}", self.directory.join("store").display());
        self.measure(Cli::new(&self.ottla, node).command("backup").arg(action).arg(url))
    }

    fn measure(&self, command: &mut Command) -> Result<Run> {
        let [output, errors] = ["stdout", "stderr"].map(|name| self.directory.join(name));
        command.args(["--output", "json"]).stdin(Stdio::null());
        command.stdout(File::create(&output)?).stderr(File::create(&errors)?);

        let started_at = Instant::now();
        let mut process = Process::spawn(command)?;
        let mut peak: Option<u64> = None;
        let status = loop {
            // A process that has exited has no figure, so this misses its last interval.
            peak = peak.max(usage::peak_memory(process.id()));
            if let Some(status) = process.poll()? {
                break status;
            }
            ensure!(started_at.elapsed() < COMMAND_TIMEOUT, "{command:?} timed out");
            thread::sleep(POLL_INTERVAL);
        };
        let seconds = started_at.elapsed().as_secs_f64();

        let errors = fs::read_to_string(errors)?;
        ensure!(status.success(), "{command:?} ended with {status}: {}", errors.trim_end());
        let output = serde_json::from_slice(&fs::read(output)?).context("parsing the output")?;
        let peak_mib = peak.context("no peak memory was read")? as f64 / 1024.0 / 1024.0;
        Ok(Run { output, seconds, peak_mib })
    }
}

impl Drop for Commands {
    fn drop(&mut self) {
        // Best effort: the end of the run removes the parent.
        let _ = fs::remove_dir_all(&self.directory);
    }
}

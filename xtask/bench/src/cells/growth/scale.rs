//! Tens of thousands of partitions: creation, memory, idle CPU and restart.

use super::resources::idle_cpu;
use crate::bench::Bench;
use crate::cell::Cell;
use crate::comparison::target::{Target, Topology};
use crate::comparison::{Comparison, Sample, Sides};
use crate::connection::Connection;
use crate::fetcher::Fetcher;
use crate::load::{in_parallel, produce_once, retry};
use crate::measure::{Aim, Quantity};
use crate::prepared::Shape;
use crate::topics::{self, TopicLayout};
use anyhow::{Context, Result, ensure};
use protocol::api::describe_log_dirs::{DescribableLogDirTopic, DescribeLogDirsRequest};
use protocol::{BrokerId, TopicName};
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, slice, thread};

const CLUSTER: [Quantity; 7] = [
    Quantity::new("created after", "s").aim(Aim::AtMost(10.0)),
    Quantity::new("resident memory", "KB a replica").aim(Aim::AtMost(4.0)),
    Quantity::new("idle CPU of the busiest node", "% of a core").aim(Aim::AtMost(0.5)),
    Quantity::new("the bare file operations", "s"),
    Quantity::new("creation to the bare file operations", "ratio").aim(Aim::AtMost(1.5)),
    Quantity::new("a node stopped after", "s"),
    Quantity::new("restarted and in all ISRs after", "s").aim(Aim::AtMost(4.0)),
];

const SINGLE_NODE: [Quantity; 6] = [
    Quantity::new("created after", "s"),
    Quantity::new("resident memory", "KB a replica"),
    Quantity::new("idle CPU", "% of a core"),
    Quantity::new("a sample written and read after", "s"),
    Quantity::new("stopped after", "s"),
    Quantity::new("restarted and the sample read after", "s"),
];

const TOPIC_PARTITIONS: i32 = 1000;
const TOPICS_PER_REQUEST: usize = 5;
/// The partitions of each topic that get a record.
const SAMPLE: [i32; 3] = [0, TOPIC_PARTITIONS / 2, TOPIC_PARTITIONS - 1];

const SETTLE_TIME: Duration = Duration::from_secs(10);
const IDLE_TIME: Duration = Duration::from_secs(10);

/// Faster polls would take CPU from the work that they wait for.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const TIMEOUT: Duration = Duration::from_secs(600);

const DESCRIBE_LOG_DIRS_VERSION: i16 = 2;
const PARTITION_METADATA: &str = "version: 0\ntopic_id: b3R0bGEtdGVzdC1raXQtMQ";

type Run = fn(&Bench, &mut Target, &[TopicName]) -> Result<Vec<f64>>;

pub(super) fn cells() -> Vec<Cell> {
    vec![
        cell(50_000, "3 replicas", Topology::Cluster, &CLUSTER, cluster),
        cell(200_000, "1 replica", Topology::SingleNode, &SINGLE_NODE, single_node),
    ]
}

fn cell(count: i32, replicas: &str, topology: Topology, quantities: &[Quantity], run: Run) -> Cell {
    let comparison = Comparison::new(topology, Sides::Builds, quantities);
    Cell::new(format!("scale: {count} partitions with {replicas}"), move |bench| {
        let numbers = 0..count / TOPIC_PARTITIONS / i32::from(bench.divisor());
        let names: Vec<TopicName> = numbers.map(|it| format!("scale-{it:03}").into()).collect();
        comparison.run_alone(bench, 1, |side| {
            let mut target = Target::start(bench, side, topology, "")?;
            target.sync_file_system()?;
            Ok(Sample { values: run(bench, &mut target, &names)?, usage: None })
        })
    })
}

fn cluster(bench: &Bench, target: &mut Target, names: &[TopicName]) -> Result<Vec<f64>> {
    // These files stay until the end, so that their removal disturbs no measurement.
    let directory = bench.subdirectory("bare");
    testkit::recreate_dir(&directory)?;
    let bare = seconds(|| create_bare(target, &directory, names))?;
    let [created, memory, idle] = create(bench, target, names)?;

    // The restart of the active controller would include an election.
    let controller = topics::active_controller(&mut target.cluster.connect()?)?;
    let node = target.cluster.node(BrokerId(if controller.0 == 3 { 2 } else { 3 }))?;
    let stopped = seconds(|| node.stop())?;
    thread::sleep(SETTLE_TIME / u32::from(bench.divisor()));
    let rejoined = seconds(|| {
        node.restart()?;
        node.wait_until_ready(1)?;
        // A restarted broker serves only after it has left the ISRs, so its view is never too old.
        wait_for_full_isrs(node.address, names)
    })?;
    fs::remove_dir_all(directory).context("removing the bare directories")?;
    Ok(vec![created, memory, idle, bare, created / bare, stopped, rejoined])
}

fn single_node(bench: &Bench, target: &mut Target, names: &[TopicName]) -> Result<Vec<f64>> {
    let [created, memory, idle] = create(bench, target, names)?;
    let node = target.cluster.node(BrokerId(1))?;
    let sampled = seconds(|| {
        let mut connection = Connection::open(node.address)?;
        for name in names {
            let shape = Shape { topic: name.clone(), batch_bytes: 0, acks: -1, ..Shape::default() };
            for mut request in shape.requests_for(&SAMPLE) {
                retry(|| produce_once(&mut connection, &mut request))?;
            }
        }
        read_sample(node.address, names)
    })?;
    let stopped = seconds(|| node.stop())?;
    let restarted = seconds(|| {
        node.restart()?;
        node.wait_until_ready(1)?;
        wait_for_open_replicas(node.address, names)?;
        wait_for_full_isrs(node.address, names)?;
        read_sample(node.address, names)
    })?;
    Ok(vec![created, memory, idle, sampled, stopped, restarted])
}

/// Creates the topics with a replica on every node. Returns the first three quantities.
fn create(bench: &Bench, target: &Target, names: &[TopicName]) -> Result<[f64; 3]> {
    let nodes = target.cluster.nodes();
    let layout = TopicLayout { partitions: TOPIC_PARTITIONS, replicas: nodes.len().try_into()? };
    let resident = || nodes.iter().map(|it| Ok(it.memory()?.resident)).sum::<Result<u64>>();
    let before = resident()?;
    let created = seconds(|| {
        let mut connection = target.cluster.connect()?;
        for names in names.chunks(TOPICS_PER_REQUEST) {
            topics::create_topics(&mut connection, names, layout, &[])?;
        }
        nodes.iter().try_for_each(|node| wait_for_open_replicas(node.address, names))?;
        wait_for_full_isrs(target.address(), names)
    })?;
    thread::sleep(SETTLE_TIME / u32::from(bench.divisor()));
    let [idle, _] = idle_cpu(target, IDLE_TIME / u32::from(bench.divisor()))?;
    let replicas = (names.len() * nodes.len()) as f64 * f64::from(TOPIC_PARTITIONS);
    Ok([created, resident()?.saturating_sub(before) as f64 / 1e3 / replicas, idle])
}

/// Creates each replica's directory and `partition.metadata`, with one thread for each node.
fn create_bare(target: &Target, directory: &Path, names: &[TopicName]) -> Result<()> {
    in_parallel(0..target.cluster.nodes().len(), |node| {
        let parent = directory.join(node.to_string());
        fs::create_dir(&parent)?;
        for name in names {
            for index in 0..TOPIC_PARTITIONS {
                let replica = parent.join(format!("{name}-{index}"));
                fs::create_dir(&replica)?;
                fs::write(replica.join("partition.metadata"), PARTITION_METADATA)?;
            }
        }
        Ok(())
    })
    .context("creating the bare directories")?;
    target.sync_file_system()
}

/// DescribeLogDirs lists only open replicas. A full listing is costly, so it is requested only once
/// the last partition is open.
fn wait_for_open_replicas(node: SocketAddr, names: &[TopicName]) -> Result<()> {
    let mut connection = Connection::open(node)?;
    let topic = names.last().context("no topics")?.clone();
    let last = DescribableLogDirTopic { topic, partitions: vec![(TOPIC_PARTITIONS - 1).into()] };
    let all = names.len() * usize::try_from(TOPIC_PARTITIONS)?;
    for (topics, count) in [(Some(vec![last]), 1), (None, all)] {
        let request = DescribeLogDirsRequest { topics };
        poll("every replica is open", || {
            let dirs = connection.call(&request, DESCRIBE_LOG_DIRS_VERSION)?.results;
            let listed = dirs.iter().flat_map(|dir| &dir.topics);
            Ok(listed.map(|topic| topic.partitions.len()).sum::<usize>() >= count)
        })?;
    }
    Ok(())
}

fn wait_for_full_isrs(node: SocketAddr, names: &[TopicName]) -> Result<()> {
    let mut connection = Connection::open(node)?;
    names.iter().try_for_each(|name| {
        poll("every partition has a leader and a full ISR", || {
            let metadata = topics::metadata(&mut connection, slice::from_ref(name))?;
            Ok(topics::is_ready(&metadata, TOPIC_PARTITIONS, topics::has_full_isr))
        })
    })
}

fn read_sample(node: SocketAddr, names: &[TopicName]) -> Result<()> {
    names.iter().try_for_each(|name| {
        let mut fetcher = Fetcher::open(node, name.clone(), SAMPLE)?;
        retry(|| {
            fetcher.poll(0)?;
            ensure!(fetcher.positions.values().all(|next| *next > 0), "{name} lacks a record");
            Ok(())
        })
    })
}

fn poll(condition: &str, mut holds: impl FnMut() -> Result<bool>) -> Result<()> {
    let started_at = Instant::now();
    while !holds()? {
        ensure!(started_at.elapsed() < TIMEOUT, "timed out waiting until {condition}");
        thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

fn seconds(work: impl FnOnce() -> Result<()>) -> Result<f64> {
    let started_at = Instant::now();
    work()?;
    Ok(started_at.elapsed().as_secs_f64())
}

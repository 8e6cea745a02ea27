//! Restart time and idle CPU with many partitions, the memory of slow consumers, and an empty
//! node's footprint.

use crate::bench::{Bench, Side};
use crate::cell::{Cell, CellResults};
use crate::comparison::target::{Target, Topology};
use crate::comparison::{Comparison, Sample, Sides, Workload};
use crate::fetcher::Fetcher;
use crate::measure::{Aim, Quantity};
use crate::prepared::Shape;
use crate::server::Server;
use crate::usage::{thread_cpu, thread_cpu_between};
use anyhow::Result;
use protocol::BrokerId;
use std::thread;
use std::time::{Duration, Instant};

const RESTART: [Quantity; 2] = [
    Quantity::new("every partition acknowledges after", "s").aim(Aim::AtMost(2.0)),
    Quantity::new("the node serves after", "s"),
];

const IDLE: [Quantity; 2] = [
    Quantity::new("CPU of the busiest node", "% of a core").aim(Aim::AtMost(0.5)),
    Quantity::new("CPU of all nodes", "% of a core"),
];

const SLOW_CONSUMERS: [Quantity; 2] = [
    Quantity::new("memory still held after they left", "MiB").aim(Aim::AtMost(10.0)),
    Quantity::new("memory held while they stall", "MiB"),
];

/// At most 10 % above the baseline.
const NEAR_BASELINE: Aim = Aim::TimesBetterThan(Side::Baseline, 0.91);
const FOOTPRINT: [Quantity; 3] = [
    Quantity::new("serves after", "ms").aim(NEAR_BASELINE),
    Quantity::new("idle resident memory", "MiB").aim(NEAR_BASELINE),
    Quantity::new("of which heap and stacks", "MiB"),
];
const FOOTPRINT_ROUNDS_PER_REPEAT: usize = 4;

const RESTART_PARTITIONS: i32 = 6000;
const IDLE_PARTITIONS: i32 = 1000;
const IDLE_TIME: Duration = Duration::from_secs(4);

const CONSUMERS: usize = 200;
/// A response of a megabyte from each of these is larger than a socket's buffers.
const CONSUMED_PARTITIONS: i32 = 12;
const CONSUMED_BYTES: u64 = 48_000_000;
/// The time for the node to build its responses, or to go idle after a load.
const SETTLE_TIME: Duration = Duration::from_secs(2);
/// The time that the node has to return memory.
const RETURN_TIME: Duration = Duration::from_secs(10);

pub(super) fn cells() -> Vec<Cell> {
    let comparison = |topology, quantities| Comparison::new(topology, Sides::Builds, quantities);
    let once =
        Comparison { is_single_turn: true, ..comparison(Topology::SingleNode, &SLOW_CONSUMERS) };
    vec![
        comparison(Topology::SingleNode, &RESTART)
            .cell("restart after kill -9, 6000 partitions", restart),
        comparison(Topology::Cluster, &IDLE).cell("idle, 1000 partitions with 3 replicas", idle),
        once.cell("200 slow consumers that leave", slow_consumers),
        Cell::new("footprint of an empty single node", footprint),
    ]
}

/// Each kill comes right after an append to every partition.
fn restart(bench: &Bench, target: &mut Target) -> Result<Workload> {
    let topic = target.create_topic(RESTART_PARTITIONS / i32::from(bench.divisor()), &[])?;
    Ok(Box::new(move |target| {
        topic.produce_to_each_partition()?;
        let node = target.cluster.node(BrokerId(1))?;
        node.kill()?;
        let started_at = Instant::now();
        node.restart()?;
        node.wait_until_ready(1)?;
        let ready = started_at.elapsed();
        topic.produce_to_each_partition()?;
        let values = vec![started_at.elapsed().as_secs_f64(), ready.as_secs_f64()];
        Ok(Sample { values, usage: None })
    }))
}

fn idle(bench: &Bench, target: &mut Target) -> Result<Workload> {
    target.create_topic(IDLE_PARTITIONS / i32::from(bench.divisor()), &[])?;
    let duration = IDLE_TIME / u32::from(bench.divisor());
    Ok(Box::new(move |target| {
        Ok(Sample { values: idle_cpu(target, duration)?.into(), usage: None })
    }))
}

/// The CPU use of the busiest node and of all nodes, in percent of a core.
pub(super) fn idle_cpu(target: &Target, duration: Duration) -> Result<[f64; 2]> {
    // A clock tick of 10 ms would be half of the aim.
    let read = || -> Result<Vec<_>> {
        target.cluster.nodes().iter().map(|node| thread_cpu(node.pid()?, |_| true)).collect()
    };
    let (before, started_at) = (read()?, Instant::now());
    thread::sleep(duration);
    let (after, elapsed) = (read()?, started_at.elapsed());
    let percent =
        |(before, after)| 100.0 * thread_cpu_between(before, after).div_duration_f64(elapsed);
    let each: Vec<f64> = before.iter().zip(&after).map(percent).collect();
    Ok([each.iter().copied().fold(0.0, f64::max), each.iter().sum()])
}

fn footprint(bench: &Bench) -> Result<CellResults> {
    let comparison = Comparison::new(Topology::SingleNode, Sides::Builds, &FOOTPRINT);
    comparison.run_alone(bench, bench.repeats * FOOTPRINT_ROUNDS_PER_REPEAT, |side| {
        let baseline = bench.baseline.as_ref().filter(|_| side == Side::Baseline);
        let (directory, started_at) = (bench.subdirectory("footprint"), Instant::now());
        let server = Server::ottla(baseline.unwrap_or(&bench.ottla), &directory)?;
        let ready = started_at.elapsed().as_secs_f64() * 1000.0;
        thread::sleep(SETTLE_TIME / u32::from(bench.divisor()));
        let (memory, mib) = (server.memory()?, |bytes: u64| bytes as f64 / 1024.0 / 1024.0);
        Ok(Sample { values: vec![ready, mib(memory.resident), mib(memory.anonymous)], usage: None })
    })
}

fn slow_consumers(bench: &Bench, target: &mut Target) -> Result<Workload> {
    let topic = target.create_topic(CONSUMED_PARTITIONS, &[])?;
    target.fill(&topic.leaders, &topic.shape(Shape::default().batch_bytes), CONSUMED_BYTES)?;
    let divisor = bench.divisor();
    Ok(Box::new(move |target| {
        let memory_after = |wait: Duration| {
            thread::sleep(wait / u32::from(divisor));
            target.cluster.anonymous_memory()
        };
        let before = memory_after(SETTLE_TIME)?;
        let stall =
            |_| Fetcher::open(target.address(), topic.name.clone(), 0..topic.partitions)?.stall();
        let consumers =
            (0..CONSUMERS / usize::from(divisor)).map(stall).collect::<Result<Vec<_>>>()?;
        let during = memory_after(SETTLE_TIME)?;
        drop(consumers);
        let after = memory_after(RETURN_TIME)?;
        let growth = |bytes: u64| bytes.saturating_sub(before) as f64 / 1024.0 / 1024.0;
        Ok(Sample { values: vec![growth(after), growth(during)], usage: None })
    }))
}

//! A connected producer during a flood of logins.
//!
//! The flood stands for other machines, so it must be able to outrun the node. The node therefore
//! gets one core and an RSA key, and the clients get the other cores.

use super::beside;
use crate::bench::{Bench, Side};
use crate::cell::{Cell, CellResults};
use crate::connection::Connection;
use crate::load::{self, Latencies, sleep_precisely, sleep_until};
use crate::measure::{Aim, Measure, Quantity};
use crate::prepared::{Shape, check_response};
use crate::secured_node::{Listener, PASSWORD, SecuredNode, log_in};
use anyhow::{Context, Result, ensure};
use rustix::thread::{CpuSet, gettid, sched_getaffinity, sched_setaffinity};
use std::io::Write;
use std::thread;
use std::time::{Duration, Instant};

const NAME: &str = "flood of logins: a connected producer";

const QUANTITIES: [Quantity; 5] = [
    Quantity::new("records", "1/s").aim(Aim::FractionOfCeiling(0.95)),
    Quantity::new("p50", "ms"),
    Quantity::new("p99", "ms"),
    Quantity::new("longest", "ms"),
    Quantity::new("broker CPU", "% of its core"),
];

const RECORD_INTERVAL: Duration = Duration::from_millis(2);
const FLOOD_THREADS: usize = 64;
const LOWEST_PRIORITY: i32 = 19;

pub(super) fn cells() -> Vec<Cell> {
    let run = |bench: &Bench| {
        let cores = sched_getaffinity(None)?;
        let results = compare(bench, &cores);
        sched_setaffinity(None, &cores)?;
        Ok(beside("the same node before the flood", NAME, results?))
    };
    vec![Cell::new(NAME, run)]
}

fn compare(bench: &Bench, cores: &CpuSet) -> Result<CellResults> {
    ensure!(cores.count() >= 2, "the flood needs two cores");
    let first = (0..CpuSet::MAX_CPU).find(|core| cores.is_set(*core)).context("no core")?;
    let (mut node_core, mut client_cores) = (CpuSet::new(), *cores);
    node_core.set(first);
    client_cores.unset(first);

    let duration = Duration::from_secs(if bench.quick { 1 } else { 4 });
    let mut measures = QUANTITIES.map(Measure::new);
    let mut rate = Measure::new(Quantity::new("logins of the flood", "1/s"));
    for _ in 0..bench.repeats {
        // A process or a thread starts with the cores of the thread that creates it.
        sched_setaffinity(None, &node_core)?;
        let node = &SecuredNode::start(&bench.ottla, &bench.ottla_directory(), &[])?;
        sched_setaffinity(None, &client_cores)?;
        let mut producer = node.connect(Listener::SaslTls)?;
        let quiet = produce(node, &mut producer, duration)?;
        let started_at = Instant::now();
        let (flooded, logins) = thread::scope(|scope| {
            let spawn = |number: usize| {
                let ends_at = started_at + duration;
                scope.spawn(move || log_in_until(node, number.is_multiple_of(2), ends_at))
            };
            let threads: Vec<_> = (0..FLOOD_THREADS).map(spawn).collect();
            let values = produce(node, &mut producer, duration)?;
            anyhow::Ok((values, threads.into_iter().map(load::join).sum::<Result<u32>>()?))
        })?;
        rate.add(Side::Ottla, f64::from(logins) / started_at.elapsed().as_secs_f64());
        for (index, measure) in measures.iter_mut().enumerate() {
            measure.add(Side::Ceiling, quiet[index]);
            measure.add(Side::Ottla, flooded[index]);
        }
    }
    Ok(measures.into_iter().chain([rate]).collect::<Vec<_>>().into())
}

/// Sends single records on a schedule, one at a time, and returns the values of [`QUANTITIES`]. A
/// latency counts from the record's due time, so a stall counts against every record that it delays.
fn produce(
    node: &SecuredNode,
    connection: &mut Connection,
    duration: Duration,
) -> Result<[f64; 5]> {
    let mut request = Shape { batch_bytes: 0, ..Shape::default() }.requests().remove(0);
    let (before, mut latencies) = (node.server.cpu()?, Latencies::default());
    sleep_precisely();
    let started_at = Instant::now();
    let (mut due, mut id) = (started_at, 0);
    while started_at.elapsed() < duration {
        connection.sender.write_all(request.bytes(id)).context("sending a record")?;
        let frame = connection.receiver.next().context("waiting for an acknowledgement")?;
        latencies.record(due);
        check_response(frame, id)?;
        (due, id) = (due + RECORD_INTERVAL, id + 1);
        sleep_until(due);
    }
    let (seconds, used) = (started_at.elapsed().as_secs_f64(), node.server.cpu()? - before);
    let [p50, p99, longest] = [0.5, 0.99, 1.0].map(|quantile| latencies.milliseconds(quantile));
    Ok([f64::from(id) / seconds, p50, p99, longest, 100.0 * used.as_secs_f64() / seconds])
}

/// Returns the number of logins that the node has answered.
fn log_in_until(node: &SecuredNode, is_valid: bool, ends_at: Instant) -> Result<u32> {
    // The producer shares these cores, and only the node may delay it.
    rustix::process::setpriority_process(Some(gettid()), LOWEST_PRIORITY)?;
    let mut count = 0;
    while Instant::now() < ends_at {
        let password = if is_valid { PASSWORD } else { "wrong" };
        let is_accepted = log_in(&mut node.open(Listener::SaslTls)?, password)?;
        ensure!(is_accepted == is_valid, "a login with the password {password:?} went wrong");
        count += 1;
    }
    Ok(count)
}

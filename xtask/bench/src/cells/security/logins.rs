//! The rate of new connections, and the latency of a connected producer during a flood of logins.

use super::beside;
use crate::bench::{Bench, Side};
use crate::cell::{Cell, CellResults};
use crate::connection::Connection;
use crate::load::{self, Latencies, sleep_precisely, sleep_until};
use crate::measure::{Measure, Quantity};
use crate::prepared::{Shape, check_response};
use crate::secured_node::{Listener, PASSWORD, SecuredNode, log_in};
use anyhow::{Context, Result, ensure};
use protocol::api::api_versions::ApiVersionsRequest;
use std::io::Write;
use std::thread;
use std::time::{Duration, Instant};

const CONNECTING: [Quantity; 2] =
    [Quantity::new("connections", "1/s"), Quantity::new("broker CPU", "us/connection")];

const CONNECTING_THREADS: u32 = 2;

/// Few enough that closed connections do not use up the ephemeral ports.
const CONNECTIONS_PER_THREAD: u32 = 2_000;

const LATENCIES: [(Quantity, f64); 3] = [
    (Quantity::new("p50", "ms"), 0.5),
    (Quantity::new("p99", "ms"), 0.99),
    (Quantity::new("longest", "ms"), 1.0),
];

const RECORD_INTERVAL: Duration = Duration::from_millis(2);
const FLOOD_THREADS: usize = 64;
const LOWEST_PRIORITY: i32 = 19;

const FLOOD: &str = "flood of logins: a connected producer";

pub(super) fn cells() -> Vec<Cell> {
    let connecting = |name: &'static str, listener| {
        Cell::new(name, move |bench| Ok(beside("plaintext", name, connect(bench, listener)?)))
    };
    vec![
        connecting("handshakes: TLS", Listener::Tls),
        connecting("handshakes: mutual TLS", Listener::MutualTls),
        connecting("handshakes: TLS and a PLAIN login", Listener::SaslTls),
        Cell::new(FLOOD, |bench| {
            Ok(beside("the same node before the flood", FLOOD, flood(bench)?))
        }),
    ]
}

fn connect(bench: &Bench, secured: Listener) -> Result<CellResults> {
    let node = SecuredNode::start(&bench.ottla, &bench.ottla_directory(), &[])?;
    let count = CONNECTIONS_PER_THREAD / if bench.quick { 4 } else { 1 };
    bench.alternate(&CONNECTING, |side| {
        let listener = if side == Side::Ottla { secured } else { Listener::Plaintext };
        let work = || -> Result<()> {
            for _ in 0..count {
                node.connect(listener)?.call(&ApiVersionsRequest::default(), 0)?;
            }
            Ok(())
        };
        let (before, started_at) = (node.server.cpu()?, Instant::now());
        thread::scope(|scope| {
            let threads: Vec<_> = (0..CONNECTING_THREADS).map(|_| scope.spawn(work)).collect();
            threads.into_iter().try_for_each(load::join)
        })?;
        let (elapsed, used) = (started_at.elapsed(), node.server.cpu()? - before);
        let total = f64::from(count * CONNECTING_THREADS);
        Ok([total / elapsed.as_secs_f64(), used.as_secs_f64() * 1e6 / total])
    })
}

fn flood(bench: &Bench) -> Result<CellResults> {
    let duration = Duration::from_secs(if bench.quick { 1 } else { 4 });
    let mut measures = LATENCIES.map(|(quantity, _)| Measure::new(quantity));
    let mut rate = Measure::new(Quantity::new("logins of the flood", "1/s"));
    for _ in 0..bench.repeats {
        let node = &SecuredNode::start(&bench.ottla, &bench.ottla_directory(), &[])?;
        let mut producer = node.connect(Listener::SaslTls)?;
        let quiet = produce(&mut producer, duration)?;
        let (started_at, ends_at) = (Instant::now(), Instant::now() + duration);
        let (flooded, logins) = thread::scope(|scope| {
            let spawn = |number: usize| {
                scope.spawn(move || log_in_until(node, number.is_multiple_of(2), ends_at))
            };
            let threads: Vec<_> = (0..FLOOD_THREADS).map(spawn).collect();
            let latencies = produce(&mut producer, duration)?;
            anyhow::Ok((latencies, threads.into_iter().map(load::join).sum::<Result<u32>>()?))
        })?;
        rate.add(Side::Ottla, f64::from(logins) / started_at.elapsed().as_secs_f64());
        for (measure, (_, quantile)) in measures.iter_mut().zip(LATENCIES) {
            measure.add(Side::Ceiling, quiet.milliseconds(quantile));
            measure.add(Side::Ottla, flooded.milliseconds(quantile));
        }
    }
    Ok(measures.into_iter().chain([rate]).collect::<Vec<_>>().into())
}

/// Sends single records on a schedule. A latency counts from the record's due time, so a stall
/// counts against every record that it delays.
fn produce(connection: &mut Connection, duration: Duration) -> Result<Latencies> {
    let mut request = Shape { batch_bytes: 0, ..Shape::default() }.requests().remove(0);
    let (started_at, mut latencies) = (Instant::now(), Latencies::default());
    sleep_precisely();
    let offsets = (0..).map(|number| RECORD_INTERVAL * number);
    for (offset, id) in offsets.take_while(|offset| *offset < duration).zip(0..) {
        sleep_until(started_at + offset);
        connection.sender.write_all(request.bytes(id)).context("sending a record")?;
        let frame = connection.receiver.next().context("waiting for an acknowledgement")?;
        latencies.record(started_at + offset);
        check_response(frame, id)?;
    }
    Ok(latencies)
}

/// Returns the number of logins that the node has answered.
fn log_in_until(node: &SecuredNode, is_valid: bool, ends_at: Instant) -> Result<u32> {
    // The flood stands for other machines, so its own work must not take the node's CPU.
    rustix::process::setpriority_process(Some(rustix::thread::gettid()), LOWEST_PRIORITY)?;
    let mut count = 0;
    while Instant::now() < ends_at {
        let password = if is_valid { PASSWORD } else { "wrong" };
        let is_accepted = log_in(&mut node.open(Listener::SaslTls)?, password)?;
        ensure!(is_accepted == is_valid, "a login with the password {password:?} went wrong");
        count += 1;
    }
    Ok(count)
}

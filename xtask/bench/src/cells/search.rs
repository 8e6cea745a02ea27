//! The console's search: its speed on cached, uncompressed records, and its effect on a producer.

use crate::bench::{Bench, TOPIC};
use crate::cell::{Cell, CellResults};
use crate::load::{self, DEPTH, paced, saturate};
use crate::measure::{Aim, Quantity};
use crate::payload::Payload;
use crate::prepared::Shape;
use crate::schedule::Schedule;
use crate::server::Server;
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};
use testkit::{Listener, Node, http};

const QUANTITIES: [Quantity; 4] = [
    Quantity::rate("for a text", "MB/s").aim(Aim::AtLeast(200.0)),
    Quantity::rate("for a JSON field", "MB/s").aim(Aim::AtLeast(200.0)),
    Quantity::new("a producer's p99 alone", "ms"),
    Quantity::new("the same during searches", "ms"),
];

/// Neither matches a record, so each search reads the whole topic.
const TEXT: &str = "q=truck-x";
const FIELD: &str = "field=positions.speed_kmh%3E90";

/// The producer's topic.
const OTHER_TOPIC: &str = "other";

const PRODUCED_PER_SECOND: u64 = 2_000;

pub(crate) fn cells() -> Vec<Cell> {
    let cell = |(partitions, record_bytes)| {
        let name = format!("console search, {partitions} partitions, records of {record_bytes} B");
        Cell::new(name, move |bench| measure(bench, partitions, record_bytes))
    };
    [(6, 1000), (64, 100)].map(cell).into()
}

fn measure(bench: &Bench, partitions: i32, record_bytes: usize) -> Result<CellResults> {
    let mut node = Node::single(&bench.ottla, &bench.ottla_directory(), [""; 0])?;
    let console = node.address(Listener::Admin);
    node.properties.set("ottla.admin.listener", console);
    let mut server = Server::spawn(node)?;
    server.wait_until_ready(1)?;
    server.create_topic(&TOPIC.into(), partitions, &[])?;
    server.create_topic(&OTHER_TOPIC.into(), 1, &[])?;
    let shape = Shape {
        partitions: 0..partitions,
        payload: Payload::Document,
        record_bytes,
        batch_bytes: 16_384,
        ..Shape::default()
    };
    saturate(server.address, &shape.requests(), 2, DEPTH, bench.gigabytes(1))?;

    let single = Shape { topic: OTHER_TOPIC.into(), partitions: 0..1, batch_bytes: 0, ..shape };
    let schedule = Schedule::steady(PRODUCED_PER_SECOND, Duration::from_secs(3));
    let produce = || {
        let starts_at = Instant::now() + Duration::from_millis(100);
        Ok(paced(server.address, single.requests(), &schedule, starts_at)?[0].milliseconds(0.99))
    };
    bench.repeat(&QUANTITIES, bench.repeats, || {
        let (text, field, alone) = (search(console, TEXT)?, search(console, FIELD)?, produce()?);
        let beside = thread::scope(|scope| {
            let producing = scope.spawn(produce);
            while !producing.is_finished() {
                search(console, TEXT)?;
            }
            load::join(producing)
        })?;
        Ok([text, field, alone, beside])
    })
}

/// Searches the topic from its newest record, as the page does. Returns megabytes per second.
fn search(console: SocketAddr, filter: &str) -> Result<f64> {
    let (started_at, mut before, mut bytes) = (Instant::now(), String::new(), 0.0);
    loop {
        let path = format!("/api/records?topic={TOPIC}&{filter}&before={before}");
        let read: Value = serde_json::from_str(&http::get(console, &path, "")?)?;
        bytes += read["scanned_bytes"].as_f64().with_context(|| format!("{path}: {read}"))?;
        if read["stopped"] == "end" {
            return Ok(bytes / 1e6 / started_at.elapsed().as_secs_f64());
        }
        ensure!(read["stopped"] == "time", "{path}: {read}");
        let position = |it: &Value| Some(format!("{}:{}", it["partition"], it["first"].as_str()?));
        let positions = read["partitions"].as_array().into_iter().flatten();
        before = positions.filter_map(position).collect::<Vec<_>>().join(",");
    }
}

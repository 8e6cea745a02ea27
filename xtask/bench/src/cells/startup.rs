//! Start time, topic creation time and crash recovery time.

use crate::bench::{Bench, Setup, Side, TOPIC};
use crate::cell::{Cell, CellResults};
use crate::connection::Connection;
use crate::fetcher::Fetcher;
use crate::load::{DEPTH, produce_once, retry, saturate};
use crate::measure::{Aim, Quantity};
use crate::prepared::Shape;
use crate::server::Server;
use crate::topics::{TopicLayout, create_topics, wait_for_leaders};
use anyhow::{Result, ensure};
use protocol::TopicName;
use std::time::{Duration, Instant};

const START_REPEATS: usize = 5;
const PARTITIONS: i32 = 1000;
const TOPICS: usize = 1000;
const SINGLE_PARTITION: TopicLayout = TopicLayout { partitions: 1, replicas: 1 };

const START_EMPTY: [Quantity; 2] = [
    Quantity::new("serves after", "ms").aim(Aim::AtMost(25.0)),
    Quantity::new("a topic made and a record acknowledged after", "ms").aim(Aim::AtMost(25.0)),
];

const START_FULL: [Quantity; 3] = [
    Quantity::new("stopped after", "ms"),
    Quantity::new("serves after", "ms"),
    Quantity::new("a record acknowledged after", "ms").aim(Aim::AtMost(100.0)),
];

const MANY_TOPICS: [Quantity; 2] = [
    Quantity::new("answered after", "ms").aim(Aim::AtMost(1000.0)),
    Quantity::new("all have leaders after", "ms").aim(Aim::AtMost(1000.0)),
];

const CRASH: [Quantity; 3] = [
    Quantity::new("serves after", "ms"),
    Quantity::new("the first record fetched after", "ms").aim(Aim::AtMost(2000.0)),
    Quantity::new("a record acknowledged after", "ms").aim(Aim::AtMost(2000.0)),
];

pub(crate) fn cells() -> Vec<Cell> {
    vec![
        Cell::new("start, empty", start_empty),
        Cell::new("start, 1000 partitions", start_full),
        Cell::new("1000 topics in one request", many_topics),
        Cell::new("10 GB after kill -9", crash),
    ]
}

fn start_empty(bench: &Bench) -> Result<CellResults> {
    bench.repeat(&START_EMPTY, START_REPEATS, || {
        let started_at = Instant::now();
        let server = Server::ottla(&bench.ottla, &bench.ottla_directory())?;
        let ready = started_at.elapsed();
        server.create_topic(&TopicName::from(TOPIC), 1, &[])?;
        produce_one(&server)?;
        Ok([ready, started_at.elapsed()].map(milliseconds))
    })
}

/// A clean stop and restart, with one batch in every partition.
fn start_full(bench: &Bench) -> Result<CellResults> {
    let mut server = bench.start(Side::Ottla, Setup::partitions(PARTITIONS))?;
    let shape = Shape { partitions: 0..PARTITIONS, batch_bytes: 16_384, ..Shape::default() };
    saturate(server.address, &shape.requests(), 1, DEPTH, 16_000 * 1000)?;
    bench.repeat(&START_FULL, START_REPEATS, || {
        let stop_requested_at = Instant::now();
        server.stop()?;
        let stopped = stop_requested_at.elapsed();
        let started_at = Instant::now();
        server.restart()?;
        server.wait_until_ready(1)?;
        let ready = started_at.elapsed();
        produce_one(&server)?;
        Ok([stopped, ready, started_at.elapsed()].map(milliseconds))
    })
}

fn many_topics(bench: &Bench) -> Result<CellResults> {
    bench.repeat(&MANY_TOPICS, bench.repeats, || {
        let server = bench.start(Side::Ottla, Setup::partitions(1))?;
        let mut connection = Connection::open(server.address)?;
        let topics: Vec<TopicName> =
            (0..TOPICS).map(|number| format!("topic-{number}").into()).collect();
        let started_at = Instant::now();
        create_topics(&mut connection, &topics, SINGLE_PARTITION, &[])?;
        let responded = started_at.elapsed();
        wait_for_leaders(&mut connection, &topics, SINGLE_PARTITION)?;
        Ok([responded, started_at.elapsed()].map(milliseconds))
    })
}

/// Kills the node right after the last acknowledgement, and times its recovery.
fn crash(bench: &Bench) -> Result<CellResults> {
    let bytes = if bench.quick { 4 } else { 10 } * 1_000_000_000;
    let shape = Shape::default();
    let mut findings = bench.repeat(&CRASH, if bench.quick { 1 } else { 2 }, || {
        let mut server = bench.start(Side::Ottla, Setup::partitions(shape.partitions.end))?;
        bench.pretouch_memory(bytes)?;
        saturate(server.address, &shape.requests(), 2, DEPTH, bytes)?;
        server.kill()?;
        let started_at = Instant::now();
        server.restart()?;
        server.wait_until_ready(1)?;
        let ready = started_at.elapsed();
        fetch_first(&server)?;
        let fetched = started_at.elapsed();
        produce_one(&server)?;
        Ok([ready, fetched, started_at.elapsed()].map(milliseconds))
    })?;
    if bench.quick {
        findings.notes.push("A quick run writes 4 GB instead of 10 GB before kill -9.".to_owned());
    }
    Ok(findings)
}

/// Produces one record, retrying until it is acknowledged.
fn produce_one(server: &Server) -> Result<()> {
    let shape = Shape { partitions: 0..1, batch_bytes: 0, ..Shape::default() };
    let mut request = shape.requests().remove(0);
    retry(|| produce_once(&mut Connection::open(server.address)?, &mut request))
}

fn fetch_first(server: &Server) -> Result<()> {
    retry(|| {
        let fetched = Fetcher::open(server.address, TOPIC.into(), 0..1)?.poll(100)?;
        ensure!(fetched.records > 0, "the fetch returned no records");
        Ok(())
    })
}

fn milliseconds(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1000.0
}

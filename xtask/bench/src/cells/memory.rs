//! A node's memory use: idle, after a load, and per connection.

use crate::bench::{Bench, Setup, Side};
use crate::cell::{Cell, CellResults};
use crate::connection::Connection;
use crate::load::{DEPTH, saturate};
use crate::measure::{Aim, Quantity};
use crate::prepared::Shape;
use crate::socket::Socket;
use anyhow::{Context, Result};
use protocol::api::api_versions::ApiVersionsRequest;
use rustix::process::{Resource, getrlimit};
use std::thread;
use std::time::Duration;

const RESIDENT: [Quantity; 2] = [
    Quantity::new("resident, idle", "MiB").aim(Aim::AtMost(20.0)),
    Quantity::new("resident, after 1 GB", "MiB"),
];

const IDLE_CONNECTIONS: [Quantity; 2] = [
    Quantity::new("heap", "KiB/connection").aim(Aim::AtMost(4.0)),
    Quantity::new("CPU", "% of a core"),
];

const CONNECTIONS: u64 = 10_000;
/// File descriptors reserved for everything except the connections.
const OTHER_FILES: u64 = 500;

/// The time for the node to go idle after a start or a load.
const SETTLE_TIME: Duration = Duration::from_secs(2);

const API_VERSIONS_VERSION: i16 = 3;

pub(crate) fn cells() -> Vec<Cell> {
    vec![
        Cell::new("memory, 6 partitions", resident),
        Cell::new("10000 idle connections", idle_connections),
    ]
}

fn resident(bench: &Bench) -> Result<CellResults> {
    let shape = Shape::default();
    bench.alternate(&RESIDENT, |side| {
        let server = bench.start(side, Setup::partitions(shape.partitions.end))?;
        thread::sleep(SETTLE_TIME);
        let idle = server.memory()?.resident;
        saturate(server.address, &shape.requests(), 2, DEPTH, 1_000_000_000)?;
        thread::sleep(SETTLE_TIME);
        let loaded = server.memory()?.resident;
        Ok([idle, loaded].map(|bytes| bytes as f64 / 1024.0 / 1024.0))
    })
}

/// Each connection sends one request first, so that any buffers that it keeps are counted.
fn idle_connections(bench: &Bench) -> Result<CellResults> {
    let allowed = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let count = CONNECTIONS.min(allowed.saturating_sub(OTHER_FILES));
    let mut findings = bench.repeat(&IDLE_CONNECTIONS, 1, || {
        let server = bench.start(Side::Ottla, Setup::partitions(1))?;
        let open = || -> Result<Socket> {
            let mut connection = Connection::open(server.address)?;
            let request = ApiVersionsRequest {
                client_software_name: "bench".to_owned(),
                client_software_version: "1".to_owned(),
                ..ApiVersionsRequest::default()
            };
            connection.call(&request, API_VERSIONS_VERSION)?;
            Ok(connection.sender)
        };
        let _first = open()?;
        thread::sleep(SETTLE_TIME);
        let before = server.memory()?.anonymous;
        let connections = (0..count)
            .map(|number| open().with_context(|| format!("connection {number}")))
            .collect::<Result<Vec<_>>>()?;
        thread::sleep(SETTLE_TIME);
        let heap = server.memory()?.anonymous.saturating_sub(before);
        let used_before = server.cpu()?;
        thread::sleep(SETTLE_TIME);
        let used = server.cpu()? - used_before;
        drop(connections);
        Ok([
            heap as f64 / 1024.0 / count as f64,
            used.as_secs_f64() / SETTLE_TIME.as_secs_f64() * 100.0,
        ])
    })?;
    if count < CONNECTIONS {
        findings.notes.push(format!(
            "Only {count} idle connections were opened: the limit is {allowed} open files."
        ));
    }
    Ok(findings)
}

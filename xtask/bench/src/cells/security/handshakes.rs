//! The rate of new connections.

use super::beside;
use crate::bench::{Bench, Side};
use crate::cell::{Cell, CellResults};
use crate::load;
use crate::measure::Quantity;
use crate::secured_node::{Listener, SecuredNode};
use anyhow::Result;
use protocol::api::api_versions::ApiVersionsRequest;
use std::thread;
use std::time::Instant;

const CONNECTING: [Quantity; 2] =
    [Quantity::new("connections", "1/s"), Quantity::new("broker CPU", "us/connection")];

const CONNECTING_THREADS: u32 = 2;

/// Few enough that closed connections do not use up the ephemeral ports.
const CONNECTIONS_PER_THREAD: u32 = 2_000;

pub(super) fn cells() -> Vec<Cell> {
    let cells = [
        ("handshakes: TLS with P-256", Listener::Tls),
        ("handshakes: mutual TLS with P-256", Listener::MutualTls),
        ("handshakes: TLS with RSA", Listener::RsaTls),
        ("handshakes: TLS with RSA, and a PLAIN login", Listener::SaslTls),
    ];
    let cell = |(name, listener): (&'static str, Listener)| {
        Cell::new(name, move |bench| Ok(beside("plaintext", name, connect(bench, listener)?)))
    };
    cells.map(cell).into()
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

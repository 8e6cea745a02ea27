//! An open loop of single records that batches like a client with `linger.ms=0`.
//!
//! Kafka serves one request of a connection at a time. With a request for each record, any latency
//! above their interval would grow without limit.

use super::leaders::START_DELAY;
use super::{DEPTH, Latencies, in_parallel, join, sleep_precisely, sleep_until};
use crate::cluster::{Leaders, NODES};
use crate::connection::Connection;
use crate::prepared::{Shape, check_response};
use anyhow::{Context, Result};
use std::collections::BTreeMap;
use std::io::Write;
use std::ops::Range;
use std::sync::mpsc::sync_channel;
use std::thread;
use std::time::{Duration, Instant};

/// Keeps a batch below the default `max.message.bytes`.
const REQUEST_RECORDS_MAX: usize = 500;

/// Sends the records with these `numbers`. They rotate over the leaders, and over the partitions of
/// each.
pub(crate) fn paced(
    leaders: &Leaders,
    shape: &Shape,
    per_second: u32,
    numbers: Range<usize>,
) -> Result<Latencies> {
    let starts_at = Instant::now() + START_DELAY;
    // The stub's only leader gets as many requests in flight as a cluster's leaders together.
    let depth = DEPTH * usize::try_from(NODES)? / leaders.len();
    let parts = in_parallel(leaders.iter().enumerate(), |(index, (&leader, led))| {
        let own = (0..).zip(numbers.clone()).skip(index).step_by(leaders.len());
        let records = own.map(|(tick, number)| {
            let due = starts_at + Duration::from_secs(tick) / per_second;
            (due, led[number / leaders.len() % led.len()])
        });
        produce(Connection::open(leader)?, shape, depth, &records.collect::<Vec<_>>())
    })?;
    Ok(Latencies::merge(&parts))
}

/// `records` are due times with partitions. Each request takes all records that are due.
fn produce(
    Connection { mut sender, mut receiver, .. }: Connection,
    shape: &Shape,
    depth: usize,
    mut records: &[(Instant, i32)],
) -> Result<Latencies> {
    thread::scope(|scope| {
        let (take_slot, slots) = sync_channel(depth);
        let (sent, in_flight) = sync_channel(depth);
        let sending = scope.spawn(move || {
            sleep_precisely();
            for id in 0.. {
                let Some(&(due, _)) = records.first() else { break };
                take_slot.send(())?;
                sleep_until(due);
                let now = Instant::now();
                let count = records.partition_point(|(due, _)| *due <= now);
                let (taken, rest) = records.split_at(count.clamp(1, REQUEST_RECORDS_MAX));
                records = rest;
                let mut counts = BTreeMap::new();
                taken.iter().for_each(|(_, partition)| *counts.entry(*partition).or_default() += 1);
                sender.write_all(shape.request_of(&counts).bytes(id)).context("sending records")?;
                sent.send((id, taken)).ok().context("the receiver failed")?;
            }
            Ok(())
        });
        let mut latencies = Latencies::default();
        for (id, taken) in in_flight {
            let frame = receiver.next().context("waiting for an acknowledgement")?;
            taken.iter().for_each(|(due, _)| latencies.record(*due));
            check_response(frame, id)?;
            slots.recv()?;
        }
        join(sending)?;
        Ok(latencies)
    })
}

//! An open loop of single records that batches like a client.
//!
//! Kafka serves one request of a connection at a time. With a request for each record, any latency
//! above their interval would grow without limit.

use super::leaders::START_DELAY;
use super::{DEPTH, Latencies, in_parallel, join, sleep_precisely, sleep_until};
use crate::cluster::{Leaders, NODES};
use crate::connection::Connection;
use crate::prepared::{Prepared, Shape, check_response};
use anyhow::{Context, Result};
use std::collections::BTreeMap;
use std::io::Write;
use std::ops::Range;
use std::sync::mpsc::sync_channel;
use std::thread;
use std::time::{Duration, Instant};

/// Keeps a batch below the default `max.message.bytes`.
const REQUEST_RECORDS_MAX: usize = 500;

#[derive(Debug, Clone, Copy)]
pub(crate) struct Pace {
    pub(crate) per_second: u32,
    /// The producer's `linger.ms`. It counts towards the latency.
    pub(crate) linger: Duration,
}

/// Sends the records with these `numbers`. They rotate over the leaders, and over the partitions of
/// each.
pub(crate) fn lingering(
    leaders: &Leaders,
    shape: &Shape,
    Pace { per_second, linger }: Pace,
    numbers: Range<usize>,
) -> Result<Latencies> {
    // The stub's only leader gets as many requests in flight as a cluster's leaders together.
    let depth = DEPTH * usize::try_from(NODES)? / leaders.len();
    let values = Vec::from_iter(shape.payload.values(shape.record_bytes).take(REQUEST_RECORDS_MAX));

    // A long schedule takes a while to build, which must not delay its first records.
    let schedules = Vec::from_iter(leaders.values().enumerate().map(|(index, led)| {
        let own = (0..).zip(numbers.clone()).skip(index).step_by(leaders.len());
        Vec::from_iter(own.map(|(tick, number)| Record {
            due: Duration::from_secs(tick) / per_second,
            partition: led[number / leaders.len() % led.len()],
        }))
    }));

    let starts_at = Instant::now() + START_DELAY;
    let producer = Producer { shape, values, depth, linger, starts_at };
    let parts = in_parallel(leaders.keys().zip(&schedules), |(leader, records)| {
        producer.produce(Connection::open(*leader)?, records)
    })?;
    Ok(Latencies::merge(&parts))
}

struct Record {
    /// Relative to the start of the load.
    due: Duration,
    partition: i32,
}

struct Producer<'a> {
    shape: &'a Shape,
    /// Enough for the largest request. Generating them would cost more than sending them.
    values: Vec<Vec<u8>>,
    depth: usize,
    linger: Duration,
    starts_at: Instant,
}

impl Producer<'_> {
    /// Sends one leader's records. Each request takes all records that are due.
    fn produce(&self, connection: Connection, mut records: &[Record]) -> Result<Latencies> {
        let Connection { mut sender, mut receiver, .. } = connection;

        thread::scope(|scope| {
            let (take_slot, slots) = sync_channel(self.depth);
            let (sent, in_flight) = sync_channel(self.depth);

            let sending = scope.spawn(move || {
                sleep_precisely();
                for id in 0.. {
                    let Some(ready) = next_request_at(records, self.linger) else { break };
                    take_slot.send(())?;
                    sleep_until(self.starts_at + ready);

                    let now = self.starts_at.elapsed();
                    let count = records.partition_point(|record| record.due <= now);
                    let (taken, rest) = records.split_at(count.clamp(1, REQUEST_RECORDS_MAX));
                    records = rest;

                    sender.write_all(self.request(taken).bytes(id)).context("sending records")?;
                    sent.send((id, taken)).ok().context("the receiver failed")?;
                }
                Ok(())
            });

            let mut latencies = Latencies::default();
            for (id, taken) in in_flight {
                let frame = receiver.next().context("waiting for an acknowledgement")?;
                let now = Instant::now();
                for record in taken {
                    latencies.record_completed(self.starts_at + record.due, now);
                }
                check_response(frame, id)?;
                slots.recv()?;
            }

            join(sending)?;
            Ok(latencies)
        })
    }

    fn request(&self, records: &[Record]) -> Prepared {
        let mut counts = BTreeMap::new();
        records.iter().for_each(|record| *counts.entry(record.partition).or_default() += 1);
        self.shape.request_of(&counts, &self.values)
    }
}

/// A request is ready when its first record has lingered, or when it is full.
fn next_request_at(records: &[Record], linger: Duration) -> Option<Duration> {
    let lingered = records.first()?.due + linger;
    Some(records.get(REQUEST_RECORDS_MAX - 1).map_or(lingered, |last| last.due.min(lingered)))
}

#[cfg(test)]
mod tests {
    use super::{Duration, Record, next_request_at};

    #[test]
    fn request_lingers_unless_it_is_full() {
        let ready_after = |interval_micros: u64| {
            let due = |number| Duration::from_micros(number * interval_micros);
            let records = (0..1000).map(|number| Record { due: due(number), partition: 0 });
            next_request_at(&Vec::from_iter(records), Duration::from_millis(5))
        };

        assert_eq!(ready_after(1000), Some(Duration::from_millis(5)));
        assert_eq!(ready_after(1), Some(Duration::from_micros(499)));
        assert_eq!(next_request_at(&[], Duration::ZERO), None);
    }
}

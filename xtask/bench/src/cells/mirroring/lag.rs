//! The time from a record's scheduled send to the source until a consumer of the destination has it.

use super::destination::{COPY_TIMEOUT, Cpu, Destination, rounds, warm_up};
use super::source::Source;
use crate::bench::{Bench, TOPIC};
use crate::cell::CellResults;
use crate::cluster::NODES;
use crate::comparison::target::Topic;
use crate::fetcher::Fetcher;
use crate::load::{DEPTH, Latencies, Volume, in_parallel, join, paced, saturate};
use crate::measure::{Aim, Quantity};
use crate::schedule::Schedule;
use anyhow::{Context, Result, ensure};
use protocol::PartitionIndex;
use std::thread;
use std::time::{Duration, Instant};

const PARTITIONS: u16 = 6;

/// A request has one batch of 16 records of 1 KB, so these are 10 MB/s.
const BATCH_BYTES: usize = 16_384;
const BATCHES_PER_SECOND: u64 = 625;

/// The time allowed for connecting before the first batch is due.
const START_DELAY: Duration = Duration::from_millis(100);

/// The source gets these as single records before the first turn. The turns alone have too few
/// requests for its JIT compilers.
const SOURCE_WARM_UP_BYTES: u64 = 30_000_000;
const SOURCE_WARM_UP_BYTES_QUICK: u64 = 3_000_000;

const FETCH_WAIT_MS: i32 = 500;

const QUANTITIES: [Quantity; 5] = [
    Quantity::new("p99", "ms").aim(Aim::AtMost(100.0)),
    Quantity::new("p50", "ms"),
    Quantity::new("p99 of the source's acknowledgement", "ms"),
    Quantity::new("CPU", "s/GB"),
    Quantity::new("the source's CPU, with the producer's requests", "s/GB"),
];

/// The measurements of one turn.
struct Turn {
    lag: Latencies,
    acknowledgements: Latencies,
    volume: Volume,
    cpu: Cpu,
}

pub(super) fn run(bench: &Bench) -> Result<CellResults> {
    let duration = Duration::from_secs(if bench.quick { 1 } else { 4 });
    let source = Source::start(bench)?;
    let topic = source.create_topic(TOPIC.into(), PARTITIONS.into())?;
    // MirrorMaker keeps the default `linger.ms` here.
    let pair = Destination::pair(bench, &source, &[(&topic, NODES)], &[])?;
    let mut results = CellResults::default();
    let [_, mirror_maker] = &pair;
    let bytes = if bench.quick { SOURCE_WARM_UP_BYTES_QUICK } else { SOURCE_WARM_UP_BYTES };
    let requests = topic.shape(0).requests();
    mirror_maker.running(&topic, || saturate(source.address(), &requests, 1, DEPTH, bytes))?;
    warm_up(bench, &mut results, || {
        Ok(turn(bench, &source, mirror_maker, &topic, duration / 2)?.cpu)
    })?;
    let measure = |destination: &Destination| {
        let Turn { lag, acknowledgements, volume, cpu } =
            turn(bench, &source, destination, &topic, duration)?;
        Ok([
            lag.milliseconds(0.99),
            lag.milliseconds(0.5),
            acknowledgements.milliseconds(0.99),
            volume.seconds_per_gigabyte(cpu.total()),
            volume.seconds_per_gigabyte(cpu.source),
        ])
    };
    results.measures = rounds(bench, &pair, &QUANTITIES, || Ok(()), measure)?.into();
    Ok(results)
}

fn turn(
    bench: &Bench,
    source: &Source,
    destination: &Destination,
    topic: &Topic,
    duration: Duration,
) -> Result<Turn> {
    let requests = topic.shape(BATCH_BYTES).requests();
    let schedule = Schedule::steady(BATCHES_PER_SECOND, duration);
    let load = Load { schedule, batch_records: requests[0].records };
    let batches = load.schedule.requests();
    let (records, bytes) = (batches * load.batch_records, batches * requests[0].record_bytes);
    destination.running(topic, || {
        // The side first copies the other's turn, and a new record shows that it is fetching.
        topic.produce_to_each_partition()?;
        let starts = source.end_offsets(topic)?;
        destination.wait_for(topic, &starts)?;
        let mut fetchers = Vec::new();
        for (leader, partitions) in destination.leaders(topic)? {
            let mut fetcher = Fetcher::open(leader, topic.name.clone(), partitions)?;
            fetcher.positions.iter_mut().for_each(|(partition, at)| *at = starts[partition]);
            fetchers.push(fetcher);
        }
        // The source takes another copy.
        bench.pretouch_memory(bytes * u64::from(NODES.unsigned_abs() + 1))?;

        let starts_at = Instant::now() + START_DELAY;
        let consume = || in_parallel(fetchers, |fetcher| load.consume(fetcher, starts_at));
        let ((acknowledgements, lag), cpu) = destination.metered(source, || {
            thread::scope(|scope| {
                let consumers = scope.spawn(consume);
                let phases = paced(source.address(), requests, &load.schedule, starts_at)?;
                Ok((Latencies::merge(&phases), Latencies::merge(&join(consumers)?)))
            })
        })?;
        ensure!(lag.count() == records, "{} of {records} records arrived", lag.count());
        let volume = Volume { records, bytes, elapsed: duration };
        Ok(Turn { lag, acknowledgements, volume, cpu })
    })
}

/// Batches of equal size that go to the partitions in rotation.
struct Load {
    schedule: Schedule,
    batch_records: u64,
}

impl Load {
    /// When the load's record at `index` in a partition is due, unless the load ends before it.
    fn due(&self, partition: PartitionIndex, index: i64) -> Option<Duration> {
        let round = u64::try_from(index).ok()? / self.batch_records;
        let batch = round * u64::from(PARTITIONS) + u64::try_from(partition.0).ok()?;
        self.schedule.due(batch).map(|(due, _)| due)
    }

    /// Reads the load's records in the fetcher's partitions, and returns the lag of each.
    fn consume(&self, mut fetcher: Fetcher, starts_at: Instant) -> Result<Latencies> {
        let starts = fetcher.positions.clone();
        let due = |partition: &_, offset: i64| self.due(*partition, offset - starts[partition]);
        let mut lag = Latencies::default();
        while fetcher.positions.iter().any(|(partition, next)| due(partition, *next).is_some()) {
            ensure!(starts_at.elapsed() < COPY_TIMEOUT, "the copy ends at {:?}", fetcher.positions);
            let before = fetcher.positions.clone();
            fetcher.poll(FETCH_WAIT_MS)?;
            for (partition, &next) in &fetcher.positions {
                for offset in before[partition]..next {
                    let due = due(partition, offset).context("fetched a record that was not sent");
                    lag.record(starts_at + due?);
                }
            }
        }
        Ok(lag)
    }
}

#[cfg(test)]
mod tests {
    use super::{BATCH_BYTES, BATCHES_PER_SECOND, Load};
    use crate::prepared::Shape;
    use crate::schedule::Schedule;
    use std::time::Duration;

    #[test]
    fn load_is_ten_megabytes_a_second() {
        let requests = Shape { batch_bytes: BATCH_BYTES, ..Shape::default() }.requests();
        assert_eq!(requests[0].record_bytes * BATCHES_PER_SECOND, 10_000_000);
    }

    #[test]
    fn record_is_due_with_its_batch() {
        let schedule = Schedule::steady(1000, Duration::from_millis(8));
        let load = Load { schedule, batch_records: 16 };
        let due = |(partition, index): (i32, i64)| {
            load.due(partition.into(), index).map(|due| due.as_millis())
        };
        let records = [(0, 0), (0, 15), (5, 0), (0, 16), (1, 31), (1, 32), (2, 16)];
        assert_eq!(records.map(due), [Some(0), Some(0), Some(5), Some(6), Some(7), None, None]);
    }
}

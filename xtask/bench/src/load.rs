//! Load generators: closed loops that saturate a broker, and an open loop that follows a schedule.

pub(crate) mod batching;
pub(crate) mod commands;
pub(crate) mod leaders;

use crate::connection::Connection;
use crate::fetcher::Fetcher;
use crate::prepared::{Prepared, check_response};
use crate::schedule::Schedule;
use anyhow::{Context, Result, anyhow, ensure};
use hdrhistogram::Histogram;
use std::io::Write;
use std::net::SocketAddr;
use std::thread::{self, ScopedJoinHandle};
use std::time::{Duration, Instant};
use testkit::wait;

/// Kafka's default for `max.in.flight.requests.per.connection`.
pub(crate) const DEPTH: usize = 5;

/// Longer latencies are clamped to this value.
const LATENCY_MAX: Duration = Duration::from_secs(60);

/// An open loop has fallen behind if it ends later than its schedule by this share of its length.
const OVERRUN_SHARE_MAX: f64 = 0.05;

/// The limit for a node that has just started, or just become a leader, to serve a request. It may
/// have thousands of replicas to create first.
const RETRY_TIMEOUT: Duration = Duration::from_secs(240);

/// The limit for reading a whole topic.
const READ_TIMEOUT: Duration = Duration::from_secs(120);

/// The amount of data acknowledged or read, and the time that it took.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct Volume {
    pub(crate) records: u64,
    pub(crate) bytes: u64,
    pub(crate) elapsed: Duration,
}

impl Volume {
    pub(crate) fn megabytes_per_second(&self) -> f64 {
        self.bytes as f64 / 1e6 / self.elapsed.as_secs_f64()
    }

    pub(crate) fn records_per_second(&self) -> f64 {
        self.records as f64 / self.elapsed.as_secs_f64()
    }

    /// Adds the records and bytes of `other`, but not its time.
    pub(crate) fn add(&mut self, other: &Self) {
        self.records += other.records;
        self.bytes += other.bytes;
    }

    /// Divides `used` by the gigabytes of record data.
    pub(crate) fn seconds_per_gigabyte(&self, used: Duration) -> f64 {
        used.as_secs_f64() / (self.bytes as f64 / 1e9)
    }
}

/// A closed loop: each connection keeps `depth` requests in flight until `bytes` are acknowledged
/// in total.
pub(crate) fn saturate(
    address: SocketAddr,
    requests: &[Prepared],
    connections: usize,
    depth: usize,
    bytes: u64,
) -> Result<Volume> {
    saturate_with(&|| Connection::open(address), requests, connections, depth, bytes)
}

/// Like [`saturate`], on the connections that `connect` opens.
pub(crate) fn saturate_with(
    connect: &(impl Fn() -> Result<Connection> + Sync),
    requests: &[Prepared],
    connections: usize,
    depth: usize,
    bytes: u64,
) -> Result<Volume> {
    let share = bytes.div_ceil(u64::try_from(connections)?);
    total_in_parallel(0..connections, |number| {
        // Each connection starts at a different partition, to avoid contention.
        let mut requests = requests.to_vec();
        let first = number * requests.len() / connections;
        requests.rotate_left(first);
        saturate_connection(connect()?, requests, depth, share)
    })
}

/// Runs `work` on each item, each on its own thread.
pub(crate) fn in_parallel<I: Send, T: Send>(
    items: impl IntoIterator<Item = I>,
    work: impl Fn(I) -> Result<T> + Sync,
) -> Result<Vec<T>> {
    let work = &work;
    thread::scope(|scope| {
        let threads: Vec<_> =
            items.into_iter().map(|item| scope.spawn(move || work(item))).collect();
        threads.into_iter().map(join).collect()
    })
}

/// Like [`in_parallel`]. Returns the sum of the volumes, with the time until the last has finished.
pub(crate) fn total_in_parallel<I: Send>(
    items: impl IntoIterator<Item = I>,
    work: impl Fn(I) -> Result<Volume> + Sync,
) -> Result<Volume> {
    let started_at = Instant::now();
    let mut total = Volume::default();
    in_parallel(items, work)?.iter().for_each(|volume| total.add(volume));
    Ok(Volume { elapsed: started_at.elapsed(), ..total })
}

/// Sends a request, and waits for its acknowledgement.
pub(crate) fn produce_once(connection: &mut Connection, request: &mut Prepared) -> Result<()> {
    connection.sender.write_all(request.bytes(0)).context("sending a batch")?;
    check_response(connection.receiver.next().context("waiting for an acknowledgement")?, 0)?;
    Ok(())
}

/// Repeats `attempt` until it succeeds.
pub(crate) fn retry(attempt: impl FnMut() -> Result<()>) -> Result<()> {
    wait::retry("an attempt succeeds", RETRY_TIMEOUT, attempt)
}

fn saturate_connection(
    mut connection: Connection,
    mut requests: Vec<Prepared>,
    depth: usize,
    bytes: u64,
) -> Result<Volume> {
    let mut volume = Volume::default();
    let (mut sent, mut acknowledged) = (0_usize, 0_usize);
    let count = requests.len();
    while volume.bytes < bytes || acknowledged < sent {
        if volume.bytes < bytes && sent - acknowledged < depth {
            let request = &mut requests[sent % count];
            let id = i32::try_from(sent).context("too many requests")?;
            connection.sender.write_all(request.bytes(id)).context("sending a batch")?;
            volume.records += request.records;
            volume.bytes += request.record_bytes;
            sent += 1;
        } else {
            let frame = connection.receiver.next().context("waiting for an acknowledgement")?;
            check_response(frame, i32::try_from(acknowledged).context("too many requests")?)?;
            acknowledged += 1;
        }
    }
    Ok(volume)
}

/// An open loop on one connection: each request is sent when due, without waiting for earlier
/// responses. Returns the latencies, from due time to acknowledgement.
pub(crate) fn paced(
    address: SocketAddr,
    mut requests: Vec<Prepared>,
    schedule: &Schedule,
    starts_at: Instant,
) -> Result<Latencies> {
    paced_on(&mut Connection::open(address)?, &mut requests, schedule, starts_at)
}

/// Like [`paced`], on an open connection.
pub(crate) fn paced_on(
    connection: &mut Connection,
    requests: &mut [Prepared],
    schedule: &Schedule,
    starts_at: Instant,
) -> Result<Latencies> {
    let Connection { sender, receiver, .. } = connection;
    let total = schedule.requests();
    thread::scope(|scope| {
        let sending = scope.spawn(move || -> Result<()> {
            sleep_precisely();
            let mut next = (0..requests.len()).cycle();
            for number in 0..total {
                let due = schedule.due(number).expect("request is within the schedule");
                sleep_until(starts_at + due);
                let request = &mut requests[next.next().expect("at least one request")];
                let id = i32::try_from(number).context("too many requests")?;
                sender.write_all(request.bytes(id)).context("sending a batch")?;
            }
            Ok(())
        });
        let mut latencies = Latencies::default();
        for number in 0..total {
            let frame = receiver.next().context("waiting for an acknowledgement")?;
            let due = schedule.due(number).expect("request is within the schedule");
            latencies.record(starts_at + due);
            check_response(frame, i32::try_from(number).context("too many requests")?)?;
        }
        join(sending)?;
        Ok(latencies)
    })
}

/// Fetches until the lag of every partition is zero.
pub(crate) fn read_all(fetcher: &mut Fetcher) -> Result<Volume> {
    let started_at = Instant::now();
    let mut volume = Volume::default();
    loop {
        let fetched = fetcher.poll(100)?;
        volume.records += fetched.records;
        volume.bytes += fetched.bytes;
        if fetched.lag == 0 {
            return Ok(Volume { elapsed: started_at.elapsed(), ..volume });
        }
        ensure!(started_at.elapsed() < READ_TIMEOUT, "read timed out at a lag of {}", fetched.lag);
    }
}

/// A histogram of the time from when an operation was due until it completed.
#[derive(Debug, Clone)]
pub(crate) struct Latencies {
    histogram: Histogram<u64>,
    span: Option<Span>,
}

/// The times that enclose a set of operations.
#[derive(Debug, Clone, Copy)]
struct Span {
    first_due: Instant,
    last_due: Instant,
    last_completed: Instant,
}

impl Default for Latencies {
    fn default() -> Self {
        let longest = LATENCY_MAX.as_nanos().try_into().expect("below 500 years");
        let histogram = Histogram::new_with_max(longest, 3);
        Self { histogram: histogram.expect("three significant digits are supported"), span: None }
    }
}

impl Latencies {
    pub(crate) fn record(&mut self, due: Instant) {
        self.record_completed(due, Instant::now());
    }

    fn record_completed(&mut self, due: Instant, completed: Instant) {
        let nanos = completed.saturating_duration_since(due).as_nanos();
        self.histogram.saturating_record(u64::try_from(nanos).unwrap_or(u64::MAX));
        self.widen(Span { first_due: due, last_due: due, last_completed: completed });
    }

    fn widen(&mut self, other: Span) {
        let span = self.span.get_or_insert(other);
        span.first_due = span.first_due.min(other.first_due);
        span.last_due = span.last_due.max(other.last_due);
        span.last_completed = span.last_completed.max(other.last_completed);
    }

    /// Whether the operations completed at a lower rate than they were due.
    pub(crate) fn is_behind(&self) -> bool {
        self.span.is_some_and(|span| {
            let overrun = span.last_completed.saturating_duration_since(span.last_due);
            overrun > (span.last_due - span.first_due).mul_f64(OVERRUN_SHARE_MAX)
        })
    }

    pub(crate) fn add(&mut self, other: &Self) {
        self.histogram.add(&other.histogram).expect("histograms have the same bounds");
        if let Some(span) = other.span {
            self.widen(span);
        }
    }

    pub(crate) fn merge(parts: &[Self]) -> Self {
        let mut all = Self::default();
        parts.iter().for_each(|part| all.add(part));
        all
    }

    pub(crate) fn count(&self) -> u64 {
        self.histogram.len()
    }

    /// The latency at `quantile` (0 to 1), in milliseconds.
    pub(crate) fn milliseconds(&self, quantile: f64) -> f64 {
        self.histogram.value_at_quantile(quantile) as f64 / 1e6
    }
}

/// Minimizes this thread's timer slack, which is 50 microseconds by default.
pub(crate) fn sleep_precisely() {
    // If this fails, the slack adds equally to the latencies of every broker.
    let _ = crate::linux::minimize_timer_slack();
}

pub(crate) fn sleep_until(instant: Instant) {
    let remaining = instant.saturating_duration_since(Instant::now());
    if !remaining.is_zero() {
        thread::sleep(remaining);
    }
}

pub(crate) fn join<T>(handle: ScopedJoinHandle<'_, Result<T>>) -> Result<T> {
    handle.join().unwrap_or_else(|_| Err(anyhow!("a load thread panicked")))
}

#[cfg(test)]
mod tests {
    use super::{DEPTH, Latencies, paced, read_all, saturate};
    use crate::fetcher::Fetcher;
    use crate::prepared::Shape;
    use crate::schedule::Schedule;
    use crate::stub::{Options, Stub};
    use std::net::Ipv4Addr;
    use std::time::{Duration, Instant};

    #[test]
    fn growing_backlog_is_behind_but_a_stall_that_ends_is_not() {
        let start = Instant::now();
        let is_behind = |latency_of: fn(u64) -> u64| {
            let mut parts = [Latencies::default(), Latencies::default()];
            for (due, part) in (0..1000).zip([0, 1].into_iter().cycle()) {
                let times = [due, due + latency_of(due)];
                let [due, completed] = times.map(|millis| start + Duration::from_millis(millis));
                parts[part].record_completed(due, completed);
            }
            Latencies::merge(&parts).is_behind()
        };

        assert!(is_behind(|due| due / 10));
        assert!(!is_behind(|due| 300_u64.saturating_sub(due) + 10));
        assert!(!Latencies::default().is_behind());
    }

    #[test]
    fn batching_loop_delivers_each_record_once_to_durable_stubs() {
        let start = |copy_to| {
            let directory = tempfile::tempdir().unwrap();
            let options = Options { partitions: 2, wrap_bytes: 1 << 30, sync: true, copy_to };
            let port = Stub::start(directory.path(), &options).unwrap();
            (directory, (Ipv4Addr::LOCALHOST, port).into())
        };
        let (_follower_directory, follower) = start(Vec::new());
        let (_leader_directory, leader) = start(vec![follower]);
        let (leaders, shape) =
            ([(leader, vec![0, 1])].into(), Shape { acks: -1, ..Shape::default() });
        let pace = super::batching::Pace { per_second: 50_000, linger: Duration::ZERO };
        let latencies = super::batching::lingering(&leaders, &shape, pace, 7..307).unwrap();
        assert_eq!(latencies.count(), 300);
        let mut fetcher = Fetcher::open(follower, shape.topic, 0..2).unwrap();
        assert_eq!(read_all(&mut fetcher).unwrap().records, 300);
    }

    #[test]
    fn records_of_closed_and_open_loops_are_read_back() {
        let directory = tempfile::tempdir().unwrap();
        let options =
            Options { partitions: 6, wrap_bytes: 1 << 30, sync: false, copy_to: Vec::new() };
        let port = Stub::start(directory.path(), &options).unwrap();
        let address = (Ipv4Addr::LOCALHOST, port).into();
        let shape = Shape { batch_bytes: 10_000, ..Shape::default() };

        let sent = saturate(address, &shape.requests(), 3, DEPTH, 1_000_000).unwrap();
        assert!((1_000_000..1_100_000).contains(&sent.bytes), "{sent:?}");
        assert_eq!(sent.bytes, sent.records * 1000);

        let single = Shape { batch_bytes: 0, ..shape };
        let schedule = Schedule::steady(1000, Duration::from_millis(100));
        let latencies = paced(address, single.requests(), &schedule, Instant::now()).unwrap();
        assert_eq!(latencies.count(), 100);

        let mut fetcher = Fetcher::open(address, single.topic, 0..6).unwrap();
        assert_eq!(read_all(&mut fetcher).unwrap().records, sent.records + 100);
    }
}

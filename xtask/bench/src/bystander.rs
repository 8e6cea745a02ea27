//! A small producer and its consumer on one partition, which run for as long as some other work.

use crate::connection::Connection;
use crate::fetcher::Fetcher;
use crate::load::{Latencies, join, sleep_precisely, sleep_until};
use crate::prepared::{Prepared, Shape, check_response};
use anyhow::{Context, Result, ensure};
use protocol::TopicName;
use std::io::Write;
use std::net::SocketAddr;
use std::sync::mpsc::{self, Receiver, Sender, TryRecvError};
use std::thread;
use std::time::{Duration, Instant};

/// Every tenth record is too large for the allowances that a broker may have for tiny requests and
/// responses. That is often enough to decide the p99.
const SMALL_RECORD_BYTES: usize = 1000;
const LARGE_RECORD_BYTES: usize = 50_000;
const LARGE_RECORD_PERIOD: usize = 10;

const FETCH_WAIT_MS: i32 = 500;

/// The limit for a record to reach the consumer.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// The times from each record's scheduled send.
#[derive(Debug)]
pub(crate) struct Delays {
    pub(crate) acknowledged: Latencies,
    pub(crate) consumed: Latencies,
}

#[derive(Debug)]
pub(crate) struct Bystander {
    producer: Connection,
    consumer: Fetcher,
    /// Each has one record. They are sent in rotation.
    requests: Vec<Prepared>,
}

impl Bystander {
    /// Connects for partition 0, which ends at `end_offset` and has no other producer.
    pub(crate) fn connect(leader: SocketAddr, topic: &TopicName, end_offset: i64) -> Result<Self> {
        let request = |record_bytes| {
            let topic = topic.clone();
            let shape = Shape { topic, record_bytes, batch_bytes: 0, acks: -1, ..Shape::default() };
            shape.requests_for(&[0]).remove(0)
        };
        let mut requests = vec![request(SMALL_RECORD_BYTES); LARGE_RECORD_PERIOD - 1];
        requests.push(request(LARGE_RECORD_BYTES));

        let mut consumer = Fetcher::open(leader, topic.clone(), [0])?;
        consumer.seek(end_offset);
        Ok(Self { producer: Connection::open(leader)?, consumer, requests })
    }

    /// Runs an open loop of `per_second` records until `work` returns.
    pub(crate) fn during<T>(
        &mut self,
        per_second: u32,
        work: impl FnOnce() -> T,
    ) -> Result<(Delays, T)> {
        let Self { producer: Connection { sender, receiver, .. }, consumer, requests } = self;
        let interval = Duration::from_secs(1) / per_second;

        thread::scope(|scope| {
            let (working, stop) = mpsc::channel::<()>();
            let (to_acknowledge, unacknowledged) = mpsc::channel::<Instant>();
            let (to_consume, unconsumed) = mpsc::channel::<Instant>();
            let readers = [to_acknowledge, to_consume];

            let sending = scope.spawn(move || send(sender, requests, interval, &readers, &stop));
            let consuming = scope.spawn(move || consume(consumer, &unconsumed));
            let acknowledging = scope.spawn(move || -> Result<Latencies> {
                let mut latencies = Latencies::default();
                for (correlation_id, due) in (0..).zip(unacknowledged) {
                    let frame = receiver.next().context("waiting for an acknowledgement")?;
                    latencies.record(due);
                    check_response(frame, correlation_id)?;
                }
                Ok(latencies)
            });

            let outcome = work();
            drop(working);

            join(sending).context("the bystander's producer")?;
            let acknowledged = join(acknowledging).context("the bystander's producer")?;
            let consumed = join(consuming).context("the bystander's consumer")?;
            Ok((Delays { acknowledged, consumed }, outcome))
        })
    }
}

/// Sends every request that is due until `stop` closes, also those that a full socket has delayed.
fn send(
    socket: &mut impl Write,
    requests: &mut [Prepared],
    interval: Duration,
    readers: &[Sender<Instant>],
    stop: &Receiver<()>,
) -> Result<()> {
    sleep_precisely();
    let mut due = Instant::now();
    let mut stopped_at = None;

    for (correlation_id, index) in (0..).zip((0..requests.len()).cycle()) {
        // The readers get the due time early, so that the consumer's fetch is already waiting.
        let has_failed_reader = readers.iter().any(|reader| reader.send(due).is_err());
        sleep_until(due);
        socket.write_all(requests[index].bytes(correlation_id)).context("sending a record")?;

        due += interval;
        if stopped_at.is_none() && stop.try_recv() == Err(TryRecvError::Disconnected) {
            stopped_at = Some(Instant::now());
        }
        // A failed reader returns the cause itself.
        if has_failed_reader || stopped_at.is_some_and(|stopped_at| due > stopped_at) {
            break;
        }
    }
    Ok(())
}

/// Fetches one record for each due time.
fn consume(fetcher: &mut Fetcher, due_times: &Receiver<Instant>) -> Result<Latencies> {
    let mut latencies = Latencies::default();
    let mut fetched = 0;

    for due in due_times {
        while fetched == latencies.count() {
            ensure!(due.elapsed() < DELIVERY_TIMEOUT, "no record for {DELIVERY_TIMEOUT:?}");
            fetched += fetcher.poll(FETCH_WAIT_MS)?.records;
        }
        latencies.record(due);
    }
    Ok(latencies)
}

#[cfg(test)]
mod tests {
    use super::Bystander;
    use crate::stub::{Options, Stub};
    use std::net::Ipv4Addr;
    use std::thread;
    use std::time::Duration;

    #[test]
    fn every_record_of_each_turn_is_acknowledged_and_consumed() {
        let directory = tempfile::tempdir().unwrap();
        let options =
            Options { partitions: 1, wrap_bytes: 1 << 30, sync: false, copy_to: Vec::new() };
        let address = (Ipv4Addr::LOCALHOST, Stub::start(directory.path(), &options).unwrap());
        let mut bystander = Bystander::connect(address.into(), &"load".into(), 0).unwrap();

        let mut total = 0;
        for _ in 0..2 {
            let work = || thread::sleep(Duration::from_millis(30));
            let (delays, ()) = bystander.during(1000, work).unwrap();

            assert!(delays.acknowledged.count() > 0);
            assert_eq!(delays.consumed.count(), delays.acknowledged.count());
            total += delays.consumed.count();
        }
        assert_eq!(bystander.consumer.position().unsigned_abs(), total);
    }
}

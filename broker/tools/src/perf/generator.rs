//! The load generator: one producer sends each record when it is due, and reports each result with
//! its timing.

use client::{Error, Producer, ProducerRecord, producer::DeliveryFuture};
use futures_util::{FutureExt as _, StreamExt as _, stream::FuturesUnordered};
use tokio::{
    select,
    sync::mpsc::{self, Receiver, Sender},
    task::JoinHandle,
    time::Instant,
};

use super::pacer::Pacer;

/// The maximum number of sent records that are queued for result collection.
const IN_FLIGHT_MAX: usize = 1 << 16;

/// The maximum number of records that one future awaits. Partitions respond in any order, and a
/// future per record would cost more than sending it. Records are grouped as they arrive: at a low
/// rate each is awaited alone, and at a high rate a group spans one or two batches.
const AWAIT_GROUP_MAX: usize = 32;

/// The result and timing of one record.
#[derive(Debug)]
pub(crate) struct CompletedRecord {
    /// The record's sequence number within its producer.
    pub(crate) number: u64,
    /// The size of its value.
    pub(crate) value_bytes: usize,
    /// When the record was due, when the producer accepted it, and when it was acknowledged.
    /// Without a schedule, `sent` equals `due`.
    pub(crate) due: Instant,
    pub(super) sent: Instant,
    pub(crate) acknowledged: Instant,
    /// Whether the record was acknowledged or failed.
    pub(crate) result: Result<(), Error>,
}

/// A record that awaits its acknowledgement.
pub(crate) struct InFlightRecord {
    pub(crate) number: u64,
    pub(crate) value_bytes: usize,
    pub(crate) due: Instant,
    pub(crate) sent: Instant,
    pub(crate) pending: DeliveryFuture,
}

/// Sends records until the pacer ends, and waits for all their results.
///
/// # Errors
/// The producer rejected a record. Sending stops, but the records already sent are still awaited.
pub(super) async fn generate(
    producer: &Producer,
    mut pacer: Pacer,
    record: impl Fn(u64, Instant) -> ProducerRecord,
    on_completed: impl Fn(Vec<CompletedRecord>) + Send + 'static,
) -> Result<(), Error> {
    let (in_flight, collector) = spawn_collector(on_completed);
    let mut result = Ok(());
    'turns: while let Some(numbers) = pacer.next().await {
        for number in numbers {
            let due = pacer.due(number);
            let record = record(number, due);
            let value_bytes = record.value.as_ref().map_or(0, bytes::Bytes::len);
            let pending = match producer.queue(record).await {
                Ok(pending) => pending,
                Err(error) => {
                    result = Err(error);
                    break 'turns;
                }
            };
            let sent = if pacer.is_scheduled() { Instant::now() } else { due };
            if in_flight
                .send(InFlightRecord { number, value_bytes, due, sent, pending })
                .await
                .is_err()
            {
                break 'turns;
            }
        }
    }

    drop(in_flight);
    producer.flush().await;
    collector.await.expect("the result task panicked");
    result
}

/// Starts a task that reports the result of each record. It ends after the sender is dropped.
pub(crate) fn spawn_collector(
    on_completed: impl Fn(Vec<CompletedRecord>) + Send + 'static,
) -> (Sender<InFlightRecord>, JoinHandle<()>) {
    let (in_flight, records) = mpsc::channel(IN_FLIGHT_MAX);
    (in_flight, tokio::spawn(collect_results(records, on_completed)))
}

async fn collect_results(
    mut records: Receiver<InFlightRecord>,
    on_completed: impl Fn(Vec<CompletedRecord>),
) {
    let mut waiting = FuturesUnordered::new();
    let mut is_closed = false;
    while !is_closed || !waiting.is_empty() {
        let mut group = Vec::new();
        select! {
            biased;
            Some(completed) = waiting.next() => on_completed(completed),
            count = records.recv_many(&mut group, AWAIT_GROUP_MAX), if !is_closed => {
                is_closed = count == 0;
                if count > 0 {
                    waiting.push(await_group(group));
                }
            }
        }
    }
}

async fn await_group(records: Vec<InFlightRecord>) -> Vec<CompletedRecord> {
    let mut completed = Vec::with_capacity(records.len());
    let mut acknowledged = Instant::now();
    for InFlightRecord { number, value_bytes, due, sent, pending } in records {
        let mut delivery = std::pin::pin!(pending.delivery());
        // A result that is ready reuses the previous timestamp. Reading the clock for every record
        // would be the largest cost here.
        let result = match delivery.as_mut().now_or_never() {
            Some(result) => result,
            None => {
                let result = delivery.await;
                acknowledged = Instant::now();
                result
            }
        };
        let result = result.map(drop);
        completed.push(CompletedRecord { number, value_bytes, due, sent, acknowledged, result });
    }
    completed
}

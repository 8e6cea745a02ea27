//! The load generator: one producer sends each record when it is due, and reports each result with
//! its timing.

use client::{Error, Producer, ProducerRecord, producer::Sent};
use futures_util::{FutureExt as _, StreamExt as _, stream::FuturesUnordered};
use tokio::{
    select,
    sync::mpsc::{self, Receiver},
    time::Instant,
};

use super::turns::Turns;

/// The maximum number of sent records that are queued for result collection.
const UNTOLD_MAX: usize = 1 << 16;

/// The maximum number of records that one future awaits. Partitions respond in any order, and a
/// future per record would cost more than sending it. Records are grouped as they arrive: at a low
/// rate each is awaited alone, and at a high rate a group spans one or two batches.
const WAITED_FOR_AS_ONE_MAX: usize = 32;

/// The result and timing of one record.
#[derive(Debug)]
pub(super) struct Settled {
    /// The record's sequence number within its producer.
    pub(super) number: u64,
    /// The size of its value.
    pub(super) value_bytes: usize,
    /// When the record was due, when the producer accepted it, and when it was acknowledged.
    /// Without a schedule, `sent` equals `due`.
    pub(super) due: Instant,
    pub(super) sent: Instant,
    pub(super) acknowledged: Instant,
    /// Whether the record was acknowledged or failed.
    pub(super) result: Result<(), Error>,
}

/// A record that awaits its acknowledgement.
struct Underway {
    number: u64,
    value_bytes: usize,
    due: Instant,
    sent: Instant,
    answer: Sent,
}

/// Sends records until the pacer ends, and waits for all their results.
///
/// # Errors
/// The producer rejected a record. Sending stops, but the records already sent are still awaited.
pub(super) async fn generate(
    producer: &Producer,
    mut turns: Turns,
    record: impl Fn(u64, Instant) -> ProducerRecord,
    tell: impl Fn(Vec<Settled>) + Send + 'static,
) -> Result<(), Error> {
    let (underway, records) = mpsc::channel(UNTOLD_MAX);
    let telling = tokio::spawn(tell_all(records, tell));
    let mut result = Ok(());
    'turns: while let Some(numbers) = turns.next().await {
        for number in numbers {
            let due = turns.due(number);
            let record = record(number, due);
            let value_bytes = record.value.as_ref().map_or(0, bytes::Bytes::len);
            let answer = match producer.queue(record).await {
                Ok(answer) => answer,
                Err(error) => {
                    result = Err(error);
                    break 'turns;
                }
            };
            let sent = if turns.are_scheduled() { Instant::now() } else { due };
            if underway.send(Underway { number, value_bytes, due, sent, answer }).await.is_err() {
                break 'turns;
            }
        }
    }
    drop(underway);
    producer.flush().await;
    telling.await.expect("the result task panicked");
    result
}

async fn tell_all(mut records: Receiver<Underway>, tell: impl Fn(Vec<Settled>)) {
    let mut waiting = FuturesUnordered::new();
    let mut is_over = false;
    while !is_over || !waiting.is_empty() {
        let mut together = Vec::new();
        select! {
            biased;
            Some(settled) = waiting.next() => tell(settled),
            count = records.recv_many(&mut together, WAITED_FOR_AS_ONE_MAX), if !is_over => {
                is_over = count == 0;
                if count > 0 {
                    waiting.push(settle(together));
                }
            }
        }
    }
}

async fn settle(records: Vec<Underway>) -> Vec<Settled> {
    let mut settled = Vec::with_capacity(records.len());
    let mut acknowledged = Instant::now();
    for Underway { number, value_bytes, due, sent, answer } in records {
        let mut delivery = std::pin::pin!(answer.delivery());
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
        settled.push(Settled { number, value_bytes, due, sent, acknowledged, result });
    }
    settled
}

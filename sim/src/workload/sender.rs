//! A producer that records every send and its result in the history.

use client::{
    Cluster, Delivery, Error, Producer, ProducerOptions, ProducerRecord, producer::DeliveryFuture,
};
use protocol::{Offset, TopicPartition};

use crate::history::{ClientAction, History, Kind, ProcessId, ProcessPool, ProducerMode, Reason};

/// A recording producer. Several of its records may be in flight at once.
#[derive(Debug)]
pub struct Sender {
    producer: Producer,
    history: History,
    lanes: ProcessPool,
    care: ProducerMode,
}

/// A record in flight.
#[derive(Debug)]
#[must_use = "the history records the result only when the delivery is awaited"]
pub struct Sending {
    sent: DeliveryFuture,
    pending: PendingOp,
}

/// A send whose invocation is in the history, but not yet its completion.
#[derive(Debug)]
struct PendingOp {
    history: History,
    lanes: ProcessPool,
    process: ProcessId,
    invocation: ClientAction,
}

impl Sender {
    /// Creates a producer that records into `history`.
    #[must_use]
    pub fn new(history: &History, cluster: Cluster, options: ProducerOptions) -> Self {
        let care = ProducerMode { acks: options.acks, is_idempotent: options.idempotence };
        let producer = Producer::new(cluster, options);
        Self { producer, history: history.clone(), lanes: ProcessPool::default(), care }
    }

    /// Queues a record. `partition` is its expected partition, or `None` if the client's
    /// partitioner chooses.
    ///
    /// # Errors
    /// The record was not queued, so it is definitely not in the log.
    pub async fn queue(
        &self,
        record: ProducerRecord,
        partition: Option<TopicPartition>,
    ) -> Result<Sending, Error> {
        let value = record.value.clone().unwrap_or_default();
        let pending = PendingOp {
            history: self.history.clone(),
            lanes: self.lanes.clone(),
            process: self.lanes.acquire(&self.history),
            invocation: ClientAction::Send { partition, value, offset: None, care: self.care },
        };
        self.history.record(pending.process, Kind::Invoke, pending.invocation.clone());
        match self.producer.queue(record).await {
            Ok(sent) => Ok(Sending { sent, pending }),
            Err(error) => {
                pending.record_failure(&error);
                Err(error)
            }
        }
    }

    /// Waits until no record is in flight.
    pub async fn flush(&self) {
        self.producer.flush().await;
    }
}

impl Sending {
    /// Waits for the result and records it in the history.
    ///
    /// # Errors
    /// The record was not acknowledged. It may still be in the log, now or later.
    pub async fn delivery(self) -> Result<Delivery, Error> {
        let Self { sent, pending } = self;
        let delivery = sent.delivery().await;
        match &delivery {
            Ok(Delivery { topic, partition, offset, .. }) => {
                let at = TopicPartition { topic: topic.clone(), partition: *partition };
                pending.record_ack(at, *offset);
            }
            Err(error) => pending.record_indeterminate(error),
        }
        delivery
    }
}

impl PendingOp {
    fn record_failure(self, error: &Error) {
        self.history.record(self.process, Kind::Fail(Reason::of(error)), self.invocation);
        self.lanes.release(self.process);
    }

    fn record_ack(self, at: TopicPartition, offset: Option<Offset>) {
        let ClientAction::Send { value, care, .. } = self.invocation else {
            unreachable!("the operation is a send")
        };
        let done = ClientAction::Send { partition: Some(at), value, offset, care };
        self.history.record(self.process, Kind::Ok, done);
        self.lanes.release(self.process);
    }

    /// Records an indeterminate result. The send may still take effect, so its process is never
    /// reused.
    fn record_indeterminate(self, error: &Error) {
        self.history.record(self.process, Kind::Info(Reason::of(error)), self.invocation);
    }
}

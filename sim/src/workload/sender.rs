//! A producer that records every send and its result in the history.

use client::{
    Cluster, Delivery, Error, Producer, ProducerOptions, ProducerRecord, producer::DeliveryFuture,
};
use protocol::{Offset, TopicPartition};

use crate::history::{ClientAction, History, Kind, ProcessId, ProcessPool, ProducerMode, Reason};

/// A recording producer. Several of its records may be in flight at once.
#[derive(Debug)]
pub(crate) struct Sender {
    producer: Producer,
    history: History,
    processes: ProcessPool,
    mode: ProducerMode,
}

/// A record in flight.
#[derive(Debug)]
#[must_use = "the history records the result only when the delivery is awaited"]
pub(crate) struct Sending {
    sent: DeliveryFuture,
    pending: PendingOp,
}

/// A send whose invocation is in the history, but not yet its completion.
#[derive(Debug)]
struct PendingOp {
    history: History,
    processes: ProcessPool,
    process: ProcessId,
    invocation: ClientAction,
}

impl Sender {
    /// Creates a producer that records into `history`.
    #[must_use]
    pub(crate) fn new(history: &History, cluster: Cluster, options: ProducerOptions) -> Self {
        let mode = ProducerMode { acks: options.acks, is_idempotent: options.idempotence };
        let producer = Producer::new(cluster, options);
        Self { producer, history: history.clone(), processes: ProcessPool::default(), mode }
    }

    /// Queues a record. `partition` is its expected partition, or `None` if the client's
    /// partitioner chooses.
    ///
    /// # Errors
    /// The record was not queued, so it is definitely not in the log.
    pub(crate) async fn queue(
        &self,
        record: ProducerRecord,
        partition: Option<TopicPartition>,
    ) -> Result<Sending, Error> {
        let value = record.value.clone().unwrap_or_default();
        let pending = PendingOp {
            history: self.history.clone(),
            processes: self.processes.clone(),
            process: self.processes.acquire(&self.history),
            invocation: ClientAction::Send { partition, value, offset: None, mode: self.mode },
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
    pub(crate) async fn flush(&self) {
        self.producer.flush().await;
    }
}

impl Sending {
    /// Waits for the result and records it in the history.
    ///
    /// # Errors
    /// The record was not acknowledged. It may still be in the log, now or later.
    pub(crate) async fn delivery(self) -> Result<Delivery, Error> {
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
        self.processes.release(self.process);
    }

    fn record_ack(self, at: TopicPartition, offset: Option<Offset>) {
        let ClientAction::Send { value, mode, .. } = self.invocation else {
            unreachable!("the operation is a send")
        };
        let done = ClientAction::Send { partition: Some(at), value, offset, mode };
        self.history.record(self.process, Kind::Ok, done);
        self.processes.release(self.process);
    }

    /// Records an indeterminate result. The send may still take effect, so its process is never
    /// reused.
    fn record_indeterminate(self, error: &Error) {
        self.history.record(self.process, Kind::Info(Reason::of(error)), self.invocation);
    }
}

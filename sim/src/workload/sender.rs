//! A producer that records every send and its result in the history.

use client::{Cluster, Delivery, Error, Producer, ProducerOptions, ProducerRecord, producer::Sent};
use protocol::{Offset, TopicPartition};

use crate::history::{Act, Care, History, Kind, Lanes, ProcessId, Reason};

/// A recording producer. Several of its records may be in flight at once.
#[derive(Debug)]
pub struct Sender {
    producer: Producer,
    history: History,
    lanes: Lanes,
    care: Care,
}

/// A record in flight.
#[derive(Debug)]
#[must_use = "the history records the result only when the delivery is awaited"]
pub struct Sending {
    sent: Sent,
    noted: Noted,
}

/// A send whose invocation is in the history, but not yet its completion.
#[derive(Debug)]
struct Noted {
    history: History,
    lanes: Lanes,
    process: ProcessId,
    asked: Act,
}

impl Sender {
    /// Creates a producer that records into `history`.
    #[must_use]
    pub fn new(history: &History, cluster: Cluster, options: ProducerOptions) -> Self {
        let care = Care { acks: options.acks, is_idempotent: options.idempotence };
        let producer = Producer::new(cluster, options);
        Self { producer, history: history.clone(), lanes: Lanes::default(), care }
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
        let noted = Noted {
            history: self.history.clone(),
            lanes: self.lanes.clone(),
            process: self.lanes.enter(&self.history),
            asked: Act::Send { partition, value, offset: None, care: self.care },
        };
        self.history.note(noted.process, Kind::Invoke, noted.asked.clone());
        match self.producer.queue(record).await {
            Ok(sent) => Ok(Sending { sent, noted }),
            Err(error) => {
                noted.refused(&error);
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
        let Self { sent, noted } = self;
        let delivery = sent.delivery().await;
        match &delivery {
            Ok(Delivery { topic, partition, offset, .. }) => {
                let at = TopicPartition { topic: topic.clone(), partition: *partition };
                noted.acknowledged(at, *offset);
            }
            Err(error) => noted.given_up(error),
        }
        delivery
    }
}

impl Noted {
    fn refused(self, error: &Error) {
        self.history.note(self.process, Kind::Fail(Reason::of(error)), self.asked);
        self.lanes.leave(self.process);
    }

    fn acknowledged(self, at: TopicPartition, offset: Option<Offset>) {
        let Act::Send { value, care, .. } = self.asked else {
            unreachable!("the operation is a send")
        };
        let done = Act::Send { partition: Some(at), value, offset, care };
        self.history.note(self.process, Kind::Ok, done);
        self.lanes.leave(self.process);
    }

    /// Records an indeterminate result. The send may still take effect, so its process is never
    /// reused.
    fn given_up(self, error: &Error) {
        self.history.note(self.process, Kind::Info(Reason::of(error)), self.asked);
    }
}

//! A producer whose every record is in the history, with what its sender was told of it.

use client::{Cluster, Delivery, Error, Producer, ProducerOptions, ProducerRecord, producer::Sent};
use protocol::{Offset, TopicPartition};

use crate::history::{Act, Care, History, Kind, Lanes, ProcessId, Reason};

/// One client that sends. Its records may be under way at the same time.
#[derive(Debug)]
pub struct Sender {
    producer: Producer,
    history: History,
    lanes: Lanes,
    care: Care,
}

/// A record on its way.
#[derive(Debug)]
#[must_use = "the history has no end of it before somebody waits for it"]
pub struct Sending {
    sent: Sent,
    noted: Noted,
}

/// What the history has of a record so far.
#[derive(Debug)]
struct Noted {
    history: History,
    lanes: Lanes,
    process: ProcessId,
    asked: Act,
}

impl Sender {
    /// A client that has sent nothing yet.
    #[must_use]
    pub fn new(history: &History, cluster: Cluster, options: ProducerOptions) -> Self {
        let care = Care { acks: options.acks, is_idempotent: options.idempotence };
        let producer = Producer::new(cluster, options);
        Self { producer, history: history.clone(), lanes: Lanes::default(), care }
    }

    /// Sends a record that belongs into a partition; into none if the library chooses one.
    ///
    /// # Errors
    /// It wasn't taken, and is nowhere.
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

    /// Waits until nothing is under way.
    pub async fn flush(&self) {
        self.producer.flush().await;
    }
}

impl Sending {
    /// Waits for what becomes of it.
    ///
    /// # Errors
    /// Nobody acknowledged it. It may be there all the same, now or later.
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
        let Act::Send { value, care, .. } = self.asked else { unreachable!("a record was sent") };
        let done = Act::Send { partition: Some(at), value, offset, care };
        self.history.note(self.process, Kind::Ok, done);
        self.lanes.leave(self.process);
    }

    /// The library tried for as long as it was to. Its process goes on as nobody: what it did may
    /// still happen.
    fn given_up(self, error: &Error) {
        self.history.note(self.process, Kind::Info(Reason::of(error)), self.asked);
    }
}

//! The library's transactional producer, with every step recorded in the history.
//!
//! An outcome is recorded as definite whenever the library says that it is, so the checker also
//! tests the library's classification of errors.

use std::time::Duration;

use anyhow::Result;
use client::{
    Cluster, GroupMetadata, Offsets, ProducerOptions, ProducerRecord, TransactionError,
    TransactionOptions, TransactionalProducer, producer::DeliveryFuture,
};
use jepsen::transactions::{Event, Group, Outcome, Source, TransactionNumber};
use protocol::{TopicPartition, TransactionProtocol};
use tokio::time::sleep;

use crate::{
    entity::{Rng, task_rng},
    history::{
        History,
        transactions::{Session, encode},
    },
    trace::now,
};

/// The time limit of each call and each delivery. Many faults last longer.
const CALL_TIME_MAX: Duration = Duration::from_secs(8);

/// The pause before a commit or an abort is called again.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// The protocols that the producers of a run may speak, if the cluster has them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocols {
    /// The newest one.
    Newest,
    OnlyV1,
    /// Each instance picks one, so a transactional id changes back and forth.
    Mixed,
}

impl Protocols {
    /// The options of a new instance, with a transaction timeout of a few seconds.
    pub(crate) fn options(self, transactional_id: &str) -> TransactionOptions {
        let mut options = TransactionOptions::new(transactional_id);
        options.timeout = Duration::from_millis(task_rng().gen_range(800..4_000));
        if self == Self::OnlyV1 || self == Self::Mixed && task_rng().gen_bool(0.5) {
            options.protocol_max = TransactionProtocol::V1;
        }
        options.producer = ProducerOptions {
            ack_timeout: Duration::from_secs(2),
            delivery_timeout: CALL_TIME_MAX,
            block_max: CALL_TIME_MAX,
            ..ProducerOptions::default()
        };
        options
    }
}

/// One producer instance.
#[derive(Debug)]
pub(crate) struct RecordedProducer {
    producer: TransactionalProducer,
    history: History,
    session: usize,
}

impl RecordedProducer {
    pub(crate) async fn init(
        history: &History,
        cluster: Cluster,
        options: TransactionOptions,
    ) -> Result<Self> {
        let (transactional_id, init_sent_at) = (options.transactional_id.to_string(), now());
        let producer = TransactionalProducer::init(cluster, options).await?;
        let session = history.transactions(|log| {
            log.sessions.push(Session { transactional_id, init_sent_at, init_answered_at: now() });
            log.sessions.len() - 1
        });
        Ok(Self { producer, history: history.clone(), session })
    }

    pub(crate) fn begin(&mut self) -> Result<Transaction<'_>> {
        let Self { producer, history, session } = self;
        producer.begin()?;
        let (id_and_epoch, protocol) = (producer.producer_id_and_epoch(), producer.protocol());
        let number = history.transactions(|log| log.begin(*session, id_and_epoch, protocol));
        Ok(Transaction { producer, history, number, has_failed: false })
    }
}

/// An open transaction.
#[derive(Debug)]
pub(crate) struct Transaction<'a> {
    producer: &'a mut TransactionalProducer,
    history: &'a History,
    number: TransactionNumber,
    /// A call has failed, so the application aborts.
    has_failed: bool,
}

impl Transaction<'_> {
    /// Queues a record with a new value. `source` is the input that it derives from.
    pub(crate) async fn send(&mut self, to: &TopicPartition, source: Option<Source>) {
        let value = self.history.transactions(|log| {
            let (key, value) = (log.key(to), log.new_value());
            log.events.push(Event::Send { transaction: self.number, key, value, source });
            value
        });
        let record = ProducerRecord::new(to.topic.clone(), encode(value));
        self.send_unrecorded(record.with_partition(to.partition)).await;
    }

    /// Queues a record for a topic with compaction or retention, which the checker does not model.
    pub(crate) async fn send_unrecorded(
        &mut self,
        record: ProducerRecord,
    ) -> Option<DeliveryFuture> {
        let queued = self.producer.queue(record).await.ok();
        self.has_failed |= queued.is_none();
        queued
    }

    /// Waits for the results of the queued records.
    pub(crate) async fn flush(&mut self) {
        self.producer.flush().await;
    }

    pub(crate) async fn send_offsets(
        &mut self,
        group: Group,
        member: GroupMetadata,
        offsets: &Offsets,
    ) {
        self.history.transactions(|log| {
            for (partition, next) in offsets {
                let (key, offset) = (log.key(partition), jepsen::Offset(next.offset.0));
                log.events.push(Event::SendOffset { transaction: self.number, group, key, offset });
            }
        });
        self.has_failed |= self.producer.send_offsets(member, offsets).await.is_err();
    }

    /// Commits, or aborts if that is impossible. Returns whether the transaction committed.
    ///
    /// # Errors
    /// The producer has failed for good.
    pub(crate) async fn commit(self) -> Result<bool> {
        if !self.has_failed {
            self.history.transactions(|log| log.request_commit(self.number));
            loop {
                match self.producer.commit().await {
                    Ok(()) => return self.end(Outcome::Committed, Ok(true)),
                    Err(TransactionError::OutcomeUnknown(_)) => sleep(RETRY_PAUSE).await,
                    Err(TransactionError::Abortable(_)) => break,
                    Err(error) if error.leaves_in_doubt() => {
                        return self.end(Outcome::Unknown, Err(error));
                    }
                    Err(error) => return self.end(Outcome::Aborted, Err(error)),
                }
            }
        }
        self.abort().await.map(|()| false)
    }

    /// # Errors
    /// The producer has failed for good.
    pub(crate) async fn abort(self) -> Result<()> {
        loop {
            match self.producer.abort().await {
                Err(TransactionError::Abortable(_)) => sleep(RETRY_PAUSE).await,
                result => return self.end(Outcome::Aborted, result),
            }
        }
    }

    fn end<T>(self, outcome: Outcome, result: Result<T, TransactionError>) -> Result<T> {
        if let Err(error @ TransactionError::InvalidState { .. }) = &result {
            panic!("the producer refuses a call that its last error asked for: {error}");
        }
        self.history.transactions(|log| log.end(self.number, outcome));
        Ok(result?)
    }
}

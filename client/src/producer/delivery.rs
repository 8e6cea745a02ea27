//! Reports delivery results to callers. All records of a batch share one result, or one per part if
//! the batch was split.

use std::{ops::Range, sync::Arc};

use protocol::{Timestamp, TopicPartition, sync::Mutex};
use tokio::sync::{Notify, OwnedSemaphorePermit};

use super::{
    Delivery,
    accumulator::{Appended, Outcome},
};
use crate::error::Error;

/// The pending result of a queued record. Dropping it does not cancel the send.
#[derive(Debug)]
#[must_use = "the send may have failed; await its delivery"]
pub struct DeliveryFuture {
    batch: Arc<BatchResult>,
    /// The record's index in its batch.
    index: i32,
    timestamp: Timestamp,
}

impl DeliveryFuture {
    /// Waits for the acknowledgement.
    ///
    /// # Errors
    /// If the record was not delivered; see [`Producer::send`](super::Producer::send).
    pub async fn delivery(self) -> Result<Delivery, Error> {
        loop {
            // Register before checking, so that no notification is missed.
            let notified = self.batch.changed.notified();
            if let Some(delivery) = self.try_delivery() {
                return delivery;
            }
            notified.await;
        }
    }

    /// The record's result, if it has been reported.
    fn try_delivery(&self) -> Option<Result<Delivery, Error>> {
        let state = self.batch.state.lock();
        let (part, outcome) = state.outcomes.iter().find(|(part, _)| part.contains(&self.index))?;
        let delivery = |appended: &Appended| Delivery {
            topic: self.batch.partition.topic.clone(),
            partition: self.batch.partition.partition,
            offset: appended.base_offset.map(|base| base.plus((self.index - part.start).into())),
            timestamp: appended.log_append_time.unwrap_or(self.timestamp),
        };
        Some(outcome.as_ref().map(delivery).map_err(Error::clone))
    }
}

/// The result of a batch, shared by its records.
#[derive(Debug)]
struct BatchResult {
    partition: TopicPartition,
    state: Mutex<State>,
    /// Notified when an outcome is added.
    changed: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// Outcomes by range of record indexes. The first match wins.
    outcomes: Vec<(Range<i32>, Outcome)>,
    /// The buffer space that the records occupy.
    permit: Option<OwnedSemaphorePermit>,
}

/// Reports a batch's result to its records' futures. Dropping it releases their buffer space and
/// fails those without a result with [`Error::Closed`].
#[derive(Debug)]
pub(super) struct DeliveryNotifier(Arc<BatchResult>);

impl DeliveryNotifier {
    /// Creates the notifier for a batch of this partition.
    pub(super) fn new(partition: TopicPartition) -> Self {
        Self(Arc::new(BatchResult { partition, state: Mutex::default(), changed: Notify::new() }))
    }

    /// Registers a record and takes over its buffer space.
    pub(super) fn register(
        &self,
        index: i32,
        timestamp: Timestamp,
        permit: OwnedSemaphorePermit,
    ) -> DeliveryFuture {
        match &mut self.0.state.lock().permit {
            Some(held) => held.merge(permit),
            first => *first = Some(permit),
        }
        DeliveryFuture { batch: self.0.clone(), index, timestamp }
    }

    /// Reports the outcome of a range of records.
    pub(super) fn complete(&self, records: Range<i32>, outcome: Outcome) {
        self.0.state.lock().outcomes.push((records, outcome));
        self.0.changed.notify_waiters();
    }
}

impl Drop for DeliveryNotifier {
    fn drop(&mut self) {
        // Outcomes that were reported earlier take precedence over this one.
        self.complete(0..i32::MAX, Err(Error::Closed));
        self.0.state.lock().permit = None;
    }
}

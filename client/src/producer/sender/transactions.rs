//! The sender's part in transactions: it sends the transaction manager's requests, and holds back
//! or discards batches as the manager says.

use std::{collections::BTreeSet, sync::Arc};

use futures_util::FutureExt;
use protocol::TopicPartition;
use tokio::time::Instant;

use super::{Event, Sender};
use crate::{
    cluster::Cluster,
    error::Error,
    producer::{
        accumulator::CompletedBatch,
        transactional::{
            Transactions,
            manager::{Failure, Response},
            requests::Coordinators,
        },
    },
};

/// The sender's state for a transactional producer.
pub(super) struct TransactionDriver {
    pub(super) shared: Arc<Transactions>,
    coordinators: Arc<Coordinators>,
    /// Ready partitions that the manager has not admitted yet.
    held: BTreeSet<TopicPartition>,
}

impl TransactionDriver {
    pub(super) fn new(cluster: Cluster, shared: Arc<Transactions>) -> Self {
        let coordinators = Arc::new(Coordinators::new(cluster, shared.options.clone()));
        Self { shared, coordinators, held: BTreeSet::new() }
    }
}

impl Sender {
    /// Whether a ready partition's next batch may be sent. If not, the partition is held until the
    /// manager's state changes.
    pub(super) fn admit(&mut self, partition: &TopicPartition) -> bool {
        let Some(driver) = &mut self.transactions else { return true };
        // A partition whose batches were discarded must not join the next transaction.
        let has_batch = self.shared.accumulator.lock().next_bytes(partition) > 0;
        if has_batch && driver.shared.manager().admit(partition) {
            return true;
        }
        if has_batch {
            driver.held.insert(partition.clone());
        } else {
            self.shared.accumulator.lock().put_back(partition);
        }
        false
    }

    /// Tells the manager about failed batches. This precedes their deliveries, so that an
    /// application that has seen a record fail cannot commit.
    pub(super) fn report_failures<T>(&self, completed: &[CompletedBatch<T>]) {
        let Some(driver) = &self.transactions else { return };
        let mut errors =
            completed.iter().filter_map(|batch| batch.result.as_ref().err()).peekable();
        if errors.peek().is_none() {
            return;
        }
        let mut manager = driver.shared.manager();
        errors.for_each(|error| manager.on_batch_failed(error.clone()));
        if self.shared.accumulator.lock().has_sequence_gap() {
            manager.on_sequence_gap();
        }
    }

    /// Discards the batches of a failed transaction and starts the manager's next request. Returns
    /// the manager's wake-up time.
    pub(super) fn drive_transaction(&mut self, now: Instant) -> Option<Instant> {
        let driver = self.transactions.as_ref()?;
        let (transactions, coordinators) = (driver.shared.clone(), driver.coordinators.clone());
        if transactions.manager().discards_records() {
            self.shared.accumulator.lock().fail_all(&Error::TransactionAborted);
            self.release_held();
            self.report_results();
        }
        let is_idle = self.broker_queues.values().all(|queue| queue.requests_in_flight == 0);
        let mut manager = transactions.manager();
        // Read under the manager's lock: otherwise the application could queue a record and start
        // the commit in between.
        let is_drained = is_idle && self.shared.accumulator.lock().is_empty();
        if let Some(request) = manager.poll(now, is_drained) {
            let (producer, protocol) = (manager.producer(), manager.protocol());
            let sending = async move {
                let result = coordinators.send(&request, producer, protocol).await;
                if let Err(failure) = &result {
                    tracing::debug!(?request, ?failure, "transaction request failed");
                }
                Event::CoordinatorResponded(result)
            };
            self.events.push(sending.boxed());
        }
        transactions.changed.notify_waiters();
        manager.wake_at()
    }

    pub(super) fn on_coordinator_response(&mut self, result: Result<Response, Failure>) {
        let Some(driver) = &self.transactions else { return };
        let mut manager = driver.shared.manager();
        manager.on_response(result, Instant::now(), &*self.shared.cluster.env().entropy);
        let mut accumulator = self.shared.accumulator.lock();
        if accumulator.producer_id() != Some(manager.producer()) {
            accumulator.start_epoch(manager.producer());
        }
        drop((manager, accumulator));
        self.release_held();
    }

    fn release_held(&mut self) {
        let Some(driver) = &mut self.transactions else { return };
        let mut accumulator = self.shared.accumulator.lock();
        for partition in std::mem::take(&mut driver.held) {
            accumulator.put_back(&partition);
        }
    }
}

//! The transactional producer.
//!
//! It is a [`Producer`] whose sender task also drives a [`TransactionManager`], the sans-IO state
//! machine with all transaction rules. The methods here only change that state and wait for it, so
//! a dropped future never interrupts a request.

mod error;
pub(super) mod manager;
mod options;
pub(super) mod requests;

use std::{
    fmt,
    pin::pin,
    sync::{Arc, MutexGuard},
};

use protocol::{ProducerEpoch, ProducerId, TransactionProtocol, sync::Mutex};
use tokio::{
    sync::Notify,
    time::{Instant, timeout},
};

use self::manager::{PendingOffsets, TransactionManager};
use super::{Acks, Delivery, DeliveryFuture, Producer, ProducerOptions, ProducerRecord};
use crate::{
    cluster::Cluster,
    deadline::after,
    error::Error,
    group::{GroupMetadata, Offsets},
};

pub use self::{error::TransactionError, options::TransactionOptions};

/// A producer that writes records and consumer offsets atomically: `read_committed` consumers see
/// all of a transaction or none of it. The [crate documentation](crate#exactly-once-processing)
/// shows a consume-transform-produce loop.
///
/// Dropping it leaves an open transaction to the coordinator, which aborts it at its timeout or
/// when the transactional id is initialized again. Until then, `read_committed` consumers of its
/// partitions wait.
///
/// ```no_run
/// use client::{ProducerRecord, TransactionOptions, TransactionalProducer};
///
/// # async fn example(cluster: client::Cluster) -> Result<(), Box<dyn std::error::Error>> {
/// let options = TransactionOptions::new("transfers-1");
/// let mut producer = TransactionalProducer::init(cluster, options).await?;
/// producer.begin()?;
/// producer.send(ProducerRecord::new("debits", "alice,10")).await?;
/// producer.send(ProducerRecord::new("credits", "bob,10")).await?;
/// producer.commit().await?;
/// # Ok(())
/// # }
/// ```
pub struct TransactionalProducer {
    producer: Producer,
    transactions: Arc<Transactions>,
}

/// The transaction state that the producer shares with its sender task.
pub(super) struct Transactions {
    pub(super) options: TransactionOptions,
    /// Locked before the accumulator, if both are held.
    manager: Mutex<TransactionManager>,
    /// Notified when the sender task has changed the manager's state.
    pub(super) changed: Notify,
}

impl Transactions {
    pub(super) fn manager(&self) -> MutexGuard<'_, TransactionManager> {
        self.manager.lock()
    }
}

impl TransactionalProducer {
    /// Creates a producer and gets its id and epoch. This fences every earlier producer with the
    /// same transactional id, and aborts the transaction that it left open.
    ///
    /// # Errors
    /// If an option is invalid, the cluster refuses transactions or the timeout, or the coordinator
    /// does not respond within `block_max`.
    ///
    /// # Panics
    /// If called outside a tokio runtime.
    pub async fn init(cluster: Cluster, options: TransactionOptions) -> Result<Self, Error> {
        options.validate()?;
        let producer_options =
            ProducerOptions { acks: Acks::All, idempotence: true, ..options.producer.clone() };
        let manager = TransactionManager::new(
            options.transactional_id.clone(),
            cluster.options().backoff,
            cluster.options().metadata_age_max,
        );
        let transactions =
            Arc::new(Transactions { options, manager: manager.into(), changed: Notify::new() });
        let producer = Producer::start(cluster, producer_options, Some(transactions.clone()));
        let this = Self { producer, transactions };
        this.wait_until(this.deadline(), TransactionManager::is_epoch_settled).await;
        this.manager().init_result()?;
        Ok(this)
    }

    /// Begins a transaction. Sends no request.
    ///
    /// # Errors
    /// If the previous transaction has not ended, or after a fatal error.
    pub fn begin(&mut self) -> Result<(), TransactionError> {
        self.manager().begin()
    }

    /// Sends a record in the transaction and waits for its acknowledgement, like
    /// [`Producer::send`]. If the future is dropped, the record may be in the transaction.
    ///
    /// # Errors
    /// As [`TransactionalProducer::queue`]. A failed delivery fails the transaction too.
    pub async fn send(&self, record: ProducerRecord) -> Result<Delivery, TransactionError> {
        let delivery = self.queue(record).await?.delivery().await;
        delivery.map_err(|error| self.manager().fail(error))
    }

    /// Queues a record in the transaction, like [`Producer::queue`]. The delivery need not be
    /// awaited, because the commit fails if any record does. Cancel-safe: a dropped call queues
    /// nothing.
    ///
    /// # Errors
    /// If no transaction is open or it has failed. The errors of [`Producer::queue`] fail the
    /// transaction.
    pub async fn queue(&self, record: ProducerRecord) -> Result<DeliveryFuture, TransactionError> {
        self.manager().check_open("send")?;
        self.producer.queue(record).await.map_err(|error| self.fail(error))
    }

    /// Sends all queued records and waits for their results, like [`Producer::flush`].
    pub async fn flush(&self) {
        self.producer.flush().await;
    }

    /// Commits a consumer group's offsets as part of the transaction.
    ///
    /// Pass [`GroupConsumer::group_metadata`](crate::GroupConsumer::group_metadata) as `group`, so
    /// that the coordinator refuses the offsets if the member has lost its partitions (KIP-447). A
    /// bare [`GroupId`](protocol::GroupId) is for manually assigned partitions, and fences nothing.
    ///
    /// If the future is dropped, the offsets may be in the transaction: repeat the call, or abort.
    ///
    /// # Errors
    /// If no transaction is open or it has failed. A refusal, or no response within `block_max`,
    /// fails the transaction.
    pub async fn send_offsets(
        &mut self,
        group: impl Into<GroupMetadata>,
        offsets: &Offsets,
    ) -> Result<(), TransactionError> {
        let pending = PendingOffsets { group: group.into(), offsets: offsets.clone() };
        let deadline = self.deadline();
        // A dropped call may have left its offsets pending.
        self.wait_for_offsets(deadline).await?;
        self.manager().send_offsets(pending)?;
        self.producer.shared.wake_sender.notify_one();
        self.wait_for_offsets(deadline).await
    }

    async fn wait_for_offsets(&self, deadline: Instant) -> Result<(), TransactionError> {
        self.manager().check_open("send offsets")?;
        if !self.wait_until(deadline, |manager| !manager.has_pending_offsets()).await {
            let error = self.manager().timeout_error();
            return Err(self.fail(error));
        }
        self.manager().check_open("send offsets")
    }

    /// Sends the queued records and commits the transaction, waiting at most `block_max`.
    ///
    /// If the future is dropped, the commit continues, and only another `commit` is allowed. That
    /// call returns the result.
    ///
    /// # Errors
    /// [`TransactionError`] says whether the transaction may be committed, and what to call next.
    pub async fn commit(&mut self) -> Result<(), TransactionError> {
        self.manager().commit()?;
        self.producer.shared.accumulator.lock().flush();
        self.end().await
    }

    /// Discards the unsent records and aborts the transaction, waiting at most `block_max`.
    ///
    /// If the future is dropped, the abort continues, and only another `abort` is allowed. That
    /// call returns the result.
    ///
    /// # Errors
    /// [`TransactionError::Abortable`] if the abort has not finished yet. If a commit is under way,
    /// or after a fatal error.
    pub async fn abort(&mut self) -> Result<(), TransactionError> {
        self.manager().abort()?;
        self.end().await
    }

    async fn end(&self) -> Result<(), TransactionError> {
        let wake_sender = &self.producer.shared.wake_sender;
        wake_sender.notify_one();
        let is_settled = self.wait_until(self.deadline(), TransactionManager::is_end_settled).await;
        let result = self.manager().take_end_result();
        if !is_settled {
            // The timeout may have failed the transaction, whose records must now be discarded.
            wake_sender.notify_one();
        }
        result
    }

    /// The error that has failed the current transaction or the producer, if any. It explains a
    /// delivery that ends in [`Error::TransactionAborted`].
    #[must_use]
    pub fn failure(&self) -> Option<TransactionError> {
        self.manager().failure()
    }

    /// The protocol of the current transaction, or else of the next.
    #[must_use]
    pub fn protocol(&self) -> TransactionProtocol {
        self.manager().protocol()
    }

    /// The producer id and epoch of the current transaction, or else of the next.
    #[must_use]
    pub fn producer_id_and_epoch(&self) -> (ProducerId, ProducerEpoch) {
        let producer = self.manager().producer();
        (producer.id, producer.epoch)
    }

    /// Fails the transaction, and has the sender discard its records.
    fn fail(&self, error: Error) -> TransactionError {
        let error = self.manager().fail(error);
        self.producer.shared.wake_sender.notify_one();
        error
    }

    fn deadline(&self) -> Instant {
        after(Instant::now(), self.transactions.options.producer.block_max)
    }

    /// Returns whether `condition` held before the deadline.
    async fn wait_until(
        &self,
        deadline: Instant,
        condition: impl Fn(&TransactionManager) -> bool,
    ) -> bool {
        loop {
            let mut changed = pin!(self.transactions.changed.notified());
            changed.as_mut().enable();
            if condition(&self.manager()) {
                return true;
            }
            if timeout(deadline.saturating_duration_since(Instant::now()), changed).await.is_err() {
                return false;
            }
        }
    }

    fn manager(&self) -> MutexGuard<'_, TransactionManager> {
        self.transactions.manager()
    }
}

impl fmt::Debug for TransactionalProducer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let options = &self.transactions.options;
        f.debug_struct("TransactionalProducer").field("options", options).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;

//! The producer: batching, retries, per-partition ordering and idempotence.
//!
//! [`Producer::send`] appends a record to its partition's open batch. A sender task sends batches
//! to the partition leaders, retries after retriable errors and reports each record's result. All
//! rules are in the accumulator, a sans-IO state machine; the sender only performs I/O.
//! [`TransactionalProducer`] adds transactions to the same parts.

mod accumulator;
mod batch;
mod delivery;
mod options;
mod partition_queue;
mod record;
mod sender;
mod transactional;

use std::{fmt, slice::from_ref, sync::Arc};

use futures_util::FutureExt;
use protocol::{ErrorCode, PartitionIndex, TopicPartition, sync::Mutex};
use tokio::{
    sync::{Notify, OwnedSemaphorePermit, Semaphore},
    task::JoinHandle,
    time::{Instant, timeout},
};

use self::{accumulator::Accumulator, delivery::DeliveryNotifier, transactional::Transactions};
use crate::{
    cluster::{Cluster, Pool},
    deadline::after,
    error::Error,
    metadata_cache::Topic,
    partitioner::PartitionContext,
};

pub use self::{
    delivery::DeliveryFuture,
    options::{Acks, ProducerOptions},
    record::{Delivery, ProducerRecord},
    transactional::{TransactionError, TransactionOptions, TransactionalProducer},
};

/// A Kafka producer. Share it by reference or in an `Arc`.
///
/// Dropping it abandons unacknowledged records, so call [`Producer::flush`] first.
///
/// ```no_run
/// use client::{Producer, ProducerOptions, ProducerRecord, Text};
///
/// # async fn example(cluster: client::Cluster) -> Result<(), client::Error> {
/// let producer = Producer::new(cluster, ProducerOptions::default());
/// // Send one record and wait for its offset:
/// let record = ProducerRecord::to("positions").key_as(&Text, "truck-7")?.value_as(&Text, "48.2,16.4")?;
/// let delivery = producer.send(record).await?;
/// println!("partition {}, offset {:?}", delivery.partition, delivery.offset);
///
/// // Queue many records, so that they are batched:
/// let mut under_way = Vec::new();
/// for number in 0..1000 {
///     let record = ProducerRecord::new("positions", format!("{number}"));
///     under_way.push(producer.queue(record).await?);
/// }
/// for sent in under_way {
///     sent.delivery().await?;
/// }
/// # Ok(())
/// # }
/// ```
pub struct Producer {
    shared: Arc<Shared>,
    task: JoinHandle<()>,
}

/// State shared by the producer and its sender task.
struct Shared {
    cluster: Cluster,
    options: ProducerOptions,
    accumulator: Mutex<Accumulator<DeliveryNotifier>>,
    buffer_space: Arc<Semaphore>,
    /// Wakes the sender when a batch becomes ready earlier than it expects.
    wake_sender: Notify,
    /// Notified when batches complete.
    batch_completed: Notify,
}

impl Producer {
    /// Creates a producer with its own connections, and spawns its sender on the current runtime.
    ///
    /// # Panics
    /// If called outside a tokio runtime.
    #[must_use]
    pub fn new(cluster: Cluster, options: ProducerOptions) -> Self {
        Self::start(cluster, options, None)
    }

    fn start(
        cluster: Cluster,
        options: ProducerOptions,
        transactions: Option<Arc<Transactions>>,
    ) -> Self {
        let settings = options.settings(cluster.options().backoff, transactions.is_some());
        let buffer_space = options.buffer_bytes.min(Semaphore::MAX_PERMITS);
        let shared = Arc::new(Shared {
            accumulator: Mutex::new(Accumulator::new(settings)),
            buffer_space: Arc::new(Semaphore::new(buffer_space)),
            wake_sender: Notify::new(),
            batch_completed: Notify::new(),
            options,
            cluster: cluster.clone(),
        });
        let task = tokio::spawn(sender::run(shared.clone(), Pool::new(cluster), transactions));
        Self { shared, task }
    }

    /// Sends a record and waits for its acknowledgement.
    ///
    /// Awaiting each call before the next sends one record per batch. For throughput, send
    /// concurrently or use [`Producer::queue`].
    ///
    /// # Errors
    /// As [`Producer::queue`]; [`Error::DeliveryTimedOut`]; or the error that ended the retries.
    /// [`Error::leaves_in_doubt`] reports whether the record may have been appended.
    pub async fn send(&self, record: ProducerRecord) -> Result<Delivery, Error> {
        self.queue(record).await?.delivery().await
    }

    /// Queues a record, waiting only for buffer space and topic metadata. Records of one partition
    /// are appended in the order in which these calls return.
    ///
    /// # Errors
    /// If the topic or partition does not exist, the record is too large, or the buffer stays full
    /// for `block_max`. [`Error::InvalidOption`] if the size limits leave no room for any record.
    pub async fn queue(&self, record: ProducerRecord) -> Result<DeliveryFuture, Error> {
        let size = record.size_in_bytes_max();
        let max = self.shared.options.record_bytes_max()?;
        if size > max {
            return Err(Error::RecordTooLarge { size, max });
        }
        let topic = self.topic(&record).await?;
        let size = u32::try_from(size).map_err(|_| Error::RecordTooLarge { size, max })?;
        let permit = self.reserve_buffer(size).await?;
        self.shared.append(&topic, &record, permit)
    }

    /// Reserves `bytes` of buffer space.
    async fn reserve_buffer(&self, bytes: u32) -> Result<OwnedSemaphorePermit, Error> {
        let acquire = || self.shared.buffer_space.clone().acquire_many_owned(bytes);
        let permit = match acquire().now_or_never() {
            Some(reservation) => reservation,
            // The buffer is full, or tokio's cooperative budget is used up.
            None => {
                let after = self.shared.options.block_max;
                timeout(after, acquire()).await.map_err(|_| Error::BufferFull { after })?
            }
        };
        Ok(permit.expect("this semaphore is never closed"))
    }

    /// The metadata of the record's topic. A missing partition triggers a refresh, because it may
    /// have been added recently.
    async fn topic(&self, record: &ProducerRecord) -> Result<Arc<Topic>, Error> {
        let Shared { cluster, options, .. } = &*self.shared;
        let has_partition = |topic: &Topic| {
            record.partition.is_none_or(|index| topic.partitions.contains_key(&index))
        };
        if let Some(topic) = cluster.topic_in_use(&record.topic)
            && has_partition(&topic)
        {
            return Ok(topic);
        }
        let deadline = after(Instant::now(), options.block_max);
        // A single attempt can outlast the deadline if brokers are unresponsive.
        let left = || deadline.saturating_duration_since(Instant::now());
        let mut retries = cluster.retries(options.block_max);
        let subject = format!("topic {}", record.topic);
        let mut failure = Error::from_code(ErrorCode::RequestTimedOut, subject, None);
        loop {
            match timeout(left(), cluster.topic(&record.topic)).await {
                Err(_elapsed) => return Err(failure),
                Ok(Ok(topic)) if has_partition(&topic) => return Ok(topic),
                Ok(Ok(_)) => {
                    failure = no_such_partition(record, record.partition);
                    retries.back_off_if_retriable(failure.clone()).await?;
                    // Other records keep using the cached metadata, which a failed refresh leaves
                    // as is.
                    let refresh = cluster.force_refresh(from_ref(&record.topic));
                    let _refreshed = timeout(left(), refresh).await;
                }
                Ok(Err(error)) => {
                    failure = error.clone();
                    retries.back_off_if_retriable(error).await?;
                }
            }
        }
    }

    /// Sends all queued records without lingering, and waits until each is acknowledged or has
    /// failed. Takes at most the delivery timeout.
    ///
    /// ```no_run
    /// # async fn example(producer: client::Producer) -> Result<(), client::Error> {
    /// use client::ProducerRecord;
    ///
    /// let sent = producer.queue(ProducerRecord::new("positions", "48.2,16.4")).await?;
    /// producer.flush().await;
    /// sent.delivery().await?; // Returns immediately.
    /// # Ok(())
    /// # }
    /// ```
    pub async fn flush(&self) {
        let before = self.shared.accumulator.lock().flush();
        self.shared.wake_sender.notify_one();
        loop {
            let mut batch_completed = std::pin::pin!(self.shared.batch_completed.notified());
            batch_completed.as_mut().enable();
            if self.shared.accumulator.lock().is_complete(before) {
                return;
            }
            batch_completed.await;
        }
    }
}

impl Shared {
    fn append(
        &self,
        topic: &Topic,
        record: &ProducerRecord,
        permit: OwnedSemaphorePermit,
    ) -> Result<DeliveryFuture, Error> {
        let env = self.cluster.env();
        let partition = record.partition.or_else(|| {
            let batch_bytes = self.options.batch_bytes;
            let context = PartitionContext { record, topic, batch_bytes, entropy: &*env.entropy };
            self.options.partitioner.partition(&context)
        });
        let partition = partition
            .filter(|index| topic.partitions.contains_key(index))
            .ok_or_else(|| no_such_partition(record, partition))?;
        let to = TopicPartition { topic: record.topic.clone(), partition };
        let timestamp = record.timestamp.unwrap_or_else(|| env.clock.now());
        let new_batch = || (Instant::now(), DeliveryNotifier::new(to.clone()));
        let added = self.accumulator.lock().append(&to, record, timestamp, new_batch);
        if added.is_due_earlier {
            self.wake_sender.notify_one();
        }
        Ok(added.token.register(added.index, timestamp, permit))
    }
}

fn no_such_partition(record: &ProducerRecord, partition: Option<PartitionIndex>) -> Error {
    let subject = match partition {
        Some(partition) => format!("{}-{partition}", record.topic),
        None => record.topic.to_string(),
    };
    Error::from_code(ErrorCode::UnknownTopicOrPartition, subject, None)
}

impl Drop for Producer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl fmt::Debug for Producer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Producer").field("options", &self.shared.options).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;

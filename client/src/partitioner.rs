//! Partitioners, which choose the partition of a record that does not specify one.
//!
//! The default, [`ByKey`], hashes keys as Kafka's Java client does, so that producers in different
//! languages agree, and fills one batch at a time with keyless records. [`RoundRobin`] corresponds
//! to Kafka's `RoundRobinPartitioner`. Implement [`Partitioner`] for any other strategy.

mod by_key;
mod murmur2;
mod round_robin;

use std::fmt;

use protocol::PartitionIndex;

pub use self::{
    by_key::{ByKey, partition_of},
    murmur2::murmur2,
    round_robin::RoundRobin,
};
use crate::{env::Entropy, metadata_cache::Topic, producer::ProducerRecord};

/// Chooses the partition of a record that does not specify one.
///
/// It is called once per record, in queueing order. The choice is final: a record never moves to
/// another partition.
///
/// ```
/// use std::sync::Arc;
///
/// use client::{
///     ProducerOptions,
///     partitioner::{PartitionContext, Partitioner},
///     protocol::PartitionIndex,
/// };
///
/// /// Sends urgent records to partition 0 and partitions the rest by key.
/// #[derive(Debug, Default)]
/// struct UrgentFirst(client::partitioner::ByKey);
///
/// impl Partitioner for UrgentFirst {
///     fn partition(&self, context: &PartitionContext<'_>) -> Option<PartitionIndex> {
///         let is_urgent = context.record.headers.iter().any(|(name, _)| name == "urgent");
///         if is_urgent { Some(PartitionIndex(0)) } else { self.0.partition(context) }
///     }
/// }
///
/// let options = ProducerOptions {
///     partitioner: Arc::new(UrgentFirst::default()),
///     ..ProducerOptions::default()
/// };
/// # let _ = options;
/// ```
pub trait Partitioner: Send + Sync + fmt::Debug + 'static {
    /// The record's partition, or `None` if the topic has no partitions. Returning a partition that
    /// does not exist fails the record.
    fn partition(&self, context: &PartitionContext<'_>) -> Option<PartitionIndex>;
}

/// The inputs of a partitioner.
#[derive(Clone, Copy, Debug)]
pub struct PartitionContext<'a> {
    /// The record.
    pub record: &'a ProducerRecord,
    /// The current metadata of the record's topic.
    pub topic: &'a Topic,
    /// The producer's batch size, in bytes.
    pub batch_bytes: usize,
    /// The random source. Using any other makes a simulation non-deterministic.
    pub entropy: &'a dyn Entropy,
}

#[cfg(test)]
mod tests;

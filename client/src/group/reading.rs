//! The group consumer's methods that delegate to the underlying consumer.

use std::ops::Range;

use protocol::{Offset, TopicPartition};

use super::GroupConsumer;
use crate::{consumer::PositionReset, error::Error, offsets::OffsetSpec};

impl GroupConsumer {
    /// Sets the consumer's rack, like [`Consumer::with_rack`](crate::Consumer::with_rack). It does
    /// not affect the assignment.
    #[must_use]
    pub fn with_rack(mut self, rack: impl Into<String>) -> Self {
        self.consumer.set_rack(rack.into());
        self
    }

    /// The assigned partitions, including paused ones.
    pub fn assignment(&self) -> impl Iterator<Item = &TopicPartition> {
        self.consumer.assignment()
    }

    /// Moves a partition's position, like [`Consumer::seek`](crate::Consumer::seek).
    ///
    /// # Errors
    /// [`Error::NotAssigned`].
    pub fn seek(&mut self, partition: &TopicPartition, spec: OffsetSpec) -> Result<(), Error> {
        self.consumer.seek(partition, spec)
    }

    /// Stops returning records of these partitions until they are resumed, or revoked and assigned
    /// again.
    ///
    /// # Errors
    /// [`Error::NotAssigned`], in which case no partition is paused.
    pub fn pause<'a>(
        &mut self,
        partitions: impl IntoIterator<Item = &'a TopicPartition>,
    ) -> Result<(), Error> {
        self.consumer.pause(partitions)
    }

    /// Resumes paused partitions.
    ///
    /// # Errors
    /// [`Error::NotAssigned`], in which case no partition is resumed.
    pub fn resume<'a>(
        &mut self,
        partitions: impl IntoIterator<Item = &'a TopicPartition>,
    ) -> Result<(), Error> {
        self.consumer.resume(partitions)
    }

    /// The partitions that are paused.
    pub fn paused(&self) -> impl Iterator<Item = &TopicPartition> {
        self.consumer.paused()
    }

    /// A partition's position, like [`Consumer::position`](crate::Consumer::position).
    ///
    /// # Errors
    /// [`Error::NotAssigned`], or if the offset lookup fails.
    pub async fn position(&mut self, partition: &TopicPartition) -> Result<Offset, Error> {
        self.consumer.position(partition).await
    }

    /// The resets since the last call, like [`Consumer::take_resets`](crate::Consumer::take_resets).
    pub fn take_resets(&mut self) -> Vec<PositionReset> {
        self.consumer.take_resets()
    }

    /// The offsets behind open transactions, like [`Consumer::held_back`](crate::Consumer::held_back).
    pub fn held_back(&self) -> impl Iterator<Item = (&TopicPartition, Range<Offset>)> {
        self.consumer.held_back()
    }

    /// A partition's lag, like [`Consumer::lag`](crate::Consumer::lag).
    #[must_use]
    pub fn lag(&self, partition: &TopicPartition) -> Option<i64> {
        self.consumer.lag(partition)
    }
}

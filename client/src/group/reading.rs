//! The group consumer's methods that delegate to the underlying consumer.

use protocol::{Offset, TopicPartition};

use super::GroupConsumer;
use crate::{error::Error, offsets::OffsetSpec};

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

    /// A partition's lag, like [`Consumer::lag`](crate::Consumer::lag).
    #[must_use]
    pub fn lag(&self, partition: &TopicPartition) -> Option<i64> {
        self.consumer.lag(partition)
    }
}

//! The record that a producer sends, and the result of its delivery.

use bytes::Bytes;
use protocol::{
    Offset, PartitionIndex, Timestamp, TopicName,
    records::{BatchBuilder, RecordHeader},
};

use crate::{
    error::Error,
    serialization::{Part, Serialize},
};

/// A record to send.
///
/// ```
/// use client::{ProducerRecord, Text};
///
/// let record = ProducerRecord::to("positions")
///     .key_as(&Text, "truck-7")?
///     .value_as(&Text, "48.2,16.4")?
///     .header("source", "gps");
/// // The same record from bytes:
/// let same = ProducerRecord::new("positions", "48.2,16.4").with_key("truck-7").header("source", "gps");
/// assert_eq!(record, same);
/// # Ok::<(), client::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProducerRecord {
    /// The destination topic.
    pub topic: TopicName,
    /// The destination partition, or `None` to let the partitioner choose.
    pub partition: Option<PartitionIndex>,
    /// The key, used for partitioning and compaction.
    pub key: Option<Bytes>,
    /// The value. `None` is a tombstone, which deletes the key in a compacted topic.
    pub value: Option<Bytes>,
    /// The headers, in order. Keys may repeat.
    pub headers: Vec<RecordHeader>,
    /// Milliseconds since the Unix epoch, or `None` for the current time.
    pub timestamp: Option<Timestamp>,
}

impl ProducerRecord {
    /// Creates a record with no key and no value. With only a key added, it is a tombstone.
    #[must_use]
    pub fn to(topic: impl Into<TopicName>) -> Self {
        Self {
            topic: topic.into(),
            partition: None,
            key: None,
            value: None,
            headers: Vec::new(),
            timestamp: None,
        }
    }

    /// Creates a record with a value and no key.
    pub fn new(topic: impl Into<TopicName>, value: impl Into<Bytes>) -> Self {
        Self { value: Some(value.into()), ..Self::to(topic) }
    }

    /// Sets the key.
    #[must_use]
    pub fn with_key(self, key: impl Into<Bytes>) -> Self {
        Self { key: Some(key.into()), ..self }
    }

    /// Sets the partition, bypassing the partitioner.
    #[must_use]
    pub fn with_partition(self, partition: PartitionIndex) -> Self {
        Self { partition: Some(partition), ..self }
    }

    /// Sets the key, serialized with `codec`.
    ///
    /// # Errors
    /// [`Error::Serialization`] if the codec fails.
    pub fn key_as<T: ?Sized>(self, codec: &impl Serialize<T>, key: &T) -> Result<Self, Error> {
        let key = codec.serialize(&self.topic, key);
        let key = key.map_err(|reason| Part::Key.error(&self.topic, reason))?;
        Ok(Self { key, ..self })
    }

    /// Sets the value, serialized with `codec`.
    ///
    /// # Errors
    /// [`Error::Serialization`] if the codec fails.
    pub fn value_as<T: ?Sized>(self, codec: &impl Serialize<T>, value: &T) -> Result<Self, Error> {
        let value = codec.serialize(&self.topic, value);
        let value = value.map_err(|reason| Part::Value.error(&self.topic, reason))?;
        Ok(Self { value, ..self })
    }

    /// Appends a header.
    #[must_use]
    pub fn header(mut self, key: impl Into<String>, value: impl Into<Bytes>) -> Self {
        self.headers.push((key.into(), Some(value.into())));
        self
    }

    /// An upper bound of the record's size in a batch, in bytes.
    pub(crate) fn size_in_bytes_max(&self) -> usize {
        let (key, value) = (self.key.as_deref(), self.value.as_deref());
        BatchBuilder::size_in_bytes_max(key, value, &self.headers)
    }
}

/// The metadata of a delivered record, like Java's `RecordMetadata`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delivery {
    /// The topic.
    pub topic: TopicName,
    /// The partition.
    pub partition: PartitionIndex,
    /// The record's offset. `None` with [`Acks::None`](super::Acks::None), or if the broker
    /// recognised a duplicate but no longer has its offset.
    pub offset: Option<Offset>,
    /// The record's timestamp in milliseconds since the Unix epoch: the broker's time if the topic
    /// uses LogAppendTime, otherwise the record's own.
    pub timestamp: Timestamp,
}

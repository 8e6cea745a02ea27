//! The record type that a consumer returns.

use bytes::Bytes;
use protocol::{
    LeaderEpoch, Offset, Timestamp, TopicPartition,
    records::{RecordHeader, TimestampType},
};

use crate::{
    error::Error,
    serialization::{Deserialize, Part},
};

/// A consumed record and its position.
///
/// The key, value and header values share the memory of their batch or, if it is uncompressed, of
/// the whole Fetch response. Copy any that you keep for long.
///
/// ```
/// use client::{ConsumerRecord, Json, Text};
///
/// #[derive(serde::Deserialize)]
/// struct Position {
///     latitude: f64,
///     longitude: f64,
/// }
///
/// fn show(record: &ConsumerRecord) -> Result<String, client::Error> {
///     let truck: String = record.key_as(&Text)?;
///     let position: Position = record.value_as(&Json)?;
///     Ok(format!("{truck} is at {}, {}", position.latitude, position.longitude))
/// }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerRecord {
    /// The topic and the partition.
    pub partition: TopicPartition,
    /// The record's offset.
    pub offset: Offset,
    /// The epoch of the leader that appended it.
    pub leader_epoch: LeaderEpoch,
    /// The timestamp, in milliseconds since the Unix epoch.
    pub timestamp: Timestamp,
    /// CreateTime or LogAppendTime, according to the topic's `message.timestamp.type`.
    pub timestamp_type: TimestampType,
    /// The key, used for partitioning and compaction.
    pub key: Option<Bytes>,
    /// The value. `None` is a tombstone, which deletes the key in a compacted topic.
    pub value: Option<Bytes>,
    /// The headers, in the order written. Keys may repeat.
    pub headers: Vec<RecordHeader>,
}

impl ConsumerRecord {
    /// Deserializes the key with `codec`.
    ///
    /// # Errors
    /// [`Error::Serialization`] if the codec fails.
    pub fn key_as<T>(&self, codec: &impl Deserialize<T>) -> Result<T, Error> {
        let topic = &self.partition.topic;
        let key = codec.deserialize(topic, self.key.as_ref());
        key.map_err(|reason| Part::Key.error(topic, reason))
    }

    /// Deserializes the value with `codec`.
    ///
    /// # Errors
    /// [`Error::Serialization`] if the codec fails.
    pub fn value_as<T>(&self, codec: &impl Deserialize<T>) -> Result<T, Error> {
        let topic = &self.partition.topic;
        let value = codec.deserialize(topic, self.value.as_ref());
        value.map_err(|reason| Part::Value.error(topic, reason))
    }
}

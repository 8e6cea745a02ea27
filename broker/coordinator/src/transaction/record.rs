//! Converts a transactional id's state to and from its `__transaction_state` record.

use std::collections::BTreeSet;

use bytes::Bytes;
use protocol::{
    DecodeError, PartitionIndex, ProducerId, TopicName, TopicPartition, TransactionProtocol,
    TransactionalId, Versioned as _, bug,
    transaction_record::{PartitionsSchema, TransactionLogKey, TransactionLogValue},
};

use super::{ProducerIdAndEpoch, TransactionMetadata, TransactionState};

const KEY_VERSION: i16 = 0;
/// Every level of `transaction.version` that allows transactions has this version.
const VALUE_VERSION: i16 = 1;

/// A key holds the id's length in 16 bits.
const ID_BYTES_MAX: usize = i16::MAX as usize;

/// More than a batch's header, or than a record's framing with the fixed fields of key and value.
const OVERHEAD_BYTES_MAX: usize = 160;
/// More than a topic's lengths and tagged fields.
const TOPIC_OVERHEAD_BYTES_MAX: usize = 10;

/// A record of `__transaction_state`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionRecord {
    /// The key.
    pub id: TransactionalId,
    /// The value; `None` for a tombstone.
    pub metadata: Option<TransactionMetadata>,
}

impl TransactionRecord {
    /// Whether the id can have a record: it is not empty, and fits in a key.
    #[must_use]
    pub fn is_valid_id(id: &TransactionalId) -> bool {
        (1..=ID_BYTES_MAX).contains(&id.as_str().len())
    }

    /// Encodes the key of a valid id.
    #[must_use]
    pub fn key(id: &TransactionalId) -> Bytes {
        TransactionLogKey { transactional_id: id.clone() }.to_bytes(KEY_VERSION)
    }

    /// Encodes the key and the value.
    #[must_use]
    pub fn to_bytes(&self) -> (Bytes, Option<Bytes>) {
        let value = self.metadata.as_ref().map(|metadata| encode(metadata).to_bytes(VALUE_VERSION));
        (Self::key(&self.id), value)
    }

    /// Decodes a key and a value.
    ///
    /// # Errors
    /// An unknown version or state, or malformed bytes.
    pub fn from_bytes(key: Bytes, value: Option<Bytes>) -> Result<Self, DecodeError> {
        let id = TransactionLogKey::from_bytes(key)?.transactional_id;
        let metadata = value.map(|value| decode(TransactionLogValue::from_bytes(value)?));
        Ok(Self { id, metadata: metadata.transpose()? })
    }
}

/// An upper bound on the size of a record without partitions.
pub(super) fn idle_record_bytes(id: &TransactionalId) -> usize {
    OVERHEAD_BYTES_MAX + id.as_str().len()
}

/// An upper bound on the size of any batch that a transaction with these partitions needs. The
/// batch may begin with the Complete record of the previous transaction.
pub(super) fn batch_bytes(id: &TransactionalId, partitions: &BTreeSet<TopicPartition>) -> usize {
    let mut bytes = OVERHEAD_BYTES_MAX + 2 * idle_record_bytes(id);
    let mut previous = None;
    for TopicPartition { topic, .. } in partitions {
        if previous.replace(topic) != Some(topic) {
            bytes += TOPIC_OVERHEAD_BYTES_MAX + topic.as_str().len();
        }
        bytes += size_of::<PartitionIndex>();
    }
    bytes
}

pub(super) fn by_topic(
    partitions: &BTreeSet<TopicPartition>,
) -> impl Iterator<Item = (TopicName, Vec<PartitionIndex>)> {
    let mut rest = partitions.iter().peekable();
    std::iter::from_fn(move || {
        let topic = rest.peek()?.topic.clone();
        let of_topic = std::iter::from_fn(|| rest.next_if(|next| next.topic == topic));
        let indexes = of_topic.map(|next| next.partition).collect();
        Some((topic, indexes))
    })
}

fn encode(metadata: &TransactionMetadata) -> TransactionLogValue {
    let TransactionMetadata { producer, bumped_from, state, .. } = *metadata;
    let topics = by_topic(&metadata.partitions)
        .map(|(topic, partition_ids)| PartitionsSchema { topic, partition_ids });
    let previous_id = bumped_from.map(|previous| previous.id).filter(|id| *id != producer.id);
    let stored = |id: Option<ProducerId>| id.filter(|_| !bug!(NextProducerIdNotStored));
    TransactionLogValue {
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        transaction_timeout_ms: metadata.timeout_ms,
        transaction_status: state as i8,
        transaction_partitions: (state != TransactionState::Empty).then(|| topics.collect()),
        transaction_last_update_timestamp_ms: metadata.updated_at,
        transaction_start_timestamp_ms: metadata.started_at,
        previous_producer_id: stored(previous_id).unwrap_or_default(),
        next_producer_id: stored(metadata.next_producer_id).unwrap_or_default(),
        // Kafka stores 0 for protocol 1.
        client_transaction_version: match metadata.protocol {
            TransactionProtocol::V1 => 0,
            protocol => protocol.level().into(),
        },
        last_producer_epoch: bumped_from.map(|previous| previous.epoch).unwrap_or_default(),
    }
}

fn decode(value: TransactionLogValue) -> Result<TransactionMetadata, DecodeError> {
    let state = TransactionState::ALL
        .into_iter()
        .find(|state| *state as i8 == value.transaction_status)
        .ok_or(DecodeError::Invalid("unknown transaction state"))?;
    let topics = value.transaction_partitions.filter(|_| state.is_open()).unwrap_or_default();
    let partitions = topics.into_iter().flat_map(|PartitionsSchema { topic, partition_ids }| {
        let of_topic = move |partition| TopicPartition { topic: topic.clone(), partition };
        partition_ids.into_iter().map(of_topic)
    });
    let present = |id: ProducerId| (id.0 >= 0).then_some(id);
    let previous = ProducerIdAndEpoch {
        id: present(value.previous_producer_id).unwrap_or(value.producer_id),
        epoch: value.last_producer_epoch,
    };
    Ok(TransactionMetadata {
        producer: ProducerIdAndEpoch { id: value.producer_id, epoch: value.producer_epoch },
        bumped_from: (previous.epoch.0 >= 0).then_some(previous),
        next_producer_id: present(value.next_producer_id).filter(|_| state.is_prepared()),
        timeout_ms: value.transaction_timeout_ms,
        state,
        partitions: partitions.collect(),
        started_at: value.transaction_start_timestamp_ms,
        updated_at: value.transaction_last_update_timestamp_ms,
        protocol: TransactionProtocol::from_level(value.client_transaction_version),
    })
}

//! The decoded markers and `__transaction_state` records. Events carry only batch headers, so these
//! are read from the disk of the first replica that has them.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use protocol::{
    LeaderEpoch, Offset, TopicPartition, TransactionalId, Versioned,
    records::{Batch, BatchHeader, Batches, ControlRecord},
    transaction_record::{TransactionLogKey, TransactionLogValue},
};

use super::STATE_TOPIC;
use crate::observer::log::BatchInfo;

/// The maximum decompressed size of a batch.
pub(super) const BATCH_BYTES_MAX: usize = 1 << 20;

/// The content of one batch.
#[derive(Clone, Debug)]
pub(super) enum Content {
    Marker {
        committed: bool,
    },
    /// Records of `__transaction_state`. `None` is a tombstone.
    States {
        records: Vec<(TransactionalId, Option<TransactionLogValue>)>,
        appended_at: Duration,
    },
}

/// The contents by partition, base offset and leader epoch, which identify a batch.
#[derive(Debug, Default)]
pub(crate) struct Contents(BTreeMap<TopicPartition, BTreeMap<(Offset, LeaderEpoch), Content>>);

impl Contents {
    /// Whether the content of this batch is needed, and still unknown.
    pub(crate) fn lacks(&self, at: &TopicPartition, header: &BatchHeader) -> bool {
        let batch = BatchInfo::from(header);
        is_needed(at, &batch) && self.get(at, &batch).is_none()
    }

    /// Decodes the valid batches of a segment whose content is lacking.
    pub(crate) fn decode(&mut self, at: &TopicPartition, segment: &[u8], now: Duration) {
        for (header, bytes) in Batches::new(segment).map_while(Result::ok) {
            if self.lacks(at, &header)
                && let Some(content) = decode(bytes, now)
            {
                let key = (header.base_offset, header.partition_leader_epoch);
                self.0.entry(at.clone()).or_default().insert(key, content);
            }
        }
    }

    pub(super) fn forget(&mut self, at: &TopicPartition) {
        self.0.remove(at);
    }

    pub(super) fn get(&self, at: &TopicPartition, batch: &BatchInfo) -> Option<&Content> {
        self.0.get(at)?.get(&(batch.base, batch.epoch))
    }
}

/// Whether the model needs more of a batch than its header.
pub(super) fn is_needed(at: &TopicPartition, batch: &BatchInfo) -> bool {
    if batch.is_control() { batch.is_transactional() } else { at.topic.as_str() == STATE_TOPIC }
}

fn decode(bytes: &[u8], now: Duration) -> Option<Content> {
    let batch = Batch::decode(&Bytes::copy_from_slice(bytes), BATCH_BYTES_MAX).ok()?;
    if batch.header().attributes.is_control() {
        return marker_of(&batch).map(|committed| Content::Marker { committed });
    }
    let records = batch.owned_records().map(|record| {
        let record = record.ok()?;
        let key = TransactionLogKey::from_bytes(record.key?).ok()?;
        let value = record.value.map(TransactionLogValue::from_bytes).transpose().ok()?;
        Some((key.transactional_id, value))
    });
    Some(Content::States { records: records.collect::<Option<_>>()?, appended_at: now })
}

/// Whether the marker in a control batch commits. `None` if compaction has emptied the batch.
pub(super) fn marker_of(batch: &Batch) -> Option<bool> {
    match ControlRecord::from_batch(batch) {
        Ok(Some(ControlRecord::EndTransaction(marker))) => Some(marker.committed),
        _ => None,
    }
}

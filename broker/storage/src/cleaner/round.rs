//! One round of cleaning: which records it keeps. Rules only, no files.
//!
//! What isn't known here yet is which transactions were aborted. Until it is, the records of
//! transactions replace nothing, for they may not count; they are replaced by later ones as all are,
//! and the markers that end transactions stay for ever. Kafka drops aborted records at once, and
//! markers when no record of their transaction is left.
//!
//! A batch with a valid checksum and malformed records was stored without validation. It is kept as
//! it is and replaces nothing, so that the rest of the log can still be cleaned.

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol::{
    Offset, ProducerId, ProducerStateEntry, Timestamp, bug,
    records::{BatchError, BatchHeader, RecordInfo, Retained},
};

use super::{LogToClean, OffsetMap, segment_reader::StoredBatch};
use crate::leader_epoch_checkpoint::LeaderEpochs;

/// The round.
#[derive(Debug)]
pub(super) struct Round {
    now: Timestamp,
    keeps_tombstones: bool,
    delete_retention_ms: i64,
    first_dirty_offset: Offset,
    last_offsets: OffsetMap,
    /// What lies behind is for the next round: its keys aren't in the map.
    mapped_end: Offset,
    /// The last offset of each producer that is still known.
    producers: BTreeMap<ProducerId, Offset>,
    epochs: LeaderEpochs,
}

impl Round {
    pub(super) fn new(
        log: &LogToClean,
        last_offsets: OffsetMap,
        producers: &[ProducerStateEntry],
    ) -> Self {
        Self {
            now: log.now,
            keeps_tombstones: log.keeps_tombstones,
            delete_retention_ms: log.config.delete_retention_ms,
            first_dirty_offset: log.first_dirty_offset,
            last_offsets,
            mapped_end: log.first_dirty_offset,
            producers: producers.iter().map(|p| (p.producer_id, p.last_offset)).collect(),
            epochs: log.epochs.clone(),
        }
    }

    /// Takes note of the time: from when a segment is replaced, and not before, its tombstones have an effect.
    pub(super) fn time_is(&mut self, now: Timestamp) {
        self.now = self.now.max(now);
    }

    /// Where the part ends whose keys are known.
    pub(super) fn mapped_end(&self) -> Offset {
        self.mapped_end
    }

    /// Takes note that there is nothing more before an offset.
    pub(super) fn mapped_to(&mut self, offset: Offset) {
        self.mapped_end = self.mapped_end.max(offset);
    }

    /// Takes in the keys of a batch. Returns whether the map is full, and this is the round's end.
    pub(super) fn map(&mut self, batch: &StoredBatch) -> Result<bool, BatchError> {
        let header = &batch.header;
        if header.next_offset() <= self.mapped_end {
            return Ok(false);
        }
        let attributes = header.attributes;
        if !attributes.is_control() && !attributes.is_transactional() && batch.is_well_formed() {
            let mut records = batch.records()?;
            while let Some(record) = records.next() {
                let RecordInfo { offset, has_key, .. } = record?;
                if !has_key || offset < self.mapped_end {
                    continue;
                }
                if !self.last_offsets.insert(records.key(), offset) {
                    return Ok(true);
                }
                self.mapped_end = offset.plus(1);
            }
        }
        self.mapped_to(header.next_offset());
        Ok(false)
    }

    /// What is left of a batch; `None` for nothing. `is_needed` is a batch that stays even if it has
    /// no records.
    pub(super) fn compact(
        &self,
        batch: &StoredBatch,
        is_needed: bool,
    ) -> Result<Option<Bytes>, BatchError> {
        let header = &batch.header;
        if header.attributes.is_control() || header.base_offset >= self.mapped_end {
            return Ok(Some(batch.bytes.clone()));
        }
        let Ok((retained, has_tombstones)) = self.select(batch) else {
            return Ok(Some(batch.bytes.clone()));
        };
        let rewrite = |horizon| retained.rewrite(header, &batch.bytes, horizon).map(Bytes::from);
        if retained.is_empty() {
            // An empty batch still tells what the producer's last sequence was, or where an epoch began.
            let is_kept =
                is_needed || self.is_last_of_producer(header) || self.begins_epoch(header);
            return is_kept.then(|| rewrite(None)).transpose();
        }
        let delete_horizon = self.delete_horizon(header, has_tombstones);
        if retained.is_all() && delete_horizon == header.delete_horizon() {
            return Ok(Some(batch.bytes.clone()));
        }
        rewrite(delete_horizon).map(Some)
    }

    /// The records of a batch that stay, and whether one of them is a tombstone.
    fn select(&self, batch: &StoredBatch) -> Result<(Retained, bool), BatchError> {
        let drops_tombstones = self.drops_tombstones(&batch.header);
        let (mut retained, mut has_tombstones) = (Retained::default(), false);
        let mut records = batch.records()?;
        while let Some(record) = records.next() {
            let record = record?;
            let is_retained = self.retains(&record, records.key(), drops_tombstones);
            retained.push(&record, is_retained);
            has_tombstones |= is_retained && !record.has_value;
        }
        Ok((retained, has_tombstones))
    }

    fn retains(&self, record: &RecordInfo, key: &[u8], drops_tombstones: bool) -> bool {
        if record.offset >= self.mapped_end {
            return true;
        }
        // A record without a key is from before the topic was compacted.
        record.has_key
            && self.last_offsets.get(key).is_none_or(|last| last <= record.offset)
            && (record.has_value || !drops_tombstones)
    }

    /// Whether the tombstones of a batch have been there for long enough.
    fn drops_tombstones(&self, header: &BatchHeader) -> bool {
        self.own_delete_horizon(header).is_some_and(|horizon| horizon <= self.now)
            && !header.attributes.is_transactional()
            && !self.keeps_tombstones
    }

    /// The delete horizon after this round. It's set by the first round that sees the tombstones, for
    /// that is the one that drops what they delete (KIP-534).
    fn delete_horizon(&self, header: &BatchHeader, has_tombstones: bool) -> Option<Timestamp> {
        let is_mapped = header.next_offset() <= self.mapped_end;
        let is_new = has_tombstones && is_mapped && self.own_delete_horizon(header).is_none();
        if is_new && !header.attributes.is_transactional() {
            return Some(Timestamp(self.now.0.saturating_add(self.delete_retention_ms)));
        }
        header.delete_horizon()
    }

    /// The delete horizon that an earlier round set here. A dirty batch may bring one along from its
    /// leader, who cleaned it earlier: here, what its tombstones delete is there until now, and who has
    /// read that needs as long as anybody to learn that it's gone. Kafka takes the leader's.
    fn own_delete_horizon(&self, header: &BatchHeader) -> Option<Timestamp> {
        header.delete_horizon().filter(|_| header.next_offset() <= self.first_dirty_offset)
    }

    /// Whether it's the first batch of a leader epoch. Who recovers the log or copies it knows of epochs
    /// from batches alone. As a leader who lacks one it would have others cut off what is committed: back to
    /// the end of the last epoch that both know.
    fn begins_epoch(&self, header: &BatchHeader) -> bool {
        self.epochs.start_at(header.base_offset) && !bug!(CompactionDropsEpoch)
    }

    fn is_last_of_producer(&self, header: &BatchHeader) -> bool {
        header.has_producer_id()
            && self.producers.get(&header.producer_id) == Some(&header.last_offset())
    }
}

//! The rules that decide which records a cleaning round retains. No I/O happens here.
//!
//! The cleaner does not track aborted transactions. Transactional records therefore supersede
//! nothing, since they may have been aborted, though later records supersede them as usual.
//! Transaction markers are kept forever. Kafka drops aborted records at once, and drops a marker
//! once its transaction has no records left.
//!
//! A batch with a valid checksum and malformed records was stored without validation. It is kept as
//! it is and supersedes nothing, so that the rest of the log can still be cleaned.

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol::{
    Offset, ProducerId, ProducerStateEntry, Timestamp, bug,
    records::{BatchError, BatchHeader, RecordInfo, Retained},
};

use super::{LogToClean, OffsetMap, segment_reader::StoredBatch};
use crate::leader_epoch_cache::LeaderEpochCache;

/// The state of one cleaning round.
#[derive(Debug)]
pub(super) struct Round {
    now: Timestamp,
    keeps_tombstones: bool,
    delete_retention_ms: i64,
    first_dirty_offset: Offset,
    offset_map: OffsetMap,
    /// The end of the offset map's range. Records from here on are left for the next round.
    mapped_end: Offset,
    /// The last offset of each active producer.
    producers: BTreeMap<ProducerId, Offset>,
    epochs: LeaderEpochCache,
}

impl Round {
    pub(super) fn new(
        log: &LogToClean,
        offset_map: OffsetMap,
        producers: &[ProducerStateEntry],
    ) -> Self {
        Self {
            now: log.now,
            keeps_tombstones: log.keeps_tombstones,
            delete_retention_ms: log.config.delete_retention_ms,
            first_dirty_offset: log.first_dirty_offset,
            offset_map,
            mapped_end: log.first_dirty_offset,
            producers: producers.iter().map(|p| (p.producer_id, p.last_offset)).collect(),
            epochs: log.epochs.clone(),
        }
    }

    /// Advances the round's clock. A delete horizon counts from when the segment is rewritten, not
    /// from the start of the round.
    pub(super) fn advance_time(&mut self, now: Timestamp) {
        self.now = self.now.max(now);
    }

    /// The end of the offset map's range.
    pub(super) fn mapped_end(&self) -> Offset {
        self.mapped_end
    }

    /// Extends the offset map's range to `offset`.
    pub(super) fn advance_mapped_end(&mut self, offset: Offset) {
        self.mapped_end = self.mapped_end.max(offset);
    }

    /// Adds the keys of a batch to the offset map. Returns true if the map is full, which ends the
    /// round's range.
    pub(super) fn map_batch(&mut self, batch: &StoredBatch) -> Result<bool, BatchError> {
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
                if !self.offset_map.insert(records.key(), offset) {
                    return Ok(true);
                }
                self.mapped_end = offset.plus(1);
            }
        }
        self.advance_mapped_end(header.next_offset());
        Ok(false)
    }

    /// Returns the compacted batch, or `None` if it is dropped. With `is_needed`, the batch is kept
    /// even if it becomes empty.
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
            // An empty batch still records a producer's last sequence, or the start of a leader
            // epoch.
            let is_kept =
                is_needed || self.is_last_of_producer(header) || self.starts_epoch(header);
            return is_kept.then(|| rewrite(None)).transpose();
        }
        let delete_horizon = self.delete_horizon(header, has_tombstones);
        if retained.is_all() && delete_horizon == header.delete_horizon() {
            return Ok(Some(batch.bytes.clone()));
        }
        rewrite(delete_horizon).map(Some)
    }

    /// Returns the retained records of a batch, and whether any of them is a tombstone.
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
        // A record without a key predates the topic's `compact` policy, and is dropped.
        record.has_key
            && self.offset_map.get(key).is_none_or(|last| last <= record.offset)
            && (record.has_value || !drops_tombstones)
    }

    /// Whether the batch's tombstones are past their delete horizon and may be dropped.
    fn drops_tombstones(&self, header: &BatchHeader) -> bool {
        self.local_delete_horizon(header).is_some_and(|horizon| horizon <= self.now)
            && !header.attributes.is_transactional()
            && !self.keeps_tombstones
    }

    /// The batch's delete horizon after this round. The first round that maps the tombstones sets
    /// it, because that round removes the records that they delete (KIP-534).
    fn delete_horizon(&self, header: &BatchHeader, has_tombstones: bool) -> Option<Timestamp> {
        let is_mapped = header.next_offset() <= self.mapped_end;
        let is_new = has_tombstones && is_mapped && self.local_delete_horizon(header).is_none();
        if is_new && !header.attributes.is_transactional() {
            return Some(Timestamp(self.now.0.saturating_add(self.delete_retention_ms)));
        }
        header.delete_horizon()
    }

    /// The delete horizon set by an earlier round on this replica. A dirty batch may carry a
    /// horizon from the leader's cleaner. That one is ignored: this replica still has the deleted
    /// records, and consumers that read them here need the full `delete.retention.ms` to see the
    /// tombstone. Kafka uses the leader's horizon.
    fn local_delete_horizon(&self, header: &BatchHeader) -> Option<Timestamp> {
        header.delete_horizon().filter(|_| header.next_offset() <= self.first_dirty_offset)
    }

    /// Whether this is the first batch of a leader epoch. Recovery and followers rebuild the leader
    /// epoch cache from batches alone. A leader that lacks an epoch would make its followers
    /// truncate committed records, back to the end of the last epoch that both have.
    fn starts_epoch(&self, header: &BatchHeader) -> bool {
        self.epochs.has_epoch_starting_at(header.base_offset) && !bug!(CompactionDropsEpoch)
    }

    fn is_last_of_producer(&self, header: &BatchHeader) -> bool {
        header.has_producer_id()
            && self.producers.get(&header.producer_id) == Some(&header.last_offset())
    }
}

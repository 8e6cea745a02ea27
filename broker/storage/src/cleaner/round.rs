//! The rules that decide which records a cleaning round retains. No I/O happens here.
//!
//! Every transaction in the cleaned range has ended, since the range is below the last stable offset.
//! Committed records are treated like any others. Aborted records supersede nothing, and are dropped.
//! A marker stays while anything remains of its transaction, and then for its retention, for
//! the readers and followers that have already fetched the records.
//!
//! A batch with a valid checksum and malformed records was stored without validation. It is kept as
//! it is and supersedes nothing, so that the rest of the log can still be cleaned.

use std::collections::BTreeSet;

use bytes::Bytes;
use protocol::{
    Offset, ProducerId, ProducerStateEntry, Timestamp, bug,
    records::{BatchError, BatchHeader, RecordInfo, Retained},
};

use super::{LogToClean, OffsetMap, segment_reader::StoredBatch};
use crate::{ProducerState, leader_epoch_cache::LeaderEpochCache, replay::is_marker};

/// The state of one cleaning round.
#[derive(Debug)]
pub(super) struct Round {
    /// The time by which delete horizons have passed.
    expiry_time: Timestamp,
    /// The time from which new delete horizons count.
    now: Timestamp,
    keeps_tombstones: bool,
    delete_retention_ms: i64,
    marker_retention_ms_max: i64,
    first_dirty_offset: Offset,
    offset_map: OffsetMap,
    /// The end of the offset map's range. Records from here on are left for the next round.
    mapped_end: Offset,
    /// The active producers, whose last batches stay.
    producers: Box<dyn ProducerState>,
    /// The producers whose next marker must stay, at the position of the rewrite.
    with_remains: BTreeSet<ProducerId>,
    keeps_markers: bool,
    epochs: LeaderEpochCache,
    /// The offset after the last tombstone or marker that the round has removed.
    pub(super) tombstones_removed_before: Offset,
}

impl Round {
    pub(super) fn new(
        log: &LogToClean,
        offset_map: OffsetMap,
        producers: Box<dyn ProducerState>,
    ) -> Self {
        Self {
            expiry_time: log.now,
            now: log.now,
            keeps_tombstones: log.keeps_tombstones,
            delete_retention_ms: log.config.delete_retention_ms,
            marker_retention_ms_max: log.config.marker_retention_ms_max,
            first_dirty_offset: log.first_dirty_offset,
            offset_map,
            mapped_end: log.first_dirty_offset,
            producers,
            with_remains: BTreeSet::new(),
            keeps_markers: false,
            epochs: log.epochs.clone(),
            tombstones_removed_before: Offset(0),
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
    pub(super) fn map_batch(
        &mut self,
        batch: &StoredBatch,
        is_aborted: bool,
    ) -> Result<bool, BatchError> {
        let header = &batch.header;
        if header.next_offset() <= self.mapped_end {
            return Ok(false);
        }
        if !header.attributes.is_control() && !is_aborted && batch.is_well_formed() {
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

    /// Notes the transactions that a segment's producer snapshot lists as open. A replay from that
    /// snapshot needs their markers, even if no record of them is left.
    pub(super) fn enter_segment(&mut self, open: &[ProducerStateEntry]) {
        self.with_remains.extend(open.iter().map(|entry| entry.producer_id));
    }

    /// Keeps all further markers, after a snapshot that cannot be read. A later read of it may succeed.
    pub(super) fn keep_markers(&mut self) {
        self.keeps_markers = true;
    }

    /// Whether a retained batch or a snapshot still opens the producer's current transaction.
    pub(super) fn has_remains(&self, producer_id: ProducerId) -> bool {
        self.with_remains.contains(&producer_id) || self.keeps_markers
    }

    /// Returns the compacted batch, or `None` if it is dropped. With `is_needed`, the batch is kept
    /// even if it becomes empty. Batches must be passed in log order.
    pub(super) fn compact(
        &mut self,
        batch: &StoredBatch,
        is_aborted: bool,
        is_needed: bool,
    ) -> Result<Option<Bytes>, BatchError> {
        let header = &batch.header;
        let has_remains = is_marker(header)
            && (self.with_remains.remove(&header.producer_id) || self.keeps_markers);
        let compacted = if header.base_offset >= self.mapped_end {
            Some(batch.bytes.clone())
        } else if is_marker(header) {
            self.compact_marker(batch, has_remains, is_needed)?
        } else if header.attributes.is_control() {
            Some(batch.bytes.clone())
        } else if is_aborted {
            self.discard(batch, is_needed)?
        } else {
            self.compact_records(batch, is_needed)?
        };
        let count =
            |batch: &Bytes| BatchHeader::parse(batch).map_or(0, |header| header.record_count);
        if self.drops_tombstones(header)
            && compacted.as_ref().map_or(0, count) < header.record_count
        {
            self.tombstones_removed_before = header.next_offset();
        }
        // An empty batch counts too: on a follower that fetches it, it opens the transaction.
        if compacted.is_some() && header.attributes.is_transactional() && !is_marker(header) {
            self.with_remains.insert(header.producer_id);
        }
        Ok(compacted)
    }

    /// Drops all records of a batch. The header stays if it records a producer's last sequence or
    /// epoch, or the start of a leader epoch.
    fn discard(&self, batch: &StoredBatch, is_needed: bool) -> Result<Option<Bytes>, BatchError> {
        let header = &batch.header;
        let is_kept = is_needed || self.is_last_of_producer(header) || self.starts_epoch(header);
        let empty = || Retained::default().rewrite(header, &batch.bytes, None).map(Bytes::from);
        is_kept.then(empty).transpose()
    }

    /// A marker's key never enters the offset map, so no record supersedes it (KAFKA-14055).
    fn compact_marker(
        &self,
        batch: &StoredBatch,
        has_remains: bool,
        is_needed: bool,
    ) -> Result<Option<Bytes>, BatchError> {
        let header = &batch.header;
        let is_obsolete = match has_remains {
            true => bug!(CompactionDropsMarkerEarly),
            false => header.record_count == 0 || self.drops_tombstones(header),
        };
        if is_obsolete {
            return self.discard(batch, is_needed);
        }
        // A horizon from the leader's cleaner is removed while this replica has records left.
        let retention_ms = self.delete_retention_ms.min(self.marker_retention_ms_max);
        let horizon =
            self.local_delete_horizon(header).unwrap_or_else(|| self.new_horizon(retention_ms));
        let horizon = (!has_remains).then_some(horizon);
        if horizon == header.delete_horizon() {
            return Ok(Some(batch.bytes.clone()));
        }
        let mut retained = Retained::default();
        for record in batch.records()? {
            retained.push(&record?, true);
        }
        retained.rewrite(header, &batch.bytes, horizon).map(|bytes| Some(bytes.into()))
    }

    fn compact_records(
        &self,
        batch: &StoredBatch,
        is_needed: bool,
    ) -> Result<Option<Bytes>, BatchError> {
        let header = &batch.header;
        let Ok((retained, has_tombstones)) = self.select(batch) else {
            return Ok(Some(batch.bytes.clone()));
        };
        if retained.is_empty() {
            return self.discard(batch, is_needed);
        }
        let delete_horizon = self.delete_horizon(header, has_tombstones);
        if retained.is_all() && delete_horizon == header.delete_horizon() {
            return Ok(Some(batch.bytes.clone()));
        }
        retained.rewrite(header, &batch.bytes, delete_horizon).map(|bytes| Some(bytes.into()))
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

    /// Whether the batch's tombstones, or its marker, are past their delete horizon and may be dropped.
    fn drops_tombstones(&self, header: &BatchHeader) -> bool {
        self.local_delete_horizon(header).is_some_and(|horizon| horizon <= self.expiry_time)
            && !self.keeps_tombstones
    }

    /// The batch's delete horizon after this round. The first round that maps the tombstones sets
    /// it, because that round removes the records that they delete (KIP-534).
    fn delete_horizon(&self, header: &BatchHeader, has_tombstones: bool) -> Option<Timestamp> {
        let is_mapped = header.next_offset() <= self.mapped_end;
        let is_new = has_tombstones && is_mapped && self.local_delete_horizon(header).is_none();
        if is_new {
            return Some(self.new_horizon(self.delete_retention_ms));
        }
        header.delete_horizon()
    }

    fn new_horizon(&self, retention_ms: i64) -> Timestamp {
        Timestamp(self.now.0.saturating_add(retention_ms))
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
        self.producers.last_entry(header.producer_id).is_some_and(|last| {
            // An epoch without batches is recorded only by its marker.
            match last.last_offset >= Offset(0) {
                true => header.last_offset() == last.last_offset,
                false => is_marker(header) && header.producer_epoch == last.producer_epoch,
            }
        })
    }
}

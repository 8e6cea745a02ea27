//! The observer's model of a log: batch metadata, without the records.

use std::{collections::VecDeque, fmt};

use protocol::{
    LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp,
    records::{Attributes, BatchHeader, Compression},
};

/// The header fields that identify a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BatchInfo {
    pub(crate) base: Offset,
    /// The offset after the last record.
    pub(crate) end: Offset,
    pub(crate) epoch: LeaderEpoch,
    crc: u32,
    pub(crate) size: usize,
    pub(crate) max_timestamp: Timestamp,
    pub(crate) producer: ProducerId,
    pub(crate) producer_epoch: ProducerEpoch,
    pub(crate) sequence: Sequence,
    attributes: Attributes,
}

impl BatchInfo {
    /// The number of offsets that the batch spans.
    pub(crate) fn offsets(&self) -> i64 {
        self.end.0 - self.base.0
    }

    /// The sequence of the producer's next batch.
    pub(crate) fn next_sequence(&self) -> Sequence {
        let count = i32::try_from(self.offsets()).expect("a batch's offset count fits an i32");
        self.sequence.plus(count)
    }

    /// The batch without the fields that compaction may change. One that it empties has no codec.
    pub(crate) fn compacted(self) -> Self {
        let attributes =
            self.attributes.with_delete_horizon(false).with_compression(Compression::None);
        Self { crc: 0, size: 0, max_timestamp: Timestamp(-1), attributes, ..self }
    }

    /// Whether the batch belongs to a transaction, as records or as a marker.
    pub(crate) fn is_transactional(&self) -> bool {
        self.attributes.is_transactional()
    }

    pub(crate) fn is_control(&self) -> bool {
        self.attributes.is_control()
    }

    /// Whether a mirror has written the batch in place of offsets that its source had deleted.
    pub(crate) fn is_gap(&self) -> bool {
        self.is_control() && self.producer.0 < 0
    }

    /// Whether two logs with these batches at one offset are equal, apart from records that a mirror's source has
    /// deleted.
    pub(crate) fn agrees_with(&self, other: &Self) -> bool {
        self == other || self.is_gap() || other.is_gap()
    }

    /// Whether the batch has sequence numbers of an idempotent producer.
    pub(crate) fn has_sequence(&self) -> bool {
        self.producer.0 >= 0 && !self.attributes.is_control()
    }
}

impl From<&BatchHeader> for BatchInfo {
    fn from(header: &BatchHeader) -> Self {
        Self {
            base: header.base_offset,
            end: header.next_offset(),
            epoch: header.partition_leader_epoch,
            crc: header.crc,
            size: header.size_in_bytes(),
            max_timestamp: header.max_timestamp,
            producer: header.producer_id,
            producer_epoch: header.producer_epoch,
            sequence: header.base_sequence,
            attributes: header.attributes,
        }
    }
}

impl fmt::Display for BatchInfo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { base, end, epoch, crc, .. } = self;
        write!(f, "batch {base}..{end} of epoch {epoch} (crc {crc:08x})")
    }
}

/// Batches in offset order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Log {
    start: Offset,
    end: Offset,
    batches: VecDeque<BatchInfo>,
}

impl Log {
    /// An empty log with this start offset.
    pub(crate) fn empty_at(start: Offset) -> Self {
        Self { start, end: start, batches: VecDeque::new() }
    }

    pub(crate) fn start(&self) -> Offset {
        self.start
    }

    /// The log without the batch fields that compaction may change.
    pub(crate) fn compacted(mut self) -> Self {
        self.batches.iter_mut().for_each(|batch| *batch = batch.compacted());
        self
    }

    /// The offset after the last record.
    pub(crate) fn end(&self) -> Offset {
        self.end
    }

    pub(crate) fn last(&self) -> Option<&BatchInfo> {
        self.batches.back()
    }

    pub(crate) fn batches(&self) -> impl DoubleEndedIterator<Item = &BatchInfo> {
        self.batches.iter()
    }

    pub(crate) fn append(&mut self, batch: BatchInfo) {
        self.end = batch.end;
        self.batches.push_back(batch);
    }

    /// The batches that end after `offset`.
    pub(crate) fn beyond(&self, offset: Offset) -> impl Iterator<Item = &BatchInfo> {
        let first = self.batches.partition_point(|batch| batch.end <= offset);
        self.batches.range(first..)
    }

    /// The batch that contains the offset just before `offset`.
    pub(crate) fn before(&self, offset: Offset) -> Option<&BatchInfo> {
        let last = Offset(offset.0 - 1);
        let first = self.batches.partition_point(|batch| batch.end <= last);
        self.batches.get(first).filter(|batch| batch.base <= last)
    }

    /// Whether the log has exactly this batch.
    pub(crate) fn has(&self, batch: &BatchInfo) -> bool {
        self.before(batch.end) == Some(batch)
    }

    /// Whether a batch of `other` differs from this log's only in its leader epoch, which no CRC covers.
    pub(crate) fn has_other_epochs_than(&self, other: &Self) -> bool {
        other.batches().any(|batch| {
            self.beyond(batch.base).next().is_some_and(|own| {
                own.epoch != batch.epoch
                    && BatchInfo { epoch: own.epoch, ..*batch }.compacted() == own.compacted()
            })
        })
    }

    /// Truncates the log to `end`. If `end` is beyond the log, the log restarts there, empty.
    pub(crate) fn truncate(&mut self, end: Offset) {
        if end > self.end {
            *self = Self::empty_at(end);
            return;
        }
        let kept = self.batches.partition_point(|batch| batch.end <= end);
        self.batches.truncate(kept);
        self.end = end;
        self.start = self.start.min(end);
    }

    /// Lowers the log start offset. `deleted` has the batches that directly precede the log.
    pub(crate) fn restore_start(&mut self, start: Offset, deleted: &Self) {
        for batch in deleted.batches().rev().take_while(|batch| batch.end > start) {
            self.batches.push_front(*batch);
        }
        self.start = self.start.min(start);
    }

    /// Advances the log start offset.
    pub(crate) fn move_start(&mut self, start: Offset) {
        let gone = self.batches.partition_point(|batch| batch.end <= start);
        self.batches.drain(..gone);
        self.start = self.start.max(start);
        self.end = self.end.max(start);
    }

    /// Whether this log has the records of `other` before `end`, ignoring deleted prefixes. It
    /// compares only the last batch, since `log-matching` covers the earlier ones.
    pub(crate) fn has_prefix(&self, other: &Self, end: Offset) -> bool {
        let same = match (self.before(end), other.before(end)) {
            (Some(ours), Some(theirs)) => ours.agrees_with(theirs),
            _ => true,
        };
        self.end >= end && same
    }

    /// The end of the common prefix of two logs.
    pub(crate) fn common_end(&self, other: &Self) -> Offset {
        let common = self.batches.iter().rev().find(|batch| other.has(batch));
        common.map_or(self.start, |batch| batch.end)
    }
}

/// The header of a batch with one record per offset and no producer id.
#[cfg(test)]
pub(crate) fn header(base: i64, end: i64, epoch: i32) -> BatchHeader {
    let count = i32::try_from(end - base).unwrap();
    BatchHeader {
        base_offset: Offset(base),
        batch_length: 100,
        partition_leader_epoch: LeaderEpoch(epoch),
        crc: 0,
        attributes: Attributes::default(),
        last_offset_delta: count - 1,
        base_timestamp: Timestamp(0),
        max_timestamp: Timestamp(0),
        producer_id: ProducerId(-1),
        producer_epoch: ProducerEpoch(-1),
        base_sequence: Sequence(-1),
        record_count: count,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(batches: &[(i64, i64, i32)]) -> Log {
        let mut log = Log::default();
        for (base, end, epoch) in batches {
            log.append(BatchInfo::from(&header(*base, *end, *epoch)));
        }
        log
    }

    #[test]
    fn common_end_is_the_divergence_point() {
        let one = log(&[(0, 2, 0), (2, 5, 1), (5, 6, 1)]);
        let other = log(&[(0, 2, 0), (2, 5, 1), (5, 6, 2), (6, 9, 2)]);
        assert_eq!(one.common_end(&other), Offset(5));
        assert_eq!(other.common_end(&one), Offset(5));
        assert!(one.has_prefix(&other, Offset(5)) && !one.has_prefix(&other, Offset(6)));
        assert!(!log(&[(0, 2, 0)]).has_prefix(&one, Offset(5)), "too short");
    }

    #[test]
    fn log_can_be_shortened_at_both_ends() {
        let mut log = log(&[(0, 2, 0), (2, 5, 1), (5, 6, 1)]);
        log.truncate(Offset(5));
        assert_eq!((log.end(), log.last().unwrap().base), (Offset(5), Offset(2)));
        log.move_start(Offset(3));
        assert_eq!((log.start(), log.batches().count()), (Offset(3), 1), "batches are never split");
        log.truncate(Offset(9));
        assert_eq!(log, Log::empty_at(Offset(9)));
    }
}

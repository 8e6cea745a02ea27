//! Turns fetched batches into rows, within the limits of one request. Its only I/O is a decoder's
//! request for a schema.
//!
//! The partitions are interleaved by the timestamps of their batches, so that only one batch is
//! decompressed at a time.

use std::{
    collections::{BinaryHeap, VecDeque},
    ops::Range,
};

use protocol::records::{Batch, BatchError, ControlRecord, RecordRef};
use serde::Serialize;
use serdes::{Decoder, Filter};

use super::{
    payload::{Limits, reason},
    reader::{Direction, FetchedBatch, Reader},
    row::{Kind, Row},
};

/// The decompressed size above which a batch is reported rather than shown.
const BATCH_BYTES_MAX: usize = 32 << 20;

/// The size of the fetched batches above which the scan no longer waits for every partition to have
/// one. A batch above the fetch size is held whole, so many partitions could hold many of them.
const HELD_BYTES_MAX: usize = 32 << 20;

/// The limit on the records of a batch that are listed at once, to be read backwards.
const LISTED_RECORDS_MAX: usize = 1 << 16;

/// The number of records between two readings of the clock. Decoding one may take long.
const RECORDS_PER_TIME_CHECK: usize = 16;

/// The records to return, and how much of each.
#[derive(Debug)]
pub(super) struct Wanted {
    pub(super) direction: Direction,
    pub(super) limit: usize,
    pub(super) filter: Filter,
    pub(super) decoder: Decoder,
    /// Whether aborted records and markers are skipped, as by a `read_committed` consumer.
    pub(super) is_committed_only: bool,
    pub(super) limits: Limits,
}

/// The reason that a scan ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Stop {
    /// Every range was read to its end.
    End,
    /// A partition could not be read, and every other range was read to its end.
    Failure,
    Limit,
    Time,
}

/// The records that did not match as bytes, but might have matched if they could be decoded.
#[derive(Debug, Serialize)]
pub(super) struct Undecoded {
    count: usize,
    /// That of the first one.
    reason: String,
}

#[derive(Debug)]
pub(super) struct Scan {
    pub(super) readers: Vec<Reader>,
    pub(super) wanted: Wanted,
    /// In the order in which they were read.
    pub(super) rows: Vec<Row>,
    pub(super) scanned_records: usize,
    /// After decompression.
    pub(super) scanned_bytes: usize,
    pub(super) undecoded: Option<Undecoded>,
}

impl Scan {
    pub(super) fn new(readers: Vec<Reader>, wanted: Wanted) -> Self {
        let (rows, undecoded) = (Vec::new(), None);
        Self { readers, wanted, rows, scanned_records: 0, scanned_bytes: 0, undecoded }
    }

    /// Reads the fetched batches. Returns `None` if a reader needs another fetch. It is never too
    /// late before an offset was examined, so that a repeated request always makes progress.
    pub(super) fn advance(&mut self, is_late: &dyn Fn() -> bool) -> Option<Stop> {
        let held_bytes: usize = self.readers.iter().map(|reader| reader.held_bytes).sum();
        // A partition without a batch may have the next record.
        let is_waiting =
            self.readers.iter().any(Reader::needs_fetch) && held_bytes < HELD_BYTES_MAX;
        let mut was_late = is_late();
        if !is_waiting || was_late && !self.has_progressed() {
            let mut turns: BinaryHeap<_> =
                (0..self.readers.len()).filter_map(|index| self.turn(index)).collect();
            while let Some((_, index)) = turns.pop() {
                self.read_batch(index, is_late);
                was_late = is_late();
                if was_late || self.is_full() || self.readers[index].needs_fetch() {
                    break;
                }
                turns.extend(self.turn(index));
            }
        }
        if self.readers.iter().all(Reader::is_finished) {
            let has_failed = self.readers.iter().any(|reader| reader.has_failed);
            Some(if has_failed { Stop::Failure } else { Stop::End })
        } else if self.is_full() {
            Some(Stop::Limit)
        } else {
            (was_late && self.has_progressed()).then_some(Stop::Time)
        }
    }

    fn has_progressed(&self) -> bool {
        self.readers.iter().any(|reader| !reader.examined().is_empty())
    }

    fn is_full(&self) -> bool {
        self.rows.len() >= self.wanted.limit
    }

    /// A reader with its priority: the greatest comes next.
    fn turn(&self, index: usize) -> Option<(i64, usize)> {
        let time = self.readers[index].next_batch()?.header.max_timestamp.0;
        Some((if self.wanted.direction == Direction::Backwards { time } else { !time }, index))
    }

    fn read_batch(&mut self, index: usize, is_late: &dyn Fn() -> bool) {
        let reader = &self.readers[index];
        let Some(FetchedBatch { header, bytes, kind }) = reader.next_batch().cloned() else {
            return;
        };
        let (partition, offsets) = (reader.partition, reader.unread_in(&header));
        let is_control = header.attributes.is_control();
        let is_hidden = self.wanted.is_committed_only && (is_control || kind == Kind::Aborted)
            || is_control && !self.wanted.filter.is_empty();
        self.scanned_bytes += bytes.len();
        if is_hidden {
            return self.readers[index].pass(&offsets);
        }
        let read = Batch::decode(&bytes, BATCH_BYTES_MAX).and_then(|batch| {
            self.scanned_bytes += batch.bytes().len().saturating_sub(bytes.len());
            match is_control {
                true => self.read_marker(partition, &batch).map(|()| offsets.clone()),
                false => self.read_records(partition, &batch, kind, offsets.clone(), is_late),
            }
        });
        let examined = read.unwrap_or_else(|error| {
            let mut row = Row::new(partition, offsets.start, &header, Kind::Unreadable);
            row.error = Some(format!("offsets {} to {}: {error}", offsets.start, offsets.end - 1));
            self.rows.push(row);
            offsets
        });
        self.readers[index].pass(&examined);
    }

    fn read_marker(&mut self, partition: i32, batch: &Batch) -> Result<(), BatchError> {
        if let Some(ControlRecord::EndTransaction(marker)) = ControlRecord::from_batch(batch)? {
            let kind = if marker.committed { Kind::CommitMarker } else { Kind::AbortMarker };
            let header = batch.header();
            self.scanned_records += 1;
            self.rows.push(Row::new(partition, header.base_offset.0, header, kind));
        }
        Ok(())
    }

    /// Returns the offsets that were examined, which are not all if a limit was reached.
    fn read_records(
        &mut self,
        partition: i32,
        batch: &Batch,
        kind: Kind,
        mut offsets: Range<i64>,
        is_late: &dyn Fn() -> bool,
    ) -> Result<Range<i64>, BatchError> {
        let (header, direction) = (batch.header(), self.wanted.direction);
        let offset_of = |record: &RecordRef<'_>| {
            header.base_offset.0.saturating_add(record.offset_delta.into())
        };
        let mut listed = VecDeque::new();
        for record in batch.records() {
            let record = record?;
            if !offsets.contains(&offset_of(&record)) {
                continue;
            }
            if listed.len() == LISTED_RECORDS_MAX {
                if direction == Direction::Forwards {
                    offsets.end = offset_of(&record);
                    break;
                }
                offsets.start = listed.pop_back().map_or(offsets.start, |it| offset_of(&it) + 1);
            }
            match direction {
                Direction::Forwards => listed.push_back(record),
                Direction::Backwards => listed.push_front(record),
            }
        }
        for (done, record) in listed.iter().enumerate() {
            let offset = offset_of(record);
            if done > 0 && (self.is_full() || done % RECORDS_PER_TIME_CHECK == 0 && is_late()) {
                return Ok(match direction {
                    Direction::Forwards => offsets.start..offset,
                    Direction::Backwards => offset + 1..offsets.end,
                });
            }
            self.scanned_records += 1;
            let timestamp = header.timestamp(record.timestamp_delta).0;
            let view = self.wanted.decoder.view(record);
            if self.wanted.filter.matches(&view, timestamp) {
                let row = Row::new(partition, offset, header, kind);
                self.rows.push(row.with_record(timestamp, &view, self.wanted.limits));
            } else if let Some((_, error)) = view.errors().next() {
                let first = || Undecoded { count: 0, reason: reason(error) };
                self.undecoded.get_or_insert_with(first).count += 1;
            }
        }
        Ok(offsets)
    }
}

#[cfg(test)]
mod tests;

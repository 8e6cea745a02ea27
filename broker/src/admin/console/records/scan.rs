//! Turns fetched batches into rows, within the limits of one request. It performs no I/O.
//!
//! The partitions are interleaved by the timestamps of their batches, so that only one batch is
//! decompressed at a time.

use std::{
    collections::{BTreeSet, VecDeque},
    ops::Range,
};

use bytes::Bytes;
use protocol::{
    api::fetch::AbortedTransaction,
    records::{Batch, BatchError, BatchHeader, Batches, ControlRecord, RecordRef},
};
use regex::bytes::Regex;
use serde::Serialize;

use super::{
    super::listing::Long,
    payload::{Limits, Payload},
};

/// The limits on the records, and on their decompressed bytes, that one request examines.
const SCANNED_RECORDS_MAX: usize = 200_000;
const SCANNED_BYTES_MAX: usize = 64 << 20;

/// The decompressed size above which a batch is reported rather than shown.
const BATCH_BYTES_MAX: usize = 32 << 20;

/// The records to return, and how much of each.
#[derive(Debug)]
pub(super) struct Filter {
    pub(super) limit: usize,
    pub(super) search: Option<Regex>,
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
    Records,
    Bytes,
    Time,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Kind {
    /// A record outside a transaction.
    Plain,
    Committed,
    Aborted,
    /// A transactional record at or above the last stable offset.
    Unstable,
    CommitMarker,
    AbortMarker,
    /// A batch that could not be decoded.
    Unreadable,
}

#[derive(Debug, Serialize)]
pub(super) struct Row {
    partition: i32,
    offset: Long,
    timestamp: i64,
    kind: Kind,
    key: Option<Payload>,
    value: Option<Payload>,
    headers: Vec<(Payload, Option<Payload>)>,
    header_count: usize,
    compression: Option<&'static str>,
    producer_id: Option<Long>,
    error: Option<String>,
}

impl Row {
    fn new(partition: i32, offset: i64, header: &BatchHeader, kind: Kind) -> Self {
        Self {
            partition,
            offset: Long(offset),
            timestamp: header.max_timestamp.0,
            kind,
            key: None,
            value: None,
            headers: Vec::new(),
            header_count: 0,
            compression: header.attributes.compression().ok().map(|codec| codec.name()),
            producer_id: header.has_producer_id().then_some(Long(header.producer_id.0)),
            error: None,
        }
    }

    fn with_record(self, header: &BatchHeader, record: &RecordRef<'_>, limits: Limits) -> Self {
        let whole = |bytes| Payload::new(bytes, limits.bytes_max);
        let short = |bytes| Payload::new(bytes, limits.header_bytes_max);
        let headers = record.headers().take(limits.headers_max);
        Self {
            timestamp: header.timestamp(record.timestamp_delta).0,
            key: record.key.map(whole),
            value: record.value.map(whole),
            headers: headers.map(|(key, value)| (short(key), value.map(short))).collect(),
            header_count: record.headers().count(),
            ..self
        }
    }
}

/// The position in one partition, and its fetched batches.
#[derive(Debug)]
pub(super) struct Reader {
    pub(super) partition: i32,
    /// The readable offsets when the request began.
    pub(super) log: Range<i64>,
    stable_end: i64,
    pub(super) range: Range<i64>,
    /// Every offset of the range below this one has been examined.
    pub(super) next: i64,
    pub(super) has_failed: bool,
    batches: VecDeque<(BatchHeader, Bytes, Kind)>,
}

impl Reader {
    pub(super) fn new(partition: i32, log: Range<i64>, stable_end: i64, range: Range<i64>) -> Self {
        let (next, batches) = (range.start, VecDeque::new());
        Self { partition, log, stable_end, range, next, has_failed: false, batches }
    }

    pub(super) fn is_finished(&self) -> bool {
        self.has_failed || self.next >= self.range.end
    }

    pub(super) fn needs_fetch(&self) -> bool {
        !self.is_finished() && self.batches.is_empty()
    }

    /// Whether the position is below the last stable offset.
    pub(super) fn is_stable(&self) -> bool {
        self.next < self.stable_end
    }

    /// Takes an empty fetch result. Below the leader's readable end, compaction has removed the
    /// offsets. At that end, a new leader has not reached the end of the range yet.
    pub(super) fn skip_gap(&mut self, high_watermark: i64, last_stable_offset: i64) {
        let readable_end = if self.is_stable() { last_stable_offset } else { high_watermark };
        self.has_failed = readable_end <= self.next;
        self.next = self.next.max(readable_end.min(self.range.end));
    }

    /// Takes the result of a fetch from `next`, which was `read_committed` if [`Self::is_stable`].
    pub(super) fn fill(&mut self, records: &Bytes, mut aborted: Vec<AbortedTransaction>) {
        aborted.sort_by_key(|transaction| transaction.first_offset);
        let mut upcoming = aborted.into_iter().peekable();
        let mut aborting = BTreeSet::new();
        for batch in Batches::new(records) {
            let Ok((header, bytes)) = batch else {
                // The batches before a corrupt header are read first. The next fetch starts at it.
                self.has_failed = self.batches.is_empty();
                return;
            };
            while let Some(begun) = upcoming.next_if(|it| it.first_offset <= header.last_offset()) {
                aborting.insert(begun.producer_id);
            }
            let kind = if !header.attributes.is_transactional() {
                Kind::Plain
            } else if !self.is_stable() {
                Kind::Unstable
            } else if aborting.contains(&header.producer_id) {
                Kind::Aborted
            } else {
                Kind::Committed
            };
            if header.attributes.is_control() {
                // A producer has one open transaction at a time, so its next marker ends this one.
                aborting.remove(&header.producer_id);
            }
            self.batches.push_back((header, records.slice_ref(bytes), kind));
        }
    }
}

#[derive(Debug)]
pub(super) struct Scan {
    pub(super) readers: Vec<Reader>,
    filter: Filter,
    pub(super) rows: Vec<Row>,
    pub(super) scanned_records: usize,
    pub(super) scanned_bytes: usize,
}

impl Scan {
    pub(super) fn new(readers: Vec<Reader>, filter: Filter) -> Self {
        Self { readers, filter, rows: Vec::new(), scanned_records: 0, scanned_bytes: 0 }
    }

    /// Reads the fetched batches. Returns `None` if a reader needs another fetch. It reads a batch
    /// before it checks any limit, so that a repeated request always makes progress.
    pub(super) fn advance(&mut self, is_late: impl Fn() -> bool) -> Option<Stop> {
        loop {
            let unfinished = self.readers.iter().enumerate().filter(|(_, it)| !it.is_finished());
            let heads = unfinished.filter_map(|(index, reader)| {
                Some((reader.batches.front()?.0.max_timestamp, index))
            });
            let oldest = heads.min().map(|(_, index)| index);
            if let Some(index) = oldest {
                self.read_batch(index);
            }
            if let Some(stop) = self.stop(is_late()) {
                return Some(stop);
            }
            if oldest.is_none_or(|index| self.readers[index].needs_fetch()) {
                return None;
            }
        }
    }

    fn stop(&self, is_late: bool) -> Option<Stop> {
        let batches = self.readers.iter().flat_map(|reader| reader.batches.front());
        // A batch above the fetch size is held whole, so many partitions could hold many of them.
        let held_bytes: usize = batches.map(|(_, bytes, _)| bytes.len()).sum();
        if self.readers.iter().all(Reader::is_finished) {
            let has_failed = self.readers.iter().any(|reader| reader.has_failed);
            Some(if has_failed { Stop::Failure } else { Stop::End })
        } else if self.rows.len() >= self.filter.limit {
            Some(Stop::Limit)
        } else if self.scanned_records >= SCANNED_RECORDS_MAX {
            Some(Stop::Records)
        } else if self.scanned_bytes + held_bytes >= SCANNED_BYTES_MAX {
            Some(Stop::Bytes)
        } else {
            is_late.then_some(Stop::Time)
        }
    }

    fn read_batch(&mut self, index: usize) {
        let Some((header, bytes, kind)) = self.readers[index].batches.pop_front() else { return };
        let Reader { partition, next, ref range, .. } = self.readers[index];
        let (first, end) = (next.max(header.base_offset.0), header.next_offset().0.min(range.end));
        let is_control = header.attributes.is_control();
        let is_hidden = self.filter.is_committed_only && (is_control || kind == Kind::Aborted)
            || self.filter.search.is_some() && is_control;
        self.scanned_bytes += bytes.len();
        let mut reached = end;
        if first < end && !is_hidden {
            let read = Batch::decode(&bytes, BATCH_BYTES_MAX).and_then(|batch| {
                self.scanned_bytes += batch.bytes().len().saturating_sub(bytes.len());
                match is_control {
                    true => self.read_marker(partition, &batch).map(|()| end),
                    false => self.read_records(partition, &batch, kind, first..end),
                }
            });
            match read {
                Ok(offset) => reached = offset,
                Err(error) => {
                    if matches!(error, BatchError::TooLarge { .. }) {
                        self.scanned_bytes += BATCH_BYTES_MAX;
                    }
                    let error = Some(format!("offsets {first} to {}: {error}", end - 1));
                    let row = Row::new(partition, first, &header, Kind::Unreadable);
                    self.rows.push(Row { error, ..row });
                }
            }
        }
        self.readers[index].next = next.max(reached);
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

    /// Returns the offset that was reached, which is within the batch if a limit was.
    fn read_records(
        &mut self,
        partition: i32,
        batch: &Batch,
        kind: Kind,
        wanted: Range<i64>,
    ) -> Result<i64, BatchError> {
        let header = batch.header();
        for record in batch.records() {
            let record = record?;
            let offset = header.base_offset.0.saturating_add(record.offset_delta.into());
            if !wanted.contains(&offset) {
                continue;
            }
            if self.rows.len() >= self.filter.limit || self.scanned_records >= SCANNED_RECORDS_MAX {
                return Ok(offset);
            }
            self.scanned_records += 1;
            if self.filter.search.as_ref().is_none_or(|search| matches(search, &record)) {
                let row = Row::new(partition, offset, header, kind);
                self.rows.push(row.with_record(header, &record, self.filter.limits));
            }
        }
        Ok(wanted.end)
    }
}

fn matches(search: &Regex, record: &RecordRef<'_>) -> bool {
    let headers = record.headers().flat_map(|(key, value)| [Some(key), value]);
    [record.key, record.value].into_iter().chain(headers).flatten().any(|it| search.is_match(it))
}

#[cfg(test)]
mod tests;

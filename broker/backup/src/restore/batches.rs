//! Chooses the batches that continue a restored log from its end. No I/O.

use std::collections::VecDeque;

use archive::{Partition, Span};
use bytes::Bytes;
use protocol::{
    LeaderEpoch, Offset, Timestamp, TopicPartition,
    records::{Batch, BatchBuilder, BatchOptions, Batches},
};

use crate::{BadObject, Error};

/// A position in the copy of one partition.
#[derive(Debug)]
pub(super) struct Cursor {
    /// The caller's number for the partition.
    pub(super) id: usize,
    at: TopicPartition,
    pub(super) partition: Partition,
    /// The end of the cluster's log, once it has all appends so far.
    log_end: Offset,
    /// The end of the spans that were listed.
    listed_end: Offset,
    /// The listed spans that are not read yet.
    spans: VecDeque<Span>,
}

/// The batches for one partition in one request.
#[derive(Debug)]
pub(super) struct Append {
    /// As in [`Cursor`].
    pub(super) id: usize,
    pub(super) expected_end: Offset,
    /// Empty if the log only skips to its start.
    pub(super) records: Bytes,
}

impl Cursor {
    pub(super) fn new(
        id: usize,
        at: TopicPartition,
        partition: Partition,
        log_end: Offset,
    ) -> Self {
        let listed_end = log_end.max(partition.start_offset);
        Self { id, at, partition, log_end, listed_end, spans: VecDeque::new() }
    }

    /// The offset from which to list further spans, if they are needed now.
    pub(super) fn unlisted(&self) -> Option<Offset> {
        (self.spans.is_empty() && self.listed_end < self.partition.end_offset)
            .then_some(self.listed_end)
    }

    /// Adds the spans from [`Self::unlisted`].
    pub(super) fn on_listed(&mut self, spans: Vec<Span>) {
        let end = self.partition.end_offset;
        self.listed_end = spans.last().map_or(end, |last| last.end_offset);
        self.spans.extend(spans.into_iter().filter(|span| span.start_offset < end));
    }

    /// Whether [`take_spans`] has taken the last span.
    pub(super) fn is_exhausted(&self) -> bool {
        self.spans.is_empty() && self.listed_end >= self.partition.end_offset
    }

    /// The next append, from the spans that were just taken and their bytes.
    pub(super) fn append(&mut self, read: &[(&Span, &Bytes)]) -> Result<Option<Append>, Error> {
        let (expected_end, mut parts) = (self.log_end, Vec::new());
        for (span, batches) in read {
            self.select(span, batches, &mut parts)?;
        }

        let Partition { start_offset, end_offset, leader_epoch, .. } = self.partition;
        if self.is_exhausted() && self.log_end < end_offset {
            // Compaction has removed the last batches, unless the partition has no offsets at all.
            parts
                .extend((start_offset < end_offset).then(|| empty_batch(end_offset, leader_epoch)));
            self.log_end = end_offset;
        }

        let records = match parts.as_slice() {
            [only] => only.clone(),
            all => Bytes::from(all.concat()),
        };
        Ok((self.log_end > expected_end).then_some(Append { id: self.id, expected_end, records }))
    }

    /// Adds the runs of a span's batches that the log lacks.
    fn select(
        &mut self,
        span: &Span,
        batches: &Bytes,
        parts: &mut Vec<Bytes>,
    ) -> Result<(), Error> {
        let Partition { start_offset, end_offset, .. } = self.partition;
        let (mut run_start, mut position) = (0, 0);
        for entry in Batches::new(batches) {
            let (header, bytes) = entry.map_err(|error| damaged(span, error.to_string()))?;
            let (base, next) = (header.base_offset, header.next_offset());

            // A gap batch would delete all records before it.
            if header.is_gap() || next <= self.log_end.max(start_offset) || base >= end_offset {
                parts.extend((run_start < position).then(|| batches.slice(run_start..position)));
                run_start = position + bytes.len();
            } else if next > end_offset {
                let reason = format!("a batch of {} crosses its end offset {end_offset}", self.at);
                return Err(damaged(span, reason));
            } else if base < self.log_end {
                let cause =
                    format!("ends at offset {}, within a batch of the backup", self.log_end);
                return Err(diverged(&self.at, &cause));
            } else {
                self.log_end = next;
            }
            position += bytes.len();
        }

        if position < batches.len() {
            return Err(damaged(span, format!("a batch of {} is incomplete", self.at)));
        }
        parts.extend((run_start < position).then(|| batches.slice(run_start..position)));
        Ok(())
    }
}

/// Takes spans from the cursors in turn, up to both limits but at least one. Each has the index of its cursor.
pub(super) fn take_spans(
    cursors: &mut [Cursor],
    count_max: usize,
    bytes_max: usize,
) -> Vec<(usize, Span)> {
    let (mut taken, mut bytes) = (Vec::new(), 0_usize);
    while cursors.iter().any(|cursor| !cursor.spans.is_empty()) {
        for (index, cursor) in cursors.iter_mut().enumerate() {
            let Some(span) = cursor.spans.front() else { continue };
            bytes = bytes.saturating_add(usize::try_from(span.blob.length).unwrap_or(usize::MAX));
            if !taken.is_empty() && (taken.len() >= count_max || bytes > bytes_max) {
                return taken;
            }
            taken.extend(cursor.spans.pop_front().map(|span| (index, span)));
        }
    }
    taken
}

/// A data batch without records that ends at `end`, as compaction leaves one.
fn empty_batch(end: Offset, leader_epoch: LeaderEpoch) -> Bytes {
    let mut builder = BatchBuilder::new();
    builder.append(Timestamp::default(), None, None, &[]);
    let bytes = builder.finish(&BatchOptions {
        base_offset: end.plus(-1),
        partition_leader_epoch: leader_epoch.max(LeaderEpoch(0)),
        ..BatchOptions::default()
    });
    Batch::decode(&bytes, bytes.len()).expect("the batch was just built").compacted(&[], None)
}

/// The error for a span whose bytes have the right digest, but are not its batches.
pub(super) fn damaged(span: &Span, reason: String) -> Error {
    Error::Object(BadObject { key: span.blob.pack().key(), reason })
}

/// The error for a log that no run can make equal to the backup's.
pub(super) fn diverged(at: &TopicPartition, cause: &str) -> Error {
    Error::refused(
        format!("the restored partition {at} {cause}"),
        format!("delete the topic {}, and run the command again", at.topic),
    )
}

#[cfg(test)]
mod tests {
    use archive::Blob;
    use protocol::{
        PartitionIndex,
        records::{gap_batches, validate},
    };

    use super::*;

    /// Batches with two records each.
    fn batches(base_offsets: &[i64]) -> Bytes {
        let mut bytes = Vec::new();
        for base in base_offsets {
            let mut builder = BatchBuilder::new();
            builder.append(Timestamp(1), None, Some(b"a"), &[]);
            builder.append(Timestamp(1), None, Some(b"b"), &[]);
            let options = BatchOptions { base_offset: Offset(*base), ..BatchOptions::default() };
            bytes.extend_from_slice(&builder.finish(&options));
        }
        bytes.into()
    }

    fn cursor(start: i64, end: i64, log_end: i64) -> Cursor {
        let partition = Partition {
            start_offset: Offset(start),
            end_offset: Offset(end),
            leader_epoch: LeaderEpoch(4),
            ..Default::default()
        };
        let at = TopicPartition { topic: "t".into(), partition: PartitionIndex(0) };
        Cursor::new(0, at, partition, Offset(log_end))
    }

    /// The only append of a cursor whose spans have these bytes.
    fn appended(mut cursor: Cursor, blobs: &[Bytes]) -> Result<Option<Append>, Error> {
        cursor.on_listed(Vec::new());
        let span = Span::default();
        let read: Vec<_> = blobs.iter().map(|blob| (&span, blob)).collect();
        cursor.append(&read)
    }

    fn records(cursor: Cursor, blobs: &[Bytes]) -> Bytes {
        appended(cursor, blobs).unwrap().unwrap().records
    }

    #[test]
    fn copy_resumes_within_a_span() {
        let blobs = [batches(&[0, 2, 4]), batches(&[6])];
        let append = appended(cursor(0, 8, 4), &blobs).unwrap().unwrap();
        assert_eq!((append.expected_end, append.records), (Offset(4), batches(&[4, 6])));
        assert!(appended(cursor(0, 8, 8), &blobs).unwrap().is_none());
    }

    #[test]
    fn only_batches_with_offsets_in_the_range_are_sent() {
        assert_eq!(records(cursor(3, 6, 0), &[batches(&[0, 2, 4, 6])]), batches(&[2, 4]));
    }

    #[test]
    fn gap_batches_are_skipped_and_holes_stay() {
        let gap = gap_batches(Offset(2)..Offset(10), LeaderEpoch(0));
        let blob = Bytes::from([batches(&[0]), gap, batches(&[10, 20])].concat());
        assert_eq!(records(cursor(0, 22, 0), &[blob]), batches(&[0, 10, 20]));
    }

    #[test]
    fn trailing_hole_ends_with_an_empty_data_batch() {
        let sent = records(cursor(0, 9, 0), &[batches(&[0])]);
        let last = sent.slice(batches(&[0]).len()..);
        let header = validate(&last).unwrap();
        assert_eq!((header.next_offset(), header.record_count), (Offset(9), 0));
        assert_eq!(header.partition_leader_epoch, LeaderEpoch(4));
        assert!(!header.is_gap());

        assert_eq!(records(cursor(0, 9, 2), &[]), last);
    }

    #[test]
    fn partition_without_offsets_only_skips_to_its_start() {
        assert!(records(cursor(7, 7, 0), &[]).is_empty());
        assert!(appended(cursor(7, 7, 7), &[]).unwrap().is_none());
    }

    #[test]
    fn log_gets_nothing_before_its_first_batch_is_read() {
        let mut waiting = cursor(3, 6, 0);
        assert_eq!(waiting.unlisted(), Some(Offset(3)));
        waiting.on_listed(vec![Span { end_offset: Offset(6), ..Default::default() }]);
        assert!(waiting.unlisted().is_none() && !waiting.is_exhausted());
        assert!(waiting.append(&[]).unwrap().is_none());
    }

    #[test]
    fn misaligned_and_incomplete_batches_are_errors() {
        let blobs = [batches(&[0, 2])];
        assert!(matches!(appended(cursor(0, 4, 1), &blobs), Err(Error::Refused { .. })));
        assert!(matches!(appended(cursor(0, 3, 0), &blobs), Err(Error::Object(_))));

        let torn = blobs[0].slice(..blobs[0].len() - 1);
        assert!(matches!(appended(cursor(0, 4, 0), &[torn]), Err(Error::Object(_))));
    }

    #[test]
    fn spans_are_taken_in_turn_within_the_limits() {
        let owners = |count_max, bytes_max| -> Vec<usize> {
            let blob = Blob { length: 10, ..Default::default() };
            let span = Span { end_offset: Offset(9), blob, ..Default::default() };
            let mut cursors = [cursor(0, 9, 0), cursor(0, 9, 0)];
            cursors[0].on_listed(vec![span.clone(); 3]);
            cursors[1].on_listed(vec![span]);
            let taken = take_spans(&mut cursors, count_max, bytes_max);
            taken.into_iter().map(|(index, _)| index).collect()
        };
        assert_eq!(owners(9, 99), [0, 1, 0, 0]);
        assert_eq!(owners(2, 99), [0, 1]);
        assert_eq!(owners(9, 30), [0, 1, 0]);
        assert_eq!(owners(9, 1), [0]);
    }
}

//! Searches within a verified chunk: the batches of a fetch, and records by timestamp.

use std::ops::Range;

use protocol::{
    LeaderEpoch, Offset, Timestamp,
    records::{BatchHeader, Batches, RecordStream},
};
use storage::{FirstBatch, TimestampOffset};

/// The limits of a fetch from one partition.
#[derive(Clone, Debug)]
pub struct BatchLimits {
    /// The first batch ends above the start of this range, and the last one at or below its end.
    pub offsets: Range<Offset>,
    /// The size limit.
    pub bytes_max: usize,
    /// Whether the size limit applies to the first batch.
    pub first_batch: FirstBatch,
}

/// The position of the batches to return, and the offset after them. `None` if none fits.
#[must_use]
pub fn select_batches(chunk: &[u8], limits: &BatchLimits) -> Option<(Range<usize>, Offset)> {
    let (mut selected, mut next_offset) = (0..0, None);
    for (header, batch) in Batches::new(chunk).map_while(Result::ok) {
        let end = selected.end + batch.len();
        if header.next_offset() <= limits.offsets.start {
            selected = end..end;
            continue;
        }
        let is_exempt = next_offset.is_none() && limits.first_batch.allows(batch.len());
        if header.next_offset() > limits.offsets.end
            || (end - selected.start > limits.bytes_max && !is_exempt)
        {
            break;
        }
        (selected.end, next_offset) = (end, Some(header.next_offset()));
    }
    Some((selected, next_offset?))
}

/// The size of the first batch, if only [`FirstBatch::UpTo`] keeps it from being selected.
#[must_use]
pub fn too_large_first_batch(chunk: &[u8], limits: &BatchLimits) -> Option<usize> {
    let FirstBatch::UpTo(first_bytes_max) = limits.first_batch else { return None };
    let (header, batch) = batches_from(chunk, limits.offsets.start).next()?;
    let is_readable = header.next_offset() <= limits.offsets.end;
    (is_readable && batch.len() > limits.bytes_max.max(first_bytes_max)).then_some(batch.len())
}

/// The first record from `from` on whose timestamp is at least `timestamp`. Decompresses.
#[must_use]
pub fn first_at_or_after(
    chunk: &[u8],
    from: Offset,
    timestamp: Timestamp,
) -> Option<TimestampOffset> {
    let mut batches =
        batches_from(chunk, from).filter(|(header, _)| header.max_timestamp >= timestamp);
    batches.find_map(|(header, batch)| {
        records(&header, batch, from).find(|record| record.timestamp >= timestamp)
    })
}

/// The largest timestamp of the records from `from` on; -1 if there is none. Decompresses.
#[must_use]
pub fn max_timestamp(chunk: &[u8], from: Offset) -> Timestamp {
    let of_batch = |(header, batch): (BatchHeader, &[u8])| match header.base_offset < from {
        true => records(&header, batch, from).map(|record| record.timestamp).max(),
        false => (header.record_count > 0).then_some(header.max_timestamp),
    };
    batches_from(chunk, from).filter_map(of_batch).max().unwrap_or(Timestamp(-1))
}

fn batches_from(chunk: &[u8], from: Offset) -> impl Iterator<Item = (BatchHeader, &[u8])> {
    Batches::new(chunk).map_while(Result::ok).filter(move |(header, _)| header.next_offset() > from)
}

/// A batch's records from `from` on. As in a local log, a malformed batch counts as its first record.
fn records(
    header: &BatchHeader,
    batch: &[u8],
    from: Offset,
) -> impl Iterator<Item = TimestampOffset> {
    let leader_epoch = Some(header.partition_leader_epoch).filter(|epoch| *epoch >= LeaderEpoch(0));
    let whole = (header.max_timestamp, header.base_offset.max(from));
    let stream = RecordStream::stored(header, batch).ok();
    let unreadable = stream.is_none().then_some(whole);
    let records = stream.into_iter().flatten();
    records
        .map(move |record| record.map_or(whole, |record| (record.timestamp, record.offset)))
        .chain(unreadable)
        .filter(move |(_, offset)| *offset >= from)
        .map(move |(timestamp, offset)| TimestampOffset { timestamp, offset, leader_epoch })
}

#[cfg(test)]
pub(crate) mod tests {
    use protocol::records::{BatchBuilder, BatchOptions, set_base_offset};

    use super::*;

    /// A batch with one record for each timestamp.
    pub(crate) fn batch(base_offset: i64, timestamps: &[i64]) -> Vec<u8> {
        let mut builder = BatchBuilder::default();
        for timestamp in timestamps {
            builder.append(Timestamp(*timestamp), None, Some(b"value"), &[]);
        }
        let mut bytes = builder.finish(&BatchOptions::default()).to_vec();
        set_base_offset(&mut bytes, Offset(base_offset));
        bytes
    }

    fn chunk() -> Vec<u8> {
        [batch(0, &[10, 30]), batch(2, &[20, 15]), batch(6, &[25, 25])].concat()
    }

    #[test]
    fn selection_respects_offsets_and_size() {
        let (chunk, size) = (chunk(), batch(0, &[10, 30]).len());
        let select = |offsets: Range<i64>, bytes_max, first_batch| {
            let offsets = Offset(offsets.start)..Offset(offsets.end);
            let selected = select_batches(&chunk, &BatchLimits { offsets, bytes_max, first_batch });
            selected.map(|(bytes, next)| (bytes.start / size..bytes.end / size, next.0))
        };
        assert_eq!(select(1..8, usize::MAX, FirstBatch::Limited), Some((0..3, 8)));
        assert_eq!(select(2..7, usize::MAX, FirstBatch::Limited), Some((1..2, 4)));
        assert_eq!(select(4..8, 1, FirstBatch::Whole), Some((2..3, 8)), "after a gap");
        assert_eq!(select(0..8, 2 * size, FirstBatch::Whole), Some((0..2, 4)));
        assert_eq!(select(0..8, 1, FirstBatch::Limited), None);
    }

    #[test]
    fn first_batch_above_its_limit_gives_its_size_instead() {
        let (chunk, size) = (chunk(), batch(0, &[10, 30]).len());
        for (first_bytes_max, fits) in [(size - 1, false), (size, true)] {
            let first_batch = FirstBatch::UpTo(first_bytes_max);
            let limits = BatchLimits { offsets: Offset(2)..Offset(8), bytes_max: 1, first_batch };
            assert_eq!(select_batches(&chunk, &limits).is_some(), fits);
            assert_eq!(too_large_first_batch(&chunk, &limits), (!fits).then_some(size));
        }
    }

    #[test]
    fn timestamp_searches_skip_the_records_below_the_start() {
        let chunk = chunk();
        let first =
            |from, at| first_at_or_after(&chunk, Offset(from), Timestamp(at)).map(|it| it.offset.0);
        assert_eq!(
            [first(0, 16), first(2, 16), first(3, 16), first(2, 26)],
            [Some(1), Some(2), Some(6), None]
        );
        assert_eq!([1, 2, 8].map(|from| max_timestamp(&chunk, Offset(from)).0), [30, 25, -1]);
    }
}

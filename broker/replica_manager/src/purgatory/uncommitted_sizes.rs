//! Tracks the sizes of the batches above the high watermark. When it advances, waiting consumer
//! fetches can count the newly readable bytes towards `min_bytes` without reading the log.

use std::collections::VecDeque;

use protocol::{Offset, limit, records::BatchHeader, variation::Limit};

/// The most entries. Further batches are merged into the last entry.
const BATCHES_MAX: Limit = limit!(1024, 1..=8);

/// The sizes of the batches at the end of a log, above its high watermark.
#[derive(Debug, Default)]
pub(crate) struct UncommittedBatches {
    /// All batches from this offset on are tracked.
    from: Offset,
    /// The end offset and size of each batch.
    batches: VecDeque<(Offset, usize)>,
}

impl UncommittedBatches {
    pub(crate) fn appended(&mut self, header: &BatchHeader) {
        let end = self.batches.back().map_or(self.from, |(end, _)| *end);
        if header.base_offset != end {
            *self = Self { from: header.base_offset, batches: VecDeque::new() };
        }
        let (end, size) = (header.next_offset(), header.size_in_bytes());
        let is_full = self.batches.len() >= BATCHES_MAX.get();
        match self.batches.back_mut().filter(|_| is_full) {
            Some(last) => *last = (end, last.1 + size),
            None => self.batches.push_back((end, size)),
        }
    }

    /// Removes the batches below the new high watermark. Returns their total size, or `None` if it
    /// is unknown or zero.
    pub(crate) fn advance(&mut self, before: Offset, high_watermark: Offset) -> Option<usize> {
        let is_known = before >= self.from;
        let mut bytes = 0;
        while let Some((end, size)) = self.batches.front().copied()
            && end <= high_watermark
        {
            self.batches.pop_front();
            self.from = end;
            bytes += size;
        }
        (is_known && bytes > 0).then_some(bytes)
    }
}

#[cfg(test)]
mod tests {
    use protocol::records::{BatchBuilder, BatchOptions};

    use super::*;

    fn batch(base_offset: i64, records: i64) -> BatchHeader {
        let mut builder = BatchBuilder::new();
        for _ in 0..records {
            builder.append(protocol::Timestamp(0), None, Some(b"value"), &[]);
        }
        let options = BatchOptions { base_offset: Offset(base_offset), ..Default::default() };
        BatchHeader::parse(&builder.finish(&options)).unwrap()
    }

    #[test]
    fn committed_bytes_are_counted_once() {
        let mut uncommitted = UncommittedBatches::default();
        let batches = [batch(0, 2), batch(2, 3), batch(5, 1)];
        batches.iter().for_each(|batch| uncommitted.appended(batch));
        let sizes = batches.map(|batch| batch.size_in_bytes());
        assert_eq!(uncommitted.advance(Offset(0), Offset(2)), Some(sizes[0]));
        assert_eq!(uncommitted.advance(Offset(2), Offset(6)), Some(sizes[1] + sizes[2]));
        assert_eq!(uncommitted.advance(Offset(6), Offset(6)), None);
    }

    #[test]
    fn untracked_and_truncated_batches_are_not_counted() {
        let mut uncommitted = UncommittedBatches::default();
        uncommitted.appended(&batch(10, 2));
        assert_eq!(uncommitted.advance(Offset(7), Offset(12)), None);
        uncommitted.appended(&batch(12, 2));
        uncommitted.appended(&batch(12, 1));
        assert_eq!(uncommitted.advance(Offset(12), Offset(13)), Some(batch(12, 1).size_in_bytes()));
    }

    #[test]
    fn batches_beyond_the_limit_are_merged() {
        let mut uncommitted = UncommittedBatches::default();
        let count = i64::try_from(3 * BATCHES_MAX.get()).unwrap();
        (0..count).for_each(|offset| uncommitted.appended(&batch(offset, 1)));
        assert_eq!(uncommitted.batches.len(), BATCHES_MAX.get());
        let all = batch(0, 1).size_in_bytes() * 3 * BATCHES_MAX.get();
        assert_eq!(uncommitted.advance(Offset(0), Offset(count)), Some(all));
    }
}

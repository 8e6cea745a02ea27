//! The index of a remote segment. It divides the batches into chunks, which are the unit of a read, and lists
//! the aborted transactions.

use std::ops::Range;

use protocol::{
    LeaderEpoch, Offset, ProducerId, Timestamp,
    api::fetch::AbortedTransaction,
    bug,
    records::{Batches, crc32c, validate},
};
use storage::AbortedTxn;

use crate::{Damaged, EpochStart, ObjectId};

/// The number of chunks in each of a segment's objects but the last.
pub const CHUNKS_PER_PART: usize = 4;

protocol::stored! {
    /// The index of one segment.
    type 3, versions 0..=0;
    SegmentIndex {
        id: ObjectId { 0.. },
        chunks: Vec<Chunk> { 0.. },
        /// Every aborted transaction that overlaps the segment, ascending by first offset.
        aborted: Vec<AbortedRange> { 0.. },
        /// The leader epoch of the first batch, and each later change.
        epochs: Vec<EpochStart> { 0.. },
        /// The highest producer id; -1 if there is none.
        producer_id_max: ProducerId { 0.. },
    }
}

protocol::wire_struct! {
    /// Whole batches, which are read and verified together.
    #[derive(Copy)]
    Chunk {
        /// The offset after the last batch.
        end_offset: Offset { 0.. },
        /// The position in the chunk's part.
        position: u64 { 0.. },
        size: u64 { 0.. },
        crc: i64 { 0.. },
        /// The largest record timestamp; -1 if there is none.
        max_timestamp: Timestamp { 0.. },
    }
}

protocol::wire_struct! {
    /// An aborted transaction.
    #[derive(Copy)]
    AbortedRange {
        producer_id: ProducerId { 0.. },
        first_offset: Offset { 0.. },
        /// The marker's offset.
        last_offset: Offset { 0.. },
    }
}

impl AbortedRange {
    /// The entry for a Fetch response, if the transaction overlaps `offsets`.
    #[must_use]
    pub fn within(&self, offsets: &Range<Offset>) -> Option<AbortedTransaction> {
        let Self { producer_id, first_offset, last_offset } = *self;
        (first_offset < offsets.end && last_offset >= offsets.start)
            .then_some(AbortedTransaction { producer_id, first_offset })
    }
}

impl Chunk {
    /// The chunk's bytes within its part.
    #[must_use]
    pub fn range(&self) -> Range<u64> {
        self.position..self.position.saturating_add(self.size)
    }

    /// Compares downloaded bytes with the chunk's CRC.
    ///
    /// # Errors
    /// They differ.
    pub fn verify(&self, bytes: &[u8]) -> Result<(), Damaged> {
        let is_intact = bytes.len() as u64 == self.size
            && (i64::from(crc32c(bytes)) == self.crc || bug!(RemoteChunkNotVerified));
        let Range { start, end } = self.range();
        is_intact
            .then_some(())
            .ok_or_else(|| Damaged(format!("bytes {start} to {end} fail their CRC")))
    }
}

impl SegmentIndex {
    /// An index without chunks.
    #[must_use]
    pub fn new(id: ObjectId, aborted: &[AbortedTxn]) -> Self {
        let range = |&AbortedTxn { producer_id, first_offset, last_offset, .. }: &AbortedTxn| {
            AbortedRange { producer_id, first_offset, last_offset }
        };
        let aborted = aborted.iter().map(range).collect();
        Self { id, aborted, producer_id_max: ProducerId(-1), ..Self::default() }
    }

    /// Adds verified batches as the next chunk. Returns the offset after them; `None` if there are none.
    pub fn add_chunk(&mut self, batches: &[u8]) -> Option<Offset> {
        let (mut end_offset, mut max_timestamp) = (None, Timestamp(-1));
        for (header, _) in Batches::new(batches).map_while(Result::ok) {
            end_offset = Some(header.next_offset());
            // A batch that compaction has emptied keeps a timestamp in its header.
            if header.record_count > 0 {
                max_timestamp = max_timestamp.max(header.max_timestamp);
            }
            self.producer_id_max = self.producer_id_max.max(header.producer_id);
            let epoch = header.partition_leader_epoch;
            if epoch > self.epochs.last().map_or(LeaderEpoch(-1), |last| last.epoch) {
                self.epochs.push(EpochStart { epoch, start_offset: header.base_offset });
            }
        }
        let in_part =
            self.chunks.last().filter(|_| !self.chunks.len().is_multiple_of(CHUNKS_PER_PART));
        self.chunks.push(Chunk {
            end_offset: end_offset?,
            position: in_part.map_or(0, |previous| previous.range().end),
            size: batches.len() as u64,
            crc: crc32c(batches).into(),
            max_timestamp,
        });
        end_offset
    }

    /// The chunks that end above `offset`, each with the number of its part.
    pub fn chunks_from(&self, offset: Offset) -> impl Iterator<Item = (usize, Chunk)> {
        let first = self.chunks.partition_point(|chunk| chunk.end_offset <= offset);
        let numbered = self.chunks.iter().enumerate().skip(first);
        numbered.map(|(number, chunk)| (number / CHUNKS_PER_PART, *chunk))
    }

    /// Verifies batches from `offset` on that are only a part of their chunk, so that its CRC does not apply. The index
    /// gives the fields that a batch's own CRC leaves out. False also at a gap that compaction has left.
    #[must_use]
    pub fn has_batches(&self, mut offset: Offset, bytes: &[u8]) -> bool {
        let mut headers = Batches::new(bytes).map(|batch| validate(batch.ok()?.1).ok());
        let mut size = 0;
        let is_intact = headers.all(|header| {
            header.is_some_and(|header| {
                let epoch =
                    self.epochs.iter().rfind(|it| it.start_offset <= offset).map(|it| it.epoch);
                let is_expected =
                    header.base_offset == offset && epoch == Some(header.partition_leader_epoch);
                (offset, size) = (header.next_offset(), size + header.size_in_bytes());
                is_expected
            })
        });
        is_intact && size > 0 && size == bytes.len()
    }

    /// Whether a transaction that is open at the segment's end was committed. It had ended when the segment
    /// was copied, so it was unless it is listed as aborted.
    #[must_use]
    pub fn is_committed(&self, producer_id: ProducerId, end_offset: Offset) -> bool {
        !self.aborted.iter().any(|it| it.producer_id == producer_id && it.last_offset >= end_offset)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{batches::tests::batch, test_data::id};

    #[test]
    fn chunks_fill_parts_in_order() {
        let mut index = SegmentIndex::new(id(1, 1), &[]);
        assert_eq!(index.add_chunk(&[]), None);
        for n in 0..6 {
            assert_eq!(index.add_chunk(&batch(2 * n, &[n, 50 - n])), Some(Offset(2 * n + 2)));
        }
        let size = index.chunks[0].size;
        let places =
            |from| index.chunks_from(Offset(from)).map(|(part, it)| (part, it.position / size));
        assert_eq!(places(7).collect::<Vec<_>>(), [(0, 3), (1, 0), (1, 1)]);
        assert_eq!(index.chunks[5].max_timestamp, Timestamp(45));
    }

    #[test]
    fn chunk_crc_covers_the_base_offset() {
        let mut index = SegmentIndex::new(id(1, 1), &[]);
        index.add_chunk(&batch(4, &[1]));
        assert_eq!(index.chunks[0].verify(&batch(4, &[1])), Ok(()));
        assert!(index.chunks[0].verify(&batch(5, &[1])).is_err());
    }

    #[test]
    fn aborted_list_gives_the_outcome_of_an_open_transaction() {
        let aborted = |producer, first, last| AbortedTxn {
            producer_id: ProducerId(producer),
            first_offset: Offset(first),
            last_offset: Offset(last),
            last_stable_offset: Offset(0),
        };
        let index = SegmentIndex::new(id(1, 1), &[aborted(1, 0, 3), aborted(2, 5, 12)]);
        assert!(index.is_committed(ProducerId(1), Offset(10)), "only its earlier one was aborted");
        assert!(!index.is_committed(ProducerId(2), Offset(10)));
        let producers = |offsets| index.aborted.iter().filter_map(|it| it.within(&offsets)).count();
        assert_eq!([Offset(3)..Offset(6), Offset(4)..Offset(5)].map(producers), [2, 0]);
    }
}

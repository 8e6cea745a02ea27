//! One entry of the transaction index, and its encoding.

use std::ops::Range;

use bytes::{Buf as _, BufMut as _};
use protocol::{Offset, ProducerId};

use crate::{
    Error,
    no_wait::assert_may_wait,
    segment_file::{ReadMode, SegmentFile},
};

const VERSION: i16 = 0;

pub(super) const ENTRY_SIZE: usize = 34;

/// An aborted transaction in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbortedTxn {
    /// The producer.
    pub producer_id: ProducerId,
    /// The offset of the transaction's first record.
    pub first_offset: Offset,
    /// The marker's offset.
    pub last_offset: Offset,
    /// The last stable offset after the marker. No transaction that ends later starts below it.
    pub last_stable_offset: Offset,
}

impl AbortedTxn {
    /// Whether a record or the marker of the transaction may lie in `offsets`.
    pub(super) fn overlaps(&self, offsets: &Range<Offset>) -> bool {
        self.last_offset >= offsets.start && self.first_offset < offsets.end
    }

    /// A checksum of the entry and its index in the file.
    pub(super) fn checksum(&self, index: u64) -> u32 {
        let Self { producer_id, first_offset, last_offset, last_stable_offset } = self;
        let fields = [
            index.cast_signed(),
            producer_id.0,
            first_offset.0,
            last_offset.0,
            last_stable_offset.0,
        ];
        protocol::records::crc32c(fields.map(i64::to_be_bytes).as_flattened())
    }

    /// `None` if the entry is incomplete, of another version, or inconsistent.
    fn decode(mut bytes: &[u8]) -> Option<Self> {
        let version = bytes.try_get_i16().ok()?;
        let mut number = || bytes.try_get_i64().ok().filter(|number| *number >= 0);
        let entry = Self {
            producer_id: ProducerId(number()?),
            first_offset: Offset(number()?),
            last_offset: Offset(number()?),
            last_stable_offset: Offset(number()?),
        };
        let is_consistent = entry.first_offset < entry.last_offset
            && entry.last_stable_offset.0 - 1 <= entry.last_offset.0;
        (version == VERSION && is_consistent).then_some(entry)
    }
}

pub(super) fn encode(entries: &[AbortedTxn]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(entries.len() * ENTRY_SIZE);
    for entry in entries {
        bytes.put_i16(VERSION);
        bytes.put_i64(entry.producer_id.0);
        bytes.put_i64(entry.first_offset.0);
        bytes.put_i64(entry.last_offset.0);
        bytes.put_i64(entry.last_stable_offset.0);
    }
    bytes
}

/// Reads the entries with these indexes; a malformed or missing one is `None`. Returns `None` if a
/// cache-only read would block.
pub(super) fn read(
    file: &SegmentFile,
    read_mode: ReadMode,
    indexes: Range<u64>,
) -> Result<Option<Vec<Option<AbortedTxn>>>, Error> {
    if read_mode == ReadMode::Blocking {
        assert_may_wait();
    }
    let count = usize::try_from(indexes.end - indexes.start).expect("a read has few entries");
    let mut bytes = vec![0; count * ENTRY_SIZE];
    let read = file.read(read_mode, &mut bytes, indexes.start * ENTRY_SIZE as u64)?;
    let Some(read) = read.filter(|read| *read == bytes.len() || read_mode == ReadMode::Blocking)
    else {
        return Ok(None);
    };
    let mut entries: Vec<_> = bytes[..read].chunks(ENTRY_SIZE).map(AbortedTxn::decode).collect();
    entries.resize(count, None);
    Ok(Some(entries))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ENTRY: AbortedTxn = AbortedTxn {
        producer_id: ProducerId(1),
        first_offset: Offset(2),
        last_offset: Offset(5),
        last_stable_offset: Offset(4),
    };

    #[test]
    fn encoding_matches_kafka() {
        let expected: [&[u8]; 5] = [
            &[0, 0],                   // Version.
            &[0, 0, 0, 0, 0, 0, 0, 1], // Producer id.
            &[0, 0, 0, 0, 0, 0, 0, 2], // First offset.
            &[0, 0, 0, 0, 0, 0, 0, 5], // Last offset.
            &[0, 0, 0, 0, 0, 0, 0, 4], // Last stable offset.
        ];
        assert_eq!(encode(&[ENTRY]), expected.concat());
        assert_eq!(AbortedTxn::decode(&expected.concat()), Some(ENTRY));
    }

    #[test]
    fn torn_and_inconsistent_entries_are_rejected() {
        let bytes = encode(&[ENTRY]);
        assert!((0..ENTRY_SIZE).all(|len| AbortedTxn::decode(&bytes[..len]).is_none()));
        assert_eq!(AbortedTxn::decode(&[0; ENTRY_SIZE]), None);
        for entry in [
            AbortedTxn { producer_id: ProducerId(-1), ..ENTRY },
            AbortedTxn { first_offset: Offset(5), ..ENTRY },
            AbortedTxn { last_stable_offset: Offset(7), ..ENTRY },
        ] {
            assert_eq!(AbortedTxn::decode(&encode(&[entry])), None, "{entry:?}");
        }
    }
}

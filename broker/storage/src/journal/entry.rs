//! The format of a journal entry, and the name of a marker. Numbers are big-endian.
//!
//! ```text
//! magic (4 bytes), size u32, CRC-32C of the rest u32,
//! id u64, segment's base offset i64, position u64, durable end offset i64,
//! partition i32, topic's length u8, topic, batches
//! ```

use bytes::{Buf as _, BufMut as _};
use memchr::memmem;
use protocol::{Offset, PartitionIndex, records::crc32c};

use crate::disk::TEMPORARY_SUFFIX;

const MAGIC: [u8; 4] = *b"\xf7OTJ";
const CRC_AT: usize = 8;
const BODY_AT: usize = 12;
const TOPIC_AT: usize = BODY_AT + 37;

/// The largest entry. Writing more bytes twice costs more than a sync of their segment.
pub(super) const ENTRY_BYTES_MAX: usize = 256 << 10;

/// The name of the empty file in a partition directory that makes the entries with this id count.
///
/// Every build removes temporary files when it opens a log. So a build without a journal, which would
/// change the segment without regard to the entries, also invalidates them.
#[must_use]
pub fn journal_marker_name(id: u64) -> String {
    format!("journal-{id:016x}{TEMPORARY_SUFFIX}")
}

/// One append to a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct JournalEntry<'a> {
    /// The id of the marker. It is random, so a record's content cannot pass for an entry.
    pub id: u64,
    /// The log's topic.
    pub topic: &'a str,
    /// The log's partition.
    pub partition: PartitionIndex,
    /// The segment's base offset.
    pub segment: Offset,
    /// The position of the batches in the `.log` file.
    pub position: u64,
    /// The log's durable end at the time. Records that recovery lacks below it were lost to damage.
    pub durable_end: Offset,
    /// The appended batches.
    pub batches: &'a [u8],
}

impl<'a> JournalEntry<'a> {
    /// The encoded size; `None` if the entry is too large.
    pub(super) fn size(&self) -> Option<usize> {
        let size = TOPIC_AT + self.topic.len() + self.batches.len();
        (size <= ENTRY_BYTES_MAX && u8::try_from(self.topic.len()).is_ok()).then_some(size)
    }

    /// Appends the entry without its CRC, which [`seal`] adds outside the locks.
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        let size = self.size().and_then(|size| u32::try_from(size).ok());
        out.put_slice(&MAGIC);
        out.put_u32(size.expect("the caller checks the size"));
        out.put_u32(0);
        out.put_u64(self.id);
        out.put_i64(self.segment.0);
        out.put_u64(self.position);
        out.put_i64(self.durable_end.0);
        out.put_i32(self.partition.0);
        out.put_u8(u8::try_from(self.topic.len()).expect("`size` checks the topic"));
        out.put_slice(self.topic.as_bytes());
        out.put_slice(self.batches);
    }

    /// The entry at the start of `bytes`, and its size. `None` unless it is intact.
    fn decode(bytes: &'a [u8]) -> Option<(Self, usize)> {
        let size = size_of_first(bytes)?;
        let mut rest = bytes.get(CRC_AT..size)?;
        if rest.get_u32() != crc32c(rest) {
            return None;
        }
        let (id, segment, position) = (rest.get_u64(), Offset(rest.get_i64()), rest.get_u64());
        let (durable_end, partition) = (Offset(rest.get_i64()), PartitionIndex(rest.get_i32()));
        let topic_len = rest.get_u8().into();
        let (topic, batches) = rest.split_at_checked(topic_len).filter(|(_, it)| !it.is_empty())?;
        let topic = str::from_utf8(topic).ok()?;
        Some((Self { id, topic, partition, segment, position, durable_end, batches }, size))
    }
}

fn size_of_first(bytes: &[u8]) -> Option<usize> {
    let size = u32::from_be_bytes(*bytes.strip_prefix(&MAGIC)?.first_chunk()?) as usize;
    (TOPIC_AT..=ENTRY_BYTES_MAX).contains(&size).then_some(size)
}

/// Fills in the CRCs of encoded entries.
pub(super) fn seal(mut entries: &mut [u8]) {
    while let Some(size) = size_of_first(entries) {
        let entry = entries.split_off_mut(..size).expect("an encoded entry is whole");
        let crc = crc32c(&entry[BODY_AT..]);
        entry[CRC_AT..BODY_AT].copy_from_slice(&crc.to_be_bytes());
    }
}

/// The intact entries in a part of a journal file, each with the position of its end. Skips all
/// other bytes: padding, and entries that are torn, partly overwritten or damaged.
pub fn journal_entries(bytes: &[u8]) -> impl Iterator<Item = (JournalEntry<'_>, usize)> {
    let (magic, mut at) = (memmem::Finder::new(&MAGIC), 0);
    std::iter::from_fn(move || {
        loop {
            at += magic.find(&bytes[at..])?;
            let decoded = JournalEntry::decode(&bytes[at..]);
            at += decoded.map_or(1, |(_, size)| size);
            if let Some((entry, _)) = decoded {
                return Some((entry, at));
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(batches: &[u8]) -> JournalEntry<'_> {
        let (partition, segment, durable_end) = (PartitionIndex(5), Offset(2), Offset(4));
        JournalEntry { id: 1, topic: "t", partition, segment, position: 3, durable_end, batches }
    }

    fn encode(entries: &[JournalEntry<'_>]) -> Vec<u8> {
        let mut bytes = Vec::new();
        entries.iter().for_each(|entry| entry.encode(&mut bytes));
        seal(&mut bytes);
        bytes
    }

    fn decode(bytes: &[u8]) -> Vec<JournalEntry<'_>> {
        journal_entries(bytes).map(|(entry, _)| entry).collect()
    }

    #[test]
    fn version_1_keeps_its_layout() {
        let body =
            [[1_u64, 2, 3, 4].map(u64::to_be_bytes).as_flattened(), b"\0\0\0\x05\x01tab"].concat();
        let stored = [&b"\xf7OTJ\0\0\0\x34"[..], &crc32c(&body).to_be_bytes(), &body].concat();
        assert_eq!(encode(&[entry(b"ab")]), stored);
        assert_eq!(decode(&stored), [entry(b"ab")]);
        assert_eq!(journal_marker_name(0xab), "journal-00000000000000ab.tmp");
    }

    #[test]
    fn flipped_bit_or_cut_costs_only_its_entry() {
        let entries = [entry(b"1111"), entry(&MAGIC), entry(b"3333")];
        let bytes = encode(&entries);
        for bit in 0..8 * bytes.len() {
            let (mut damaged, mut intact) = (bytes.clone(), entries.to_vec());
            let hit = bit / 8 / (bytes.len() / 3);
            damaged[bit / 8] ^= 1 << (bit % 8);
            intact.remove(hit);
            assert_eq!(decode(&damaged), intact, "bit {bit}");
            assert_eq!(decode(&bytes[..bit / 8]), entries[..hit]);
        }
    }
}

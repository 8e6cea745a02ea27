//! Producer state snapshots, in the format of Kafka's `.snapshot` files.
//!
//! The file name is the offset that the snapshot covers the log up to. A snapshot speeds up
//! startup, since the same state can be rebuilt from the batches. One that fails its CRC is
//! ignored.
//!
//! ```text
//! version i16 = 1, CRC-32C u32 of what follows, count i32, entries of 46 bytes each
//! ```

use protocol::{
    Offset, ProducerEpoch, ProducerId, ProducerStateEntry, Sequence, Timestamp, records::crc32c,
};

const VERSION: i16 = 1;
const CRC_AT: usize = 2;
const COUNT_AT: usize = 6;
const ENTRIES_AT: usize = 10;
const ENTRY_SIZE: usize = 46;

/// Encodes a snapshot file.
pub(crate) fn encode(entries: &[ProducerStateEntry]) -> Vec<u8> {
    let count = i32::try_from(entries.len()).expect("the number of producers fits in an i32");
    let mut out = Vec::with_capacity(ENTRIES_AT + entries.len() * ENTRY_SIZE);
    out.extend_from_slice(&VERSION.to_be_bytes());
    out.extend_from_slice(&[0; 4]);
    out.extend_from_slice(&count.to_be_bytes());
    for entry in entries {
        out.extend_from_slice(&entry.producer_id.0.to_be_bytes());
        out.extend_from_slice(&entry.producer_epoch.0.to_be_bytes());
        out.extend_from_slice(&entry.last_sequence.0.to_be_bytes());
        out.extend_from_slice(&entry.last_offset.0.to_be_bytes());
        out.extend_from_slice(&entry.offset_delta.to_be_bytes());
        out.extend_from_slice(&entry.timestamp.0.to_be_bytes());
        out.extend_from_slice(&entry.coordinator_epoch.to_be_bytes());
        let first = entry.current_txn_first_offset.unwrap_or(Offset(-1));
        out.extend_from_slice(&first.0.to_be_bytes());
    }
    let crc = crc32c(&out[COUNT_AT..]);
    out[CRC_AT..COUNT_AT].copy_from_slice(&crc.to_be_bytes());
    out
}

/// Decodes a snapshot file; `None` if it is truncated, corrupt or of another version.
pub(crate) fn decode(bytes: &[u8]) -> Option<Vec<ProducerStateEntry>> {
    let header = bytes.get(..ENTRIES_AT)?;
    let version = i16::from_be_bytes(array(header, 0));
    let crc = u32::from_be_bytes(array(header, CRC_AT));
    let count = usize::try_from(i32::from_be_bytes(array(header, COUNT_AT))).ok()?;
    let entries = &bytes[ENTRIES_AT..];
    if version != VERSION || crc != crc32c(&bytes[COUNT_AT..]) {
        return None;
    }
    if entries.len() != count.checked_mul(ENTRY_SIZE)? {
        return None;
    }
    Some(entries.chunks_exact(ENTRY_SIZE).map(decode_entry).collect())
}

fn decode_entry(bytes: &[u8]) -> ProducerStateEntry {
    let first = Offset(i64::from_be_bytes(array(bytes, 38)));
    ProducerStateEntry {
        producer_id: ProducerId(i64::from_be_bytes(array(bytes, 0))),
        producer_epoch: ProducerEpoch(i16::from_be_bytes(array(bytes, 8))),
        last_sequence: Sequence(i32::from_be_bytes(array(bytes, 10))),
        last_offset: Offset(i64::from_be_bytes(array(bytes, 14))),
        offset_delta: i32::from_be_bytes(array(bytes, 22)),
        timestamp: Timestamp(i64::from_be_bytes(array(bytes, 26))),
        coordinator_epoch: i32::from_be_bytes(array(bytes, 34)),
        current_txn_first_offset: (first >= Offset(0)).then_some(first),
    }
}

fn array<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    bytes[at..at + N].try_into().expect("the caller checked the length")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(producer_id: i64, first: Option<i64>) -> ProducerStateEntry {
        ProducerStateEntry {
            producer_id: ProducerId(producer_id),
            producer_epoch: ProducerEpoch(2),
            last_sequence: Sequence(3),
            last_offset: Offset(4),
            offset_delta: 5,
            timestamp: Timestamp(6),
            coordinator_epoch: 7,
            current_txn_first_offset: first.map(Offset),
        }
    }

    #[test]
    fn encoding_matches_kafka() {
        let bytes = encode(&[entry(1, None)]);
        let expected: [&[u8]; 10] = [
            &[0, 0, 0, 1],             // One entry.
            &[0, 0, 0, 0, 0, 0, 0, 1], // Producer id.
            &[0, 2],                   // Epoch.
            &[0, 0, 0, 3],             // Last sequence.
            &[0, 0, 0, 0, 0, 0, 0, 4], // Last offset.
            &[0, 0, 0, 5],             // Offset delta.
            &[0, 0, 0, 0, 0, 0, 0, 6], // Timestamp.
            &[0, 0, 0, 7],             // Coordinator epoch.
            &[0xff; 8],                // No open transaction.
            &[],
        ];
        assert_eq!(bytes[..2], [0, 1], "version");
        assert_eq!(bytes[6..], expected.concat());
        assert_eq!(bytes[2..6], crc32c(&bytes[6..]).to_be_bytes());
    }

    #[test]
    fn round_trips_and_rejects_corruption() {
        let entries = [entry(1, None), entry(9, Some(100))];
        let bytes = encode(&entries);
        assert_eq!(decode(&bytes).unwrap(), entries);
        assert_eq!(decode(&encode(&[])).unwrap(), []);
        for bit in 0..bytes.len() * 8 {
            let mut bytes = bytes.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(decode(&bytes), None, "bit {bit}");
        }
        for len in 0..bytes.len() {
            assert_eq!(decode(&bytes[..len]), None, "truncated to {len} bytes");
        }
    }
}

//! Reads a batch with arbitrary records, in any codec, after arbitrary changes and with a valid CRC.
//! Nothing may panic, and a consumer must be able to read every batch that the broker's reader accepts.

#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use protocol::{Timestamp, records::*};

const DECODED_BYTES_MAX: usize = 1 << 20;

// Positions in the header.
const LENGTH_AT: usize = 8;
const CRC_AT: usize = 17;
const ATTRIBUTES_AT: usize = 21;

fuzz_target!(|input: (u8, Vec<(u16, u8)>, &[u8])| {
    let (codec, changes, records) = input;
    let compression = Compression::from_id(codec % 8).unwrap_or(Compression::Lz4);
    let mut builder = BatchBuilder::new();
    builder.append(Timestamp(0), None, None, &[]);
    let header = builder.finish(&BatchOptions::default());
    let mut batch = [&header[..HEADER_SIZE], &compress(compression, None, records)].concat();
    batch[ATTRIBUTES_AT + 1] = compression.id();
    let length = u32::try_from(batch.len() - LOG_OVERHEAD).expect("inputs are small");
    batch[LENGTH_AT..LOG_OVERHEAD].copy_from_slice(&length.to_be_bytes());
    assert_eq!(
        decompress(compression, &batch[HEADER_SIZE..], DECODED_BYTES_MAX).as_deref(),
        Ok(records)
    );
    for (position, byte) in changes {
        let position = usize::from(position) % batch.len();
        batch[position] = byte;
    }
    let crc = crc32c(&batch[ATTRIBUTES_AT..]);
    batch[CRC_AT..ATTRIBUTES_AT].copy_from_slice(&crc.to_be_bytes());
    for (_, bytes) in Batches::new(&batch).chain(Batches::new(records)).flatten() {
        read(&Bytes::copy_from_slice(bytes));
    }
});

fn read(bytes: &Bytes) {
    let decoded = Batch::decode(bytes, DECODED_BYTES_MAX).and_then(|batch| {
        let _ = ControlRecord::from_batch(&batch);
        batch.owned_records().collect::<Result<Vec<_>, _>>()
    });
    let Ok(header) = validate(bytes) else { return };
    if matches!(decoded, Err(BatchError::TooLarge { .. })) {
        return;
    }
    let _ = (header.next_offset(), header.last_sequence(), validate_produced(bytes));
    let _ = recompress(&header, bytes, (Compression::None, None), DECODED_BYTES_MAX);
    let streamed =
        RecordStream::stored(&header, bytes).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    if let Ok(streamed) = streamed {
        let decoded = decoded.expect("the broker accepts a batch that a consumer refuses");
        let positions = streamed.iter().map(|it| (it.offset, it.timestamp));
        assert!(positions.eq(decoded.iter().map(|it| (it.offset, it.timestamp))));
    }
}

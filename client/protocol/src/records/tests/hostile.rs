//! Malformed and malicious batches: they are rejected, with no panic and within the memory limits.

use super::*;

/// A batch with a modified header and a matching CRC.
fn with_header(change: impl FnOnce(&mut BatchHeader)) -> Vec<u8> {
    let batch =
        build(&[Input::with_value(b"x"), Input::with_value(b"y")], &BatchOptions::default());
    let mut header = BatchHeader::parse(&batch).unwrap();
    change(&mut header);
    let mut changed = Vec::new();
    header.write(&mut changed);
    changed.extend_from_slice(&batch[HEADER_SIZE..]);
    header::update_crc(&mut changed);
    changed
}

/// A batch with a valid header and CRC, and `records` as its payload.
pub(super) fn with_records(record_count: i32, compression: Compression, records: &[u8]) -> Bytes {
    let length = i32::try_from(HEADER_SIZE - LOG_OVERHEAD + records.len()).unwrap();
    let mut batch = with_header(|header| {
        header.batch_length = length;
        header.record_count = record_count;
        header.last_offset_delta = (record_count - 1).max(0);
        header.attributes = header.attributes.with_compression(compression);
    });
    batch.truncate(HEADER_SIZE);
    batch.extend_from_slice(records);
    header::update_crc(&mut batch);
    Bytes::from(batch)
}

/// Passes the bytes to every batch reader, to check that none panics.
fn read(bytes: &Bytes) {
    let _ = BatchHeader::parse(bytes);
    let _ = validate_produced(bytes);
    for (header, batch) in Batches::new(bytes).flatten() {
        let _ = RecordStream::produced(&header, batch, LIMIT).map(Iterator::count);
        let batch = bytes.slice_ref(batch);
        if let Ok(batch) = Batch::decode_validated(header, &batch, LIMIT) {
            let _ = check_records(&header, batch.bytes());
            let _ = batch.owned_records().count();
            let _ = ControlRecord::from_batch(&batch);
        }
    }
}

proptest! {
    #[test]
    fn arbitrary_bytes_never_panic(bytes in vec(any::<u8>(), 0..300)) {
        read(&Bytes::from(bytes));
    }

    #[test]
    fn arbitrary_payload_never_panics(
        records in vec(any::<u8>(), 0..300), compression in compression(), count in 0..1000,
    ) {
        let batch = with_records(count, compression, &records);
        prop_assert!(validate(&batch).is_ok());
        read(&batch);
    }

    #[test]
    fn damaged_batch_never_panics(
        inputs in inputs(), compression in compression(), damage in vec((any::<prop::sample::Index>(), any::<u8>()), 1..4),
    ) {
        let options = BatchOptions { compression, ..BatchOptions::default() };
        let mut batch = build(&inputs, &options).to_vec();
        for (index, byte) in damage {
            let index = index.index(batch.len());
            batch[index] = byte;
        }
        read(&Bytes::from(batch));
    }

    #[test]
    fn crc_detects_a_flipped_bit(
        inputs in inputs(), compression in compression(), at: prop::sample::Index, bit in 0..8,
    ) {
        let options = BatchOptions { compression, ..BatchOptions::default() };
        let mut batch = build(&inputs, &options).to_vec();
        // Flip a bit in the CRC, or in the bytes that it covers.
        let index = 17 + at.index(batch.len() - 17);
        batch[index] ^= 1_u8 << bit;
        let error = validate(&batch).unwrap_err();
        let is_crc = matches!(error, BatchError::Crc { .. });
        prop_assert!(is_crc, "{error}");
        prop_assert_eq!(error.error_code(), ErrorCode::CorruptMessage);
    }

    #[test]
    fn decompressed_size_is_bounded(
        compression in compression(), size in 0_usize..100_000, limit in 0_usize..100_000,
    ) {
        let records = vec![b'a'; size];
        let compressed = compress(compression, None, &records);
        let expected = if size <= limit { Ok(records) } else { Err(BatchError::TooLarge { limit }) };
        prop_assert_eq!(decompress(compression, &compressed, limit), expected);
    }
}

#[test]
fn decompression_bomb_is_rejected() {
    let bomb = vec![0; 64 << 20];
    for compression in Compression::ALL {
        let compressed = compress(compression, None, &bomb);
        let rejected = decompress(compression, &compressed, LIMIT);
        assert_eq!(rejected, Err(BatchError::TooLarge { limit: LIMIT }));
    }
}

#[test]
fn overstated_snappy_length_is_rejected() {
    // A raw block that declares 4 GiB - 1.
    let claimed = [0xff, 0xff, 0xff, 0xff, 0x0f, 0, 0, 0];
    let rejected = decompress(Compression::Snappy, &claimed, LIMIT);
    assert_eq!(rejected, Err(BatchError::TooLarge { limit: LIMIT }));
    // A block that declares 60,000 bytes: within the limit, but more than its input can encode.
    let claimed = [0xe0, 0xd4, 0x03, 0, 0, 0];
    let rejected = decompress(Compression::Snappy, &claimed, LIMIT);
    assert!(matches!(rejected, Err(BatchError::Decompression { .. })), "{rejected:?}");
}

#[test]
fn header_errors_map_to_error_codes() {
    type Change = fn(&mut BatchHeader);
    let cases: [(Change, ErrorCode); 12] = [
        (|header| header.batch_length = 48, ErrorCode::CorruptMessage),
        (|header| header.batch_length = -1, ErrorCode::CorruptMessage),
        (|header| header.batch_length += 1, ErrorCode::InvalidRecord),
        (|header| header.batch_length -= 1, ErrorCode::InvalidRecord),
        (|header| header.base_offset = Offset(1), ErrorCode::InvalidRecord),
        (|header| header.base_offset = Offset(i64::MAX), ErrorCode::InvalidRecord),
        (|header| header.last_offset_delta = -1, ErrorCode::InvalidRecord),
        (|header| header.last_offset_delta = 2, ErrorCode::InvalidRecord),
        (|header| header.record_count = 0, ErrorCode::InvalidRecord),
        (|header| header.record_count = 3, ErrorCode::InvalidRecord),
        (|header| header.producer_id = ProducerId(1), ErrorCode::InvalidRecord),
        (|header| header.attributes.0 = 5, ErrorCode::UnsupportedCompressionType),
    ];
    for (case, (change, expected)) in cases.into_iter().enumerate() {
        let error = validate_produced(&with_header(change)).unwrap_err();
        assert_eq!(error.error_code(), expected, "case {case}: {error}");
    }
    assert!(validate_produced(&with_header(|_| ())).is_ok());
}

#[test]
fn producer_may_not_set_log_append_time() {
    let batch = with_header(|header| {
        header.attributes = header.attributes.with_timestamp_type(TimestampType::LogAppendTime);
    });
    let error = validate_produced(&batch).unwrap_err();
    assert_eq!(error.error_code(), ErrorCode::InvalidTimestamp);
}

#[test]
fn old_magic_is_invalid_and_unknown_magic_is_corrupt() {
    for (magic, expected) in [
        (0, ErrorCode::InvalidRecord),
        (1, ErrorCode::InvalidRecord),
        (3, ErrorCode::CorruptMessage),
        (255, ErrorCode::CorruptMessage),
    ] {
        let mut batch = with_header(|_| ());
        batch[16] = magic;
        assert_eq!(validate(&batch).unwrap_err().error_code(), expected);
    }
}

#[test]
fn invalid_length_ends_iteration_with_an_error() {
    let mut bytes = with_header(|_| ());
    bytes.extend(with_header(|header| header.batch_length = 7));
    bytes.extend(with_header(|_| ()));
    let outcomes: Vec<_> = Batches::new(&bytes).map(|item| item.is_ok()).collect();
    assert_eq!(outcomes, [true, false]);
}

#[test]
fn records_must_match_the_batch_exactly() {
    let whole = build(&[Input::with_value(b"x")], &BatchOptions::default()).slice(HEADER_SIZE..);
    let too_long = [&whole[..], b"\0"].concat();
    let twice = [&whole[..], &whole[..]].concat();
    let cases: [(i32, &[u8]); 7] = [
        (1, &[]),
        (1, &whole[..whole.len() - 1]),
        (1, &too_long),
        (2, &whole),
        // Both records have the same offset.
        (2, &twice),
        // A length of -1, and one of 2^31 - 1.
        (1, b"\x01"),
        (1, b"\xfe\xff\xff\xff\x0f"),
    ];
    for (count, records) in cases {
        let batch = with_records(count, Compression::None, records);
        let header = validate(&batch).unwrap();
        let error = check_records(&header, &batch[HEADER_SIZE..]).unwrap_err();
        assert_eq!(error.error_code(), ErrorCode::InvalidRecord);
    }
}

#[test]
fn huge_header_count_is_rejected() {
    // Attributes, deltas, null key, null value, 2^31 - 1 headers.
    let record = b"\x14\0\0\0\x01\x01\xfe\xff\xff\xff\x0f";
    let batch = with_records(1, Compression::None, record);
    let error = Batch::decode(&batch, LIMIT).unwrap().owned_records().next().unwrap();
    assert_eq!(error, Err(BatchError::Record("the record is truncated")));
}

//! Checks the streaming reader and rewriter against Kafka's behaviour and the in-memory
//! implementations.

use twox_hash::XxHash32;

use super::{hostile::with_records, *};

fn scan(batch: &[u8], limit: usize) -> Result<Vec<(RecordInfo, Vec<u8>)>, BatchError> {
    let mut stream = RecordStream::produced(&validate(batch)?, batch, limit)?.with_keys();
    let mut records = Vec::new();
    while let Some(record) = stream.next() {
        records.push((record?, stream.key().to_vec()));
    }
    Ok(records)
}

/// The bytes of two records.
fn two_records() -> Bytes {
    let inputs = [Input::with_value(b"one"), Input::with_value(b"two")];
    build(&inputs, &BatchOptions::default()).slice(HEADER_SIZE..)
}

/// Each case states whether an Apache Kafka 4.4 broker accepts it. An accepted batch must also
/// decode.
fn assert_acceptance(compression: Compression, cases: &[(&str, bool, &[&[u8]])]) {
    for (name, is_accepted, parts) in cases {
        let batch = with_records(2, compression, &parts.concat());
        match scan(&batch, LIMIT) {
            Ok(_) => {
                assert!(is_accepted, "{name}");
                assert_eq!(Batch::decode(&batch, LIMIT).unwrap().bytes(), &two_records(), "{name}");
            }
            Err(error) => {
                assert!(!is_accepted, "{name}: {error}");
                assert_eq!(error.error_code(), ErrorCode::InvalidRecord, "{name}");
            }
        }
    }
}

#[test]
fn gzip_acceptance_matches_kafka() {
    let gzip = |bytes: &[u8]| compress(Compression::Gzip, None, bytes);
    let records = two_records();
    let (whole, empty) = (gzip(&records), gzip(&[]));
    let (body, trailer) = whole.split_at(whole.len() - 8);
    assert_acceptance(
        Compression::Gzip,
        &[
            ("two members", true, &[&gzip(&records[..7]), &gzip(&records[7..])]),
            ("empty members", true, &[&empty, &whole, &empty]),
            ("trailing bytes", true, &[&whole, b"garbage garbage garbage"]),
            ("trailing header", true, &[&whole, &empty[..10]]),
            ("reserved flag", true, &[&whole[..3], b"\x80", &whole[4..]]),
            ("wrong checksum", false, &[body, b"xxxx", &trailer[4..]]),
            ("no trailer", false, &[body]),
            ("a byte after the records", false, &[&whole, &gzip(b"\0")]),
            ("no bytes", false, &[]),
        ],
    );
}

const XERIAL: &[u8] = b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01";

fn raw_snappy(bytes: &[u8]) -> Vec<u8> {
    snap::raw::Encoder::new().compress_vec(bytes).unwrap()
}

fn xerial_block(bytes: &[u8]) -> Vec<u8> {
    let block = raw_snappy(bytes);
    [&u32::try_from(block.len()).unwrap().to_be_bytes()[..], &block].concat()
}

#[test]
fn snappy_acceptance_matches_kafka() {
    let records = two_records();
    let (whole, empty) = (xerial_block(&records), xerial_block(&[]));
    let (first, second) = (xerial_block(&records[..7]), xerial_block(&records[7..]));
    assert_acceptance(
        Compression::Snappy,
        &[
            ("raw", true, &[&raw_snappy(&records)]),
            ("two streams", true, &[XERIAL, &first, XERIAL, &second]),
            ("empty blocks", true, &[XERIAL, &empty, &whole, &empty]),
            ("less than a length follows", true, &[XERIAL, &whole, b"xx"]),
            ("version 0", true, &[&XERIAL[..8], &[0; 8], &whole]),
            ("a block of no bytes", false, &[XERIAL, &whole, &[0; 4]]),
            ("a block of garbage", false, &[XERIAL, &whole, b"\0\0\0\x04xxxx"]),
            ("raw with a trailing byte", false, &[&raw_snappy(&records), b"x"]),
            ("truncated", false, &[XERIAL, &whole[..whole.len() - 2]]),
            ("no bytes", false, &[]),
        ],
    );
}

/// The header of an LZ4 frame.
fn lz4_header(descriptor: &[u8]) -> Vec<u8> {
    let checksum = XxHash32::oneshot(0, descriptor).to_le_bytes()[1];
    [b"\x04\x22\x4d\x18", descriptor, &[checksum]].concat()
}

fn lz4_stored(bytes: &[u8]) -> Vec<u8> {
    [&(u32::try_from(bytes.len()).unwrap() | 1 << 31).to_le_bytes()[..], bytes].concat()
}

#[test]
fn lz4_acceptance_matches_kafka() {
    let records = two_records();
    let (block, end) = (lz4_stored(&records), &[0; 4]);
    let (first, second) = (lz4_stored(&records[..7]), lz4_stored(&records[7..]));
    let checksum = XxHash32::oneshot(0, &records).to_le_bytes();
    let flags = |flags| lz4_header(&[flags, 0x40]);
    let plain = flags(0x60);
    let wrong_size = lz4_header(&[0x68, 0x40, 3, 0, 0, 0, 0, 0, 0, 0]);
    assert_acceptance(
        Compression::Lz4,
        &[
            ("two blocks", true, &[&plain, &first, &second, end]),
            ("blocks of 4 MiB", true, &[&lz4_header(&[0x60, 0x70]), &block, end]),
            ("block checksum", true, &[&flags(0x70), &block, &checksum, end]),
            ("wrong content size", true, &[&wrong_size, &block, end]),
            ("wrong content checksum", true, &[&flags(0x64), &block, end, b"xxxx"]),
            ("trailing bytes", true, &[&plain, &block, end, b"garbage"]),
            ("linked blocks", false, &[&flags(0x40), &block, end]),
            ("wrong block checksum", false, &[&flags(0x70), &block, b"xxxx", end]),
            ("missing content checksum", false, &[&flags(0x64), &block, end]),
            ("wrong descriptor checksum", false, &[&plain[..6], &[!plain[6]], &block, end]),
            ("reserved flag", false, &[&flags(0x62), &block, end]),
            ("blocks of 16 KiB", false, &[&lz4_header(&[0x60, 0x30]), &block, end]),
            ("blocks after an end mark", false, &[&plain, &lz4_stored(&[]), &block, end]),
            ("no end mark", false, &[&plain, &block]),
            ("two frames", false, &[&plain, &first, end, &plain, &second, end]),
        ],
    );
}

#[test]
fn stored_batches_may_have_linked_lz4_blocks() {
    let frame = [lz4_header(&[0x40, 0x40]), lz4_stored(&two_records()), vec![0; 4]].concat();
    let batch = with_records(2, Compression::Lz4, &frame);
    let stream = RecordStream::stored(&validate(&batch).unwrap(), &batch).unwrap();
    assert_eq!(stream.map(Result::unwrap).count(), 2);
    assert_eq!(Batch::decode(&batch, LIMIT).unwrap().bytes(), &two_records());
}

#[test]
fn zstd_acceptance_matches_kafka() {
    let frame = |window_log: u8, is_last: bool, bytes: &[u8]| {
        let block = (u32::try_from(bytes.len()).unwrap() << 3 | u32::from(is_last)).to_le_bytes();
        [&b"\x28\xb5\x2f\xfd\0"[..], &[(window_log - 10) << 3], &block[..3], bytes].concat()
    };
    let records = two_records();
    let (whole, skippable) = (frame(20, true, &records), b"\x50\x2a\x4d\x18\x03\0\0\0abc");
    let (first, second) = (frame(20, true, &records[..7]), frame(20, true, &records[7..]));
    assert_acceptance(
        Compression::Zstd,
        &[
            ("window of 128 MiB", true, &[&frame(27, true, &records)]),
            ("two frames", true, &[&first, &second]),
            ("skippable frames", true, &[skippable, &whole, skippable]),
            ("window of 256 MiB", false, &[&frame(28, true, &records)]),
            ("no last block", false, &[&frame(20, false, &records)]),
            ("trailing byte", false, &[&whole, b"x"]),
            ("no bytes", false, &[]),
        ],
    );
}

#[test]
fn any_negative_length_is_null() {
    let batch = with_records(1, Compression::None, b"\x0c\0\0\0\x03\x05\0");
    let (record, _) = scan(&batch, LIMIT).unwrap().remove(0);
    assert!(!record.has_key && !record.has_value);
}

#[test]
fn records_larger_than_a_chunk_are_streamed_within_the_limits() {
    let large = Input { key: Some(vec![1; 100_000]), ..Input::with_value(&vec![7; 1_200_000]) };
    let inputs = [Input::with_value(b"small"), large];
    let plain = build(&inputs, &BatchOptions::default());
    let (header, size) = (validate(&plain).unwrap(), plain.len() - HEADER_SIZE);
    for codec in Compression::ALL {
        let batch = recompress(&header, &plain, (codec, None), usize::MAX).unwrap();
        assert_eq!(scan(&batch, size), scan(&plain, size), "{codec}");
        assert_eq!(decompress(codec, &batch[HEADER_SIZE..], size).unwrap(), plain[HEADER_SIZE..]);
        if codec != Compression::None {
            assert_eq!(scan(&batch, size - 1), Err(BatchError::TooLarge { limit: size - 1 }));
        }
        assert!(recompress(&header, &plain, (codec, None), batch.len()).is_ok());
        assert!(recompress(&header, &plain, (codec, None), batch.len() - 1).is_err());
    }
}

proptest! {
    /// Chunk boundaries may fall anywhere, in valid records and in damaged ones.
    #[test]
    fn result_is_independent_of_chunk_boundaries(
        inputs in inputs(),
        chunk in 1_usize..40,
        damage in vec((any::<prop::sample::Index>(), any::<u8>()), 0..3),
    ) {
        let count = i32::try_from(inputs.len()).unwrap();
        let mut records = build(&inputs, &BatchOptions::default())[HEADER_SIZE..].to_vec();
        for (index, byte) in damage {
            *index.get_mut(&mut records) = byte;
        }
        let plain = with_records(count, Compression::None, &records);
        let blocks = records.chunks(chunk).flat_map(lz4_stored);
        let frame: Vec<_> = lz4_header(&[0x60, 0x40]).into_iter().chain(blocks).chain([0; 4]).collect();
        let chunked = scan(&with_records(count, Compression::Lz4, &frame), LIMIT).ok();
        prop_assert_eq!(chunked.is_some(), check_records(&validate(&plain).unwrap(), &records).is_ok());
        prop_assert_eq!(chunked, scan(&plain, LIMIT).ok());
    }

    #[test]
    fn streaming_compaction_equals_compaction_in_memory(
        inputs in inputs(), compression in compression(), mask: u64, horizon in option::of(0_i64..1 << 50),
    ) {
        let bytes = build(&inputs, &BatchOptions { compression, ..BatchOptions::default() });
        let batch = Batch::decode(&bytes, LIMIT).unwrap();
        let is_retained = |index: i64| mask >> (index % 64) & 1 == 1;
        let mut retained = Retained::default();
        for (record, _) in scan(&bytes, LIMIT).unwrap() {
            retained.push(&record, is_retained(record.offset.0));
        }
        let all = batch.records().map(Result::unwrap);
        let expected: Vec<_> = all.filter(|record| is_retained(record.offset_delta.into())).collect();
        let horizon = horizon.map(Timestamp);
        let rewritten = retained.rewrite(batch.header(), &bytes, horizon).unwrap();
        prop_assert_eq!(batch.compacted(&expected, horizon), rewritten);
    }
}

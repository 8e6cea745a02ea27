//! Tests of decoding fetched batches.

use protocol::{
    PartitionIndex, ProducerEpoch, ProducerId, Timestamp,
    api::fetch::AbortedTransaction,
    records::{
        BatchBuilder, BatchOptions, Compression, ControlRecord, EndTransactionMarker, TimestampType,
    },
};

use super::*;
use crate::consumer::read_ahead::ReadAhead;

const LIMIT: usize = 1 << 20;

fn at() -> TopicPartition {
    TopicPartition { topic: "orders".into(), partition: PartitionIndex(0) }
}

fn options(base_offset: i64) -> BatchOptions {
    BatchOptions { base_offset: Offset(base_offset), ..Default::default() }
}

/// A batch of three records.
fn batch(options: BatchOptions) -> Bytes {
    let mut builder = BatchBuilder::new();
    for number in 0..3_u8 {
        builder.append(Timestamp(number.into()), Some(b"key"), Some(&[number]), &[]);
    }
    builder.finish(&options)
}

fn transactional(base_offset: i64, producer: i64) -> BatchOptions {
    BatchOptions {
        producer_id: ProducerId(producer),
        producer_epoch: ProducerEpoch(0),
        transactional: true,
        ..options(base_offset)
    }
}

fn abort(base_offset: i64, producer: i64) -> Bytes {
    let marker = EndTransactionMarker { committed: false, coordinator_epoch: 0 };
    let record = ControlRecord::EndTransaction(marker);
    record.to_batch(Timestamp(0), transactional(base_offset, producer))
}

/// Reads from `offset`. Returns the records' offsets and the final position.
fn read(
    offset: i64,
    bytes: Bytes,
    aborted: AbortedTransactions,
) -> Result<(Vec<i64>, i64), BatchError> {
    let mut next = FetchPosition::at(Offset(offset));
    let reservation = Arc::new(ReadAhead::default().reserve(0));
    let mut fetched = CompletedFetch::new(next, bytes, aborted, reservation)?;
    let mut records = Vec::new();
    // Take two at a time, so that calls end in the middle of batches.
    while !fetched.is_exhausted() {
        fetched.take(&at(), &mut next, records.len() + 2, LIMIT, &mut records)?;
    }
    assert_eq!(next, fetched.end());
    Ok((records.iter().map(|record| record.offset.0).collect(), next.offset.0))
}

fn uncommitted(offset: i64, batches: &[Bytes]) -> Result<(Vec<i64>, i64), BatchError> {
    let aborted = AbortedTransactions::new(Vec::new());
    read(offset, batches.concat().into(), aborted)
}

#[test]
fn records_before_the_offset_are_skipped() {
    let batches = [batch(options(0)), batch(options(3)), batch(options(8))];
    assert_eq!(uncommitted(4, &batches).unwrap(), (vec![4, 5, 8, 9, 10], 11));
    assert!(uncommitted(11, &batches).is_err(), "a response without progress is an error");
}

#[test]
fn partial_last_batch_is_left_for_the_next_fetch() {
    let second = batch(options(3));
    let batches = [batch(options(0)), second.slice(..second.len() - 1)];
    assert_eq!(uncommitted(0, &batches).unwrap(), (vec![0, 1, 2], 3));
}

#[test]
fn trailing_garbage_fails_the_next_fetch() {
    let garbage = Bytes::from(vec![0; 100]);
    let batches = [batch(options(0)), garbage.clone()];
    assert_eq!(uncommitted(0, &batches).unwrap(), (vec![0, 1, 2], 3));
    assert!(uncommitted(3, &[garbage]).is_err());
}

#[test]
fn response_without_a_complete_batch_is_corrupt() {
    let bytes = batch(options(0));
    let error = uncommitted(0, &[bytes.slice(..bytes.len() - 1)]).unwrap_err();
    assert!(matches!(error, BatchError::Truncated { .. }));
}

#[test]
fn checksum_detects_every_bit_flip() {
    for compression in [Compression::None, Compression::Zstd] {
        let bytes = batch(BatchOptions { compression, ..options(0) });
        // The CRC field ends at byte 21 and covers everything after it.
        for bit in 21 * 8..bytes.len() * 8 {
            let mut flipped = bytes.to_vec();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(uncommitted(0, &[flipped.into()]).is_err(), "bit {bit}");
        }
    }
}

#[test]
fn records_before_a_corrupt_batch_are_returned() {
    let mut bad = batch(options(3)).to_vec();
    *bad.last_mut().unwrap() ^= 1;
    let bytes = [batch(options(0)), bad.into()].concat().into();
    let aborted = AbortedTransactions::new(Vec::new());
    let (mut next, mut records) = (FetchPosition::at(Offset(0)), Vec::new());
    let reservation = Arc::new(ReadAhead::default().reserve(0));
    let mut fetched = CompletedFetch::new(next, bytes, aborted, reservation).unwrap();
    assert!(fetched.take(&at(), &mut next, 10, LIMIT, &mut records).is_err());
    assert_eq!((records.len(), next.offset), (3, Offset(3)));
}

#[test]
fn record_has_timestamp_offset_and_leader_epoch() {
    let mut builder = BatchBuilder::new();
    let headers = [("a".to_owned(), Some(Bytes::from("1"))), ("b".to_owned(), None)];
    builder.append(Timestamp(50), Some(b"key"), None, &headers);
    let mut bytes = builder.finish(&options(7)).to_vec();
    protocol::records::set_partition_leader_epoch(&mut bytes, LeaderEpoch(9));
    protocol::records::set_log_append_time(&mut bytes, Timestamp(60));
    let aborted = AbortedTransactions::new(Vec::new());
    let (mut next, mut records) = (FetchPosition::at(Offset(0)), Vec::new());
    let reservation = Arc::new(ReadAhead::default().reserve(0));
    let mut fetched = CompletedFetch::new(next, bytes.into(), aborted, reservation).unwrap();
    fetched.take(&at(), &mut next, 10, LIMIT, &mut records).unwrap();
    let expected = ConsumerRecord {
        partition: at(),
        offset: Offset(7),
        leader_epoch: LeaderEpoch(9),
        timestamp: Timestamp(60),
        timestamp_type: TimestampType::LogAppendTime,
        key: Some(Bytes::from("key")),
        value: None,
        headers: headers.into(),
    };
    assert_eq!(records, [expected]);
    assert_eq!(next, FetchPosition { offset: Offset(8), epoch: LeaderEpoch(9) });
}

#[test]
fn read_committed_skips_aborted_records() {
    let batches = [
        batch(transactional(0, 7)),
        batch(options(3)),
        batch(transactional(6, 8)),
        abort(9, 7),
        batch(transactional(10, 7)),
        abort(13, 7),
    ];
    let bytes: Bytes = batches.concat().into();
    let aborted = |first, producer| AbortedTransaction {
        producer_id: ProducerId(producer),
        first_offset: Offset(first),
    };
    for (transactions, expected) in [
        (vec![], vec![0, 1, 2, 3, 4, 5, 6, 7, 8, 10, 11, 12]),
        (vec![aborted(0, 7)], vec![3, 4, 5, 6, 7, 8, 10, 11, 12]),
        (vec![aborted(10, 7), aborted(0, 7)], vec![3, 4, 5, 6, 7, 8]),
    ] {
        let aborted = AbortedTransactions::new(transactions);
        assert_eq!(read(0, bytes.clone(), aborted).unwrap(), (expected, 14));
    }
}

#[test]
fn control_batches_advance_the_position() {
    assert_eq!(uncommitted(5, &[abort(5, 7), abort(6, 8)]).unwrap(), (vec![], 7));
}

#[test]
fn decompressed_size_is_limited() {
    let mut builder = BatchBuilder::new();
    builder.append(Timestamp(0), None, Some(&[0; 100_000]), &[]);
    let options = BatchOptions { compression: Compression::Zstd, ..options(0) };
    let bytes = builder.finish(&options);
    let take = |limit| {
        let aborted = AbortedTransactions::new(Vec::new());
        let mut next = FetchPosition::at(Offset(0));
        let reservation = Arc::new(ReadAhead::default().reserve(0));
        let mut fetched = CompletedFetch::new(next, bytes.clone(), aborted, reservation).unwrap();
        fetched.take(&at(), &mut next, 1, limit, &mut Vec::new())
    };
    assert!(take(50_000).is_err());
    assert!(take(200_000).is_ok());
}

#[test]
fn compacted_transactions_end_at_their_markers() {
    // Compaction keeps a producer's last batch or marker as a header without records.
    let emptied = |batch: Bytes| Batch::decode(&batch, LIMIT).unwrap().compacted(&[], None);
    let batches = [
        emptied(batch(transactional(0, 7))),
        emptied(abort(3, 7)),
        batch(transactional(4, 7)),
        // Producer 8's aborted records at 7 to 9 are gone.
        abort(10, 8),
        batch(transactional(11, 8)),
        emptied(abort(14, 9)),
    ];
    let aborted = [(0, 7), (7, 8)].map(|(first, producer)| AbortedTransaction {
        producer_id: ProducerId(producer),
        first_offset: Offset(first),
    });
    let aborted = AbortedTransactions::new(aborted.into());
    assert_eq!(read(0, batches.concat().into(), aborted).unwrap(), (vec![4, 5, 6, 11, 12, 13], 15));
}

use protocol::{
    Offset, ProducerEpoch, ProducerId, Sequence, Timestamp,
    records::{BatchBuilder, BatchOptions, Compression, EndTransactionMarker},
};

use super::*;

fn at(offset: i64) -> BatchOptions {
    BatchOptions { base_offset: Offset(offset), ..BatchOptions::default() }
}

fn transactional(offset: i64) -> BatchOptions {
    BatchOptions {
        transactional: true,
        producer_id: ProducerId(7),
        producer_epoch: ProducerEpoch(0),
        base_sequence: Sequence(0),
        ..at(offset)
    }
}

fn batch(options: &BatchOptions, time: i64, values: &[&str]) -> Bytes {
    let mut builder = BatchBuilder::new();
    for value in values {
        builder.append(Timestamp(time), None, Some(value.as_bytes()), &[]);
    }
    builder.finish(options)
}

fn marker(offset: i64, committed: bool) -> Bytes {
    let marker = EndTransactionMarker { committed, coordinator_epoch: 0 };
    ControlRecord::EndTransaction(marker).to_batch(Timestamp(0), transactional(offset))
}

fn reader(partition: i32, range: Range<i64>, batches: &[Bytes]) -> Reader {
    let mut reader = Reader::new(partition, 0..range.end, range.end, range);
    reader.fill(&batches.concat().into(), Vec::new());
    reader
}

fn filter(limit: usize) -> Filter {
    Filter { limit, search: None, is_committed_only: false, limits: Limits::PREVIEW }
}

fn values(scan: &Scan) -> Vec<&str> {
    scan.rows.iter().filter_map(|row| Some(row.value.as_ref()?.data.as_str())).collect()
}

#[test]
fn limit_stops_within_a_batch_of_any_codec() {
    const BASE: i64 = (1 << 53) + 1;
    for compression in Compression::ALL {
        let records = batch(&BatchOptions { compression, ..at(BASE) }, 0, &["a", "b", "c", "d"]);
        let mut scan = Scan::new(vec![reader(0, BASE + 1..BASE + 4, &[records])], filter(2));
        assert_eq!(scan.advance(|| false), Some(Stop::Limit));
        assert_eq!((values(&scan), scan.readers[0].next), (vec!["b", "c"], BASE + 3));
        assert_eq!(serde_json::json!(scan.rows[1])["offset"], "9007199254740995");
    }
}

#[test]
fn partitions_are_interleaved_by_time_and_wait_for_a_fetch() {
    let first = reader(0, 0..3, &[batch(&at(0), 10, &["a"]), batch(&at(1), 30, &["c"])]);
    let second = reader(1, 0..2, &[batch(&at(0), 20, &["b"]), batch(&at(1), 50, &["e"])]);
    let mut scan = Scan::new(vec![first, second], filter(10));
    assert_eq!(scan.advance(|| false), None);
    assert!(scan.readers[0].needs_fetch());
    scan.readers[0].fill(&batch(&at(2), 40, &["d", "beyond the range"]), Vec::new());
    assert_eq!(scan.advance(|| false), Some(Stop::End));
    assert_eq!(values(&scan), ["a", "b", "c", "d", "e"]);
}

#[test]
fn late_scan_still_reads_one_batch() {
    let batches = [batch(&at(0), 0, &["a"]), batch(&at(1), 0, &["b"])];
    let mut scan = Scan::new(vec![reader(0, 0..2, &batches)], filter(10));
    assert_eq!((scan.advance(|| true), scan.readers[0].next), (Some(Stop::Time), 1));
}

#[test]
fn compacted_gap_ends_the_range() {
    let mut scan = Scan::new(vec![reader(0, 0..5, &[batch(&at(9), 0, &["a"])])], filter(10));
    assert_eq!((scan.advance(|| false), scan.readers[0].next), (Some(Stop::End), 5));
    assert!(scan.rows.is_empty());
}

#[test]
fn empty_fetch_skips_no_offset_that_the_leader_cannot_serve_yet() {
    let mut reader = Reader::new(0, 0..10, 6, 0..10);
    reader.skip_gap(10, 6);
    assert_eq!((reader.next, reader.has_failed), (6, false));
    reader.skip_gap(6, 6);
    assert_eq!((reader.next, reader.has_failed), (6, true));
}

#[test]
fn search_without_a_match_stops_at_the_record_limit() {
    let records = batch(&at(0), 0, &vec!["a"; SCANNED_RECORDS_MAX + 1]);
    let filter = Filter { search: Some(Regex::new("b").unwrap()), ..filter(10) };
    let mut scan = Scan::new(vec![reader(0, 0..i64::MAX, &[records])], filter);
    assert_eq!(scan.advance(|| false), Some(Stop::Records));
    assert_eq!(usize::try_from(scan.readers[0].next), Ok(SCANNED_RECORDS_MAX));
}

#[test]
fn aborted_records_are_labelled_or_hidden() {
    let log = [
        batch(&transactional(0), 0, &["aborted"]),
        marker(1, false),
        batch(&transactional(2), 0, &["committed"]),
        marker(3, true),
    ];
    let kinds = |is_committed_only| {
        let mut reader = Reader::new(0, 0..4, 4, 0..4);
        let aborted = AbortedTransaction { producer_id: ProducerId(7), first_offset: Offset(0) };
        reader.fill(&log.concat().into(), vec![aborted]);
        let mut scan = Scan::new(vec![reader], Filter { is_committed_only, ..filter(10) });
        assert_eq!(scan.advance(|| false), Some(Stop::End));
        scan.rows.iter().map(|row| row.kind).collect::<Vec<_>>()
    };
    use Kind::{AbortMarker, Aborted, CommitMarker, Committed};
    assert_eq!(kinds(false), [Aborted, AbortMarker, Committed, CommitMarker]);
    assert_eq!(kinds(true), [Committed]);
}

#[test]
fn oversized_and_corrupt_batches_are_reported_and_passed() {
    let zstd = |offset| BatchOptions { compression: Compression::Zstd, ..at(offset) };
    let huge = "a".repeat(BATCH_BYTES_MAX + 1);
    let mut corrupt = batch(&at(1), 0, &["b"]).to_vec();
    *corrupt.last_mut().unwrap() ^= 1;
    let log = [
        batch(&zstd(0), 0, &[&huge]),
        corrupt.into(),
        batch(&at(2), 0, &["c"]),
        batch(&zstd(3), 0, &[&huge]),
    ];
    let mut scan = Scan::new(vec![reader(0, 0..5, &log)], filter(10));
    assert_eq!((scan.advance(|| false), scan.readers[0].next), (Some(Stop::Bytes), 4));
    let kinds: Vec<_> = scan.rows.iter().map(|row| row.kind).collect();
    assert_eq!(kinds, [Kind::Unreadable, Kind::Unreadable, Kind::Plain, Kind::Unreadable]);
}

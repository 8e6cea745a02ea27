//! Scans of made-up logs, with a leader that serves them as a fetch would.

use bytes::Bytes;
use proptest::prelude::*;
use protocol::{
    Offset, ProducerEpoch, ProducerId, Sequence, Timestamp,
    api::fetch::AbortedTransaction,
    records::{BatchBuilder, BatchHeader, BatchOptions, Compression, EndTransactionMarker},
};
use serde_json::json;
use serdes::Format;

use super::{
    Direction::{Backwards, Forwards},
    *,
};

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

fn wanted(direction: Direction, limit: usize) -> Wanted {
    Wanted {
        direction,
        limit,
        filter: Filter::default(),
        decoder: Decoder::new("orders", Format::Auto, Format::Auto, None),
        is_committed_only: false,
        limits: Limits::PREVIEW,
    }
}

fn searching(text: &str, mut wanted: Wanted) -> Wanted {
    wanted.filter.search(text).unwrap();
    wanted
}

fn header(batch: &Bytes) -> BatchHeader {
    BatchHeader::parse(batch).unwrap()
}

/// The batches of each partition.
struct Leader {
    logs: Vec<Vec<Bytes>>,
    stable_end: i64,
    aborted: Vec<AbortedTransaction>,
    bytes_max: usize,
    fetched_bytes: usize,
}

impl Leader {
    fn new(logs: impl Into<Vec<Vec<Bytes>>>) -> Self {
        let (logs, aborted) = (logs.into(), Vec::new());
        Self { logs, stable_end: i64::MAX, aborted, bytes_max: 1, fetched_bytes: 0 }
    }

    fn fetch(&mut self, reader: &mut Reader) {
        let end = if reader.is_stable() { self.stable_end } else { i64::MAX };
        let mut records = Vec::new();
        for batch in &self.logs[usize::try_from(reader.partition).unwrap()] {
            if (reader.fetch_offset()..end).contains(&header(batch).last_offset().0) {
                if !records.is_empty() && records.len() + batch.len() > self.bytes_max {
                    break;
                }
                records.extend_from_slice(batch);
            }
        }
        self.fetched_bytes += records.len();
        match records.is_empty() {
            true => reader.skip_gap(i64::MAX, self.stable_end),
            false => reader.fill(&records.into(), self.aborted.clone(), self.bytes_max),
        }
    }

    /// One request, for the same range of every partition.
    fn read(&mut self, range: Range<i64>, wanted: Wanted, is_late: bool) -> (Stop, Scan) {
        let reader = |partition| {
            Reader::new(partition, range.clone(), self.stable_end, range.clone(), wanted.direction)
        };
        let mut scan = Scan::new((0..).take(self.logs.len()).map(reader).collect(), wanted);
        loop {
            scan.readers.iter_mut().filter(|it| it.needs_fetch()).for_each(|it| self.fetch(it));
            if let Some(stop) = scan.advance(&|| is_late) {
                return (stop, scan);
            }
        }
    }
}

fn values(scan: &Scan) -> Vec<&str> {
    scan.rows.iter().filter_map(|row| Some(row.value.as_ref()?.data.as_str())).collect()
}

#[test]
fn limit_stops_within_a_batch_of_any_codec() {
    const BASE: i64 = (1 << 53) + 1;
    for compression in Compression::ALL {
        let options = BatchOptions { compression, ..at(BASE) };
        let mut leader = Leader::new([vec![batch(&options, 0, &["a", "b", "c", "d"])]]);
        let (stop, scan) = leader.read(BASE + 1..BASE + 4, wanted(Forwards, 2), false);
        assert_eq!((stop, values(&scan)), (Stop::Limit, vec!["b", "c"]));
        assert_eq!(scan.readers[0].unread, BASE + 3..BASE + 4);
        assert_eq!(json!(scan.rows[1])["offset"], "9007199254740995");
        let (stop, scan) = leader.read(BASE..BASE + 3, wanted(Backwards, 2), false);
        assert_eq!((stop, values(&scan)), (Stop::Limit, vec!["c", "b"]));
        assert_eq!(scan.readers[0].unread, BASE..BASE + 1);
    }
}

#[test]
fn partitions_are_interleaved_by_time() {
    let log = |batches: [(i64, &str); 3]| {
        (0..).zip(batches).map(|(offset, (time, it))| batch(&at(offset), time, &[it])).collect()
    };
    let mut leader = Leader::new([
        log([(10, "a"), (30, "c"), (40, "d")]),
        log([(20, "b"), (50, "e"), (60, "f")]),
    ]);
    let mut read = |direction| values(&leader.read(0..3, wanted(direction, 9), false).1).concat();
    assert_eq!([read(Forwards), read(Backwards)], ["abcdef", "fedcba"]);
}

#[test]
fn backward_search_fetches_little_twice_and_crosses_a_gap_quickly() {
    let hay = |offset| batch(&at(offset), 0, &["hay"; 10]);
    let log = (0..1000).map(|index| hay((1 << 40) + 10 * index));
    let log: Vec<_> = [batch(&at(0), 0, &["needle"])].into_iter().chain(log).collect();
    let size: usize = log.iter().map(Bytes::len).sum();
    let mut leader = Leader { bytes_max: size / 50, ..Leader::new([log]) };
    let search = searching("NEEDLE", wanted(Backwards, 9));
    let (stop, scan) = leader.read(0..(1 << 40) + 10_000, search, false);
    assert_eq!((stop, values(&scan), scan.scanned_records), (Stop::End, vec!["needle"], 10_001));
    assert!(leader.fetched_bytes < size * 8 / 5, "{} of {size}", leader.fetched_bytes);
}

#[test]
fn batch_with_more_records_than_are_listed_is_read_whole() {
    let mut many = vec![""; LISTED_RECORDS_MAX + 2];
    (many[0], many[1], many[2], many[LISTED_RECORDS_MAX + 1]) = ("x1", "x2", "x3", "x4");
    let mut leader = Leader::new([vec![batch(&at(0), 0, &many)]]);
    for (direction, expected) in [(Forwards, "x1x2x3x4"), (Backwards, "x4x3x2x1")] {
        let (_, scan) = leader.read(0..1 << 20, searching("x", wanted(direction, 9)), false);
        assert_eq!((values(&scan).concat(), scan.scanned_records), (expected.into(), many.len()));
    }
}

#[test]
fn empty_fetch_skips_no_offset_that_the_leader_cannot_serve_yet() {
    let mut reader = Reader::new(0, 0..10, 6, 0..10, Forwards);
    reader.skip_gap(10, 6);
    assert_eq!((reader.unread.clone(), reader.has_failed), (6..10, false));
    reader.skip_gap(6, 6);
    assert_eq!((reader.unread.clone(), reader.has_failed), (6..10, true));

    let mut reader = Reader::new(0, 0..10, 6, 0..10, Backwards);
    reader.skip_gap(10, 6);
    assert_eq!((reader.unread.clone(), reader.has_failed), (0..6, false));
    reader.skip_gap(10, 5);
    assert_eq!((reader.unread.clone(), reader.has_failed), (0..6, true));
}

#[test]
fn aborted_records_are_labelled_or_hidden() {
    use Kind::{AbortMarker, Aborted, CommitMarker, Committed, Unstable};
    let log = vec![
        batch(&transactional(0), 0, &["aborted"]),
        marker(1, false),
        batch(&transactional(2), 0, &["committed"]),
        marker(3, true),
        batch(&transactional(4), 0, &["open"]),
    ];
    let aborted = vec![AbortedTransaction { producer_id: ProducerId(7), first_offset: Offset(0) }];
    let mut leader = Leader { stable_end: 4, aborted, bytes_max: 1 << 20, ..Leader::new([log]) };
    let mut kinds = |direction, is_committed_only, end| {
        let wanted = Wanted { is_committed_only, ..wanted(direction, 9) };
        leader.read(0..end, wanted, false).1.rows.iter().map(|row| row.kind).collect::<Vec<_>>()
    };
    assert_eq!(
        kinds(Forwards, false, 5),
        [Aborted, AbortMarker, Committed, CommitMarker, Unstable]
    );
    assert_eq!(
        kinds(Backwards, false, 5),
        [Unstable, CommitMarker, Committed, AbortMarker, Aborted]
    );
    assert_eq!([kinds(Forwards, true, 4), kinds(Backwards, true, 4)], [[Committed]; 2]);
}

#[test]
fn oversized_and_corrupt_batches_are_reported_and_passed() {
    let huge = "a".repeat(BATCH_BYTES_MAX + 1);
    let huge = batch(&BatchOptions { compression: Compression::Zstd, ..at(0) }, 0, &[&huge]);
    let mut corrupt = batch(&at(1), 0, &["b"]).to_vec();
    *corrupt.last_mut().unwrap() ^= 1;
    let mut leader = Leader::new([vec![huge, corrupt.into(), batch(&at(2), 0, &["c"])]]);
    let (stop, scan) = leader.read(0..3, wanted(Forwards, 9), false);
    let kinds: Vec<_> = scan.rows.iter().map(|row| row.kind).collect();
    assert_eq!((stop, kinds), (Stop::End, vec![Kind::Unreadable, Kind::Unreadable, Kind::Plain]));
}

#[test]
fn search_counts_the_records_that_it_could_not_decode() {
    let log = vec![batch(&at(0), 0, &["\0\0\0\0\x07needle", "\0\0\0\0\x07hay", "hay"])];
    let search = searching("needle", wanted(Backwards, 9));
    let (_, scan) = Leader::new([log]).read(0..3, search, false);
    let reason = "it names schema 7, but no registry is set";
    assert_eq!(json!(scan.rows)[0]["value"]["error"], reason);
    assert_eq!(json!(scan.undecoded), json!({ "count": 1, "reason": reason }));
}

proptest! {
    /// Batches of any size, with compacted gaps between them.
    #[test]
    fn continued_requests_return_every_record_once_and_in_order(
        shapes in prop::collection::vec((0..400_i64, 1..40_usize, 0..100_usize), 0..12),
        (start, end) in (0..300_i64, 300..3000_i64),
        (bytes_max, limit) in (1..4000_usize, 1..50_usize),
        (is_backwards, is_late) in any::<(bool, bool)>(),
    ) {
        let (mut log, mut expected, mut offset) = (Vec::new(), Vec::new(), 0);
        for (gap, count, size) in shapes {
            offset += (gap - 200).max(0);
            let values: Vec<_> = (offset..).take(count).map(|it| format!("{it:size$}")).collect();
            log.push(batch(&at(offset), 0, &values.iter().map(String::as_str).collect::<Vec<_>>()));
            expected.extend((offset..).take(count).filter(|it| (start..end).contains(it)));
            offset += i64::try_from(count).unwrap();
        }
        let direction = if is_backwards { Backwards } else { Forwards };
        let mut leader = Leader { bytes_max, ..Leader::new([log]) };
        let (mut unread, mut found) = (start..end, Vec::new());
        while !unread.is_empty() {
            let (stop, scan) = leader.read(unread.clone(), wanted(direction, limit), is_late);
            prop_assert!(stop != Stop::Failure && scan.rows.len() <= limit);
            prop_assert_ne!(&scan.readers[0].unread, &unread);
            found.extend(values(&scan).iter().map(|it| it.trim().parse::<i64>().unwrap()));
            unread = scan.readers[0].unread.clone();
        }
        if is_backwards {
            found.reverse();
        }
        prop_assert_eq!(found, expected);
    }
}

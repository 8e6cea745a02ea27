//! Tests of the cleaner's rules for transactions.

use protocol::records::{ControlRecord, EndTransactionMarker};

use super::*;
use crate::AbortedTxn;

const TXN_INDEX: &str = "00000000000000000000.txnindex";

fn transactional() -> BatchOptions {
    BatchOptions { transactional: true, ..producer(7, 0) }
}

impl Fixture {
    /// Ends producer 7's transaction, which began at `first_offset`.
    fn end_transaction(&mut self, first_offset: i64, committed: bool) {
        let base_offset = self.log.log_end_offset();
        let marker = EndTransactionMarker { committed, coordinator_epoch: 0 };
        let options = BatchOptions { base_offset, ..transactional() };
        self.append(&ControlRecord::EndTransaction(marker).to_batch(self.now, options));
        if !committed {
            self.log.index_aborted(AbortedTxn {
                producer_id: ProducerId(7),
                first_offset: Offset(first_offset),
                last_offset: base_offset,
                last_stable_offset: base_offset.plus(1),
            });
        }
    }

    /// Makes the log dirty and cleans it, `elapsed_ms` later.
    fn clean_after(&mut self, elapsed_ms: i64) {
        self.now.0 += elapsed_ms;
        self.write(&[("filler", Some("1"))]);
        assert!(self.clean());
    }

    /// The offset and record count of each control batch.
    fn markers(&self) -> Vec<(i64, i32)> {
        let headers = self.batches().into_iter().map(|batch| *batch.header());
        let markers = headers.filter(|header| header.attributes.is_control());
        markers.map(|header| (header.base_offset.0, header.record_count)).collect()
    }

    fn aborted_count(&self) -> usize {
        let offsets = Offset(0)..self.log.log_end_offset();
        self.log.locate_aborted(&offsets).find(&offsets).unwrap().len()
    }
}

#[test]
fn aborted_records_go_at_once_and_their_marker_after_the_delete_horizon() {
    let mut fixture = Fixture::new(compacted());
    fixture.write_with(&[("a", Some("1"))], BatchOptions::default());
    fixture.write_with(&[("a", Some("2")), ("b", None)], transactional());
    fixture.end_transaction(1, false);
    fixture.roll_and_sync();
    assert!(fixture.path(TXN_INDEX).exists());
    fixture.clean_after(0);
    assert!(fixture.dump().starts_with("0 a=1, 3 "), "{}", fixture.dump());
    assert!(!fixture.path(TXN_INDEX).exists());
    assert_eq!(fixture.aborted_count(), 0);
    fixture.clean_after(99);
    assert_eq!(fixture.markers(), [(3, 1)]);
    fixture.clean_after(1);
    assert_eq!(fixture.markers(), []);
}

#[test]
fn marker_with_a_shorter_retention_goes_before_a_tombstone() {
    let mut fixture = Fixture::new(LogConfig { marker_retention_ms_max: 10, ..compacted() });
    fixture.write_with(&[("a", None)], BatchOptions::default());
    fixture.write_with(&[("b", Some("1"))], transactional());
    fixture.end_transaction(1, false);
    fixture.roll_and_sync();
    fixture.clean_after(0);

    fixture.clean_after(10);

    assert_eq!(fixture.markers(), []);
    assert!(fixture.dump().starts_with("0 a=null"), "{}", fixture.dump());
}

#[test]
fn transaction_is_aborted_by_a_marker_in_the_active_segment() {
    let mut fixture = Fixture::new(compacted());
    fixture.write(&[("a", Some("1"))]);
    fixture.write_with(&[("a", Some("2"))], transactional());
    fixture.roll_and_sync();
    fixture.end_transaction(1, false);
    assert!(fixture.clean());
    assert!(fixture.dump().starts_with("0 a=1, 2 "), "{}", fixture.dump());
}

#[test]
fn commit_marker_outlives_the_records_of_its_transaction() {
    let mut fixture = Fixture::new(compacted());
    fixture.write_with(&[("a", Some("1")), ("b", Some("1"))], BatchOptions::default());
    fixture.write_with(&[("a", Some("2")), ("b", None)], transactional());
    fixture.end_transaction(2, true);
    // The key of a commit marker.
    fixture.write(&[("\0\0\0\u{1}", Some("1"))]);
    (0..3).for_each(|_| fixture.clean_after(1000));
    assert!(fixture.dump().starts_with("2 a=2, 4 "), "{}", fixture.dump());
    assert_eq!(fixture.markers(), [(4, 1)]);
    fixture.write(&[("a", Some("3"))]);
    fixture.clean_after(1000);
    assert_eq!(fixture.markers(), [(4, 1)]);
    fixture.clean_after(100);
    assert_eq!(fixture.markers(), []);
}

#[test]
fn empty_last_batch_of_a_producer_keeps_its_marker_and_index_entry() {
    let mut fixture = Fixture::new(compacted());
    fixture.write_with(&[("a", Some("1"))], transactional());
    fixture.end_transaction(0, false);
    fixture.producers = vec![last_batch(transactional(), 0)];
    (0..3).for_each(|_| fixture.clean_after(1000));
    assert_eq!(fixture.batches()[0].header().record_count, 0);
    assert_eq!((fixture.markers(), fixture.aborted_count()), (vec![(1, 1)], 1));
    assert_eq!(OsDisk.file_len(&fixture.path(TXN_INDEX)).unwrap(), 34);
}

#[test]
fn last_marker_of_an_active_producer_stays_as_an_empty_batch() {
    let mut fixture = Fixture::new(compacted());
    fixture.end_transaction(0, true);
    fixture.producers = vec![last_batch(transactional(), -1)];
    (0..3).for_each(|_| fixture.clean_after(1000));
    assert_eq!(fixture.markers(), [(0, 0)]);
    fixture.producers.clear();
    fixture.clean_after(0);
    assert_eq!(fixture.markers(), []);
}

#[test]
fn marker_stays_while_a_snapshot_lists_its_transaction_as_open() {
    assert_snapshot_keeps_its_marker(|_| ());
}

#[test]
fn marker_stays_while_a_snapshot_cannot_be_read() {
    assert_snapshot_keeps_its_marker(|path| {
        crate::disk::Disk::open_existing(&OsDisk, path).unwrap().truncate(3).unwrap();
    });
}

fn assert_snapshot_keeps_its_marker(change: fn(&std::path::Path)) {
    let mut fixture = Fixture::new(LogConfig { segment_bytes: 200, ..compacted() });
    let large = "x".repeat(120);
    fixture.write_with(&[("a", Some("1"))], transactional());
    fixture.write_with(&[("b", Some(&large))], BatchOptions::default());
    let current_txn_first_offset = Some(Offset(0));
    let open = ProducerStateEntry { current_txn_first_offset, ..last_batch(transactional(), 0) };
    fixture.log.roll(fixture.now, vec![open]).unwrap();
    change(
        &fixture.root.path().join(partition().to_string()).join("00000000000000000002.snapshot"),
    );
    fixture.end_transaction(0, false);
    (0..3).for_each(|_| fixture.clean_after(1000));
    assert!(fixture.dump().starts_with("1 b="), "{}", fixture.dump());
    assert_eq!(fixture.markers(), [(2, 1)]);
}

#[test]
fn marker_stays_while_a_replica_is_offline() {
    let mut fixture = Fixture::new(compacted());
    fixture.end_transaction(0, true);
    fixture.clean_after(0);
    fixture.now.0 += 1000;
    fixture.write(&[("a", Some("1"))]);
    let end = fixture.log.log_end_offset();
    let mut log = fixture.log.log_to_clean(fixture.now, end).unwrap().unwrap();
    log.keep_tombstones();
    let mut cleaner = Cleaner::start(log, Vec::new(), MEMORY_BYTES, [1; 16]).unwrap();
    assert!(finish(&mut fixture.log, &mut cleaner).unwrap());
    assert_eq!(fixture.markers(), [(0, 1)]);
}

#[test]
fn lookup_from_before_a_swap_still_lists_the_removed_transaction() {
    let mut fixture = Fixture::new(compacted());
    fixture.write_with(&[("a", Some("1"))], transactional());
    fixture.end_transaction(0, false);
    fixture.roll_and_sync();
    let offsets = Offset(0)..Offset(1);
    let lookup = fixture.log.locate_aborted(&offsets);
    fixture.clean_after(0);
    assert_eq!((lookup.find(&offsets).unwrap().len(), fixture.aborted_count()), (1, 0));
}

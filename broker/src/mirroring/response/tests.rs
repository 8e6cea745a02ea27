use protocol::{
    Timestamp,
    records::{BatchBuilder, BatchOptions},
};
use replica::copied_batches::MAGIC_POSITION;

use super::*;

/// A batch of two records.
fn batch(base_offset: i64, epoch: i32, value: &str) -> Bytes {
    let mut builder = BatchBuilder::new();
    (0..2).for_each(|_| builder.append(Timestamp(1), None, Some(value.as_bytes()), &[]));
    builder.finish(&BatchOptions {
        base_offset: Offset(base_offset),
        partition_leader_epoch: LeaderEpoch(epoch),
        ..BatchOptions::default()
    })
}

fn log(end: i64) -> MirrorLog {
    MirrorLog {
        first_local_epoch: LeaderEpoch(100),
        start_offset: Offset(0),
        end_offset: Offset(end),
        has_records: end > 0,
        last_epoch: LeaderEpoch(if end == 0 { 0 } else { 3 }),
        ..MirrorLog::default()
    }
}

fn data(source: Range<i64>, batches: &[Bytes]) -> PartitionData {
    PartitionData {
        log_start_offset: Offset(source.start),
        high_watermark: Offset(source.end),
        records: Some(batches.concat().into()),
        ..PartitionData::default()
    }
}

/// The cursor of a log that ends with the batch at offsets 8 and 9.
fn restarted() -> Cursor {
    Cursor::new(BatchHeader::parse(&batch(8, 3, "a")).ok(), &log(10))
}

fn cause(mut cursor: Cursor, log: &MirrorLog, data: &PartitionData) -> String {
    cursor.on_response(log, data).unwrap_err().cause
}

#[test]
fn restart_fetches_the_last_batch_again_and_appends_only_the_rest() {
    let (mut cursor, log) = (restarted(), log(10));
    assert_eq!(cursor.position(&log).0, Offset(9));
    let appends = cursor.on_response(&log, &data(0..12, &[])).unwrap();
    assert!(appends.headers.is_empty() && !cursor.is_verified());

    let next = batch(10, 4, "b");
    let partial = batch(12, 4, "c").slice(..70);
    let response = data(0..14, &[batch(8, 3, "a"), next.clone(), partial]);
    let appends = cursor.on_response(&log, &response).unwrap();
    assert!(cursor.is_verified() && appends.gap.is_empty());
    assert_eq!(appends.batches, next);
}

#[test]
fn source_with_another_last_batch_has_diverged() {
    for theirs in [batch(8, 4, "a"), batch(8, 3, "other"), batch(9, 3, "a")] {
        let cause = cause(restarted(), &log(10), &data(0..20, &[theirs]));
        assert!(cause.contains("another batch at offset 9"), "{cause}");
    }
    assert!(
        restarted()
            .on_out_of_range(&log(10), Offset(2))
            .unwrap_err()
            .cause
            .contains("out of its range")
    );
    assert!(cause(restarted(), &log(10), &data(0..9, &[])).contains("only the offsets below 9"));
}

#[test]
fn source_compares_the_epoch_if_the_last_batch_is_only_in_the_bucket() {
    let log = MirrorLog { start_offset: Offset(10), ..log(10) };
    let cursor = Cursor::new(None, &log);
    assert_eq!(cursor.position(&log), (Offset(10), LeaderEpoch(3)));
    let diverging_epoch = EpochEndOffset { epoch: LeaderEpoch(3), end_offset: Offset(7) };
    let response = PartitionData { diverging_epoch, ..data(0..20, &[]) };
    assert!(cause(cursor, &log, &response).contains("other records from offset 7"));
}

#[test]
fn deleted_range_is_skipped_up_to_the_batch_that_holds_the_sources_start() {
    let gap = |start: i64, response: PartitionData| {
        let (mut cursor, log) = (restarted(), log(10));
        cursor.on_out_of_range(&log, Offset(start)).unwrap();
        assert_eq!(cursor.position(&log).0, Offset(start));
        let gap = cursor.on_response(&log, &response).unwrap().gap;
        (!gap.is_empty()).then_some(gap.start.0..gap.end.0)
    };
    assert_eq!(gap(51, data(51..60, &[batch(50, 3, "b")])), Some(10..50));
    assert_eq!(gap(50, data(50..50, &[])), Some(10..50), "the source is empty");
    assert_eq!(gap(50, data(50..60, &[])), None, "the first batch is not known yet");
    assert_eq!(gap(50, data(20..60, &[batch(50, 3, "b")])), None, "a new leader has more");
    assert_eq!(gap(10, data(10..12, &[batch(10, 3, "b")])), None);
}

#[test]
fn compacted_range_after_copied_records_may_have_had_tombstones() {
    let response = data(0..30, &[batch(20, 3, "b")]);
    let suspects =
        |end| Cursor::default().on_response(&log(end), &response).unwrap().may_lack_tombstones;
    assert_eq!([0, 10, 20].map(suspects), [false, true, false]);
}

#[test]
fn missing_epoch_is_filled_in_and_a_falling_or_local_one_is_refused() {
    let response = |epoch| data(0..12, &[batch(10, epoch, "b")]);
    let appends = Cursor::default().on_response(&log(10), &response(-1));
    assert_eq!(appends.unwrap().batches, batch(10, 3, "b"));
    assert!(cause(Cursor::default(), &log(10), &response(2)).contains("falls from 3 to 2"));
    assert!(cause(Cursor::default(), &log(10), &response(100)).contains("overtaken"));
}

#[test]
fn old_message_format_and_absurd_offsets_are_refused() {
    let mut old = vec![0; 30];
    old[MAGIC_POSITION] = 1;
    assert!(cause(Cursor::default(), &log(0), &data(0..1, &[old.into()])).contains("format v1"));
    let far = |offset| data(0..i64::MAX, &[batch(offset, 0, "b")]);
    assert!(cause(Cursor::default(), &log(0), &far(i64::MAX - 2)).contains("exceeds"));
    assert!(cause(Cursor::default(), &log(0), &far(1 << 50)).contains("starts at offset"));
}

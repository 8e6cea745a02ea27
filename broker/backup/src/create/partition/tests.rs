use protocol::{
    Timestamp,
    records::{BatchBuilder, BatchOptions},
};
use replica::copied_batches::MAGIC_POSITION;

use super::*;

const EPOCH: LeaderEpoch = LeaderEpoch(1);

/// A batch of two records at each base offset.
pub(in crate::create) fn batches(base_offsets: &[i64], epoch: i32) -> Bytes {
    let mut bytes = Vec::new();
    for base_offset in base_offsets {
        let mut builder = BatchBuilder::new();
        (0..2).for_each(|_| builder.append(Timestamp(1), None, Some(b"value".as_slice()), &[]));
        bytes.extend_from_slice(&builder.finish(&BatchOptions {
            base_offset: Offset(*base_offset),
            partition_leader_epoch: LeaderEpoch(epoch),
            ..BatchOptions::default()
        }));
    }
    bytes.into()
}

pub(in crate::create) fn bounds(start: i64, end: i64) -> LogBounds {
    LogBounds { start_offset: Offset(start), end_offset: Offset(end), leader_epoch: EPOCH }
}

fn some_blob(_: &Index) -> Blob {
    Blob { length: 1, ..Blob::default() }
}

/// Passes a response of the leader of epoch 1. Returns the offsets of the new span.
pub(in crate::create) fn respond(
    copy: &mut PartitionCopy,
    base_offsets: &[i64],
) -> Option<(i64, i64)> {
    let Outcome::Append(span, _) = copy.on_batches(EPOCH, &batches(base_offsets, 1)).unwrap()
    else {
        return None;
    };
    let offsets = (span.start_offset.0, span.end_offset.0);
    copy.push(span, some_blob);
    Some(offsets)
}

fn fresh(target: LogBounds) -> PartitionCopy {
    let mut copy = PartitionCopy::new(Partition::default());
    copy.aim(target);
    copy
}

/// The copy in the next run.
fn next_run(mut copy: PartitionCopy, target: LogBounds) -> PartitionCopy {
    copy.save_root(some_blob);
    let mut next = PartitionCopy::new(copy.to_record());
    next.aim(target);
    if next.root_to_load().is_some() {
        next.on_root(copy.root);
    }
    next
}

/// A run whose parent has the offsets 0 to 3, in two spans.
fn continued(target: LogBounds) -> PartitionCopy {
    let mut copy = fresh(bounds(0, 4));
    respond(&mut copy, &[0]);
    respond(&mut copy, &[2]);
    next_run(copy, target)
}

/// A base of the offsets below 10, with a hole after its first response.
fn unverified() -> PartitionCopy {
    let mut copy = fresh(bounds(0, 10));
    respond(&mut copy, &[0]);
    assert_eq!(respond(&mut copy, &[8]), Some((2, 10)));
    copy
}

fn kinds(copy: &mut PartitionCopy) -> Vec<NoteKind> {
    copy.take_events().into_iter().map(|(kind, _)| kind).collect()
}

fn is_cleared(copy: &PartitionCopy) -> bool {
    copy.position(EPOCH) == Offset(0) && copy.root_spans().is_empty()
}

#[test]
fn idle_partition_needs_no_fetch_read_or_write() {
    let mut copy = continued(bounds(0, 4));

    assert!(copy.is_done() && copy.root.is_none());
    assert!(!copy.save_root(some_blob));
    assert_eq!(copy.tail_defect(), None);
}

#[test]
fn increment_confirms_the_last_batch_and_stops_at_the_target() {
    let mut copy = continued(bounds(0, 8));
    assert_eq!(copy.position(EPOCH), Offset(3));
    assert_eq!(copy.on_batches(EPOCH, &Bytes::new()), Ok(Outcome::Silent));

    let partial = batches(&[2, 4, 6], 1);
    let outcome = copy.on_batches(EPOCH, &partial.slice(..partial.len() - 1));
    assert!(matches!(outcome, Ok(Outcome::Append(_, bytes)) if bytes == batches(&[4], 1)));

    assert_eq!(respond(&mut copy, &[6, 8, 10]), Some((6, 8)));
    assert!(copy.is_done() && kinds(&mut copy).is_empty());
    assert_eq!(copy.tail_defect(), None);
}

#[test]
fn new_leader_confirms_an_idle_partition() {
    let mut copy = continued(LogBounds { leader_epoch: LeaderEpoch(2), ..bounds(0, 4) });
    assert!(!copy.is_done());

    assert_eq!(copy.on_batches(LeaderEpoch(2), &batches(&[2], 1)), Ok(Outcome::Advanced));
    assert!(copy.is_done());
    assert_eq!(copy.to_record().leader_epoch, LeaderEpoch(2));
}

#[test]
fn truncated_log_is_copied_again() {
    let shorter = continued(bounds(0, 2));
    let mut replaced = continued(bounds(0, 8));
    replaced.on_batches(LeaderEpoch(2), &batches(&[2, 4], 2)).unwrap();
    let mut out_of_range = continued(bounds(0, 8));
    out_of_range.on_out_of_range(EPOCH, Offset(0)).unwrap();

    for mut copy in [shorter, replaced, out_of_range] {
        assert!(is_cleared(&copy));
        assert_eq!(kinds(&mut copy), [NoteKind::Truncated]);
    }
}

#[test]
fn expired_records_are_named_except_in_the_first_copy() {
    assert!(fresh(bounds(11, 20)).take_events().is_empty());

    let mut copy = continued(bounds(11, 12));
    let detail = "offsets 4 to 10 were deleted before they were copied".to_owned();
    assert_eq!(copy.take_events(), [(NoteKind::Expired, detail)]);

    assert_eq!(respond(&mut copy, &[10]), Some((10, 12)), "the log starts within a batch");
    assert_eq!((copy.to_record().start_offset, copy.root_spans().len()), (Offset(11), 1));
    assert_eq!(copy.tail_defect(), None);
}

#[test]
fn moved_start_trims_the_root_and_never_falls() {
    let mut copy = continued(bounds(2, 4));
    assert!(copy.is_done() && copy.save_root(some_blob));
    assert_eq!(copy.root_spans().len(), 1);

    copy.aim(bounds(0, 4));
    assert_eq!(copy.to_record().start_offset, Offset(2));
    assert!(kinds(&mut copy).is_empty());
}

#[test]
fn hole_in_an_increment_drops_the_copy() {
    // In the middle, at the end, and instead of the last copied batch.
    for response in [[2, 6], [2, 8], [4, 6]] {
        let mut copy = continued(bounds(0, 8));
        assert_eq!(respond(&mut copy, &response), None);
        assert!(is_cleared(&copy) && kinds(&mut copy).is_empty());
    }
}

#[test]
fn base_in_one_response_needs_no_second_read_but_is_no_tail() {
    let mut copy = fresh(bounds(0, 10));
    assert_eq!(respond(&mut copy, &[2, 6, 10]), Some((2, 8)));

    assert!(copy.is_done());
    assert!(copy.tail_defect().unwrap().contains("cleaner"));
    copy.aim(bounds(0, 10));
    assert_eq!((copy.tail_defect(), copy.to_record().end_offset), (None, Offset(10)));
}

#[test]
fn base_with_a_later_hole_is_counted_again() {
    for is_unchanged in [true, false] {
        let mut copy = unverified();
        assert!(!copy.is_done() && copy.position(EPOCH) == Offset(0));

        assert_eq!(copy.on_batches(EPOCH, &batches(&[0], 1)), Ok(Outcome::Advanced));
        let counted = Outcome::Recounted { from: Offset(0), record_count: 4 };
        assert_eq!(copy.on_batches(EPOCH, &batches(&[8, 10], 1)), Ok(counted));

        copy.on_recount(is_unchanged).unwrap();
        assert_eq!((copy.is_done(), is_cleared(&copy)), (is_unchanged, !is_unchanged));
    }
}

#[test]
fn unverified_base_resumes_only_under_the_same_leader() {
    let mut resumed = next_run(unverified(), bounds(0, 20));
    assert_eq!(respond(&mut resumed, &[8, 18]), Some((10, 20)));
    assert!(resumed.to_record().is_unverified);

    let mut moved = next_run(unverified(), bounds(0, 20));
    moved.on_batches(LeaderEpoch(2), &batches(&[8, 18], 1)).unwrap();
    assert!(is_cleared(&moved));
}

#[test]
fn copy_gives_up_on_a_log_that_keeps_changing() {
    let mut copy = fresh(bounds(0, 10));
    for _ in 0..RESTARTS_MAX {
        copy.on_recount(false).unwrap();
    }
    assert!(matches!(copy.on_recount(false), Err(Fault::Changed(_))));
}

#[test]
fn oversized_copy_is_dropped() {
    let slack = SIZE_SLACK_BYTES.get();
    let is_dropped = |log_bytes: Option<i64>, base_bytes: i64| {
        let mut copy = continued(bounds(0, 4));
        (copy.record.batch_bytes, copy.record.base_bytes) = (3 * slack, base_bytes);
        copy.limit_size(log_bytes);
        !copy.is_done()
    };

    assert!(is_dropped(Some(slack - 1), 3 * slack) && is_dropped(None, slack - 1));
    assert!(!is_dropped(Some(slack), 0) && !is_dropped(None, slack));
}

#[test]
fn purge_after_the_cut_spoils_the_tail() {
    let mut copy = continued(bounds(0, 8));
    copy.on_out_of_range(EPOCH, Offset(6)).unwrap();
    respond(&mut copy, &[6]);

    assert!(copy.is_done());
    assert!(copy.tail_defect().unwrap().contains("log start offset"));
    assert_eq!(kinds(&mut copy), [NoteKind::Expired]);
}

#[test]
fn batch_of_a_later_leader_or_across_the_end_spoils_the_tail() {
    let mut later = fresh(bounds(0, 2));
    later.on_batches(LeaderEpoch(2), &batches(&[0], 2)).unwrap();
    assert!(later.tail_defect().unwrap().contains("later leader"));

    let mut across = fresh(bounds(0, 1));
    respond(&mut across, &[0]);
    assert!(across.tail_defect().unwrap().contains("ends at offset 2"));
}

#[test]
fn unfinished_copy_falls_back_to_one_that_revives_no_key() {
    let earlier = continued(bounds(0, 4)).to_record();
    let mut copy = unverified();
    copy.fall_back_to(&earlier);
    assert_eq!(copy.to_record(), earlier);

    let mut copy = unverified();
    copy.fall_back_to(&unverified().to_record());
    assert!(is_cleared(&copy));
}

#[test]
fn missing_epoch_is_filled_in() {
    let outcome = continued(bounds(0, 6)).on_batches(EPOCH, &batches(&[2, 4], -1));
    assert!(matches!(outcome, Ok(Outcome::Append(_, bytes)) if bytes == batches(&[4], 1)));
}

#[test]
fn invalid_batches_are_refused() {
    let mut flipped = batches(&[0], 1).to_vec();
    *flipped.last_mut().unwrap() ^= 1;
    let mut old = vec![0; 30];
    old[MAGIC_POSITION] = 1;

    let cases: [(Bytes, &str); 4] = [
        (flipped.into(), "invalid batch"),
        (old.into(), "format v1"),
        (batches(&[2, 0], 1), "offsets fall"),
        ([batches(&[0], 1), batches(&[2], 0)].concat().into(), "epoch falls"),
    ];
    for (records, expected) in cases {
        let mut copy = fresh(bounds(0, 4));
        let fault = copy.on_batches(EPOCH, &records).unwrap_err();
        assert!(fault.reason().contains(expected), "{fault:?}");
        assert!(is_cleared(&copy));
    }
}

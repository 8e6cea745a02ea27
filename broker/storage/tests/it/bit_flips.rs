//! Bit flips on the device are detected wherever they occur, and corrupt data is never served.

use std::{ops::Range, path::PathBuf};

use protocol::{BrokerEpoch, LeaderEpoch, Offset, Timestamp};
use simdisk::{Crash, Rng, SimDisk};
use storage::{Error, FirstBatch, Log, LogConfig};

use crate::model::{DIR, Model, append, config, open_log, read};

/// Enough batches to fill more than one segment.
const BATCHES: usize = 20;

pub(crate) fn log_file(base_offset: Offset) -> PathBuf {
    PathBuf::from(DIR).join("orders-0").join(format!("{:020}.log", base_offset.0))
}

/// Writes and cleanly closes a log. Returns its model and its segments' base offsets.
pub(crate) fn write_closed_log(disk: &SimDisk, appends: usize) -> (Model, Vec<Offset>) {
    let mut rng = Rng::new(7);
    let mut model = Model { epoch: LeaderEpoch(3), ..Model::default() };
    let (mut log, _) = open_log(disk, config()).unwrap();
    for _ in 0..appends {
        append(&mut log, &mut model, &mut rng).unwrap();
    }
    log.close(&model.snapshot()).unwrap();
    log.log_dir().close(BrokerEpoch(1)).unwrap();
    let segments = log.segment_base_offsets().collect();
    (model, segments)
}

/// Asserts that every read returns the written bytes or `Error::Corrupt`. Returns whether any read
/// found corruption.
fn reads_find_corruption(log: &Log, model: &Model, segment: Range<Offset>) -> bool {
    let end = log.log_end_offset();
    let mut found = false;
    for header in model.headers().filter(|header| segment.contains(&header.base_offset)) {
        for max_bytes in [1, 2000] {
            for offset in [header.base_offset, header.last_offset()] {
                match read(log, offset, max_bytes, end) {
                    Err(Error::Corrupt { .. }) => found = true,
                    Err(error) => panic!("{error}"),
                    Ok(bytes) => {
                        let mut at = 0;
                        for (base, batch) in model.batches.range(header.base_offset..) {
                            if at == bytes.len() {
                                break;
                            }
                            assert_eq!(bytes[at..at + batch.len()], batch[..], "batch {base}");
                            at += batch.len();
                        }
                        assert!(
                            at > 0 && at == bytes.len(),
                            "empty or misaligned read at offset {offset}"
                        );
                    }
                }
            }
        }
    }
    found
}

#[test]
fn flipped_bit_in_a_batch_is_never_served() {
    let disk = SimDisk::new(1);
    let (model, segments) = write_closed_log(&disk, 60);
    assert!(segments.len() > 3);
    disk.crash(Crash::Power);
    let disk = disk.reopen();
    // Corrupt the first batches of a middle segment, and of the last segment.
    for (index, segment) in [(1, segments[1]), (2, *segments.last().unwrap())] {
        let (log, _) = open_log(&disk, config()).unwrap();
        let path = log_file(segment);
        let end =
            segments.iter().find(|base| **base > segment).copied().unwrap_or_else(|| model.end());
        let batches: Vec<_> = model.batches.range(segment..end).take(3).collect();
        let bytes: usize = batches.iter().map(|(_, batch)| batch.len()).sum();
        let mut rng = Rng::new(index);
        for bit in 0..bytes * 8 {
            // Flip every header bit, and a sample of the others.
            let in_batch = batches.iter().scan(0, |start, (_, batch)| {
                let at = *start;
                *start += batch.len();
                Some(at)
            });
            let header = in_batch.filter(|start| *start <= bit / 8).last().unwrap();
            if bit / 8 - header > 61 && rng.percent(97) {
                continue;
            }
            disk.flip_bit(&path, bit).unwrap();
            disk.evict();
            assert!(
                reads_find_corruption(&log, &model, segment..end),
                "the flip of bit {bit} was not detected"
            );
            disk.flip_bit(&path, bit).unwrap();
        }
        assert!(!reads_find_corruption(&log, &model, Offset(0)..model.end()));
    }
}

/// Opens a log with one bit of a batch's base offset flipped. An unsynced log is truncated before
/// that batch. In a cleanly closed log, a read reports the corruption, or the open a lost end.
fn open_with_corrupt_base_offset(is_closed: bool, compact: bool, batch: usize, bit: usize) {
    let config = || LogConfig { compact, ..config() };
    let disk = SimDisk::new(1);
    let mut rng = Rng::new(7);
    let mut model = Model { epoch: LeaderEpoch(3), ..Model::default() };
    let (mut log, _) = open_log(&disk, config()).unwrap();
    for _ in 0..BATCHES {
        append(&mut log, &mut model, &mut rng).unwrap();
    }
    let segments: Vec<_> = log.segment_base_offsets().collect();
    assert!(segments.len() > 1);
    if is_closed {
        log.close(&model.snapshot()).unwrap();
        log.log_dir().close(BrokerEpoch(1)).unwrap();
    }
    disk.crash(Crash::Process);
    let disk = disk.reopen();
    let damaged = *model.batches.keys().nth(batch).unwrap();
    let segment = *segments.iter().rfind(|base| **base <= damaged).unwrap();
    let position: usize = model.batches.range(segment..damaged).map(|(_, batch)| batch.len()).sum();
    disk.flip_bit(&log_file(segment), position * 8 + bit).unwrap();

    let (log, _) = open_log(&disk, config()).unwrap();
    let end = log.log_end_offset();
    if let Some(lost) = log.lost_tail() {
        assert!(is_closed && batch == BATCHES - 1, "batch {batch}, bit {bit}");
        return assert_eq!(lost, damaged..model.end());
    }
    assert_eq!(end, if is_closed { model.end() } else { damaged }, "batch {batch}, bit {bit}");
    let is_found = reads_find_corruption(&log, &model, Offset(0)..end);
    assert_eq!(is_found, is_closed, "batch {batch}, bit {bit}");
}

#[test]
fn corrupt_base_offset_is_not_mistaken_for_a_gap() {
    for (is_closed, compact) in [(true, true), (true, false), (false, true), (false, false)] {
        for batch in 0..BATCHES {
            // In the unsynced last batch of a compacted log, any base offset within the segment's
            // 32-bit range is plausible.
            let is_in_doubt = compact && !is_closed && batch == BATCHES - 1;
            for bit in 0..if is_in_doubt { 32 } else { 64 } {
                open_with_corrupt_base_offset(is_closed, compact, batch, bit);
            }
        }
    }
}

#[test]
fn cached_reads_are_validated_too() {
    let disk = SimDisk::new(1);
    let (model, _) = write_closed_log(&disk, 3);
    let disk = {
        disk.crash(Crash::Power);
        disk.reopen()
    };
    let (log, _) = open_log(&disk, config()).unwrap();
    let end = log.log_end_offset();
    disk.flip_bit(&log_file(Offset(0)), 70 * 8).unwrap();
    assert!(matches!(read(&log, Offset(0), 1, end), Err(Error::Corrupt { .. })));
    let slice = log.locate(Offset(0), 1, end, FirstBatch::Whole).unwrap();
    assert!(
        matches!(slice.read_cached(), Err(Error::Corrupt { .. })),
        "the corrupt batch is cached by now"
    );
    assert!(!model.batches.is_empty());
}

#[test]
fn flipped_bit_in_an_index_does_not_affect_reads() {
    let disk = SimDisk::new(1);
    let (model, segments) = write_closed_log(&disk, 60);
    let disk = {
        disk.crash(Crash::Power);
        disk.reopen()
    };
    let path = log_file(segments[1]).with_extension("index");
    let (log, _) = open_log(&disk, config()).unwrap();
    for bit in 0..8 * 8 * 3 {
        disk.flip_bit(&path, bit).unwrap();
        assert!(!reads_find_corruption(&log, &model, segments[1]..segments[2]), "bit {bit}");
        disk.flip_bit(&path, bit).unwrap();
    }
}

#[test]
fn corruption_below_recovery_point_is_a_hole_and_truncates_nothing() {
    let disk = SimDisk::new(1);
    let mut rng = Rng::new(7);
    let mut model = Model { epoch: LeaderEpoch(3), ..Model::default() };
    let (mut log, _) = open_log(&disk, config()).unwrap();
    for _ in 0..5 {
        append(&mut log, &mut model, &mut rng).unwrap();
    }
    let job = log.begin_sync().unwrap();
    job.run().unwrap();
    log.finish_sync(job);
    log.log_dir().checkpoint().unwrap();
    disk.crash(Crash::Power);
    let disk = disk.reopen();
    disk.flip_bit(&log_file(Offset(0)), 16 * 8).unwrap();
    let (log, _) = open_log(&disk, config()).unwrap();
    assert_eq!((log.holes().count(), log.log_end_offset()), (1, model.end()));
    drop(log);
    disk.crash(Crash::Process);
    let disk = disk.reopen();
    disk.flip_bit(&log_file(Offset(0)), 16 * 8).unwrap();
    let (log, _) = open_log(&disk, config()).unwrap();
    model.check(&log, &mut rng);
}

#[test]
fn truncation_that_hits_corruption_is_retriable_after_a_repair() {
    let disk = SimDisk::new(1);
    write_closed_log(&disk, 3);
    let (mut log, _) = open_log(&disk, config()).unwrap();
    disk.flip_bit(&log_file(Offset(0)), 16 * 8).unwrap();
    let error = log.truncate_to(Offset(1), Timestamp(1)).unwrap_err();
    assert!(matches!(error, Error::Corrupt { .. }));
    assert!(log.can_retry_truncation(&error));
}

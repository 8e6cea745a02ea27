//! The work of rolls, syncs and lookups in a log of many segments.

use protocol::{Offset, Timestamp};

use super::{
    Log,
    tests::{Fixture, small},
};
use crate::{LogConfig, StartReason, checksums::Checksums};

/// Enough for two rolls to wait for their checksums, and for no more before the log has 352.
const MANY: i64 = 330;

/// Each append after the first rolls.
fn config() -> LogConfig {
    small(100)
}

/// A synced log whose segment `n` has the offsets and the timestamps `2n` and `2n + 1`.
fn log_of(segments: i64, config: LogConfig) -> Fixture {
    let mut fixture = Fixture::new(config);
    for index in 0..segments {
        // The process may not be allowed to keep all files open.
        if index % 50 == 49 {
            sync(&mut fixture.log);
            let closed = fixture.log.segments.values_mut().rev().skip(1);
            closed.for_each(|segment| segment.close_files());
        }
        fixture.append(2 * index, 10).unwrap();
    }
    fixture.log.schedule_postponed_checksums();
    sync(&mut fixture.log);
    fixture
}

fn sync(log: &mut Log) {
    let job = log.begin_sync().unwrap();
    job.run().unwrap();
    log.finish_sync(job);
}

fn recorded_segments(log: &Log) -> usize {
    Checksums::read(&log.dir, &log.path).unwrap().unwrap().segments.len()
}

/// Rolls and syncs. Returns whether that has written the checksums.
fn roll(fixture: &mut Fixture, value_len: usize) -> bool {
    fixture.append(fixture.log.log_end_offset().0, value_len).unwrap();
    sync(&mut fixture.log);
    recorded_segments(&fixture.log) == fixture.log.segments.len()
}

#[test]
fn rolls_of_many_small_segments_share_a_write_of_the_checksums() {
    let mut fixture = log_of(MANY, config());
    let writes = [(); 6].map(|()| roll(&mut fixture, 10));
    assert_eq!(writes, [false, false, true, false, false, true]);

    assert!(!roll(&mut fixture, 1 << 20));
    assert!(roll(&mut fixture, 10), "the entry of a large segment does not wait");

    fixture.log.roll(Timestamp(0), Vec::new()).unwrap();
    sync(&mut fixture.log);
    assert!(recorded_segments(&fixture.log) < fixture.log.segments.len());
    fixture.log.close(&Vec::new()).unwrap();
    assert_eq!(recorded_segments(&fixture.log), fixture.log.segments.len());

    fixture.log.set_config(LogConfig { compact: true, ..config() });
    fixture.append(0, 10).unwrap();
    assert!(roll(&mut fixture, 10), "a compacted log does not wait");
}

#[test]
fn short_log_writes_its_checksums_after_every_roll() {
    let mut fixture = log_of(3, config());
    assert_eq!([(); 3].map(|()| roll(&mut fixture, 10)), [true; 3]);
}

#[test]
fn start_after_a_crash_finds_damage_in_a_segment_without_checksums() {
    let mut fixture = log_of(MANY, config());
    assert_eq!([(); 2].map(|()| roll(&mut fixture, 10)), [false; 2]);
    fixture.log.log_dir().checkpoint().unwrap();

    let path = fixture.log.segments[&Offset(2 * MANY)].log.path().to_owned();
    let file = fixture.log.dir.disk().open_existing(&path).unwrap();
    file.truncate(30).unwrap();

    let fixture = fixture.reopen(config(), &mut ());
    let hole = fixture.log.holes().next().unwrap();
    assert_eq!(hole.offsets, Offset(2 * MANY)..Offset(2 * MANY + 2));
}

#[test]
fn loss_of_a_segment_without_checksums_is_certain_at_every_start() {
    let mut fixture = log_of(MANY, config());
    assert_eq!([(); 2].map(|()| roll(&mut fixture, 10)), [false; 2]);
    fixture.log.log_dir().checkpoint().unwrap();

    let path = fixture.log.segments[&Offset(2 * MANY)].log.path().to_owned();
    fixture.log.dir.disk().open_existing(&path).unwrap().truncate(0).unwrap();

    for _ in 0..2 {
        fixture = fixture.reopen(config(), &mut ());
        let hole = fixture.log.holes().next().unwrap();
        assert_eq!(hole.offsets, Offset(2 * MANY)..Offset(2 * MANY + 2));
        assert!(hole.is_certain);

        fixture.log.checksum_changes.changed += 1;
        sync(&mut fixture.log);
    }
}

#[test]
fn retention_and_compaction_end_the_wait_for_checksums() {
    let mut fixture = log_of(MANY, config());

    // The deletion's own write omits the segment that this closes, because that is not synced.
    fixture.append(0, 10).unwrap();
    fixture.log.advance_log_start_offset(Offset(2), StartReason::DeleteRecords).unwrap();
    assert_eq!(fixture.log.delete_old_segments(Timestamp(0), Offset(2), Vec::new).unwrap(), 1);
    sync(&mut fixture.log);
    let checksums = Checksums::read(&fixture.log.dir, &fixture.log.path).unwrap().unwrap();
    assert!(checksums.segment(Offset(2 * MANY - 2)).is_some());

    assert!(!roll(&mut fixture, 10));
    fixture.log.set_config(LogConfig { compact: true, ..config() });
    assert!(fixture.log.has_unwritten_checksums());
}

#[test]
fn roll_examines_only_the_snapshots_since_the_last_roll() {
    let mut fixture = log_of(20, config());
    assert_eq!(fixture.log.unpruned_snapshots().collect::<Vec<_>>(), [Offset(38)]);

    // The snapshot of a clean shutdown becomes obsolete once the segment grows beyond it.
    fixture.log.close(&Vec::new()).unwrap();
    let mut fixture = fixture.reopen(small(1000), &mut ());
    fixture.append(40, 10).unwrap();
    assert!(fixture.log.snapshots.contains(&Offset(40)));

    fixture.log.roll(Timestamp(0), Vec::new()).unwrap();
    assert!(!fixture.log.snapshots.contains(&Offset(40)));
    assert_eq!(fixture.log.unpruned_snapshots().collect::<Vec<_>>(), [Offset(42)]);
}

#[test]
fn size_is_summed_again_only_after_segments_are_removed() {
    let mut fixture = log_of(5, config());
    let segment_bytes = fixture.log.size_in_bytes() / 5;

    roll(&mut fixture, 10);
    assert!(fixture.log.segments.has_cached_size());
    assert_eq!(fixture.log.size_in_bytes(), 6 * segment_bytes);

    fixture.log.truncate_to(Offset(4), Timestamp(0)).unwrap();
    assert_eq!(fixture.log.size_in_bytes(), 2 * segment_bytes);
}

#[test]
fn lookup_by_time_copies_few_segments() {
    let mut fixture = log_of(20, config());
    for timestamp in 0..40 {
        let search = fixture.log.find_timestamp(Timestamp(timestamp));
        assert!(search.segments.len() <= 4);
        assert_eq!(search.run().unwrap().unwrap().offset, Offset(timestamp));
    }
    assert!(fixture.log.find_timestamp(Timestamp(40)).segments.is_empty());

    // The first of two segments with the largest timestamp wins.
    fixture.append(38, 10).unwrap();
    let search = fixture.log.find_max_timestamp();
    assert_eq!(search.segments.len(), 1);
    assert_eq!(search.run().unwrap().unwrap().offset, Offset(39));
}

//! Reads that leave their batches in the file: they match buffered reads, send no damage, and their
//! bytes never change.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use protocol::{LeaderEpoch, Offset, Timestamp};
use simdisk::{Crash, Rng, SentPages, SimDisk};
use storage::{
    Error, Fetched, FileRange, FirstBatch, Log, LogConfig, LogDir, RangeCheck, ZeroCopy,
};

use crate::model::{DIR, Model, append, config, open_log, partition, read};

const ALL: usize = 1 << 20;

struct Fixture {
    disk: SimDisk,
    log: Log,
    model: Model,
    rng: Rng,
}

impl Fixture {
    /// A log with one segment, on a disk that closes no descriptor.
    fn new(seed: u64, batches: usize) -> Self {
        let (disk, mut rng) = (SimDisk::new(seed), Rng::new(seed));
        let dir = LogDir::open(Arc::new(disk.clone()), Path::new(DIR)).unwrap();
        let config = LogConfig { segment_bytes: 1 << 30, segment_index_bytes: 1 << 20, ..config() };
        let mut log = dir.create_log(&partition(), None, config, Timestamp(0)).unwrap();
        let mut model = Model { epoch: LeaderEpoch(0), ..Model::default() };
        for _ in 0..batches {
            append(&mut log, &mut model, &mut rng).unwrap();
        }
        Self { disk, log, model, rng }
    }

    fn conditions(&self) -> ZeroCopy {
        ZeroCopy { bytes_min: 1, high_watermark: self.log.log_end_offset(), is_for_follower: false }
    }

    fn fetch_with(
        &self,
        (from, up_to): (Offset, Offset),
        max_bytes: usize,
        conditions: ZeroCopy,
    ) -> Result<Fetched, Error> {
        let mut slice = self.log.locate(from, max_bytes, up_to, FirstBatch::Whole)?;
        self.log.allow_zero_copy(&mut slice, conditions);
        slice.fetch()
    }

    fn fetch(&self, from: Offset, max_bytes: usize) -> Result<Fetched, Error> {
        self.fetch_with((from, self.log.log_end_offset()), max_bytes, self.conditions())
    }

    fn whole_range(&self) -> FileRange {
        match self.fetch(Offset(0), ALL).unwrap() {
            Fetched::File(range) => range,
            other => panic!("the batches are not in their file: {other:?}"),
        }
    }

    fn is_zero_copy(&self, conditions: ZeroCopy) -> bool {
        let all = (Offset(0), self.log.log_end_offset());
        matches!(self.fetch_with(all, ALL, conditions).unwrap(), Fetched::File(_))
    }

    fn written(&self) -> Vec<u8> {
        self.model.batches.values().flatten().copied().collect()
    }

    fn below(&mut self, limit: usize) -> usize {
        usize::try_from(self.rng.below(limit as u64)).unwrap()
    }

    fn offset(&mut self) -> Offset {
        let end = self.log.log_end_offset().0;
        Offset(self.below(end.try_into().unwrap()).try_into().unwrap())
    }
}

fn file(extension: &str) -> PathBuf {
    Path::new(DIR).join("orders-0").join(format!("{:020}.{extension}", 0))
}

fn send(range: &FileRange) -> SentPages {
    let (file, positions) = range.sendable(0..range.size_in_bytes()).unwrap();
    SentPages::of(file, &positions).unwrap()
}

fn received(fetched: Fetched) -> Bytes {
    match fetched {
        Fetched::Bytes(bytes) => bytes,
        Fetched::File(range) => send(&range).bytes().into(),
        Fetched::TooLarge(_) => panic!("the first batch has no limit"),
    }
}

#[test]
fn file_range_has_the_batches_of_a_buffered_read() {
    // The index then has more entries in its file than one block of a search.
    let mut fixture = Fixture::new(1, 2000);
    for _ in 0..300 {
        let (from, other, max_bytes) = (fixture.offset(), fixture.offset(), fixture.below(20_000));
        let up_to = if fixture.rng.percent(50) { from.plus(other.0 % 100) } else { other };
        let expected = read(&fixture.log, from, max_bytes, up_to).unwrap();
        let fetched = fixture.fetch_with((from, up_to), max_bytes, fixture.conditions()).unwrap();
        assert_eq!(matches!(fetched, Fetched::File(_)), !expected.is_empty(), "{from}..{up_to}");
        assert!(received(fetched) == expected, "{from}..{up_to}, {max_bytes} bytes");
    }
}

#[test]
fn small_uncommitted_and_repeated_follower_reads_use_a_buffer() {
    let fixture = Fixture::new(1, 20);
    let (conditions, size) = (fixture.conditions(), fixture.written().len());
    assert!(fixture.is_zero_copy(ZeroCopy { bytes_min: size, ..conditions }));
    assert!(!fixture.is_zero_copy(ZeroCopy { bytes_min: size + 1, ..conditions }));
    let high_watermark = conditions.high_watermark.plus(-1);
    assert!(!fixture.is_zero_copy(ZeroCopy { high_watermark, ..conditions }));
    let for_follower = ZeroCopy { is_for_follower: true, ..conditions };
    assert!(fixture.is_zero_copy(for_follower) && !fixture.is_zero_copy(for_follower));
}

#[test]
fn evicted_batches_are_verified_once_and_off_the_worker() {
    let fixture = Fixture::new(1, 300);
    assert!(fixture.written().len() > 100 << 10);
    let range = fixture.whole_range();
    fixture.disk.evict();
    assert!(range.sendable(0..1).is_none());
    let end = fixture.log.log_end_offset();
    let slice = fixture.log.locate(Offset(0), ALL, end, FirstBatch::Whole).unwrap();
    assert!(slice.read_cached().unwrap().is_none());
    assert!(range.read().unwrap() == fixture.written());
    assert!(slice.read_cached().unwrap().is_none(), "cached, but large and unverified");
    assert!(!fixture.is_zero_copy(fixture.conditions()));
    assert!(fixture.is_zero_copy(fixture.conditions()));
    assert!(slice.read_cached().unwrap().is_some());
}

/// Reads a range from `start` on, in parts of random sizes.
fn read_in_parts(
    fixture: &mut Fixture,
    range: &FileRange,
    mut start: usize,
) -> Result<Vec<u8>, Error> {
    let (mut check, mut bytes) = (RangeCheck::default(), Vec::new());
    while start < range.size_in_bytes() {
        let end = range.size_in_bytes().min(start + 1 + fixture.below(200));
        bytes.extend_from_slice(&range.read_part(start..end, &mut check)?);
        start = end;
    }
    Ok(bytes)
}

#[test]
fn range_is_read_in_parts_and_damage_withholds_the_last_one() {
    for seed in 0..40 {
        let mut fixture = Fixture::new(seed, 10);
        let (range, written) = (fixture.whole_range(), fixture.written());
        let start = fixture.below(written.len());
        assert!(read_in_parts(&mut fixture, &range, start).unwrap() == written[start..], "{seed}");

        // The CRC covers a batch's last bytes, also if an earlier send has taken them.
        let sizes: Vec<_> = fixture.model.batches.values().map(Bytes::len).collect();
        let end: usize = sizes[..=fixture.below(sizes.len())].iter().sum();
        fixture.disk.flip_bit(&file("log"), end * 8 - 1).unwrap();
        let read = read_in_parts(&mut fixture, &range, start);
        assert!(matches!(read, Err(Error::Corrupt { .. })), "seed {seed}");
    }
}

#[test]
fn first_batch_above_its_limit_is_read_only_as_a_file_range() {
    let fixture = Fixture::new(1, 3);
    let size = fixture.model.batches.values().next().unwrap().len();
    let locate = |bytes_max| {
        let end = fixture.log.log_end_offset();
        fixture.log.locate(Offset(0), 1, end, FirstBatch::UpTo(bytes_max)).unwrap()
    };
    assert!(matches!(locate(size - 1).fetch(), Ok(Fetched::TooLarge(bytes)) if bytes == size));
    assert_eq!(locate(size).read().unwrap().len(), size);

    let mut slice = locate(0);
    fixture.log.allow_zero_copy(&mut slice, fixture.conditions());
    assert!(matches!(slice.fetch(), Ok(Fetched::File(range)) if range.size_in_bytes() == size));
}

/// Reads elsewhere, lookups and appends all bring pages back from the device.
#[test]
fn damage_is_never_sent_whichever_operation_loads_its_page() {
    for seed in 0..60 {
        let mut fixture = Fixture::new(seed, 30);
        let (range, size) = (fixture.whole_range(), fixture.written().len());
        // The CRC covers a batch's last bytes, and the last page is the one that an append loads.
        let ends: Vec<_> = fixture.model.batches.values().map(Bytes::len).collect();
        let count = if seed % 3 == 0 { ends.len() } else { 1 + fixture.below(ends.len()) };
        fixture.disk.flip_bit(&file("log"), ends[..count].iter().sum::<usize>() * 8 - 1).unwrap();
        let from = fixture.offset();
        match seed % 3 {
            0 => append(&mut fixture.log, &mut fixture.model, &mut fixture.rng).unwrap(),
            1 => drop(fixture.fetch(from, 1)),
            _ => drop(fixture.log.find_timestamp(Timestamp(from.0 * 10)).run()),
        }
        assert!(range.sendable(0..size).is_none(), "seed {seed}");
        assert!(matches!(range.read(), Err(Error::Corrupt { .. })), "seed {seed}");
        assert!(matches!(fixture.fetch(Offset(0), ALL), Err(Error::Corrupt { .. })), "seed {seed}");
    }
}

#[test]
fn flipped_bit_in_the_index_does_not_change_the_batches() {
    let mut fixture = Fixture::new(1, 1200);
    for bit in (0..64 * 4).step_by(3) {
        fixture.disk.flip_bit(&file("index"), bit).unwrap();
        let (max_bytes, end) = (fixture.below(3000), fixture.log.log_end_offset());
        let fetched = received(fixture.fetch(Offset(0), max_bytes).unwrap());
        fixture.disk.flip_bit(&file("index"), bit).unwrap();
        assert!(fetched == read(&fixture.log, Offset(0), max_bytes, end).unwrap(), "bit {bit}");
    }
}

#[test]
fn sent_and_unsent_bytes_survive_a_truncation() {
    for seed in 0..10 {
        let mut fixture = Fixture::new(seed, 30);
        let (range, written, offset) = (fixture.whole_range(), fixture.written(), fixture.offset());
        let sent = send(&range);
        let Fixture { log, model, rng, .. } = &mut fixture;
        if seed == 0 {
            log.truncate_fully_and_start_at(Offset(0), Timestamp(0)).unwrap();
        } else {
            log.truncate_to(offset, Timestamp(0)).unwrap();
        }
        model.truncate(log.log_end_offset());
        (0..30).for_each(|_| append(log, model, rng).unwrap());
        model.check(log, rng);
        assert!(sent.bytes() == written && send(&range).bytes() == written, "seed {seed}");
        assert!(range.read().unwrap() == written, "seed {seed}");
    }
}

#[test]
fn truncation_above_the_sent_bytes_needs_no_space() {
    let mut fixture = Fixture::new(1, 100);
    let Ok(Fetched::File(range)) = fixture.fetch(Offset(0), 20_000) else { panic!("no range") };
    fixture.disk.limit_free_space(2000);
    let end = fixture.log.log_end_offset();
    let error = fixture.log.truncate_to(range.next_offset().plus(-1), Timestamp(0)).unwrap_err();
    assert!(fixture.log.can_retry_truncation(&error) && fixture.log.log_end_offset() == end);
    assert!(fixture.disk.look_at(&file("log.tmp")).is_none());
    let truncated = fixture.log.truncate_to(range.next_offset(), Timestamp(0));
    assert_eq!(truncated.unwrap(), range.next_offset());
}

#[test]
fn crash_during_a_truncation_by_copy_leaves_the_old_or_the_new_log() {
    for changes in 0.. {
        let mut is_complete = false;
        for seed in 0..4 {
            let mut fixture = Fixture::new(seed, 12);
            let job = fixture.log.begin_sync().unwrap();
            job.run().unwrap();
            fixture.log.finish_sync(job);
            drop(fixture.whole_range());
            let offset = fixture.offset();
            fixture.disk.crash_after(changes);
            is_complete = fixture.log.truncate_to(offset, Timestamp(0)).is_ok();
            fixture.disk.crash(Crash::Power);
            let (log, _) = open_log(&fixture.disk.reopen(), config()).unwrap();
            let (end, truncated) = (log.log_end_offset(), fixture.model.truncated_end(offset));
            assert!(end == truncated || (!is_complete && end == fixture.model.end()), "{changes}");
            fixture.model.truncate(end);
            fixture.model.check(&log, &mut fixture.rng);
        }
        if is_complete {
            return;
        }
    }
}

//! The journal with many logs, with deleted logs, on a full disk and after damage. `crashes` has the
//! model-based test of one log.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use protocol::{BrokerEpoch, Offset, PartitionIndex, Timestamp, TopicPartition, Uuid};
use simdisk::{Crash, Rng, SimDisk};
use storage::{
    Log, LogConfig, LogDir, StoppedLogDir,
    disk::{Disk as _, Mode},
    formats::{JOURNAL_FILES, journal_entries, segment_file_name},
    trash::{TrashReason, Trashing},
};

use crate::{
    last_epoch::recent_epochs_file,
    model::{DIR, Model, Replayed, append, partition, sync},
};

struct Fixture {
    disk: SimDisk,
    dir: Arc<LogDir>,
    rng: Rng,
    logs: Vec<(Log, Model)>,
}

impl Fixture {
    /// Logs whose first batch is synced, so that all further ones go through the journal.
    fn new(count: i32) -> Self {
        let disk = SimDisk::new(1);
        let mut fixture = Self { dir: open_dir(&disk), disk, rng: Rng::new(1), logs: Vec::new() };
        (0..count).for_each(|index| fixture.create(index));
        fixture
    }

    fn config(&mut self) -> LogConfig {
        LogConfig { journal_seed: Some(self.rng.below(u64::MAX)), ..LogConfig::default() }
    }

    fn create(&mut self, index: i32) {
        let name = TopicPartition { partition: PartitionIndex(index), ..partition() };
        let (config, mut model) = (self.config(), Model::default());
        model.epoch.0 = 0;
        let mut log = self.dir.create_log(&name, None, config, Timestamp(0)).unwrap();
        append(&mut log, &mut model, &mut self.rng).unwrap();
        assert!(sync(&mut log));
        self.logs.push((log, model));
    }

    /// Appends a batch to every log, and runs one round of the journal. Returns whether all are durable.
    fn round(&mut self) -> bool {
        for (log, model) in &mut self.logs {
            append(log, model, &mut self.rng).unwrap();
        }
        if let Some(mut sync) = self.dir.begin_journal_sync() {
            assert!(sync.run().err().is_none_or(|error| error.is_resource_exhausted()));
            sync.finish();
        }
        self.logs.iter_mut().for_each(|(log, _)| log.update_durable_end());
        self.logs.iter().all(|(log, _)| log.durable_end() == log.log_end_offset())
    }

    fn rounds(&mut self, count: usize) {
        assert!((0..count).all(|_| self.round()));
    }

    /// A power loss before any write-back of the segments.
    fn lose_power(&mut self) {
        for (log, _) in &self.logs {
            let path = segment(log.topic_partition());
            let file = self.disk.open(&path, Mode::Write).unwrap();
            file.truncate(self.disk.durable(&path).unwrap().len() as u64).unwrap();
            file.sync_data().unwrap();
        }
        self.crash(Crash::Power);
    }

    fn crash(&mut self, crash: Crash) {
        self.disk.crash(crash);
        self.disk = self.disk.reopen();
        self.dir = open_dir(&self.disk);
    }

    fn open(&mut self, at: usize) -> Result<(), storage::Error> {
        let (config, log) = (self.config(), &mut self.logs[at].0);
        let replay = &mut Replayed::default();
        *log = self.dir.open_log(log.topic_partition(), None, config, Timestamp(0), replay)?;
        Ok(())
    }

    fn assert_recovers_all(&mut self) {
        for at in 0..self.logs.len() {
            self.open(at).unwrap();
            self.logs[at].1.check(&self.logs[at].0, &mut self.rng);
        }
    }

    /// Flips a bit in the entry with this index.
    fn damage_entry(&self, index: usize) {
        let path = Path::new(DIR).join(JOURNAL_FILES[0]);
        let (_, end) = journal_entries(&self.disk.look_at(&path).unwrap()).nth(index).unwrap();
        self.disk.flip_bit(&path, 8 * end - 1).unwrap();
    }

    fn journal_names(&self, dir: &Path) -> Vec<String> {
        let names = self.disk.list(dir).unwrap().into_iter().map(|entry| entry.name);
        names.filter(|name| name.starts_with("journal-")).collect()
    }
}

fn open_dir(disk: &SimDisk) -> Arc<LogDir> {
    let dir = LogDir::open(Arc::new(disk.clone()), Path::new(DIR)).unwrap();
    dir.journal().set_bytes_max(1 << 30);
    dir
}

fn segment(partition: &TopicPartition) -> PathBuf {
    Path::new(DIR).join(partition.to_string()).join(segment_file_name(Offset(0), "log"))
}

#[test]
fn first_batch_of_an_epoch_survives_although_its_directory_was_not_synced() {
    let mut fixture = Fixture::new(1);
    let outdated = recent_epochs_file(&fixture.disk);
    fixture.logs[0].1.epoch.0 = 1;
    fixture.rounds(1);

    fixture.disk.rename(&recent_epochs_file(&fixture.disk), &outdated).unwrap();
    fixture.lose_power();
    fixture.assert_recovers_all();
    assert_eq!(fixture.logs[0].0.log_end_offset(), fixture.logs[0].1.end());
}

#[test]
fn one_write_and_one_sync_make_all_logs_durable() {
    let mut fixture = Fixture::new(50);
    // More than one read of the replay holds.
    fixture.rounds(120);
    let changes = fixture.disk.changes();
    fixture.rounds(1);
    assert_eq!(fixture.disk.changes() - changes, 50 + 2);
    fixture.lose_power();

    let stopped = StoppedLogDir::open(Arc::new(fixture.disk.clone()), Path::new(DIR)).unwrap();
    let found = stopped.log(&partition(), &|| false).unwrap().unwrap();
    assert_eq!(found.log_end_offset, fixture.logs[0].1.end());
    fixture.assert_recovers_all();
}

#[test]
fn recreated_log_gets_no_entries_of_the_deleted_one() {
    let mut fixture = Fixture::new(1);
    fixture.rounds(10);
    fixture.logs.clear();
    fixture.dir.delete_log(&partition(), Uuid::ZERO).unwrap().run().unwrap();
    assert!(fixture.dir.journal().logs().is_empty());
    fixture.create(0);
    fixture.rounds(1);
    fixture.lose_power();
    fixture.assert_recovers_all();
}

#[test]
fn stray_log_keeps_its_journaled_records() {
    let mut fixture = Fixture::new(1);
    fixture.rounds(3);
    let bytes = fixture.disk.look_at(&segment(&partition()));
    fixture.lose_power();
    let trashing = Trashing::new(Uuid::ZERO, TrashReason::Stray, Timestamp(0));
    let stray = fixture.dir.trash_log(&partition(), trashing).unwrap().path;
    assert_eq!(fixture.disk.durable(&stray.join(segment_file_name(Offset(0), "log"))), bytes);
}

#[test]
fn entries_of_an_unopened_log_are_not_overwritten() {
    let mut fixture = Fixture::new(2);
    fixture.rounds(3);
    fixture.lose_power();
    let unopened = fixture.logs.pop().unwrap();
    fixture.open(0).unwrap();
    for _ in 0..3 {
        assert!(!fixture.round());
        assert!(sync(&mut fixture.logs[0].0));
        fixture.dir.remove_drained_journal().unwrap();
    }
    fixture.logs.push(unopened);
    fixture.lose_power();
    fixture.assert_recovers_all();
}

#[test]
fn full_disk_leaves_the_records_to_a_sync_and_only_delays_the_replay() {
    let mut fixture = Fixture::new(1);
    fixture.disk.limit_free_space(10_000);
    assert!(!fixture.round() && fixture.logs[0].0.offsets_awaiting_sync() > 0);
    fixture.disk.restore_capacity();
    assert!(!fixture.round(), "a later entry must not cover the failed one");
    assert!(sync(&mut fixture.logs[0].0));
    fixture.rounds(3);
    fixture.lose_power();
    fixture.disk.limit_free_space(0);
    assert!(fixture.open(0).unwrap_err().is_resource_exhausted());
    fixture.disk.restore_capacity();
    fixture.assert_recovers_all();
}

#[test]
fn damaged_entry_costs_nothing_if_the_segment_has_its_records() {
    let mut fixture = Fixture::new(2);
    fixture.rounds(5);
    fixture.damage_entry(4);
    fixture.crash(Crash::Process);
    fixture.assert_recovers_all();
}

#[test]
fn records_of_a_damaged_entry_are_reported_and_other_logs_are_complete() {
    let mut fixture = Fixture::new(2);
    fixture.rounds(2);
    let first_lost = fixture.logs[0].0.log_end_offset();
    fixture.rounds(3);
    fixture.damage_entry(4);
    fixture.lose_power();
    fixture.open(0).unwrap();
    let (log, _) = fixture.logs.remove(0);
    let missing = log.holes().next().map(|hole| hole.offsets).or_else(|| log.lost_tail());
    assert_eq!(missing.unwrap().start, first_lost);
    fixture.assert_recovers_all();
}

#[test]
fn clean_stop_leaves_no_journal_and_no_marker() {
    let mut fixture = Fixture::new(1);
    fixture.rounds(3);
    let dirs = [PathBuf::from(DIR), Path::new(DIR).join(partition().to_string())];
    assert!(dirs.iter().all(|dir| fixture.journal_names(dir).len() == 1));
    fixture.logs[0].0.close(&Vec::new()).unwrap();
    fixture.dir.close(BrokerEpoch(1)).unwrap();
    fixture.lose_power();
    assert!(dirs.iter().all(|dir| fixture.journal_names(dir).is_empty()));
    fixture.assert_recovers_all();
}

#[test]
fn journal_of_a_later_version_is_refused() {
    let disk = SimDisk::new(1);
    drop(open_dir(&disk));
    disk.open(&Path::new(DIR).join("journal-0.v2"), Mode::Write).unwrap();
    let error = LogDir::open(Arc::new(disk), Path::new(DIR)).unwrap_err();
    assert!(error.to_string().contains("a later version of Ottla"), "{error}");
}

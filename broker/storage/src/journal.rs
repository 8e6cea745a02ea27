//! A log directory's journal: a copy of the small appends to its logs, which one sync makes durable
//! for all partitions.
//!
//! An entry has a batch's bytes and their position in a segment. It counts only while the partition
//! directory has a marker file with the entry's id, and for that time the segment only grows. So
//! every entry that counts is correct by itself: replay needs no order, and skips damaged entries,
//! and a file can be overwritten without being cleared. A truncation removes the marker first, and a
//! deletion or a move renames it away with its directory.
//!
//! Two files take turns. One is overwritten only after all its batches are synced in their segments.
//! An append that the journal cannot take waits for a sync of its segment instead.

pub(crate) mod entry;
pub(crate) mod replay;
mod writer;

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    path::Path,
    sync::{Arc, MutexGuard},
};

use protocol::{Offset, TopicPartition, limit, rarely, sometimes, sync::Mutex, variation::Limit};

use crate::{Error, LogDir, disk::Disk, no_wait::assert_may_wait};
use entry::JournalEntry;
use replay::Unreplayed;
use writer::Writer;

/// The two files. The extension is the version of their format.
pub(crate) const FILE_NAMES: [&str; 2] = ["journal-0.v1", "journal-1.v1"];

/// The limit on the entries that wait for the next sync.
const BUFFER_BYTES_MAX: Limit = limit!(16 << 20, 1024..=16_384);

/// The journal of one log directory. It has no files until it takes an append.
#[derive(Debug, Default)]
pub struct Journal {
    /// Locked only briefly, since the append path updates it.
    state: Mutex<State>,
    /// Locked while the files change, and before `state`.
    writer: Mutex<Writer>,
    unreplayed: Mutex<Unreplayed>,
}

#[derive(Debug, Default)]
struct State {
    /// The size limit of both files together.
    bytes_max: u64,
    /// Counts the switches between the files. Its lowest bit selects the active one.
    turn: usize,
    /// The size of this turn's entries.
    turn_bytes: u64,
    is_switch_requested: bool,
    has_files: bool,
    /// For each file, the logs that depend on it, with the end offset of their last entry.
    unsynced: [BTreeMap<TopicPartition, Offset>; 2],
    /// The entries of the next round.
    buffer: Vec<u8>,
    /// A limit below [`BUFFER_BYTES_MAX`], on a small node.
    buffer_bytes_max: Option<usize>,
    /// The last round's buffer, for reuse.
    spare: Vec<u8>,
    rounds: Rounds,
}

/// The progress of the journal's syncs, which are numbered from 1 and run one at a time.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Rounds {
    started: u64,
    pub(crate) finished: u64,
    pub(crate) last_failed: u64,
}

impl State {
    fn retired(&self) -> &BTreeMap<TopicPartition, Offset> {
        &self.unsynced[(self.turn + 1) % 2]
    }

    /// A file is retired at half of its limit. The other half is for the time that a drain may take.
    fn switch_if_due(&mut self) {
        let is_due = self.is_switch_requested || self.turn_bytes >= self.bytes_max / 4;
        if is_due && self.buffer.is_empty() && self.retired().is_empty() {
            sometimes!("a journal file is reused", self.turn > 0);
            (self.turn, self.turn_bytes, self.is_switch_requested) = (self.turn + 1, 0, false);
        }
    }
}

impl Journal {
    /// Finds the entries that an unclean shutdown has left in the log directory `path`. Blocks.
    pub(crate) fn recover(disk: &dyn Disk, path: &Path) -> Result<Self, Error> {
        let Some(unreplayed) = Unreplayed::find(disk, path)? else { return Ok(Self::default()) };
        let logs: BTreeMap<_, _> =
            unreplayed.partitions().map(|it| (it.clone(), Offset(i64::MAX))).collect();
        // Neither file may be written until all of these logs are replayed.
        let (unsynced, turn_bytes) = ([logs.clone(), logs], u64::MAX);
        let state = State { unsynced, turn_bytes, has_files: true, ..State::default() };
        Ok(Self { state: state.into(), unreplayed: unreplayed.into(), ..Self::default() })
    }

    /// Limits the size of the files. At 0, the initial value, the journal takes no append.
    pub fn set_bytes_max(&self, bytes_max: u64) {
        self.state.lock().bytes_max = bytes_max;
    }

    /// Lowers the limit on the entries that wait for the next sync.
    pub fn limit_buffer(&self, bytes_max: usize) {
        self.state.lock().buffer_bytes_max = Some(bytes_max);
    }

    /// The memory of the buffers that no sync is using.
    #[must_use]
    pub fn buffer_bytes(&self) -> usize {
        let state = self.state.lock();
        state.buffer.capacity() + state.spare.capacity()
    }

    /// Whether the journal may take appends.
    #[must_use]
    pub fn is_enabled(&self) -> bool {
        self.state.lock().bytes_max > 0
    }

    /// Whether the journal has files, or is about to create one.
    #[must_use]
    pub fn has_files(&self) -> bool {
        self.state.lock().has_files
    }

    /// Retires the active file with the next round, if the other one is drained.
    pub fn request_switch(&self) {
        self.state.lock().is_switch_requested = true;
    }

    /// Whether the retired file waits for the syncs of [`Journal::logs_of_retired_file`].
    #[must_use]
    pub fn needs_drain(&self) -> bool {
        !self.state.lock().retired().is_empty()
    }

    /// Whether the active file is halfway to its retirement, which needs the other one drained.
    #[must_use]
    pub fn is_drain_urgent(&self) -> bool {
        let state = self.state.lock();
        state.turn_bytes >= state.bytes_max / 8
    }

    /// The logs that need a sync before the retired file can be reused.
    #[must_use]
    pub fn logs_of_retired_file(&self) -> BTreeSet<TopicPartition> {
        self.state.lock().retired().keys().cloned().collect()
    }

    /// The logs that depend on either file.
    #[must_use]
    pub fn logs(&self) -> BTreeSet<TopicPartition> {
        self.state.lock().unsynced.iter().flat_map(BTreeMap::keys).cloned().collect()
    }

    /// Whether a log depends on either file.
    pub(crate) fn has_entries_of(&self, partition: &TopicPartition) -> bool {
        self.state.lock().unsynced.iter().any(|logs| logs.contains_key(partition))
    }

    /// Adds an entry that ends at the offset `end`. Returns the round that will sync it, or `None` if
    /// it is too large or the journal is full.
    pub(crate) fn append(
        &self,
        partition: &TopicPartition,
        entry: &JournalEntry<'_>,
        end: Offset,
    ) -> Option<u64> {
        let size = entry.size()?;
        let state = &mut *self.state.lock();
        state.switch_if_due();
        let turn_bytes = state.turn_bytes.saturating_add(size as u64);
        if turn_bytes > state.bytes_max / 2
            || state.buffer.len() + size
                > BUFFER_BYTES_MAX.get().min(state.buffer_bytes_max.unwrap_or(usize::MAX))
            || rarely!("an append bypasses the journal")
        {
            sometimes!("an append finds the journal full");
            return None;
        }
        entry.encode(&mut state.buffer);
        (state.turn_bytes, state.has_files) = (turn_bytes, true);
        state.unsynced[state.turn % 2].insert(partition.clone(), end);
        Some(state.rounds.started + 1)
    }

    pub(crate) fn rounds(&self) -> Rounds {
        self.state.lock().rounds
    }

    /// Records that a log's segments are synced up to `end`.
    pub(crate) fn release(&self, partition: &TopicPartition, end: Offset) {
        for logs in &mut self.state.lock().unsynced {
            if logs.get(partition).is_some_and(|last| *last <= end) {
                logs.remove(partition);
            }
        }
    }

    /// Records that a log needs none of its entries.
    pub(crate) fn release_all(&self, partition: &TopicPartition) {
        self.unreplayed.lock().forget(partition);
        self.release(partition, Offset(i64::MAX));
    }

    /// The holder of this lock may be waiting for the device.
    fn writer(&self) -> MutexGuard<'_, Writer> {
        assert_may_wait();
        self.writer.lock()
    }
}

/// One round: the write and the sync of all entries that were waiting.
#[derive(Debug)]
#[must_use = "no further round starts before this is run and finished"]
pub struct JournalSync {
    dir: Arc<LogDir>,
    turn: usize,
    file_bytes_max: u64,
    entries: Vec<u8>,
    is_durable: bool,
}

impl JournalSync {
    /// Writes and syncs the entries. Blocks; needs no lock.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`]. On a full disk, the logs need a sync of their own.
    pub fn run(&mut self) -> Result<(), Error> {
        entry::seal(&mut self.entries);
        let mut writer = self.dir.journal().writer();
        writer.write(&self.dir, self.turn, &mut self.entries, self.file_bytes_max)?;
        self.is_durable = true;
        Ok(())
    }

    /// Ends the round, whether or not it failed. Each log then learns the outcome through
    /// [`Log::update_durable_end`](crate::Log::update_durable_end).
    pub fn finish(mut self) {
        let mut state = self.dir.journal().state.lock();
        state.rounds.finished += 1;
        if !self.is_durable {
            state.rounds.last_failed = state.rounds.finished;
        }
        self.entries.clear();
        (state.spare, state.has_files) = (self.entries, true);
    }
}

impl LogDir {
    /// Starts a round of the journal; `None` if no entry waits.
    ///
    /// # Panics
    /// If the last round is not finished.
    pub fn begin_journal_sync(self: &Arc<Self>) -> Option<JournalSync> {
        let state = &mut *self.journal().state.lock();
        assert_eq!(state.rounds.started, state.rounds.finished, "a journal sync is in progress");
        if state.buffer.is_empty() {
            return None;
        }
        state.rounds.started += 1;
        Some(JournalSync {
            dir: Arc::clone(self),
            turn: state.turn,
            file_bytes_max: state.bytes_max / 2,
            entries: mem::replace(&mut state.buffer, mem::take(&mut state.spare)),
            is_durable: false,
        })
    }

    /// Removes the journal's files, unless a log depends on them. That needs no sync: a file that a
    /// power loss brings back has only entries that are correct or do not count. Blocks.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn remove_drained_journal(&self) -> Result<(), Error> {
        self.ensure_online()?;
        let mut writer = self.journal().writer();
        {
            let mut state = self.journal().state.lock();
            if !state.has_files || state.unsynced.iter().any(|logs| !logs.is_empty()) {
                return Ok(());
            }
            (state.has_files, state.turn_bytes, state.spare) = (false, 0, Vec::new());
            state.buffer.shrink_to_fit();
        }
        *writer = Writer::default();
        FILE_NAMES.iter().try_for_each(|it| self.remove_if_exists(&self.path().join(it)).map(drop))
    }
}

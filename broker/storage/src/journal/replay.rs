//! Replaying the journal after an unclean shutdown.
//!
//! Opening the log directory only locates the entries that count. Each log copies its own into its
//! segments before its recovery, so logs replay in parallel, and a full disk delays only some.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use protocol::{Offset, TopicPartition, records::Batches, sometimes};

use super::{
    FILE_NAMES,
    entry::{ENTRY_BYTES_MAX, JournalEntry, journal_entries, journal_marker_name},
};
use crate::{
    Error, LogDir,
    disk::{Disk, File, Mode},
    recent_epochs,
    segment::{LOG, file_name},
};

/// The size of one read of a journal file.
const READ_BYTES: usize = 8 * ENTRY_BYTES_MAX;

/// The entries that count, by log.
#[derive(Debug, Default)]
pub(crate) struct Unreplayed(BTreeMap<TopicPartition, LogEntries>);

#[derive(Clone, Debug, Default)]
pub(crate) struct LogEntries {
    /// The journal's files, with their paths.
    files: Vec<(PathBuf, Arc<dyn File>)>,
    /// By base offset, each in the order of the positions.
    pub(crate) segments: BTreeMap<Offset, Vec<Location>>,
    durable_end: Offset,
}

/// The place of an entry's batches in their segment and in the journal.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Location {
    pub(crate) position: u64,
    pub(crate) len: usize,
    file: usize,
    file_position: u64,
}

impl Unreplayed {
    /// Scans the journal of the log directory `path`; `None` if it has none. Blocks.
    pub(crate) fn find(disk: &dyn Disk, path: &Path) -> Result<Option<Self>, Error> {
        let names = disk.list(path).map_err(io_error(path))?;
        let mut files = Vec::new();
        for entry in names.iter().filter(|entry| !entry.is_dir && is_journal_file(&entry.name)) {
            let path = path.join(&entry.name);
            if !FILE_NAMES.contains(&entry.name.as_str()) {
                let reason = "a later version of Ottla wrote this journal: start that version, and \
                              stop it cleanly";
                return Err(Error::Malformed { path, reason: reason.to_owned() });
            }
            let file = disk.open(&path, Mode::Read).map_err(io_error(&path))?;
            files.push((path, file));
        }
        let (mut logs, mut markers) = (BTreeMap::<_, LogEntries>::new(), BTreeMap::new());
        for (index, (file_path, file)) in files.iter().enumerate() {
            let visit = |entry: &JournalEntry<'_>, end: u64| {
                let log = TopicPartition { topic: entry.topic.into(), partition: entry.partition };
                let key = (entry.id, log);
                if !markers.contains_key(&key) {
                    // Only the name of an existing directory becomes a path.
                    let name = key.1.to_string();
                    let found = names.binary_search_by(|it| it.name.cmp(&name));
                    let exists = found.is_ok_and(|at| names[at].is_dir)
                        && disk.exists(&path.join(name).join(journal_marker_name(entry.id)))?;
                    markers.insert(key.clone(), exists);
                }
                if markers[&key] {
                    logs.entry(key.1).or_default().add(entry, index, end);
                }
                Ok(())
            };
            scan(&**file, visit).map_err(io_error(file_path))?;
        }
        for log in logs.values_mut() {
            log.files.clone_from(&files);
            log.segments.values_mut().for_each(|it| it.sort_by_key(|location| location.position));
        }
        Ok((!files.is_empty()).then_some(Self(logs)))
    }

    pub(super) fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.0.keys()
    }

    pub(crate) fn of(&self, partition: &TopicPartition) -> Option<&LogEntries> {
        self.0.get(partition)
    }

    pub(super) fn forget(&mut self, partition: &TopicPartition) {
        self.0.remove(partition);
    }
}

impl LogEntries {
    fn add(&mut self, entry: &JournalEntry<'_>, file: usize, end: u64) {
        let (position, len) = (entry.position, entry.batches.len());
        let location = Location { position, len, file, file_position: end - len as u64 };
        self.segments.entry(entry.segment).or_default().push(location);
        self.durable_end = self.durable_end.max(entry.durable_end);
    }

    /// Reads an entry's batches. Blocks.
    pub(crate) fn read(&self, location: &Location) -> io::Result<Vec<u8>> {
        let mut batches = vec![0; location.len];
        let read = self.files[location.file].1.read_at(&mut batches, location.file_position)?;
        batches.truncate(read);
        Ok(batches)
    }
}

impl LogDir {
    /// Copies a log's entries into its segments, durably. Returns the offset up to which they show
    /// that the log was durable. Blocks.
    pub(crate) fn replay_journal(&self, partition: &TopicPartition) -> Result<Offset, Error> {
        let Some(entries) = self.journal().unreplayed.lock().of(partition).cloned() else {
            return Ok(Offset(0));
        };
        sometimes!("a log replays the journal");
        self.before_write()?;

        let log_path = self.log_path(partition);
        let mut last_batches = Vec::new();
        for (base_offset, locations) in &entries.segments {
            let path = log_path.join(file_name(*base_offset, LOG));
            let segment = match self.check(&path, self.disk().open_existing(&path)) {
                // Retention has deleted it. Had it been lost, recovery would notice.
                Err(error) if error.is_not_found() => continue,
                opened => opened?,
            };
            for location in locations {
                let batches =
                    self.check(&entries.files[location.file].0, entries.read(location))?;
                self.check(&path, segment.write_all_at(&batches, location.position))?;
                last_batches = batches;
            }
            self.sync_file(&path, &*segment)?;
        }

        // The journal makes batches durable without a sync of their directory, so a power loss may
        // have undone the update for their epoch. Recovery must not truncate them for that.
        if let Some((last, _)) = Batches::new(&last_batches).map_while(Result::ok).last() {
            recent_epochs::remove_if(self, &log_path, |recent| recent.contradicts(&last))?;
            self.sync_dir(&log_path)?;
        }

        self.journal().release_all(partition);
        Ok(entries.durable_end)
    }
}

/// Whether this names a journal file of any version.
fn is_journal_file(name: &str) -> bool {
    name.split_once(".v").is_some_and(|(stem, version)| {
        stem.starts_with("journal-") && version.parse::<u32>().is_ok()
    })
}

/// Visits the intact entries of a file, each with the position of its end.
fn scan(
    file: &dyn File,
    mut visit: impl FnMut(&JournalEntry<'_>, u64) -> io::Result<()>,
) -> io::Result<()> {
    let len = usize::try_from(file.len()?).unwrap_or(usize::MAX);
    let (mut buffer, mut start) = (vec![0; len.min(READ_BYTES)], 0);
    loop {
        let read = file.read_at(&mut buffer, start)?;
        // An entry that starts after this may be cut by the end of the buffer.
        let mut scanned = read.saturating_sub(ENTRY_BYTES_MAX);
        for (entry, end) in journal_entries(&buffer[..read]) {
            let size = entry.size().expect("a decoded entry is within the limits");
            // Such an entry's records could in turn look like an entry, which must not move the scan.
            if read == READ_BYTES && end - size > READ_BYTES - ENTRY_BYTES_MAX {
                break;
            }
            visit(&entry, start + end as u64)?;
            scanned = scanned.max(end);
        }
        if read < READ_BYTES {
            return Ok(());
        }
        start += scanned as u64;
    }
}

fn io_error(path: &Path) -> impl FnOnce(io::Error) -> Error {
    move |source| Error::Io { path: path.to_owned(), source }
}

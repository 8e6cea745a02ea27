//! Listing the trash. The entries are kept in memory, so that each is read from the disk only once.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use protocol::{Offset, PartitionIndex, Timestamp, TopicId, TopicPartition, Uuid, sync::Mutex};
use siphasher::sip128::SipHasher13;

use super::{
    Certainty, DIRECTORY, LogExtent, TrashClass, TrashEntry,
    description::{Description, or_default, read_in_entry},
    name::{self, EntryName},
};
use crate::{
    Error, LogDir,
    disk::Entry,
    log_dir::DELETED,
    partition_metadata,
    segment::{LOG, parse_file_name},
};

/// The `-truncated` directories of release 0.3.0 have an empty file with this prefix and their time.
const LEGACY_TIME_PREFIX: &str = "set-aside-at-";

/// The entries of one log directory.
#[derive(Debug, Default)]
pub(crate) struct TrashIndex {
    /// Locked only briefly.
    state: Arc<Mutex<State>>,
    /// Held during a scan.
    scanning: Mutex<()>,
    /// Whether a scan has completed.
    is_loaded: AtomicBool,
    /// Set by a scan that finds no entry beside the logs, because that search lists every partition.
    pub(super) has_none_beside_logs: AtomicBool,
    /// Whether the trash is known to exist, durably.
    pub(super) is_created: AtomicBool,
}

#[derive(Debug, Default)]
struct State {
    entries: BTreeMap<Uuid, TrashEntry>,
    by_partition: BTreeSet<(TopicId, PartitionIndex, Uuid)>,
    /// The ids with a [`Claim`].
    claimed: BTreeSet<Uuid>,
}

impl State {
    fn insert(&mut self, entry: TrashEntry) {
        self.remove(entry.id);
        self.by_partition.insert((entry.topic_id, entry.partition.partition, entry.id));
        self.entries.insert(entry.id, entry);
    }

    fn remove(&mut self, id: Uuid) {
        if let Some(entry) = self.entries.remove(&id) {
            self.by_partition.remove(&(entry.topic_id, entry.partition.partition, id));
        }
    }

    fn has(&self, id: Uuid) -> bool {
        self.entries.contains_key(&id) || self.claimed.contains(&id)
    }
}

/// The exclusive right to fill, restore or erase an entry. Scans leave the entry alone meanwhile.
#[derive(Debug)]
pub(super) struct Claim {
    state: Arc<Mutex<State>>,
    id: Uuid,
}

impl Claim {
    /// Lists the entry.
    pub(super) fn publish(self, entry: TrashEntry) {
        self.state.lock().insert(entry);
    }

    /// Stops listing the entry.
    pub(super) fn unlist(&self) {
        self.state.lock().remove(self.id);
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.state.lock().claimed.remove(&self.id);
    }
}

impl TrashIndex {
    /// `None` if another operation has claimed the entry.
    pub(super) fn claim(&self, id: Uuid) -> Option<Claim> {
        let is_free = self.state.lock().claimed.insert(id);
        is_free.then(|| Claim { state: Arc::clone(&self.state), id })
    }

    /// Replaces the facts about an entry, unless it has left meanwhile.
    pub(super) fn update(&self, entry: TrashEntry) {
        let mut state = self.state.lock();
        if state.entries.contains_key(&entry.id) {
            state.insert(entry);
        }
    }
}

impl LogDir {
    /// Lists the entries, oldest first. Notices those that were added or removed by hand. Blocks,
    /// but reads only the entries that are new.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn list_trash(&self) -> Result<Vec<TrashEntry>, Error> {
        self.scan_trash()?;

        let mut entries: Vec<_> = self.trash().state.lock().entries.values().cloned().collect();
        entries.sort_by_key(|entry| entry.time);
        Ok(entries)
    }

    /// The entry with this id. Blocks only if the trash was never listed.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn trash_entry(&self, id: Uuid) -> Result<Option<TrashEntry>, Error> {
        self.load_trash()?;
        Ok(self.trash().state.lock().entries.get(&id).cloned())
    }

    /// The entries of one partition, oldest first. Blocks only if the trash was never listed.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn trash_entries_of(
        &self,
        topic_id: TopicId,
        index: PartitionIndex,
    ) -> Result<Vec<TrashEntry>, Error> {
        self.load_trash()?;

        let state = self.trash().state.lock();
        let keys = (topic_id, index, Uuid::ZERO)..=(topic_id, index, Uuid([u8::MAX; 16]));
        let mut entries: Vec<_> =
            state.by_partition.range(keys).map(|(_, _, id)| state.entries[id].clone()).collect();
        entries.sort_by_key(|entry| entry.time);
        Ok(entries)
    }

    /// Reads an entry that may be unlisted, or have more segments, because its swap was interrupted.
    /// Blocks.
    pub(crate) fn reread_trash_entry(&self, id: Uuid) -> Result<Option<TrashEntry>, Error> {
        self.trash().state.lock().remove(id);
        self.scan_trash()?;
        self.trash_entry(id)
    }

    fn load_trash(&self) -> Result<(), Error> {
        self.ensure_online()?;
        if self.trash().is_loaded.load(Ordering::Acquire) { Ok(()) } else { self.scan_trash() }
    }

    /// Brings the index in line with the directories that exist.
    fn scan_trash(&self) -> Result<(), Error> {
        self.ensure_online()?;
        let index = self.trash();
        let _scanning = index.scanning.lock();

        // An entry that is added during the scan may be missing from the listing.
        let mut vanished: BTreeSet<Uuid> = index.state.lock().entries.keys().copied().collect();
        for (parent, name) in self.list_entry_directories()? {
            let parsed = EntryName::parse(&name)
                .unwrap_or_else(|| EntryName::of_other(&name, self.derive_entry_id(&name)));
            let (id, path) = (parsed.id, parent.join(name));
            vanished.remove(&id);
            if index.state.lock().has(id) {
                continue;
            }

            // The entry may have been restored or erased since the listing.
            if let Some(claim) = index.claim(id)
                && self.check(&path, self.disk().exists(&path))?
            {
                claim.publish(self.read_entry(path, parsed, true)?);
            }
        }

        let mut state = index.state.lock();
        for id in vanished {
            state.remove(id);
        }
        index.is_loaded.store(true, Ordering::Release);
        Ok(())
    }

    /// The parent and the name of each entry's directory.
    fn list_entry_directories(&self) -> Result<Vec<(PathBuf, String)>, Error> {
        let trash = self.path().join(DIRECTORY);
        let mut found = Vec::new();
        if self.check(&trash, self.disk().exists(&trash))? {
            let listed = or_default(self, &trash, self.disk().list(&trash))?;
            let entries =
                listed.into_iter().filter(|entry| entry.is_dir && !entry.name.ends_with(DELETED));
            found.extend(entries.map(|entry| (trash.clone(), entry.name)));
        }

        // The flag is set before the search, so that it cannot hide an entry that is added meanwhile.
        let has_none = &self.trash().has_none_beside_logs;
        if has_none.swap(true, Ordering::SeqCst) {
            return Ok(found);
        }
        let search_again = || has_none.store(false, Ordering::SeqCst);
        let listed = self.check(self.path(), self.disk().list(self.path()));
        for entry in listed.inspect_err(|_| search_again())? {
            if entry.is_dir && name::is_entry(&entry.name) {
                search_again();
                found.push((self.path().to_owned(), entry.name));
            }
        }
        Ok(found)
    }

    /// An entry id that depends only on `seed` and on the identity of this log directory.
    pub(super) fn derive_entry_id(&self, seed: &str) -> Uuid {
        let identity = self.meta_properties().map_or_else(String::new, |meta| {
            format!("{}/{}", meta.node_id, meta.directory_id.unwrap_or_default())
        });
        let mut bytes = SipHasher13::new().hash(format!("{identity}/{seed}").as_bytes()).as_bytes();

        // Its text then starts with a letter. A command line would take a dash for an option.
        bytes[0] &= 0x7f;
        Uuid(bytes)
    }

    /// Reads the entry in the directory `path`. `is_inherited` if another process has added it. Blocks.
    pub(super) fn read_entry(
        &self,
        path: PathBuf,
        name: EntryName,
        is_inherited: bool,
    ) -> Result<TrashEntry, Error> {
        let files = or_default(self, &path, self.disk().list(&path))?;
        let mut bytes = 0;
        for file in files.iter().filter(|file| !file.is_dir) {
            let file = path.join(&file.name);
            bytes += or_default(self, &file, self.disk().file_len(&file))?;
        }

        let legacy_time = || {
            let mut names = files.iter().map(|file| &file.name);
            names.find_map(|name| name.strip_prefix(LEGACY_TIME_PREFIX)?.parse().ok())
        };
        let time = name.time.or_else(|| legacy_time().map(Timestamp));

        let description = match Description::read(self, &path, name.id)? {
            Some(description) => description,
            None => Description {
                topic: name.partition.topic,
                topic_id: self.topic_id_in(&path)?.unwrap_or_default(),
                ..Description::default()
            },
        };

        // A crash may have ended the move of a tail before its first records.
        let is_growing = name.reason.is_growing();
        let is_tail = name.reason.is_partial() && !is_growing;
        let first_offset = segment_base_offsets(&files).next().filter(|_| is_tail);
        let described = description.extent;
        let extent = description.has_extent.then_some(LogExtent {
            log_start_offset: first_offset.unwrap_or(described.log_start_offset),
            ..described
        });

        // Only a deleted topic's log enters the trash without a sync.
        let may_lack_records = is_inherited
            && name.reason.class() == TrashClass::DeletedTopic
            && description.recovery_point.max(Offset(0)) < described.log_end_offset;
        let is_recorded = description.has_extent && !may_lack_records && !is_growing;

        Ok(TrashEntry {
            id: name.id,
            path,
            partition: TopicPartition {
                topic: description.topic,
                partition: name.partition.partition,
            },
            topic_id: description.topic_id,
            reason: name.reason,
            time,
            opened_at: Some(description.opened_at).filter(|time| *time >= Timestamp(0)),
            bytes,
            extent,
            open_transactions: description.open_transactions,
            certainty: if is_recorded { Certainty::Recorded } else { Certainty::Unverified },
        })
    }

    /// The id in the `partition.metadata` of the directory `path`, if that is readable. Blocks.
    pub(super) fn topic_id_in(&self, path: &Path) -> Result<Option<TopicId>, Error> {
        let path = path.join(partition_metadata::FILE_NAME);
        Ok(partition_metadata::parse(&path, &read_in_entry(self, &path)?).ok())
    }
}

/// The base offsets of the `.log` files in a sorted listing, ascending.
pub(super) fn segment_base_offsets(files: &[Entry]) -> impl Iterator<Item = Offset> {
    let parsed = files.iter().filter_map(|file| parse_file_name(&file.name));
    parsed.filter(|(_, extension)| *extension == LOG).map(|(base_offset, _)| base_offset)
}

//! Moving a whole log into the trash, and erasing an entry.
//!
//! Each operation commits by one rename of a directory. After any crash, the records are therefore
//! either a log or an entry.

use std::{
    io::ErrorKind,
    path::{Path, PathBuf},
    sync::atomic::Ordering,
};

use protocol::{Offset, TopicId, TopicPartition, Uuid};

use super::{
    DIRECTORY, LogExtent, TrashClass, TrashEntry, TrashReason, Trashing,
    description::{self, Description},
    index::{Claim, segment_base_offsets},
    name::EntryName,
};
use crate::{
    Error, LogDir,
    checksums::Checksums,
    log_dir::{DELETED, unique_name},
    segment::{LOG, file_name},
};

/// A log whose move into the trash is not durable yet. It is not listed, and its name must not be reused.
#[derive(Debug)]
#[must_use = "the entry is not durable before this is passed to `LogDir::sync_trashed_logs`"]
pub struct UnsyncedEntry {
    partition: TopicPartition,
    entry: TrashEntry,
    claim: Claim,
}

impl LogDir {
    /// Moves a log into the trash, durably, and drops its checkpoint entries. The log need not be
    /// closed, but must not be written afterwards. Works on a full disk. Blocks.
    ///
    /// A deleted topic's log costs one sync, like its deletion: a power loss may take its unsynced
    /// records, and the entry's `extent`. Any other log is synced first.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn trash_log(
        &self,
        partition: &TopicPartition,
        trashing: Trashing,
    ) -> Result<TrashEntry, Error> {
        let unsynced = self.trash_log_unsynced(partition, trashing)?;
        Ok(self.sync_trashed_logs(vec![unsynced])?.remove(0))
    }

    /// Like [`LogDir::trash_log`], but leaves the sync of the rename to [`LogDir::sync_trashed_logs`],
    /// so that many logs can share it. Blocks.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn trash_log_unsynced(
        &self,
        partition: &TopicPartition,
        trashing: Trashing,
    ) -> Result<UnsyncedEntry, Error> {
        let Trashing { id, reason, time, extent, open_transactions } = trashing;
        let path = self.log_path(partition);
        let may_be_last_copy = reason.class() != TrashClass::DeletedTopic;
        self.before_write()?;

        // The journal knows a log only by name, so the segments must have all its records.
        match self.replay_journal(partition) {
            Err(error) if error.is_resource_exhausted() && !may_be_last_copy => {}
            replayed => drop(replayed?),
        }
        if may_be_last_copy || self.journal().has_entries_of(partition) {
            self.sync_segments(partition)?;
        }

        let checkpointed = LogExtent {
            log_start_offset: self.log_start_offset(partition).unwrap_or(Offset(0)),
            high_watermark: self.high_watermark(partition).unwrap_or(Offset(0)),
            ..LogExtent::default()
        };
        let description = Description {
            entry_id: id,
            topic: partition.topic.clone(),
            topic_id: self.recorded_topic_id(&path)?,
            has_extent: extent.is_some(),
            extent: extent.unwrap_or(checkpointed),
            open_transactions,
            recovery_point: self.recovery_point(partition).unwrap_or(Offset(-1)),
            cleaner_offset: self.cleaner_offset(partition).unwrap_or(Offset(-1)),
            ..Description::default()
        };
        description.write(self, &path, may_be_last_copy)?;
        if may_be_last_copy {
            self.sync_dir(&path)?;
        }

        let name = EntryName { partition: partition.clone(), id, reason, time: Some(time) };
        let claim = self.claim_entry(id)?;
        let entry_path = self.rename_into_trash(&path, &name)?;
        match self.read_entry(entry_path, name, false) {
            Ok(entry) => Ok(UnsyncedEntry { partition: partition.clone(), entry, claim }),
            // The log has left all the same. The next listing finds its entry.
            Err(error) => self.forget_renamed_log(partition).and(Err(error)),
        }
    }

    /// Makes these moves durable with one sync, drops the logs' checkpoint entries, and lists the
    /// entries. Blocks.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn sync_trashed_logs(&self, logs: Vec<UnsyncedEntry>) -> Result<Vec<TrashEntry>, Error> {
        self.sync_renamed_logs()?;

        let publish = |UnsyncedEntry { partition, entry, claim }| {
            self.forget_log(&partition);
            claim.publish(TrashEntry::clone(&entry));
            entry
        };
        Ok(logs.into_iter().map(publish).collect())
    }

    /// The topic id that the files of the log at `path` record; zero if none does.
    fn recorded_topic_id(&self, path: &Path) -> Result<TopicId, Error> {
        Ok(match self.topic_id_in(path)? {
            Some(topic_id) => topic_id,
            None => Checksums::read(self, path)?.map(|found| found.topic_id).unwrap_or_default(),
        })
    }

    /// Moves the former log of a move between log directories into the trash, durably. Blocks.
    pub(crate) fn trash_orphaned_source(
        &self,
        path: &Path,
        partition: TopicPartition,
        id: Uuid,
    ) -> Result<TrashEntry, Error> {
        let name = EntryName { partition, id, reason: TrashReason::OrphanedMove, time: None };
        let claim = self.claim_entry(id)?;
        self.before_write()?;

        let entry_path = self.rename_into_trash(path, &name)?;
        self.sync_dir(self.path())?;
        self.publish_entry(claim, entry_path, name)
    }

    /// Syncs the segments of a log that may have records above its recovery point.
    fn sync_segments(&self, partition: &TopicPartition) -> Result<(), Error> {
        let path = self.log_path(partition);
        let files = self.check(&path, self.disk().list(&path))?;
        let base_offsets: Vec<_> = segment_base_offsets(&files).collect();
        let recovery_point = self.recovery_point(partition).unwrap_or(Offset(0));
        let first = base_offsets.partition_point(|base| *base <= recovery_point).saturating_sub(1);

        for base_offset in &base_offsets[first..] {
            let path = path.join(file_name(*base_offset, LOG));
            let file = self.check(&path, self.disk().open_existing(&path))?;
            self.sync_file(&path, &*file)?;
        }
        Ok(())
    }

    /// Gives a directory an entry's name, and returns its new path. The caller syncs the log directory.
    fn rename_into_trash(&self, from: &Path, name: &EntryName) -> Result<PathBuf, Error> {
        let rename_into = |parent: &Path| {
            let to = parent.join(name.format());
            self.check(from, self.disk().rename(from, &to)).map(|()| to)
        };

        match self.create_trash().and_then(|trash| rename_into(&trash)) {
            // A new directory, or a longer one, needs a free block.
            Err(error) if error.is_resource_exhausted() => {
                self.ensure_online()?;
                let renamed = rename_into(self.path());
                self.trash().has_none_beside_logs.store(false, Ordering::SeqCst);
                renamed
            }
            renamed => renamed,
        }
    }

    /// Creates the trash durably, unless it exists, and returns its path.
    pub(super) fn create_trash(&self) -> Result<PathBuf, Error> {
        let (path, is_created) = (self.path().join(DIRECTORY), &self.trash().is_created);
        if !is_created.load(Ordering::Acquire) || !self.check(&path, self.disk().exists(&path))? {
            self.check(&path, self.disk().create_dir_all(&path))?;
            self.sync_dir(self.path())?;
            is_created.store(true, Ordering::Release);
        }
        Ok(path)
    }

    pub(super) fn claim_entry(&self, id: Uuid) -> Result<Claim, Error> {
        self.trash().claim(id).ok_or_else(|| self.no_such_entry(id))
    }

    pub(super) fn no_such_entry(&self, id: Uuid) -> Error {
        let reason = format!("the entry {id} is gone, or is being restored or erased");
        let source = std::io::Error::new(ErrorKind::NotFound, reason);
        Error::Io { path: self.path().join(DIRECTORY), source }
    }

    pub(super) fn publish_entry(
        &self,
        claim: Claim,
        path: PathBuf,
        name: EntryName,
    ) -> Result<TrashEntry, Error> {
        let entry = self.read_entry(path, name, false)?;
        claim.publish(entry.clone());
        Ok(entry)
    }

    /// Erases an entry. Returns false if it is gone, or is being restored or erased. Works on a full
    /// disk. Blocks until the files are removed.
    ///
    /// # Errors
    /// [`Error::LogDirOffline`]; [`Error::Io`], which leaves the log directory online unless a sync
    /// has failed: an operator may be at work in the entry.
    pub fn erase_from_trash(&self, id: Uuid) -> Result<bool, Error> {
        let Some(entry) = self.trash_entry(id)? else { return Ok(false) };
        let Some(claim) = self.trash().claim(id) else { return Ok(false) };
        let io_error = |source| Error::Io { path: entry.path.clone(), source };

        // Renamed first, so that a crash leaves no entry that lacks some of its files.
        let parent = entry.path.parent().expect("an entry is in a directory");
        let deleted = parent.join(unique_name(&entry.partition, id, DELETED));
        let remaining = match self.disk().rename(&entry.path, &deleted) {
            Ok(()) => {
                claim.unlist();
                self.sync_dir(parent)?;
                &deleted
            }
            Err(error) if error.kind() == ErrorKind::NotFound => {
                claim.unlist();
                return Ok(false);
            }
            Err(error) if crate::error::lacks_space(&error) => &entry.path,
            Err(error) => return Err(io_error(error)),
        };

        self.disk().remove_dir_all(remaining).map_err(io_error)?;
        claim.unlist();

        // A file system may count the blocks as free only once their removal is durable, and the
        // caller would then erase more entries than it needs to.
        self.sync_dir(parent).map(|()| true)
    }

    /// Completes the erasures that a crash has interrupted. Blocks.
    pub(crate) fn remove_trash_leftovers(&self) -> Result<(), Error> {
        let trash = self.path().join(DIRECTORY);
        let mut leftovers = description::or_default(self, &trash, self.disk().list(&trash))?;
        leftovers.retain(|entry| entry.is_dir && entry.name.ends_with(DELETED));
        if leftovers.is_empty() {
            return Ok(());
        }

        // The previous process's renames may not be durable.
        self.sync_dir(&trash)?;
        for leftover in leftovers {
            let path = trash.join(leftover.name);
            description::or_default(self, &path, self.disk().remove_dir_all(&path))?;
        }
        Ok(())
    }
}

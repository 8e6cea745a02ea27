//! Replacing closed segments with those that the cleaner or a repair has written.

use std::{ops::Range, path::PathBuf, sync::Arc};

use protocol::{Offset, Timestamp, Uuid};

use super::{Log, swap};
use crate::{
    DeletedFiles, Error, LogDir,
    checksums::Checksums,
    disk::{Mode, replace_file_unsynced},
    leader_epoch_cache::{self, LeaderEpochCache},
    segment::{SNAPSHOT, Segment, file_name},
    trash::{GrowingEntry, NewEntry, Removed, TrashReason},
    txn_index::{self, Summary},
};

/// The replacement of segments. Appends, rolls and reads continue meanwhile; no sync, deletion,
/// truncation or other swap of the log may overlap with it.
#[derive(Debug)]
#[must_use = "nothing is replaced before this is run and passed to `Log::finish_swap`"]
pub struct SwapJob {
    pub(super) dir: Arc<LogDir>,
    pub(super) path: PathBuf,
    pub(super) offsets: Range<Offset>,
    pub(super) parts: Vec<Part>,
    pub(super) originals: Vec<Segment>,
    /// The checksums without those of the originals, which are valid before and after the swap.
    pub(super) checksums: Checksums,
    /// The log's new first dirty offset.
    pub(super) clean_end: Option<Offset>,
    /// Set for a repair.
    pub(super) repair: Option<Repaired>,
    /// Set if the originals of a cleaned segment go to the trash.
    pub(super) removed: Option<Removed>,
    /// The offsets of the producer snapshots inside the range.
    pub(super) snapshots: Vec<Offset>,
    /// How many of `snapshots` are removed so far.
    pub(super) removed_snapshots: usize,
    pub(super) progress: Progress,
    pub(super) files: DeletedFiles,
}

/// The state of a job's renames.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// The originals are in place.
    Unchanged,
    /// Only recovery can open the log.
    Partial,
    /// The new segments are in place.
    Swapped,
}

/// A new segment, whose files are durable and have the suffix `.cleaned`.
#[derive(Debug)]
pub(super) struct Part {
    pub(super) base_offset: Offset,
    pub(super) size: u64,
    pub(super) txn_index: Option<Arc<Summary>>,
}

/// The further effects of a repair.
#[derive(Debug)]
pub(super) struct Repaired {
    pub(super) partition: protocol::TopicPartition,
    /// Set if the new batches have other epochs than the leader epoch cache.
    pub(super) epochs: Option<RepairedEpochs>,
    /// Set if the originals go to the trash, with this time.
    pub(super) discarded_at: Option<Timestamp>,
}

/// A repair's correction of the leader epochs that recovery has guessed for a hole.
#[derive(Debug)]
pub(super) struct RepairedEpochs {
    /// The epochs of the new batches.
    pub(super) batches: LeaderEpochCache,
    /// The corrected cache, as of the start of the job.
    pub(super) checkpoint: LeaderEpochCache,
}

impl SwapJob {
    /// Replaces the original segments' files, durably. After a crash the log has all new segments
    /// or none. Blocks; needs no lock.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`]. See also [`Self::needs_recovery`].
    pub fn run(&mut self) -> Result<(), Error> {
        self.dir.before_write()?;

        // Readers use the originals until `finish_swap`, so open their files before renaming them.
        for original in &self.originals {
            match original.open_files() {
                Err(error) if error.is_not_found() => {}
                opened => opened?,
            }
            self.files.track_readers(original);
        }

        if let Some(repair) = &self.repair {
            // Another replica's records may be superseded here, or by each other.
            self.dir.lower_cleaner_offset(&repair.partition, self.offsets.start)?;
            // A snapshot may list a transaction whose marker the other replica has removed.
            self.remove_snapshots()?;
        }

        // After a crash, the old checkpoint would make the new batches look damaged. The corrected
        // one also fits the originals, and the swap syncs the directory before it commits.
        if let Some(epochs) = self.repaired_epochs() {
            let path = self.path.join(leader_epoch_cache::FILE_NAME);
            let text = epochs.checkpoint.format();
            let replaced = replace_file_unsynced(self.dir.disk(), &path, text.as_bytes());
            self.dir.check(&path, replaced)?;
        }

        // The old checksums would contradict the new segments, so a full disk stops the swap.
        let is_written = self.checksums.write(&self.dir, &self.path)?;
        if !is_written {
            return Err(Error::Io {
                path: self.path.clone(),
                source: std::io::ErrorKind::StorageFull.into(),
            });
        }

        let entry = self.create_trash_entry()?;
        let growing = match &self.removed {
            Some(removed) => GrowingEntry::open(&self.dir, removed)?,
            None => None,
        };
        let renamed = match (entry, growing) {
            (Some(entry), _) => {
                self.files.keep_logs_in(entry.path());
                self.rename_into(entry.id(), |_| entry.finish().map(drop))
            }
            (None, Some(entry)) => {
                self.files.keep_logs_if_possible(entry.path(), entry.missing());
                self.rename_into(entry.id(), |job| {
                    let is_swapped = job.progress == Progress::Swapped;
                    let end = if is_swapped { job.offsets.end } else { job.offsets.start };
                    entry.finish(end, job.files.kept_bytes())
                })
            }
            (None, None) => self.rename(),
        };
        if let Err(error) = renamed {
            // A full disk leaves the other logs usable, and their retention may free it.
            if !error.is_resource_exhausted() {
                self.dir.fail(&self.path, &error);
            }
            return Err(error);
        }

        // A cleaned segment without aborted transactions has no transaction index, but an empty
        // file may have replaced the first original's.
        if self.repair.is_none() {
            for part in self.parts.iter().filter(|part| part.txn_index.is_none()) {
                let name = file_name(part.base_offset, txn_index::EXTENSION);
                self.dir.remove_if_exists(&self.path.join(name))?;
            }
        }

        self.remove_snapshots()
    }

    fn repaired_epochs(&self) -> Option<&RepairedEpochs> {
        self.repair.as_ref()?.epochs.as_ref()
    }

    /// The entry for the originals, if a repair has given up some of their records.
    fn create_trash_entry(&self) -> Result<Option<NewEntry>, Error> {
        let Some(Repaired { partition, discarded_at: Some(time), .. }) = &self.repair else {
            return Ok(None);
        };

        let (topic_id, reason) = (Some(self.checksums.topic_id), TrashReason::DamageDiscarded);
        NewEntry::create(&self.dir, partition, topic_id, reason, *time, None, &[]).map(Some)
    }

    /// Like [`SwapJob::rename`], for originals whose `.log` files go into the entry `id`. `finish` lists it.
    fn rename_into(
        &mut self,
        id: Uuid,
        finish: impl FnOnce(&Self) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let marker = self.path.join(swap::trash_marker_name(id));

        // The swap syncs the marker before it commits.
        let created = self.dir.check(&marker, self.dir.disk().open(&marker, Mode::Write));
        let renamed = created.and_then(|_| self.rename());
        if self.needs_recovery() {
            // Recovery needs the marker and the entry, even if that is still empty.
            return renamed;
        }

        let finished = self.dir.remove_if_exists(&marker).and_then(|_| finish(self));
        renamed.and(finished)
    }

    /// Commits the swap, and then gives the new segments their final names.
    fn rename(&mut self) -> Result<(), Error> {
        let dir = &self.dir;
        let path = &self.path;
        self.progress = Progress::Partial;

        // Recovery drops every part from the first that is still `.cleaned`. So the parts are
        // renamed in descending order, and the first one commits them all.
        for part in self.parts.iter().rev() {
            if let Err(error) = swap::begin(dir, path, part.base_offset) {
                // Nothing is committed, so after a lack of space the originals can stay in use.
                if error.is_resource_exhausted() {
                    dir.ensure_online()?;
                    swap::abandon(dir, path)?;
                    self.progress = Progress::Unchanged;
                }
                return Err(error);
            }
        }

        // Each part replaces the originals up to the start of the next part.
        for (index, part) in self.parts.iter().enumerate() {
            let end = self.parts.get(index + 1).map_or(self.offsets.end, |next| next.base_offset);
            let originals = self.originals.iter().map(|original| original.base_offset);
            let originals: Vec<_> =
                originals.filter(|base| (part.base_offset..end).contains(base)).collect();
            swap::finish(dir, path, part.base_offset, &originals, &mut self.files)?;
        }
        self.progress = Progress::Swapped;
        Ok(())
    }

    fn remove_snapshots(&mut self) -> Result<(), Error> {
        for offset in &self.snapshots[self.removed_snapshots..] {
            self.dir.remove_if_exists(&self.path.join(file_name(*offset, SNAPSHOT)))?;
            self.removed_snapshots += 1;
        }
        Ok(())
    }

    /// Whether the job has failed halfway. The log must then be opened again before any other use.
    #[must_use]
    pub fn needs_recovery(&self) -> bool {
        self.progress == Progress::Partial
    }

    /// The offsets whose segments are replaced.
    #[must_use]
    pub fn offsets(&self) -> Range<Offset> {
        self.offsets.clone()
    }

    /// Closes the originals, and returns their renamed files. Call it outside the lock.
    pub fn into_deleted_files(self) -> DeletedFiles {
        self.files
    }
}

impl Log {
    /// The job that replaces the segments in `offsets` with `parts`.
    pub(super) fn swap_job(
        &self,
        parts: Vec<Part>,
        offsets: Range<Offset>,
        tombstones_removed_before: Offset,
    ) -> SwapJob {
        let mut checksums = self.known_checksums();
        checksums.tombstones_removed_before =
            self.tombstones_removed_before.max(tombstones_removed_before);

        // The checksums must be valid before and after the swap, so the originals lose their
        // entries. A damaged one keeps its size and end offset: if the swap is not committed, they
        // may be the only evidence of its hole.
        checksums.segments.retain(|entry| {
            !offsets.contains(&entry.base_offset) || self.has_holes_in(entry.base_offset)
        });
        for entry in &mut checksums.segments {
            if offsets.contains(&entry.base_offset) {
                entry.forget_content();
            }
        }

        SwapJob {
            dir: Arc::clone(&self.dir),
            path: self.path.clone(),
            parts,
            originals: self
                .segments
                .range(offsets.clone())
                .map(|(_, segment)| Segment::clone(segment))
                .collect(),
            checksums,
            clean_end: None,
            repair: None,
            removed: None,
            snapshots: self
                .snapshots_where(|_, offset| offsets.start < offset && offset < offsets.end),
            removed_snapshots: 0,
            progress: Progress::Unchanged,
            files: DeletedFiles::new(&self.dir),
            offsets,
        }
    }

    /// Applies the completed part of a job, whether or not it failed.
    pub fn finish_swap(&mut self, job: &SwapJob) {
        for offset in &job.snapshots[..job.removed_snapshots] {
            self.forget_snapshot(*offset);
        }
        if let Some(remaining) = job.snapshots.get(job.removed_snapshots) {
            self.snapshots_pruned_before = self.snapshots_pruned_before.min(*remaining);
        }
        self.checksum_changes.changed += 1;
        if job.progress != Progress::Swapped {
            // The job may have replaced the leader epoch checkpoint, so the next sync rewrites it.
            if job.repaired_epochs().is_some() {
                self.checkpointed_epochs = None;
            }
            return;
        }

        // The new segments take the creation time of the last original.
        let mut created = self.active().created;
        for original in &job.originals {
            self.segments.remove(&original.base_offset);
            created = original.created;
        }
        for part in &job.parts {
            let mut segment =
                Segment::closed(&self.dir, &self.path, part.base_offset, part.size, created);
            segment.txn_index.adopt(part.txn_index.clone());
            // A repair writes no transaction index, so a check has to rebuild it.
            segment.txn_index.is_verified = job.repair.is_none();
            self.segments.insert(part.base_offset, Box::new(segment));
        }
        self.dir_changes.changed += 1;

        if job.repair.is_none() {
            self.segments_compacted(&job.offsets);
        }
        self.inherit_tombstones_removed_before(job.checksums.tombstones_removed_before);
        self.forget_damage(|base_offset| job.offsets.contains(&base_offset));
        if let Some(clean_end) = job.clean_end {
            self.dir.set_cleaner_offset(&self.topic_partition, clean_end);
        }

        // The cache may have gained an epoch while the job ran.
        if let Some(epochs) = job.repaired_epochs() {
            self.epochs = self.epochs_with(&epochs.batches, &job.offsets);
            self.checkpointed_epochs = Some(epochs.checkpoint.clone());
        }
    }

    /// The leader epoch cache, with the epochs of `offsets` taken from `repaired`.
    pub(super) fn epochs_with(
        &self,
        repaired: &LeaderEpochCache,
        offsets: &Range<Offset>,
    ) -> LeaderEpochCache {
        let mut epochs = self.epochs.spliced(repaired, offsets);
        epochs.truncate_from_start(self.log_start_offset);
        epochs
    }
}

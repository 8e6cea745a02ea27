//! Making entries logs again.
//!
//! The checkpoints get the entries' offsets first, and one rename of each directory then commits its
//! restore. After any crash, the records are therefore either a log or an entry.

use std::{io::ErrorKind, path::Path, sync::Arc};

use protocol::{Offset, TopicId, TopicPartition, Uuid};

use super::{
    Certainty, TrashEntry,
    description::{self, Description},
    index::{Claim, segment_base_offsets},
};
use crate::{Error, LogDir, checksums::Checksums, disk::Mode};

/// An empty file in a restored log until that is opened. The log was not closed, so it needs recovery
/// even if its log directory was shut down cleanly.
pub(crate) const RESTORED_MARKER: &str = "restored-from-trash";

/// The arguments of one [`LogDir::restore_from_trash`].
#[derive(Clone, Debug)]
pub struct Restore {
    /// The entry.
    pub id: Uuid,
    /// The partition whose log it becomes.
    pub partition: TopicPartition,
    /// The id of that partition's topic.
    pub topic_id: TopicId,
}

/// A restore that lacks only the checkpoints' write and the rename.
struct Prepared {
    entry: TrashEntry,
    claim: Claim,
}

impl LogDir {
    /// Makes an entry the log of `partition`, with the id `topic_id`, durably. Both may differ from
    /// the entry's. A tail becomes a log that starts at its first intact batch. The log is recovered when
    /// it is opened. Its batches keep their leader epochs, so its partition needs a higher one. Blocks.
    ///
    /// # Errors
    /// [`Error::Io`], also if the entry is gone ([`Error::is_not_found`]) or the partition has a log
    /// here; [`Error::LogDirOffline`]. The entry stays, unless the directory is offline.
    pub fn restore_from_trash(
        self: &Arc<Self>,
        id: Uuid,
        partition: &TopicPartition,
        topic_id: TopicId,
    ) -> Result<(), Error> {
        let restore = Restore { id, partition: partition.clone(), topic_id };
        self.restore_all_from_trash(&[restore])?.remove(0)
    }

    /// Like [`LogDir::restore_from_trash`] for several partitions, with a result for each. They share
    /// one write of the checkpoints, which list every log of the directory. Blocks.
    ///
    /// # Errors
    /// [`Error::Io`] if the checkpoints cannot be written, and no entry is restored;
    /// [`Error::LogDirOffline`].
    pub fn restore_all_from_trash(
        self: &Arc<Self>,
        restores: &[Restore],
    ) -> Result<Vec<Result<(), Error>>, Error> {
        let prepared: Vec<_> = restores.iter().map(|restore| self.prepare(restore)).collect();
        if let Err(error) = self.checkpoint().and_then(|()| self.checkpoint_high_watermarks()) {
            for (restore, _) in restores.iter().zip(&prepared).filter(|(_, one)| one.is_ok()) {
                self.forget_log(&restore.partition);
            }
            return Err(error);
        }

        let mut renamed = Vec::with_capacity(restores.len());
        for (restore, prepared) in restores.iter().zip(prepared) {
            renamed.push(prepared.and_then(|one| self.rename_to_log(&one, &restore.partition)));
        }
        self.sync_entries()?;

        let finish = |(restore, renamed): (&Restore, Result<(), Error>)| -> Result<(), Error> {
            renamed?;
            for name in description::FILE_NAMES {
                self.remove_if_exists(&self.log_path(&restore.partition).join(name))?;
            }
            Ok(())
        };
        Ok(restores.iter().zip(renamed).map(finish).collect())
    }

    fn prepare(self: &Arc<Self>, restore: &Restore) -> Result<Prepared, Error> {
        let Restore { id, partition, topic_id } = restore;
        let entry = self.trash_entry(*id)?.ok_or_else(|| self.no_such_entry(*id))?;
        let claim = self.claim_entry(*id)?;
        self.ensure_no_log(partition)?;
        self.before_write()?;

        if entry.reason.is_partial() && entry.certainty != Certainty::Recorded {
            self.drop_leading_damage(&entry.path)?;
        }
        self.prepare_files(&entry.path, *topic_id)?;
        self.set_offsets_of_entry(&entry, partition)?;
        Ok(Prepared { entry, claim })
    }

    fn rename_to_log(&self, prepared: &Prepared, partition: &TopicPartition) -> Result<(), Error> {
        let from = &prepared.entry.path;
        let renamed = self.check(from, self.disk().rename(from, &self.log_path(partition)));
        renamed.inspect_err(|_| self.forget_log(partition))?;
        prepared.claim.unlist();
        Ok(())
    }

    /// Gives an entry's directory the topic id and the marker of a restored log, durably.
    fn prepare_files(&self, path: &Path, topic_id: TopicId) -> Result<(), Error> {
        if self.topic_id_in(path)? != Some(topic_id) {
            self.write_partition_metadata(path, topic_id)?;
        }
        if let Some(checksums) = Checksums::read(self, path)?
            && checksums.topic_id != topic_id
            && !(Checksums { topic_id, ..checksums }).write(self, path)?
        {
            return Err(Error::Io { path: path.to_owned(), source: ErrorKind::StorageFull.into() });
        }

        let marker = path.join(RESTORED_MARKER);
        self.check(&marker, self.disk().open(&marker, Mode::Write))?;
        self.sync_dir(path)
    }

    /// Replaces the checkpoint entries of `partition` with the entry's offsets, in memory.
    fn set_offsets_of_entry(
        &self,
        entry: &TrashEntry,
        partition: &TopicPartition,
    ) -> Result<(), Error> {
        let description = Description::read(self, &entry.path, entry.id)?.unwrap_or_default();
        let Description { extent, recovery_point, cleaner_offset, .. } = description;
        let known = |offset: Offset| (offset > Offset(0)).then_some(offset);

        // The records before a tail are not lost, so recovery must not report them as a hole.
        let mut log_start_offset = extent.log_start_offset;
        if entry.reason.is_partial() || Checksums::read(self, &entry.path)?.is_none() {
            let files = self.check(&entry.path, self.disk().list(&entry.path))?;
            let first = segment_base_offsets(&files).next().unwrap_or(log_start_offset);
            let is_tail = entry.reason.is_partial() && !entry.reason.is_growing();
            log_start_offset = if is_tail { first } else { first.max(log_start_offset) };
        }

        self.forget_log(partition);
        if recovery_point >= Offset(0) {
            self.set_recovery_point(partition, recovery_point);
        }
        if let Some(offset) = known(log_start_offset) {
            self.set_log_start_offset(partition, offset);
        }
        if let Some(offset) = known(extent.high_watermark) {
            self.set_high_watermark(partition, offset);
        }
        if let Some(offset) = known(cleaner_offset) {
            self.set_cleaner_offset(partition, offset);
        }
        Ok(())
    }
}

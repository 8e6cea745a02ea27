//! One offset checkpoint file of a log directory, with its current and its written offsets.

use std::{
    path::{Path, PathBuf},
    sync::{Mutex, MutexGuard, PoisonError},
};

use protocol::{Offset, TopicPartition};

use crate::{
    Error,
    disk::{Disk, read_file, replace_file},
    error::lacks_space,
    no_wait::assert_may_wait,
    offset_checkpoint::{self, Offsets},
};

#[derive(Debug)]
pub(super) struct Checkpoint {
    path: PathBuf,
    /// Locked only briefly, since the append path updates it.
    current: Mutex<Offsets>,
    /// The file's content; `None` after a failed write that may have replaced the file. Locked
    /// during a write, which serializes writers.
    written: Mutex<Option<Offsets>>,
}

impl Checkpoint {
    /// Reads the file. A malformed file is treated as empty, and its parse error is returned as
    /// well. That is safe because 0 is a valid value in every checkpoint.
    pub(super) fn open(disk: &dyn Disk, path: PathBuf) -> Result<(Self, Option<Error>), Error> {
        let bytes =
            read_file(disk, &path).map_err(|source| Error::Io { path: path.clone(), source })?;
        let parsed = bytes.map_or(Ok(Offsets::new()), |b| offset_checkpoint::parse(&path, &b));
        let (written, damage) = match parsed {
            Ok(offsets) => (offsets, None),
            Err(error) => (Offsets::new(), Some(error)),
        };
        let current = Mutex::new(written.clone());
        Ok((Self { path, current, written: Mutex::new(Some(written)) }, damage))
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// The partition's current offset.
    pub(super) fn get(&self, partition: &TopicPartition) -> Option<Offset> {
        lock(&self.current).get(partition).copied()
    }

    /// The partition's offset in the file. Blocks while the file is being written.
    pub(super) fn written(&self, partition: &TopicPartition) -> Option<Offset> {
        self.lock_written().as_ref()?.get(partition).copied()
    }

    /// Sets the offset in memory, for the next write.
    pub(super) fn set(&self, partition: &TopicPartition, offset: Offset) {
        lock(&self.current).insert(partition.clone(), offset);
    }

    /// Writes the file if an offset has changed.
    pub(super) fn write(&self, disk: &dyn Disk) -> std::io::Result<()> {
        self.write_if_changed(disk, &mut self.lock_written())
    }

    /// Ensures that the file has at most `offset` for the partition, so that a crash during the
    /// following truncation cannot leave the checkpoint too high. On failure, the offset is
    /// unchanged.
    pub(super) fn lower(
        &self,
        disk: &dyn Disk,
        partition: &TopicPartition,
        offset: Offset,
    ) -> std::io::Result<()> {
        let mut written = self.lock_written();
        let before = self.get(partition);
        if let Some(before) = before {
            self.set(partition, before.min(offset));
        }
        let is_low_enough =
            |written: &Offsets| written.get(partition).is_none_or(|at| *at <= offset);
        if written.as_ref().is_some_and(is_low_enough) {
            return Ok(());
        }
        let lowered = self.write_if_changed(disk, &mut written);
        if let (Err(_), Some(before)) = (&lowered, before) {
            self.set(partition, before);
        }
        lowered
    }

    /// Ensures that the file has an entry for the partition.
    pub(super) fn ensure_entry(
        &self,
        disk: &dyn Disk,
        partition: &TopicPartition,
    ) -> std::io::Result<()> {
        let mut written = self.lock_written();
        if written.as_ref().is_some_and(|written| written.contains_key(partition)) {
            return Ok(());
        }
        lock(&self.current).entry(partition.clone()).or_insert(Offset(0));
        self.write_if_changed(disk, &mut written)
    }

    /// Ensures that the file has no entry for the partition.
    pub(super) fn remove(
        &self,
        disk: &dyn Disk,
        partition: &TopicPartition,
    ) -> std::io::Result<()> {
        self.remove_in_memory(partition);
        let mut written = self.lock_written();
        if written.as_ref().is_none_or(|written| written.contains_key(partition)) {
            return self.write_if_changed(disk, &mut written);
        }
        Ok(())
    }

    /// Removes the partition's entry in memory, for the next write.
    pub(super) fn remove_in_memory(&self, partition: &TopicPartition) {
        lock(&self.current).remove(partition);
    }

    /// The holder of this lock may be waiting for the device.
    fn lock_written(&self) -> MutexGuard<'_, Option<Offsets>> {
        assert_may_wait();
        lock(&self.written)
    }

    fn write_if_changed(
        &self,
        disk: &dyn Disk,
        written: &mut Option<Offsets>,
    ) -> std::io::Result<()> {
        let current = lock(&self.current).clone();
        if written.as_ref() == Some(&current) {
            return Ok(());
        }
        let replaced =
            replace_file(disk, &self.path, offset_checkpoint::format(&current).as_bytes());
        match &replaced {
            Ok(()) => *written = Some(current),
            // Out of space: the old file is intact.
            Err(error) if lacks_space(error) => {}
            Err(_) => *written = None,
        }
        replaced
    }
}

/// Ignores poisoning: each update is a single call, so a panic cannot leave a map inconsistent.
fn lock<T>(offsets: &Mutex<T>) -> MutexGuard<'_, T> {
    offsets.lock().unwrap_or_else(PoisonError::into_inner)
}

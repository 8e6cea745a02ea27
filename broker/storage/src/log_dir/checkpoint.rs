//! One checkpoint file of a log directory: an offset per partition, as it is and as it was written.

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
    /// Locked for a moment only: appends note their progress here.
    current: Mutex<Offsets>,
    /// What the file says; none when a write has failed that may have replaced it. Locked while the file is
    /// written: one writer at a time.
    written: Mutex<Option<Offsets>>,
}

impl Checkpoint {
    /// Reads the file. A file that can't be understood is no reason to stop: every checkpoint
    /// saves work or narrows a gap, and 0 is right for all of them. The fault is returned too.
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

    /// What a partition's offset is now.
    pub(super) fn get(&self, partition: &TopicPartition) -> Option<Offset> {
        lock(&self.current).get(partition).copied()
    }

    /// What the file says of it. Waits for whoever writes the file.
    pub(super) fn written(&self, partition: &TopicPartition) -> Option<Offset> {
        self.lock_written().as_ref()?.get(partition).copied()
    }

    /// Notes an offset, to be written some time.
    pub(super) fn set(&self, partition: &TopicPartition, offset: Offset) {
        lock(&self.current).insert(partition.clone(), offset);
    }

    /// Writes what has changed.
    pub(super) fn write(&self, disk: &dyn Disk) -> std::io::Result<()> {
        self.write_over(disk, &mut self.lock_written())
    }

    /// Makes sure that the file says no more than `offset`: whatever becomes of what is about to be
    /// changed, the file must not claim too much of it. Where that fails, nothing is lowered.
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
        let says_no_more =
            |written: &Offsets| written.get(partition).is_none_or(|at| *at <= offset);
        if written.as_ref().is_some_and(says_no_more) {
            return Ok(());
        }
        let lowered = self.write_over(disk, &mut written);
        if let (Err(_), Some(before)) = (&lowered, before) {
            self.set(partition, before);
        }
        lowered
    }

    /// Makes sure that the file says something of a partition.
    pub(super) fn mention(
        &self,
        disk: &dyn Disk,
        partition: &TopicPartition,
    ) -> std::io::Result<()> {
        let mut written = self.lock_written();
        if written.as_ref().is_some_and(|written| written.contains_key(partition)) {
            return Ok(());
        }
        lock(&self.current).entry(partition.clone()).or_insert(Offset(0));
        self.write_over(disk, &mut written)
    }

    /// Makes sure that the file says nothing of a partition.
    pub(super) fn forget(
        &self,
        disk: &dyn Disk,
        partition: &TopicPartition,
    ) -> std::io::Result<()> {
        self.forget_soon(partition);
        let mut written = self.lock_written();
        if written.as_ref().is_none_or(|written| written.contains_key(partition)) {
            return self.write_over(disk, &mut written);
        }
        Ok(())
    }

    /// Forgets a partition. The file does when it's written the next time.
    pub(super) fn forget_soon(&self, partition: &TopicPartition) {
        lock(&self.current).remove(partition);
    }

    /// The holder of this lock may be waiting for the device.
    fn lock_written(&self) -> MutexGuard<'_, Option<Offsets>> {
        assert_may_wait();
        lock(&self.written)
    }

    fn write_over(&self, disk: &dyn Disk, written: &mut Option<Offsets>) -> std::io::Result<()> {
        let current = lock(&self.current).clone();
        if written.as_ref() == Some(&current) {
            return Ok(());
        }
        let replaced =
            replace_file(disk, &self.path, offset_checkpoint::format(&current).as_bytes());
        match &replaced {
            Ok(()) => *written = Some(current),
            // Without room for a new file the old one stays.
            Err(error) if lacks_space(error) => {}
            Err(_) => *written = None,
        }
        replaced
    }
}

/// Each map is changed by single calls: a panic elsewhere leaves nothing half done.
fn lock<T>(offsets: &Mutex<T>) -> MutexGuard<'_, T> {
    offsets.lock().unwrap_or_else(PoisonError::into_inner)
}

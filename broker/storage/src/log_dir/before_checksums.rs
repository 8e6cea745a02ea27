//! Recognises a log directory that Kafka or a release before 0.2.0 has written. Its logs lack
//! `partition.checksums` without having lost it.
//!
//! Its checkpoints lack their copies too. But those are written before the logs have their checksums,
//! so an empty marker file carries the fact across a restart.

use std::path::Path;

use protocol::Offset;

use super::{Checkpoint, HIGH_WATERMARKS, LogDir, RECOVERY_POINTS};
use crate::{
    Error, checksums,
    disk::{Disk, replace_file},
};

const MARKER: &str = "logs-without-checksums";

pub(super) fn detect(disk: &dyn Disk, path: &Path, recovery_points: &Checkpoint) -> bool {
    if recovery_points.partitions().is_empty() {
        return false;
    }

    let has_copy = |name: &str| Checkpoint::has_copy(disk, &path.join(name));
    let lacks_copies = !has_copy(RECOVERY_POINTS) && !has_copy(HIGH_WATERMARKS);
    lacks_copies || disk.exists(&path.join(MARKER)).unwrap_or(false)
}

impl LogDir {
    /// Writes the marker of a directory from before checksums, or removes it once all its logs have
    /// them. It acts once, before the first write of a log or a checkpoint. Blocks.
    pub(super) fn update_checksums_marker(&self) -> Result<(), Error> {
        if !self.predates_checksums {
            return Ok(());
        }

        let mut is_current = self.is_checksums_marker_current.lock();
        if !*is_current {
            self.write_or_remove_marker()?;
            *is_current = true;
        }
        Ok(())
    }

    fn write_or_remove_marker(&self) -> Result<(), Error> {
        let marker = self.path.join(MARKER);
        if self.have_all_logs_checksums()? {
            return self.remove_if_exists(&marker).map(drop);
        }
        match self.check(&marker, replace_file(self.disk(), &marker, b"")) {
            // A full disk must not keep the broker from starting. It takes no copies either.
            Err(error) if error.is_resource_exhausted() => Ok(()),
            written => written,
        }
    }

    /// A log without synced records may never get checksums, and does not count.
    fn have_all_logs_checksums(&self) -> Result<bool, Error> {
        for partition in self.partitions()? {
            let path = self.log_path(&partition).join(checksums::FILE_NAME);
            let has_synced_records = self.recovery_point(&partition) > Some(Offset(0));
            if has_synced_records && !self.check(&path, self.disk().exists(&path))? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(crate) fn predates_checksums(&self) -> bool {
        self.predates_checksums
    }
}

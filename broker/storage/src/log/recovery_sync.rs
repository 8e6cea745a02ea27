//! The sync that a recovered log needs before its records change.
//!
//! A process that is killed leaves its unsynced changes in the page cache. For appends that does no
//! harm: the next process continues with unsynced records, as the previous one would have. But it
//! may have been killed between a truncation and that truncation's sync, which recovery cannot see.
//! If records were then appended, a power loss could bring the truncated ones back among them.
//!
//! So the active segment and the directory are synced before the first append or truncation, unless
//! a [`SyncJob`](super::SyncJob) comes first. Reads do not wait. Syncing while the log is opened
//! would cost a restart several waits for the device for each partition.

use std::path::Path;

use super::Log;
use crate::{Error, LogDir, segment::Segment};

impl Log {
    /// Whether the log was recovered and not synced since. Its next append then waits for a sync.
    #[must_use]
    pub fn needs_recovery_sync(&self) -> bool {
        self.needs_recovery_sync
    }

    /// Syncs all of a recovered log, and advances its recovery point. Blocks.
    pub(crate) fn make_recovered_durable(&mut self) -> Result<(), Error> {
        if self.needs_recovery_sync
            && let Some(job) = self.begin_sync()
        {
            job.run()?;
            self.finish_sync(job);
        }
        Ok(())
    }

    /// Runs the sync that a truncation needs, unless another has come first. Blocks.
    pub(super) fn sync_recovered(&mut self) -> Result<(), Error> {
        if self.needs_recovery_sync {
            run(&self.dir, &self.path, self.active())?;
            self.needs_recovery_sync = false;
        }
        Ok(())
    }
}

/// Makes the lengths of the active segment's files durable, and the entries of the partition
/// directory `path`. Blocks.
pub(super) fn run(dir: &LogDir, path: &Path, active: &Segment) -> Result<(), Error> {
    if active.has_files {
        for file in active.written_indexes().chain([&active.log]) {
            file.sync()?;
        }
    }
    dir.sync_dir(path)
}

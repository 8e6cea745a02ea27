//! Storing the log start offset and the reason for it, in the name of an empty file in the partition
//! directory. A rename is atomic and needs no free block, and the file moves with the directory.
//!
//! The name ends in `.tmp`, so that an older build removes the file instead of leaving it stale.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use protocol::{Offset, records::crc32c};

use super::Log;
use crate::{
    Error, LogDir,
    disk::{Mode, TEMPORARY_SUFFIX},
};

const PREFIX: &str = "log-start-";

/// The reason why a log no longer has its first records. Fetch responses carry its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum StartReason {
    /// No reason: the segments are gone, and no replica had a copy.
    Missing = 0,
    /// Only the offset is recorded, by a checkpoint or by an earlier build.
    Checkpoint = 1,
    /// The topic's retention.
    Retention = 2,
    /// A user has deleted the records, or given them up.
    DeleteRecords = 3,
    /// A confirmed manifest has the records, or starts after them.
    Upload = 4,
    /// A mirror's source has deleted them.
    MirrorSource = 5,
    /// The log was fully truncated, and restarted at its leader's log start offset or at the end of
    /// the remote log.
    Restart = 6,
    /// A restart at this offset has begun, and the old first segment may still start above it. This
    /// reason appears only in the file's name.
    Restarting = 7,
}

/// Each reason with its text in the file's name, indexed by the reason's number.
const REASONS: [(StartReason, &str); 8] = [
    (StartReason::Missing, "missing"),
    (StartReason::Checkpoint, "checkpoint"),
    (StartReason::Retention, "retention"),
    (StartReason::DeleteRecords, "delete-records"),
    (StartReason::Upload, "upload"),
    (StartReason::MirrorSource, "mirror-source"),
    (StartReason::Restart, "restart"),
    (StartReason::Restarting, "restarting"),
];

impl From<i8> for StartReason {
    /// An unknown number comes from a later build. It still counts as a reason, unlike `Missing`.
    fn from(number: i8) -> Self {
        let mut reasons = REASONS.iter().map(|(reason, _)| *reason);
        reasons.find(|reason| *reason as i8 == number).unwrap_or(Self::Checkpoint)
    }
}

/// The log start offset and its reason, as the file's name stores them. Ordered by offset first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct StoredStart {
    pub(super) offset: Offset,
    pub(super) reason: StartReason,
}

/// Parses the file's name. `None` unless its CRC is right: a wrong offset would delete records on all
/// replicas.
pub(super) fn parse_name(name: &str) -> Option<StoredStart> {
    let (body, _crc) = name.strip_prefix(PREFIX)?.rsplit_once('-')?;
    let (offset, reason_text) = body.split_once('-')?;
    if name != file_name(body) {
        return None;
    }

    let offset = Offset(offset.parse().ok()?);
    let known = REASONS.iter().find(|(_, text)| *text == reason_text);
    let reason = known.map_or(StartReason::Checkpoint, |(reason, _)| *reason);
    Some(StoredStart { offset, reason })
}

fn file_name(body: &str) -> String {
    format!("{PREFIX}{body}-{:08x}{TEMPORARY_SUFFIX}", crc32c(body.as_bytes()))
}

/// One update of the stored log start offset. No deletion, truncation or move of the log may overlap
/// with it.
#[derive(Debug)]
pub struct StartJob {
    pub(super) dir: Arc<LogDir>,
    pub(super) path: PathBuf,
    pub(super) offset: Offset,
    pub(super) reason: StartReason,
    /// The lower offset that is probably stored. It spares a listing of all segments.
    pub(super) former: Option<Offset>,
}

impl StartJob {
    /// Stores the offset, durably. Blocks; needs no lock.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn run(&self) -> Result<(), Error> {
        self.run_with(None)
    }

    /// Like [`StartJob::run`], but returns false if the disk is full.
    pub(super) fn try_run(&self) -> Result<bool, Error> {
        match self.run() {
            Err(error) if error.is_resource_exhausted() => self.dir.ensure_online().map(|()| false),
            stored => stored.map(|()| true),
        }
    }

    /// Like [`StartJob::run`]. `spare` is a file that is about to be deleted. It takes the name if the
    /// disk is too full for a new file.
    pub(super) fn run_with(&self, spare: Option<&Path>) -> Result<(), Error> {
        let Self { dir, path, offset, reason, .. } = self;
        dir.before_write()?;
        let (_, reason_text) = REASONS[*reason as usize];
        let to = path.join(file_name(&format!("{offset}-{reason_text}")));
        let rename = |from: &Path| dir.check(&to, dir.disk().rename(from, &to));

        for former in self.stored_files()?.iter().filter(|former| **former != to) {
            rename(former.as_path())?;
        }

        // If there was no file to rename, this creates one.
        let created = dir.check(&to, dir.disk().open(&to, Mode::Write));
        if let Err(error) = &created
            && let Some(spare) = spare
            && error.is_resource_exhausted()
        {
            rename(spare)?;
        } else {
            drop(created?);
        }

        dir.sync_dir(path)
    }

    /// The files that store an offset now. A file with a lower one may be missed: the highest counts.
    fn stored_files(&self) -> Result<Vec<PathBuf>, Error> {
        let Self { dir, path, .. } = self;
        if let Some(offset) = self.former {
            for (_, reason_text) in REASONS {
                let file = path.join(file_name(&format!("{offset}-{reason_text}")));
                if dir.check(&file, dir.disk().exists(&file))? {
                    return Ok(vec![file]);
                }
            }
        }

        let entries = dir.check(path, dir.disk().list(path))?;
        let stored = entries.iter().filter(|entry| parse_name(&entry.name).is_some());
        Ok(stored.map(|entry| path.join(&entry.name)).collect())
    }
}

impl Log {
    /// The reason for the log start offset.
    #[must_use]
    pub fn start_reason(&self) -> StartReason {
        self.start_reason
    }

    /// Prepares to store the log start offset; `None` if it is stored.
    #[must_use]
    pub fn begin_storing_start(&self) -> Option<StartJob> {
        if self.stored_start >= self.log_start_offset {
            return None;
        }
        let job = self.start_job(self.log_start_offset, self.start_reason);
        Some(StartJob { former: Some(self.stored_start), ..job })
    }

    /// Applies a job that has succeeded.
    pub fn finish_storing_start(&mut self, job: &StartJob) {
        self.stored_start = job.offset;
    }

    pub(super) fn start_job(&self, offset: Offset, reason: StartReason) -> StartJob {
        StartJob {
            dir: Arc::clone(&self.dir),
            path: self.path.clone(),
            offset,
            reason,
            former: None,
        }
    }

    /// Stores the log start offset, unless the disk is full. The checkpoint has it too. Blocks.
    pub(super) fn try_store_start(&mut self) -> Result<(), Error> {
        let Some(job) = self.begin_storing_start() else { return Ok(()) };
        let is_stored = job.try_run()?;
        if is_stored {
            self.finish_storing_start(&job);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::tests::{Fixture, small};

    #[test]
    fn higher_offset_replaces_the_stored_file_without_a_listing() {
        let mut fixture = Fixture::new(small(1000));
        fixture.append(0, 10).unwrap();
        let log = &mut fixture.log;
        log.advance_log_start_offset(Offset(1), StartReason::Retention).unwrap();
        log.try_store_start().unwrap();

        // Only a listing would find this file.
        let [unlisted, first, second] = ["0-checkpoint", "1-retention", "2-delete-records"]
            .map(|body| log.path.join(file_name(body)));
        drop(log.dir.disk().open(&unlisted, Mode::Write).unwrap());

        log.advance_log_start_offset(Offset(2), StartReason::DeleteRecords).unwrap();
        log.try_store_start().unwrap();
        let exist = [unlisted, first, second].map(|file| log.dir.disk().exists(&file).unwrap());
        assert_eq!(exist, [true, false, true]);
    }

    #[test]
    fn name_with_a_flipped_bit_does_not_count() {
        let name = file_name("100-delete-records");
        assert_eq!(
            parse_name(&name),
            Some(StoredStart { offset: Offset(100), reason: StartReason::DeleteRecords })
        );
        assert_eq!(parse_name(&name.replacen('1', "3", 1)), None);
    }
}

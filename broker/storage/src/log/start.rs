//! The record of a log's start offset, and of the reason for it: the name of an empty file in the partition's
//! directory. A rename is atomic and needs no free block, and the file moves with the directory.
//!
//! The name ends in `.tmp`, so that a build which would not maintain it removes it.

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
    /// There is none: the segments are gone, and no replica had a copy.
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
    /// The log was restarted where its leader's log starts, or where the remote log ends.
    Restart = 6,
    /// A restart at this offset has begun, and may have left a later first segment. Only the file has this reason.
    Restarting = 7,
}

/// By number.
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
    /// A reason that only a later build knows is still one.
    fn from(number: i8) -> Self {
        REASONS.iter().map(|(it, _)| *it).find(|it| *it as i8 == number).unwrap_or(Self::Checkpoint)
    }
}

/// `None` unless the name's CRC is right: a wrong offset would delete records on all replicas.
pub(super) fn parse_name(name: &str) -> Option<(Offset, StartReason)> {
    let (body, _) = name.strip_prefix(PREFIX)?.rsplit_once('-')?;
    let (offset, reason) = body.split_once('-').filter(|_| name == file_name(body))?;
    let known = REASONS.iter().find(|(_, it)| *it == reason);
    Some((Offset(offset.parse().ok()?), known.map_or(StartReason::Checkpoint, |(it, _)| *it)))
}

fn file_name(body: &str) -> String {
    format!("{PREFIX}{body}-{:08x}{TEMPORARY_SUFFIX}", crc32c(body.as_bytes()))
}

/// One change of the record. No deletion, truncation or move of the log may overlap with it.
#[derive(Debug)]
pub struct StartJob {
    pub(super) dir: Arc<LogDir>,
    pub(super) path: PathBuf,
    pub(super) offset: Offset,
    pub(super) reason: StartReason,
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

    /// `spare` is a file that is about to be deleted. It takes the name if the disk is too full for a new file.
    pub(super) fn run_with(&self, spare: Option<&Path>) -> Result<(), Error> {
        let Self { dir, path, offset, reason } = self;
        dir.before_write()?;
        let to = path.join(file_name(&format!("{offset}-{}", REASONS[*reason as usize].1)));
        let rename = |from: &Path| dir.check(&to, dir.disk().rename(from, &to));
        let mut former = dir.check(path, dir.disk().list(path))?;
        former.retain(|it| parse_name(&it.name).is_some() && !to.ends_with(&it.name));
        former.iter().try_for_each(|it| rename(&path.join(&it.name)))?;
        match (dir.check(&to, dir.disk().open(&to, Mode::Write)), spare) {
            (Err(error), Some(spare)) if error.is_resource_exhausted() => rename(spare)?,
            (created, _) => drop(created?),
        }
        dir.sync_dir(path)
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
        (self.stored_start < self.log_start_offset)
            .then(|| self.start_job(self.log_start_offset, self.start_reason))
    }

    /// Applies a job that has succeeded.
    pub fn finish_storing_start(&mut self, job: &StartJob) {
        self.stored_start = job.offset;
    }

    pub(super) fn start_job(&self, offset: Offset, reason: StartReason) -> StartJob {
        StartJob { dir: Arc::clone(&self.dir), path: self.path.clone(), offset, reason }
    }

    /// Stores the log start offset, unless the disk is full. The checkpoint has it too. Blocks.
    pub(super) fn try_store_start(&mut self) -> Result<(), Error> {
        if let Some(job) = self.begin_storing_start()
            && job.try_run()?
        {
            self.finish_storing_start(&job);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_with_a_flipped_bit_does_not_count() {
        let name = file_name("100-delete-records");
        assert_eq!(parse_name(&name), Some((Offset(100), StartReason::DeleteRecords)));
        assert_eq!(parse_name(&name.replacen('1', "3", 1)), None);
    }
}

//! A time before which all records of a log directory have arrived. After a crash, it stands in for the
//! arrivals that the logs had not stored, so that an outage does not make their records younger.
//!
//! The running broker keeps it a little ahead of the present.

use std::path::Path;

use protocol::{Timestamp, records::crc32c, sync::Mutex};

use super::LogDir;
use crate::{
    Error,
    disk::{Disk, Mode, read_file},
};

/// It has the suffix of a temporary file, so that each start removes it before any record can exceed it.
const FILE_NAME: &str = ".arrival-bound.tmp";

/// How far ahead the bound is set. It is renewed after half of that.
const AHEAD_MS: i64 = 120_000;

/// The bounds of the previous process and of this one.
#[derive(Debug)]
pub(super) struct ArrivalBound {
    previous: Option<Timestamp>,
    stored: Mutex<Option<Timestamp>>,
}

impl ArrivalBound {
    /// Reads the file of the log directory at `path`. A missing or damaged one gives no bound. Blocks.
    pub(super) fn read(disk: &dyn Disk, path: &Path) -> Self {
        let bytes = read_file(disk, &path.join(FILE_NAME)).ok().flatten().unwrap_or_default();
        let time = bytes.first_chunk().map(|time| Timestamp(i64::from_be_bytes(*time)));
        Self { previous: time.filter(|time| encode(*time) == bytes), stored: Mutex::default() }
    }
}

fn encode(time: Timestamp) -> Vec<u8> {
    let time = time.0.to_be_bytes();
    [&time[..], &crc32c(&time).to_be_bytes()].concat()
}

impl LogDir {
    /// A time by which every record that the previous process has appended had arrived.
    pub(crate) fn previous_arrival_bound(&self) -> Option<Timestamp> {
        self.arrival_bound.previous
    }

    /// Moves the bound ahead of `now`, the cluster's time, if that is due. Call it at least every few
    /// seconds, once it has been called. Blocks.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`]. The directory then has no bound.
    pub fn renew_arrival_bound(&self, now: Timestamp) -> Result<(), Error> {
        let stored = *self.arrival_bound.stored.lock();
        let left_ms = stored.map_or(0, |bound| bound.0.saturating_sub(now.0));
        if (AHEAD_MS / 2..=2 * AHEAD_MS).contains(&left_ms) {
            return Ok(());
        }

        self.ensure_present()?;
        let (path, bound) = (self.path.join(FILE_NAME), Timestamp(now.0.saturating_add(AHEAD_MS)));
        let written = self.disk.open(&path, Mode::Write).and_then(|file| {
            file.write_all_at(&encode(bound), 0)?;
            Ok(file)
        });

        match self.check(&path, written) {
            Ok(file) => self.sync_file(&path, &*file)?,
            Err(error) => {
                // Later records would exceed the former bound.
                self.ensure_online()?;
                self.remove_if_exists(&path)?;
                return Err(error);
            }
        }
        *self.arrival_bound.stored.lock() = Some(bound);
        Ok(())
    }
}

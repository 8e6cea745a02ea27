//! Storage errors.

use std::{io, path::PathBuf};

use protocol::Offset;
use rustix::io::Errno;

/// An I/O failure, or invalid data on disk.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file operation failed. This takes the log directory offline, except for errors such as
    /// running out of space or file descriptors.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// An earlier failure took the log directory offline. It serves no reads or writes until the
    /// process restarts.
    #[error("log directory {} is offline: {reason}", path.display())]
    LogDirOffline {
        /// The log directory.
        path: PathBuf,
        /// The original failure.
        reason: String,
    },
    /// Stored data is damaged.
    #[error("{} is corrupt at byte {position}: {reason}", path.display())]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// The byte position in the file.
        position: u64,
        /// The check that failed.
        reason: String,
    },
    /// A text file, such as a checkpoint or `meta.properties`, cannot be parsed.
    #[error("{}: {reason}", path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// The parse error.
        reason: String,
    },
    /// Another process holds the log directory's lock.
    #[error("log directory {} is in use by another process", path.display())]
    Locked {
        /// The log directory.
        path: PathBuf,
    },
    /// The offset is below the log start offset or above the log end offset.
    #[error("offset {offset} is out of range {log_start_offset}..={log_end_offset}")]
    OffsetOutOfRange {
        /// The requested offset.
        offset: Offset,
        /// The first readable offset.
        log_start_offset: Offset,
        /// The offset of the next record to be appended.
        log_end_offset: Offset,
    },
}

impl Error {
    /// Whether a file is missing, for example because retention deleted a segment during a read.
    #[must_use]
    pub fn is_not_found(&self) -> bool {
        matches!(self, Self::Io { source, .. } if source.kind() == io::ErrorKind::NotFound)
    }

    /// Whether a file of a log is missing or corrupt.
    pub(crate) fn is_damage(&self) -> bool {
        matches!(self, Self::Corrupt { .. }) || self.is_not_found()
    }

    /// Whether a read has met a gap after a segment, which may turn out to be no damage.
    #[must_use]
    pub fn is_gap(&self) -> bool {
        matches!(self, Self::Corrupt { reason, .. } if reason.ends_with(crate::walk::MISSING))
    }

    /// Whether the call failed only for lack of disk space or file descriptors, and can be retried.
    #[must_use]
    pub fn is_resource_exhausted(&self) -> bool {
        matches!(self, Self::Io { source, .. } if is_resource_exhausted(source))
    }
}

/// Whether a call failed only for lack of disk space or file descriptors. Existing data is intact.
pub(crate) fn is_resource_exhausted(error: &io::Error) -> bool {
    lacks_space(error) || lacks_descriptors(error)
}

/// Whether the disk is full, or a quota or file size limit is reached.
pub(crate) fn lacks_space(error: &io::Error) -> bool {
    use io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
    matches!(error.kind(), StorageFull | QuotaExceeded | FileTooLarge)
}

/// Whether an open failed with `EMFILE` or `ENFILE`, which leaves the file unchanged.
pub(crate) fn lacks_descriptors(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE))
}

/// Whether a read failed in the device (`EIO`), or in the file system's own checksums.
pub(crate) fn is_unreadable(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::IO | Errno::BADMSG))
}

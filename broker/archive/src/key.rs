//! The keys of a backup's objects.

use std::fmt;

use protocol::Uuid;

/// The prefix of the manifests.
pub const BACKUPS: &str = "backups/";
/// The prefix of the checkpoints.
pub const CHECKPOINTS: &str = "checkpoints/";
/// The prefix of the packs.
pub const PACKS: &str = "packs/";

/// Names a backup. Ids order backups without a clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BackupId {
    /// One above the highest that its run saw at its start. Two runs at once may have the same.
    pub number: i64,
    /// Random.
    pub run: Uuid,
}

impl BackupId {
    /// Parses the output of `Display`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        todo!("package store: {text}")
    }
}

/// `NUMBER-RUN`: at least ten decimal digits, and 32 hexadecimal ones.
impl fmt::Display for BackupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:010}-{:032x}", self.number, u128::from_be_bytes(self.run.0))
    }
}

/// An object with a manifest. It keeps the packs that it refers to from being pruned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Root {
    /// A run's checkpoint, with its sequence number from 0.
    Checkpoint(BackupId, i64),
    /// A backup's manifest.
    Backup(BackupId),
}

impl Root {
    /// The id of its run's backup.
    #[must_use]
    pub fn id(self) -> BackupId {
        let (Self::Checkpoint(id, _) | Self::Backup(id)) = self;
        id
    }

    /// The object's key.
    #[must_use]
    pub fn key(self) -> String {
        todo!("package store")
    }

    /// `None` unless [`Self::key`] gives exactly this key.
    #[must_use]
    pub fn parse(key: &str) -> Option<Self> {
        todo!("package store: {key}")
    }
}

/// Names a pack.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PackId {
    /// The run that wrote it.
    pub run: Uuid,
    /// From 0.
    pub sequence: i64,
}

impl PackId {
    /// The object's key.
    #[must_use]
    pub fn key(self) -> String {
        todo!("package store")
    }

    /// `None` unless [`Self::key`] gives exactly this key.
    #[must_use]
    pub fn parse(key: &str) -> Option<Self> {
        todo!("package store: {key}")
    }
}

//! The keys of a backup's objects.

use std::fmt;

use protocol::Uuid;

use crate::sha256;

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
        let (number, run) = text.split_once('-')?;
        let id = Self { number: parse_number(number)?, run: parse_run(run)? };
        (id.to_string() == text).then_some(id)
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
        match self {
            Self::Checkpoint(id, sequence) => format!("{CHECKPOINTS}{id}-{sequence:010}"),
            Self::Backup(id) => format!("{BACKUPS}{id}"),
        }
    }

    /// `None` unless [`Self::key`] gives exactly this key.
    #[must_use]
    pub fn parse(key: &str) -> Option<Self> {
        if let Some(id) = key.strip_prefix(BACKUPS) {
            return BackupId::parse(id).map(Self::Backup);
        }

        let (id, sequence) = key.strip_prefix(CHECKPOINTS)?.rsplit_once('-')?;
        let root = Self::Checkpoint(BackupId::parse(id)?, parse_number(sequence)?);
        (root.key() == key).then_some(root)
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
        format!("{PACKS}{:032x}/{:010}", u128::from_be_bytes(self.run.0), self.sequence)
    }

    /// `None` unless [`Self::key`] gives exactly this key.
    #[must_use]
    pub fn parse(key: &str) -> Option<Self> {
        let (run, sequence) = key.strip_prefix(PACKS)?.split_once('/')?;
        let pack = Self { run: parse_run(run)?, sequence: parse_number(sequence)? };
        (pack.key() == key).then_some(pack)
    }

    /// Identifies a set of packs, in any order. The wrapping sum of two sets' digests is that of their union.
    #[must_use]
    pub fn digest(packs: impl IntoIterator<Item = Self>) -> i64 {
        let hash = |pack: Self| {
            let bytes = sha256(pack.key().as_bytes());
            i64::from_be_bytes(std::array::from_fn(|index| bytes[index]))
        };
        packs.into_iter().map(hash).fold(0, i64::wrapping_add)
    }
}

fn parse_number(text: &str) -> Option<i64> {
    text.parse::<i64>().ok().filter(|number| *number >= 0)
}

fn parse_run(text: &str) -> Option<Uuid> {
    u128::from_str_radix(text, 16).ok().map(|bits| Uuid(bits.to_be_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const RUN: &str = "0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a";

    #[test]
    fn keys_are_fixed_and_parse_back() {
        let id = BackupId { number: 7, run: Uuid([10; 16]) };
        for (root, key) in [
            (Root::Backup(id), format!("backups/0000000007-{RUN}")),
            (Root::Checkpoint(id, 3), format!("checkpoints/0000000007-{RUN}-0000000003")),
        ] {
            assert_eq!(root.key(), key);
            assert_eq!(Root::parse(&key), Some(root));
        }

        let (pack, key) = (PackId { run: id.run, sequence: 12 }, format!("packs/{RUN}/0000000012"));
        assert_eq!(pack.key(), key);
        assert_eq!(PackId::parse(&key), Some(pack));
    }

    #[test]
    fn other_spellings_are_unknown_keys() {
        for key in [
            format!("backups/7-{RUN}"),
            format!("backups/+000000007-{RUN}"),
            format!("backups/0000000007-{}", RUN.to_uppercase()),
            format!("backups/0000000007-{RUN}.old"),
            format!("checkpoints/0000000007-{RUN}"),
            format!("checkpoints/0000000007-{RUN}-3"),
            format!("packs/{RUN}/-000000001"),
            format!("packs/{RUN}/12"),
            "packs/".to_owned(),
        ] {
            assert_eq!((Root::parse(&key), PackId::parse(&key)), (None, None), "{key}");
        }
    }
}

//! The file `recent-epochs-*`, a second copy of a log's latest leader epochs.
//!
//! No CRC covers a batch's leader epoch, no later batch confirms that of the last one, and the leader
//! epoch checkpoint is written only by a sync. Yet elections rank logs by that epoch. So the log
//! records each epoch before it appends the epoch's first batch, and recovery compares the two.
//!
//! ```text
//! recent-epochs-0_0-3_4711-09e1448e.tmp    epoch 0 starts at offset 0, epoch 3 at 4711; a CRC
//! ```
//!
//! The file is empty, so an update is one rename. That is not synced, but the log's next sync covers
//! it. After a power loss, the file may therefore lack the epochs of unsynced batches.
//!
//! The name ends in `.tmp`, so that an older build removes the file instead of leaving it stale.

use std::path::{Path, PathBuf};

use protocol::{
    LeaderEpoch, Offset,
    records::{BatchHeader, crc32c},
};

use crate::{
    Error, LogDir,
    disk::{Mode, TEMPORARY_SUFFIX},
    leader_epoch_cache::{EpochEntry, LeaderEpochCache},
    log::check_epoch,
};

const PREFIX: &str = "recent-epochs-";

/// The most epochs in the file's name, which is limited to 255 bytes. The earlier ones matter when
/// a power loss takes all batches of the later ones.
const EPOCHS_MAX: usize = 6;

/// The latest entries of a leader epoch cache.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RecentEpochs(LeaderEpochCache);

impl RecentEpochs {
    pub(crate) fn of(epochs: &LeaderEpochCache) -> Self {
        let skipped = epochs.iter().count().saturating_sub(EPOCHS_MAX);
        let mut recent = LeaderEpochCache::default();
        for EpochEntry { epoch, start_offset } in epochs.iter().skip(skipped) {
            recent.assign(epoch, start_offset);
        }
        Self(recent)
    }

    /// Parses the file's name. `None` unless its CRC is right.
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let (body, _crc) = name.strip_prefix(PREFIX)?.rsplit_once('-')?;

        let mut epochs = LeaderEpochCache::default();
        for entry in body.split('-') {
            let (epoch, start_offset) = entry.split_once('_')?;
            epochs.assign(LeaderEpoch(epoch.parse().ok()?), Offset(start_offset.parse().ok()?));
        }

        let recent = Self(epochs);
        (recent.file_name() == name).then_some(recent)
    }

    pub(crate) fn file_name(&self) -> String {
        let entries = self.0.iter().map(|entry| format!("{}_{}", entry.epoch, entry.start_offset));
        let body = entries.collect::<Vec<_>>().join("-");
        format!("{PREFIX}{body}-{:08x}{TEMPORARY_SUFFIX}", crc32c(body.as_bytes()))
    }

    /// The leader epoch of the record at `offset`; `None` if that precedes these epochs.
    pub(crate) fn epoch_for_offset(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.0.epoch_for_offset(offset)
    }

    /// The offsets at which these epochs start.
    pub(crate) fn start_offsets(&self) -> impl Iterator<Item = Offset> {
        self.0.iter().map(|entry| entry.start_offset)
    }

    /// Whether this batch belongs to the last of these epochs.
    pub(crate) fn ends_with(&self, header: &BatchHeader) -> bool {
        self.0.latest().is_some_and(|latest| {
            latest.epoch == header.partition_leader_epoch
                && latest.start_offset <= header.base_offset
        })
    }

    /// Whether these epochs have another one for the batch's offset.
    pub(crate) fn contradicts(&self, header: &BatchHeader) -> bool {
        check_epoch(&self.0, header).is_err()
    }
}

/// One update of the file in the partition directory `path`.
#[derive(Debug)]
pub(crate) struct RecentEpochsUpdate {
    pub(crate) path: PathBuf,
    pub(crate) former: Option<RecentEpochs>,
    pub(crate) next: RecentEpochs,
}

impl RecentEpochsUpdate {
    /// Renames or creates the file, without a sync. If the disk is too full for that, the log does
    /// without the file until its next epoch. Blocks.
    pub(crate) fn run(&self, dir: &LogDir) -> Result<(), Error> {
        dir.before_write()?;
        let from = self.former.as_ref().map(|former| self.path.join(former.file_name()));
        let to = self.path.join(self.next.file_name());

        let create = || dir.check(&to, dir.disk().open(&to, Mode::Write)).map(drop);
        let written = match from.as_ref().map(|from| dir.check(&to, dir.disk().rename(from, &to))) {
            Some(Err(error)) if error.is_not_found() => create(),
            Some(renamed) => renamed,
            None => create(),
        };

        match written {
            // The former file would contradict the next batches.
            Err(error) if error.is_resource_exhausted() => {
                from.map_or(Ok(()), |from| dir.remove_if_exists(&from).map(drop))
            }
            written => written,
        }
    }
}

/// Removes the file from the partition directory `path`, if it `is_outdated`. Blocks.
pub(crate) fn remove_if(
    dir: &LogDir,
    path: &Path,
    is_outdated: impl Fn(&RecentEpochs) -> bool,
) -> Result<(), Error> {
    for entry in dir.check(path, dir.disk().list(path))? {
        if RecentEpochs::parse(&entry.name).is_some_and(|recent| is_outdated(&recent)) {
            dir.remove_if_exists(&path.join(&entry.name))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_has_the_latest_epochs_and_fits_a_file_system() {
        let mut epochs = LeaderEpochCache::default();
        for age in (0..20).rev() {
            epochs.assign(LeaderEpoch(i32::MAX - age), Offset(i64::MAX - i64::from(age)));
        }

        let recent = RecentEpochs::of(&epochs);
        assert_eq!(recent.epoch_for_offset(Offset(i64::MAX - 6)), None);
        assert_eq!(recent.epoch_for_offset(Offset(i64::MAX - 5)), Some(LeaderEpoch(i32::MAX - 5)));
        assert!(recent.file_name().len() <= 255);
        assert_eq!(RecentEpochs::parse(&recent.file_name()), Some(recent));
    }

    #[test]
    fn name_with_a_flipped_bit_does_not_count() {
        let mut epochs = LeaderEpochCache::default();
        epochs.assign(LeaderEpoch(0), Offset(0));
        epochs.assign(LeaderEpoch(3), Offset(4711));
        let name = RecentEpochs::of(&epochs).file_name();
        assert!(name.starts_with("recent-epochs-0_0-3_4711-"), "{name}");

        for bit in 0..8 * name.len() {
            let mut bytes = name.clone().into_bytes();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(RecentEpochs::parse(&String::from_utf8_lossy(&bytes)), None, "bit {bit}");
        }
    }
}

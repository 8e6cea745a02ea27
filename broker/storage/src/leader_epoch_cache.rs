//! The leader epoch cache, which maps each leader epoch to its start offset, and its file, Kafka's
//! `leader-epoch-checkpoint`.
//!
//! ```text
//! 0                    version
//! 2                    number of lines that follow
//! 0 0                  epoch 0 starts at offset 0
//! 3 4711               epoch 3 starts at offset 4711
//! ```
//!
//! Each batch header also carries its epoch, and compaction keeps the first batch of every epoch.
//! The file only has to be complete below the recovery point, since recovery scans the batches
//! above it.

use std::{
    fmt::{self, Write as _},
    path::Path,
    sync::Arc,
};

use protocol::{LeaderEpoch, Offset, bug};

use crate::{
    Error,
    offset_checkpoint::{checkpoint_lines, malformed},
};

/// The checkpoint's file name in the partition directory.
pub(crate) const FILE_NAME: &str = "leader-epoch-checkpoint";

/// A leader epoch and its start offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochEntry {
    /// The leader epoch.
    pub epoch: LeaderEpoch,
    /// The offset of its first record.
    pub start_offset: Offset,
}

/// A leader epoch and the offset at which it ends in one log. Two logs find their divergence by
/// comparing these (KIP-101, KIP-279). Ordered by epoch, and then by offset.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct EpochEnd {
    /// The leader epoch.
    pub epoch: LeaderEpoch,
    /// The start offset of the next epoch, or the log end offset if there is none.
    pub end_offset: Offset,
}

impl EpochEnd {
    /// Kafka's response for an epoch whose end the log cannot determine.
    pub const UNDEFINED: Self = Self { epoch: LeaderEpoch(-1), end_offset: Offset(-1) };
}

/// Prints a plain pair, which is the form that log messages show.
impl fmt::Debug for EpochEnd {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&(self.epoch, self.end_offset), formatter)
    }
}

/// The leader epoch cache of one log. Epochs and offsets both increase strictly.
///
/// Cloning is cheap, so readers take a copy to use outside the partition lock.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeaderEpochCache {
    entries: Arc<Vec<EpochEntry>>,
}

impl LeaderEpochCache {
    pub(crate) fn parse(path: &Path, bytes: &[u8]) -> Result<Self, Error> {
        let mut entries: Vec<EpochEntry> = Vec::new();
        for line in checkpoint_lines(path, bytes)? {
            let mut numbers = line.split_whitespace().map(str::parse::<i64>);
            let (Some(Ok(epoch)), Some(Ok(start)), None) =
                (numbers.next(), numbers.next(), numbers.next())
            else {
                return Err(malformed(path, line));
            };
            let epoch = i32::try_from(epoch).map_err(|_| malformed(path, line))?;
            let entry = EpochEntry { epoch: LeaderEpoch(epoch), start_offset: Offset(start) };
            if entries.last().is_some_and(|last| {
                last.epoch >= entry.epoch || last.start_offset >= entry.start_offset
            }) {
                return Err(malformed(path, line));
            }
            entries.push(entry);
        }
        Ok(Self { entries: Arc::new(entries) })
    }

    pub(crate) fn format(&self) -> String {
        let mut text = format!("0\n{}\n", self.entries.len());
        for EpochEntry { epoch, start_offset } in self.entries.iter() {
            writeln!(text, "{epoch} {start_offset}").expect("writing to a String cannot fail");
        }
        text
    }

    /// The epochs, oldest first.
    pub fn iter(&self) -> impl Iterator<Item = EpochEntry> {
        self.entries.iter().copied()
    }

    /// The last entry.
    #[must_use]
    pub fn latest(&self) -> Option<EpochEntry> {
        self.entries.last().copied()
    }

    pub(crate) fn earliest(&self) -> Option<EpochEntry> {
        self.entries.first().copied()
    }

    /// The leader epoch of the record at `offset`.
    #[must_use]
    pub fn epoch_for_offset(&self, offset: Offset) -> Option<LeaderEpoch> {
        let count = self.entries.partition_point(|entry| entry.start_offset <= offset);
        count.checked_sub(1).map(|index| self.entries[index].epoch)
    }

    /// Whether an epoch starts exactly at `offset`.
    pub(crate) fn has_epoch_starting_at(&self, offset: Offset) -> bool {
        self.entries.binary_search_by_key(&offset, |entry| entry.start_offset).is_ok()
    }

    /// Records that `epoch` wrote the record at `start_offset`, and drops conflicting entries. If
    /// the cache has an earlier start for the same epoch, that entry is kept: a leader that wrote
    /// nothing can become a follower and then fetch more records of the previous epoch.
    pub fn assign(&mut self, epoch: LeaderEpoch, start_offset: Offset) {
        if epoch < LeaderEpoch(0) {
            return; // The batch has no leader epoch.
        }
        if let Some(latest) = self.latest()
            && latest.epoch == epoch
            && latest.start_offset <= start_offset
        {
            return;
        }
        let keep = self
            .entries
            .partition_point(|entry| entry.epoch <= epoch && entry.start_offset < start_offset);
        let entries = Arc::make_mut(&mut self.entries);
        entries.truncate(keep);
        if entries.last().is_none_or(|last| last.epoch != epoch) {
            entries.push(EpochEntry { epoch, start_offset });
        }
    }

    /// Returns the largest epoch up to `requested` and its end offset (KIP-101, KIP-279). `None` if
    /// `requested` is negative or later than every cached epoch.
    #[must_use]
    pub fn end_offset_for(
        &self,
        requested: LeaderEpoch,
        log_end_offset: Offset,
    ) -> Option<EpochEnd> {
        let latest = self.latest()?;
        if requested == latest.epoch {
            return Some(EpochEnd { epoch: requested, end_offset: log_end_offset });
        }
        let higher = self.entries.partition_point(|entry| entry.epoch <= requested);
        let next = self.entries.get(higher)?;
        if requested < LeaderEpoch(0) {
            return None;
        }
        // An epoch older than the whole log ends where the earliest cached epoch starts.
        let known = higher.checked_sub(1).filter(|_| !bug!(UnknownEpochEndsAtLaterEpoch));
        let epoch = known.map_or(requested, |index| self.entries[index].epoch);
        Some(EpochEnd { epoch, end_offset: next.start_offset })
    }

    /// Drops the epochs that start at or after `offset`, the new log end offset.
    pub fn truncate_from_end(&mut self, offset: Offset) {
        let keep = self.entries.partition_point(|entry| entry.start_offset < offset);
        if keep < self.entries.len() {
            Arc::make_mut(&mut self.entries).truncate(keep);
        }
    }

    /// Drops the epochs that end at or before `offset`, the new log start offset.
    pub(crate) fn truncate_from_start(&mut self, offset: Offset) {
        let started = self.entries.partition_point(|entry| entry.start_offset <= offset);
        let Some(current) = started.checked_sub(1) else { return };
        if self.entries[current].start_offset < offset || current > 0 {
            let entries = Arc::make_mut(&mut self.entries);
            entries[current].start_offset = offset;
            entries.drain(..current);
        }
    }

    /// This cache, with the epochs of `offsets` taken from `other`.
    pub(crate) fn spliced(&self, other: &Self, offsets: &std::ops::Range<Offset>) -> Self {
        let before = self.iter().filter(|entry| entry.start_offset < offsets.start);
        let after = self.iter().filter(|entry| entry.start_offset >= offsets.end);
        let mut spliced = Self::default();
        before
            .chain(other.iter())
            .chain(after)
            .for_each(|it| spliced.assign(it.epoch, it.start_offset));
        spliced
    }

    pub(crate) fn clear(&mut self) {
        self.entries = Arc::default();
    }
}

/// Whether one flipped bit turns one epoch into the other.
pub(crate) fn differ_in_one_bit(left: LeaderEpoch, right: LeaderEpoch) -> bool {
    (left.0 ^ right.0).count_ones() == 1
}

#[cfg(test)]
mod tests {
    use super::*;

    fn epochs(entries: &[(i32, i64)]) -> LeaderEpochCache {
        let mut epochs = LeaderEpochCache::default();
        for (epoch, start) in entries {
            epochs.assign(LeaderEpoch(*epoch), Offset(*start));
        }
        epochs
    }

    #[test]
    fn format_matches_kafka() {
        let epochs = epochs(&[(0, 0), (3, 4711)]);
        assert_eq!(epochs.format(), "0\n2\n0 0\n3 4711\n");
        assert_eq!(
            LeaderEpochCache::parse(Path::new("f"), b"0\n2\n0 0\n3 4711\n").unwrap(),
            epochs
        );
        assert!(LeaderEpochCache::parse(Path::new("f"), b"0\n2\n3 0\n3 4711\n").is_err());
        assert!(LeaderEpochCache::parse(Path::new("f"), b"0\n2\n0 0\n").is_err());
    }

    #[test]
    fn epoch_ends_where_the_next_starts() {
        let epochs = epochs(&[(1, 10), (3, 20), (4, 30)]);
        let end = |epoch| {
            epochs
                .end_offset_for(LeaderEpoch(epoch), Offset(35))
                .map(|end| (end.epoch.0, end.end_offset.0))
        };
        assert_eq!(end(-1), None);
        assert_eq!(end(0), Some((0, 10)), "epoch older than the log");
        assert_eq!(end(1), Some((1, 20)));
        assert_eq!(end(2), Some((1, 20)), "an unknown epoch resolves to the previous one");
        assert_eq!(end(3), Some((3, 30)));
        assert_eq!(end(4), Some((4, 35)), "the latest epoch ends at the log end offset");
        assert_eq!(end(5), None, "epoch later than the latest");
    }

    #[test]
    fn assign_drops_conflicting_entries() {
        assert_eq!(epochs(&[(1, 10), (3, 20), (4, 20)]), epochs(&[(1, 10), (4, 20)]));
        assert_eq!(epochs(&[(1, 10), (3, 20), (2, 25)]), epochs(&[(1, 10), (2, 25)]));
        assert_eq!(epochs(&[(1, 10), (3, 20), (3, 25)]), epochs(&[(1, 10), (3, 20)]));
    }

    #[test]
    fn epoch_resumes_after_an_epoch_without_records() {
        assert_eq!(epochs(&[(0, 0), (1, 41), (2, 60), (1, 60)]), epochs(&[(0, 0), (1, 41)]));
        assert_eq!(epochs(&[(0, 0), (1, 41), (2, 60), (1, 30)]), epochs(&[(0, 0), (1, 30)]));
    }

    #[test]
    fn truncates_from_both_ends() {
        let mut cache = epochs(&[(1, 10), (3, 20), (4, 30)]);
        cache.truncate_from_end(Offset(30));
        assert_eq!(cache, epochs(&[(1, 10), (3, 20)]));
        cache.truncate_from_start(Offset(25));
        assert_eq!(cache, epochs(&[(3, 25)]));
        cache.truncate_from_start(Offset(5));
        assert_eq!(cache, epochs(&[(3, 25)]));
        assert_eq!(cache.epoch_for_offset(Offset(24)), None);
        assert_eq!(cache.epoch_for_offset(Offset(25)), Some(LeaderEpoch(3)));
    }
}

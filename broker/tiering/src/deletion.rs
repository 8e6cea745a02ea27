//! The object that says that a remote log's topic is in the trash, so that a restore leaves it out.
//!
//! An undelete removes it. That removal may fail, and the write may land late. So the marker has the
//! leader epochs of the deletion, and any manifest of a later leader voids it.

use protocol::{LeaderEpoch, PartitionIndex, Timestamp};

const DIRECTORY: &str = "/deleted/";

protocol::stored! {
    /// One deletion of a topic that can be undeleted.
    #[derive(Eq)]
    type 8, versions 0..=0;
    DeletionMarker {
        deleted_at: Timestamp { 0.. },
        /// Each partition's leader epoch at the deletion, by index.
        leader_epochs: Vec<LeaderEpoch> { 0.. },
    }
}

impl DeletionMarker {
    /// The prefix that lists the markers of a remote log. See [`log_prefix`](crate::log_prefix).
    #[must_use]
    pub fn directory(prefix: &str) -> String {
        format!("{prefix}{DIRECTORY}")
    }

    /// The marker's key. It has the first partition's epoch, so later deletions have higher keys.
    #[must_use]
    pub fn key(&self, prefix: &str) -> String {
        let first = self.leader_epochs.first().map_or(0, |epoch| epoch.0.max(0));
        format!("{}{first:010}", Self::directory(prefix))
    }

    /// The remote log's prefix and the first partition's epoch. `None` for any other key.
    #[must_use]
    pub fn parse_key(key: &str) -> Option<(&str, LeaderEpoch)> {
        let (prefix, epoch) = key.rsplit_once(DIRECTORY)?;
        Some((prefix, LeaderEpoch(epoch.parse().ok()?)))
    }

    /// Whether a manifest of this leader epoch was written after an undelete.
    pub(crate) fn is_voided_by(&self, partition: PartitionIndex, epoch: LeaderEpoch) -> bool {
        let index = usize::try_from(partition.0).ok();
        index.and_then(|index| self.leader_epochs.get(index)).is_none_or(|last| epoch > *last)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ObjectKey;

    #[test]
    fn keys_parse_back_and_sort_by_deletion() {
        let marker = |epoch| DeletionMarker {
            deleted_at: Timestamp(1),
            leader_epochs: vec![LeaderEpoch(epoch)],
        };
        let key = marker(9).key("c/t.1");

        assert_eq!(DeletionMarker::parse_key(&key), Some(("c/t.1", LeaderEpoch(9))));
        assert_eq!(ObjectKey::parse(&key), None);
        assert!(key < marker(10).key("c/t.1"));
    }
}

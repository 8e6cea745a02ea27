//! The prefixes of the bucket that remote logs use, and those that may be purged.
//!
//! A restored log reads its source's objects in place. So a prefix is purged only when no other
//! remote log names it, not even one that is being deleted: that one's manifests have to go first,
//! and a log that was restored from it may need the same objects.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{LeaderEpoch, PartitionIndex, TopicId};

use crate::{
    ClusterImage,
    record::{RemoteLogRecord, RemoteLogState},
};

/// The objects of a `Deleting` remote log that may be deleted now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Purge {
    /// The remote log's topic.
    pub topic_id: TopicId,
    /// The remote log's generation.
    pub generation: i32,
    /// The prefixes, without a final `/`. The first is the log's own.
    pub prefixes: Vec<String>,
    /// Whether these are all of the log's prefixes, so that their purge ends it.
    pub is_whole: bool,
    /// See [`RemoteLogRecord::trashed_in`].
    pub trashed_in: Vec<LeaderEpoch>,
}

impl Purge {
    /// Whether a leader of this epoch came after the topic's deletion. Then the topic was undeleted in a history that a
    /// rollback or a recovery has lost, and its objects must stay.
    #[must_use]
    pub fn is_after_deletion(&self, partition: PartitionIndex, epoch: LeaderEpoch) -> bool {
        let last = usize::try_from(partition.0).ok().and_then(|index| self.trashed_in.get(index));
        !self.trashed_in.is_empty() && last.is_none_or(|last| epoch > *last)
    }
}

/// The remote logs that name a prefix.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct PrefixUse {
    logs: usize,
    /// Whether one of them is `Deleting`, and may delete the prefix.
    pub(super) is_doomed: bool,
}

/// The use of each prefix that a remote log writes, reads or owns.
#[derive(Debug, Default)]
pub(super) struct PrefixUses(BTreeMap<String, PrefixUse>);

impl PrefixUses {
    pub(super) fn of(image: &ClusterImage, cluster_id: &str) -> Self {
        let mut uses = Self::default();
        let logs = image.remote_logs().iter().filter(|log| log.state != RemoteLogState::Deleted);
        logs.for_each(|log| uses.add(log, cluster_id));
        uses
    }

    pub(super) fn add(&mut self, log: &RemoteLogRecord, cluster_id: &str) {
        let own = log.prefix(cluster_id);
        let deletable: BTreeSet<_> = log.owned.iter().chain([&own]).collect();
        let source = log.source.iter().filter(|source| !deletable.contains(source));
        for prefix in deletable.iter().copied().chain(source) {
            let usage = self.0.entry(prefix.clone()).or_default();
            usage.logs += 1;
            usage.is_doomed |= log.state == RemoteLogState::Deleting && deletable.contains(prefix);
        }
    }

    pub(super) fn get(&self, prefix: &str) -> Option<PrefixUse> {
        self.0.get(prefix).copied()
    }
}

impl ClusterImage {
    /// The purges that are due. An open disaster recovery suspends them all.
    #[must_use]
    pub fn remote_log_purges(&self, cluster_id: &str) -> Vec<Purge> {
        if self.recovery().is_open || self.remote_logs().deleting().next().is_none() {
            return Vec::new();
        }
        let uses = PrefixUses::of(self, cluster_id);
        let is_unshared = |prefix: &String| uses.get(prefix).is_some_and(|it| it.logs == 1);
        let purge = |log: &RemoteLogRecord| {
            let mut prefixes = vec![Some(log.prefix(cluster_id)).filter(is_unshared)?];
            // The manifests of one owned prefix may name the objects of the others.
            let is_whole = log.owned.iter().all(is_unshared);
            if is_whole {
                prefixes.extend_from_slice(&log.owned);
            }
            Some(Purge {
                topic_id: log.topic_id,
                generation: log.generation,
                prefixes,
                is_whole,
                trashed_in: log.trashed_in.clone(),
            })
        };
        self.remote_logs().deleting().filter_map(|log| purge(log)).collect()
    }
}

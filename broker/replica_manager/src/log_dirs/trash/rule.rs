//! The rule for which entries leave the trash, and when. Does no I/O.
//!
//! | class | leaves |
//! |---|---|
//! | deleted topic | when the metadata purges it; oldest first while the volume is filling up |
//! | changed retention | when it expires, or DeleteRecords passes it; oldest first once the disk reaches its reserve |
//! | possible last copy | when it expires; last of all, if that keeps the disk from stopping writes |
//! | until a command | never |
//!
//! An entry that a replica is about to start from never leaves. Before the first image, any entry may
//! be such a one, so entries then yield only to the controller's store, which the image depends on.

use std::{collections::BTreeSet, sync::Arc};

use base::{config::BrokerConfig, runtime::observer::EraseCause};
use metadata::ClusterImage;
use protocol::{Offset, PartitionIndex, Timestamp, Uuid, bug};
use storage::{
    disk::Space,
    trash::{TrashClass, TrashEntry},
};

use super::ListedEntry;
use crate::{
    Key,
    log_dirs::{disk_space::Thresholds, fate::Assignments, inode_reserve::InodeLevel},
};

/// The most entries in one log directory, which bounds their memory to about 50 MB.
const ENTRIES_MAX: usize = 100_000;

/// The space that is freed after a write has failed for lack of it. The measured free space may not
/// show that lack: quotas and inodes run out too.
const BYTES_PER_FAILED_WRITE: u64 = 16 << 20;

/// With less free space, the controller's store counts as unable to open, whatever the reserve is.
const STORE_BYTES_MIN: u64 = 4 << 20;

/// The inodes that an entry is expected to free: its directory, and a segment with two indexes.
const INODES_PER_ENTRY: u64 = 4;

/// How the rule treats an entry now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Standing {
    /// That of the entry's reason, unless the metadata or the configuration protects it more.
    pub class: TrashClass,
    pub expires_at: Option<Timestamp>,
    /// Whether a replica is about to start from it, or no image shows yet that none is.
    pub is_awaited: bool,
    deletion: Deletion,
}

/// The metadata's record of a deleted topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Deletion {
    Unrecorded,
    /// Only the controller expires it, so that no undelete succeeds after its logs have expired.
    Restorable,
    Purged,
    /// The topic exists, and DeleteRecords has passed the entry's records.
    RecordsDeleted,
}

/// The metadata and the configuration by which entries are judged.
pub(super) struct Policy {
    image: Arc<ClusterImage>,
    config: Arc<BrokerConfig>,
    is_open: Box<dyn Fn(Key) -> bool>,
    /// The offset before which DeleteRecords has deleted a partition's records.
    deleted_before: Box<dyn Fn(Key) -> Offset>,
    /// The entries that `ottla trash restore` has given to partitions whose logs are not open yet.
    adopted: BTreeSet<Uuid>,
}

impl Policy {
    pub(super) fn new(
        image: Arc<ClusterImage>,
        config: Arc<BrokerConfig>,
        is_open: Box<dyn Fn(Key) -> bool>,
    ) -> Self {
        let mut adopted = BTreeSet::new();
        for topic in image.restorations().iter() {
            // An undeleted topic names no entries.
            let named = topic.partitions.iter().take_while(|state| state.entry_id != Uuid::ZERO);
            for (index, state) in (0..).map(PartitionIndex).zip(named) {
                if !is_open((topic.topic_id, index)) {
                    adopted.insert(state.entry_id);
                }
            }
        }
        Self { image, config, is_open, deleted_before: Box::new(|_| Offset(0)), adopted }
    }

    pub(super) fn with_deletions(self, deleted_before: Box<dyn Fn(Key) -> Offset>) -> Self {
        Self { deleted_before, ..self }
    }

    fn standing(&self, entry: &TrashEntry) -> Standing {
        let key = (entry.topic_id, entry.partition.partition);
        let assignments = Assignments { image: &self.image, broker: self.config.node_id };
        let is_deleted = entry.class() == TrashClass::DeletedTopic;
        if self.adopted.contains(&entry.id)
            || (is_deleted && assignments.restores(key) && !(self.is_open)(key))
        {
            return Standing::awaited(entry);
        }

        // An entry of release 0.2.0 has no time. That release promised never to delete its records.
        let kept = Standing::without_expiry(TrashClass::UntilCommand);
        let Some(time) = entry.time.filter(|_| entry.class() != TrashClass::UntilCommand) else {
            return kept;
        };
        if is_deleted && self.image.topics().by_id(entry.topic_id).is_none() {
            return self.standing_of_deleted(entry, time);
        }
        if entry.class() == TrashClass::ChangedRetention {
            return self.standing_of_removed(entry, time);
        }

        // This includes the entry of an undeleted topic whose replica has not started from it: the
        // topic's leader may lack its records.
        let Some(retention) = self.config.set_aside_retention else { return kept };
        let retention_ms = i64::try_from(retention.as_millis()).unwrap_or(i64::MAX);
        Standing {
            expires_at: Some(Timestamp(time.0.saturating_add(retention_ms))),
            ..Standing::without_expiry(TrashClass::PossibleLastCopy)
        }
    }

    fn standing_of_removed(&self, entry: &TrashEntry, time: Timestamp) -> Standing {
        let trash_ms = self.image.retention_trash_ms(&self.config.static_overrides);
        let deleted_before = (self.deleted_before)((entry.topic_id, entry.partition.partition));
        let is_deleted = entry.extent.is_some_and(|extent| {
            extent.log_start_offset < extent.log_end_offset
                && extent.log_end_offset <= deleted_before
        });

        let topic = self.image.deleted_topics().by_id(entry.topic_id);
        let deletion = if topic.is_some_and(|topic| topic.purged_at().is_some()) {
            Deletion::Purged
        } else if is_deleted {
            Deletion::RecordsDeleted
        } else {
            Deletion::Unrecorded
        };
        Standing {
            expires_at: Some(Timestamp(time.0.saturating_add(trash_ms))),
            deletion,
            ..Standing::without_expiry(TrashClass::ChangedRetention)
        }
    }

    fn standing_of_deleted(&self, entry: &TrashEntry, time: Timestamp) -> Standing {
        let expiry = |from| self.image.deleted_topic_expiry(from, &self.config.static_overrides);
        let (deletion, expires_at) = match self.image.deleted_topics().by_id(entry.topic_id) {
            None => (Deletion::Unrecorded, expiry(time)),
            Some(topic) => match topic.purged_at() {
                Some(purged_at) => (Deletion::Purged, purged_at),
                None => (Deletion::Restorable, expiry(topic.deleted_at)),
            },
        };

        Standing {
            expires_at: Some(expires_at),
            deletion,
            ..Standing::without_expiry(TrashClass::DeletedTopic)
        }
    }
}

impl Standing {
    /// `policy` is `None` before the first image.
    pub(super) fn of(entry: &TrashEntry, policy: Option<&Policy>) -> Self {
        policy.map_or_else(|| Self::awaited(entry), |policy| policy.standing(entry))
    }

    /// The standing towards the controller's store before the first image. The entry's time only
    /// orders it.
    fn without_image(entry: &TrashEntry, config: &BrokerConfig) -> Self {
        let class = match entry.class() {
            TrashClass::PossibleLastCopy if config.set_aside_retention.is_none() => {
                TrashClass::UntilCommand
            }
            class => class,
        };
        Self { expires_at: entry.time, ..Self::without_expiry(class) }
    }

    fn without_expiry(class: TrashClass) -> Self {
        Self { class, expires_at: None, is_awaited: false, deletion: Deletion::Unrecorded }
    }

    fn awaited(entry: &TrashEntry) -> Self {
        Self { is_awaited: true, ..Self::without_expiry(entry.class()) }
    }

    /// Whether the entry gives way to writes.
    pub(super) fn can_yield(self) -> bool {
        !self.is_awaited && self.class != TrashClass::UntilCommand && !bug!(TrashNeverYields)
    }

    fn due_cause(self, expiry_time: Timestamp) -> Option<EraseCause> {
        match self.deletion {
            Deletion::Purged => Some(EraseCause::TopicPurged),
            Deletion::RecordsDeleted => Some(EraseCause::Command),
            Deletion::Restorable => None,
            Deletion::Unrecorded => {
                self.expires_at.filter(|at| *at <= expiry_time).map(|_| EraseCause::Expired)
            }
        }
    }
}

/// Whether writes have failed for lack of space since the last decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FailedWrites {
    None,
    /// They have only begun to fail.
    Recent,
    Lasting,
}

/// The state of a log directory's volume.
#[derive(Clone, Copy, Debug)]
pub(super) struct Volume {
    pub(super) space: Space,
    /// `ottla.trash.volume.percent.max`.
    pub(super) percent_max: u64,
    pub(super) thresholds: Thresholds,
    pub(super) inodes: InodeLevel,
    pub(super) failed_writes: FailedWrites,
    /// Whether the files of deleted segments or logs are about to be removed.
    pub(super) has_pending_removals: bool,
}

impl Volume {
    fn is_over_limit(&self, freed: u64) -> bool {
        let Space { total, free, used } = self.space;
        let after =
            Space { total, free: free.saturating_add(freed), used: used.saturating_sub(freed) };
        self.space.is_known() && after.used_percent() >= self.percent_max
    }

    /// The bytes that are missing for a threshold of free space.
    fn shortfall(&self, threshold: u64) -> u64 {
        threshold.saturating_sub(self.space.usable())
    }

    /// The bytes that deleted topics and the records of a changed retention give up, so that writes go on.
    fn need_of_expendable(&self) -> u64 {
        let has_failed = self.failed_writes > FailedWrites::None;
        let for_failure = if has_failed { BYTES_PER_FAILED_WRITE } else { 0 };
        self.shortfall(self.thresholds.produce).max(for_failure)
    }

    /// The bytes that possible last copies give up, out of `available`. They give up none if a write
    /// is refused either way, or if other space is about to become free.
    fn need_of_last_copies(&self, available: u64) -> u64 {
        let is_urgent = self.shortfall(self.thresholds.replication) > 0
            || self.failed_writes == FailedWrites::Lasting;
        if self.has_pending_removals && !is_urgent {
            return 0;
        }

        let shortfalls =
            [self.thresholds.produce, self.thresholds.replication].map(|min| self.shortfall(min));
        let reachable = shortfalls.into_iter().find(|bytes| *bytes <= available).unwrap_or(0);

        // One failure on a disk that has space may be a passing one.
        let is_failure_confirmed = match self.failed_writes {
            FailedWrites::None => false,
            FailedWrites::Recent => self.space.usable() < BYTES_PER_FAILED_WRITE,
            FailedWrites::Lasting => true,
        };
        reachable.max(if is_failure_confirmed { BYTES_PER_FAILED_WRITE } else { 0 })
    }

    /// Whether one of `count` possible last copies gives up its inodes. The exceptions are those for bytes.
    fn needs_inodes_of_last_copy(&self, count: usize) -> bool {
        let InodeLevel { free, produce, replication } = self.inodes;
        if self.has_pending_removals && free >= replication {
            return false;
        }

        let reachable = free.saturating_add(count as u64 * INODES_PER_ENTRY);
        [produce, replication].into_iter().any(|needed| free < needed && needed <= reachable)
    }
}

/// Selects the entries to erase now, in order. After it has erased some, the caller measures the
/// volume and decides again. So an entry is evicted only once those of an earlier step are gone.
pub(super) fn decide<'a>(
    listed: &'a [ListedEntry],
    expiry_time: Timestamp,
    volume: &Volume,
) -> Vec<(&'a ListedEntry, EraseCause)> {
    let due = listed.iter().filter_map(|one| Some((one, one.standing.due_cause(expiry_time)?)));
    let due: Vec<_> = due.collect();
    if !due.is_empty() {
        return due;
    }

    let yielding = listed.iter().filter(|one| one.standing.can_yield());
    let Some(class) = yielding.map(|one| one.standing.class).min() else { return Vec::new() };
    let of_class = |class: TrashClass| {
        listed.iter().filter(move |one| one.standing.can_yield() && one.standing.class == class)
    };
    let mut candidates: Vec<_> = of_class(class).collect();
    // The logs of one deleted topic have the same expiry, so one topic goes before the next starts to.
    // An entry that keeps growing is as old as its first records.
    candidates.sort_by_key(|ListedEntry { entry, standing }| match class {
        TrashClass::ChangedRetention => (entry.opened_at.or(entry.time), entry.topic_id),
        _ => (standing.expires_at, entry.topic_id),
    });

    let is_deleted_topic = class == TrashClass::DeletedTopic;
    let is_expendable = class < TrashClass::PossibleLastCopy;
    let needed = if is_expendable {
        volume.need_of_expendable()
    } else {
        volume.need_of_last_copies(candidates.iter().map(|one| one.entry.bytes).sum())
    };

    // The number of an entry's files is unknown, so only one leaves for its inodes before the next count.
    let needs_inodes = if is_expendable {
        volume.inodes.is_near_reserve()
    } else {
        volume.needs_inodes_of_last_copy(candidates.len())
    };

    // Lowering a retention makes space for deleted topics, as if its records were gone.
    let removed_bytes: u64 =
        of_class(TrashClass::ChangedRetention).map(|one| one.entry.bytes).sum();

    let (mut evicted, mut freed) = (Vec::new(), 0);
    for candidate in candidates {
        let cause = if is_deleted_topic && volume.is_over_limit(removed_bytes + freed) {
            EraseCause::VolumeLimit
        } else if freed < needed || (needs_inodes && evicted.is_empty()) {
            EraseCause::DiskFull
        } else if listed.len() - evicted.len() > ENTRIES_MAX {
            EraseCause::EntryLimit
        } else {
            break;
        };
        freed += candidate.entry.bytes;
        evicted.push((candidate, cause));
    }
    evicted
}

/// Selects the entries that yield to the controller's store before the first image: only as many as
/// restore the last quarter of the reserve, which is `store_reserve`, and the inodes for the store's files.
/// Nothing expires.
pub(super) fn decide_for_store(
    entries: Vec<TrashEntry>,
    config: &BrokerConfig,
    space: Space,
    store_reserve: u64,
    free_inodes: u64,
) -> Vec<TrashEntry> {
    let is_full = space.usable() < STORE_BYTES_MIN;
    let volume = Volume {
        space,
        percent_max: u64::MAX,
        thresholds: Thresholds { produce: store_reserve, replication: store_reserve },
        inodes: InodeLevel::for_store(free_inodes),
        failed_writes: if is_full { FailedWrites::Recent } else { FailedWrites::None },
        has_pending_removals: false,
    };

    let judge = |entry: TrashEntry| ListedEntry {
        standing: Standing::without_image(&entry, config),
        entry,
    };
    let listed: Vec<_> = entries.into_iter().map(judge).collect();
    let leaving = decide(&listed, Timestamp(i64::MIN), &volume).into_iter();
    let for_space = leaving.filter(|(_, cause)| matches!(cause, EraseCause::DiskFull));
    for_space.map(|(one, _)| one.entry.clone()).collect()
}

#[cfg(test)]
mod tests;

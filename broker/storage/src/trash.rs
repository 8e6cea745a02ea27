//! The trash of a log directory: the logs and tails that are out of service, but not erased yet.
//!
//! An entry is a directory in `trash/`, with segments in Kafka's format. Records get there by a
//! rename, so the trash needs next to no free space. This crate only stores the entries: the broker
//! decides when they leave.
//!
//! | operation | function |
//! |---|---|
//! | add a whole log | [`LogDir::trash_log`] |
//! | add many whole logs | [`LogDir::trash_log_unsynced`], then [`LogDir::sync_trashed_logs`] |
//! | add a tail | [`Log::truncate_into_trash`]; recovery, for a torn tail |
//! | add damaged segments | [`Repair::skip_to`] |
//! | add what a stricter setting removes | [`Log::keep_in_trash`], [`Log::keep_originals`] |
//! | add records from an object store | [`LogDir::begin_trash_download`] |
//! | list | [`LogDir::list_trash`], [`LogDir::trash_entry`], [`LogDir::trash_entries_of`] |
//! | read the offsets from the batches | [`LogDir::scan_trash_entry`] |
//! | make an entry a log | [`LogDir::restore_from_trash`], [`LogDir::restore_all_from_trash`] |
//! | erase | [`LogDir::erase_from_trash`] |

mod content;
mod description;
mod download;
mod index;
mod name;
mod new_entry;
mod operations;
mod removed;
mod restore;

use std::path::PathBuf;

pub use download::EntryDownload;
pub(crate) use index::TrashIndex;
pub(crate) use new_entry::NewEntry;
pub use operations::UnsyncedEntry;
use protocol::{
    LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp, TopicId, TopicPartition, Uuid,
};
pub(crate) use removed::{GrowingEntry, Removed};
pub(crate) use restore::RESTORED_MARKER;
pub use restore::Restore;

#[cfg(doc)]
use crate::{Log, LogDir, Repair};

/// The name of the trash in a log directory. It is created on first use.
pub const DIRECTORY: &str = "trash";

/// The reason why records are in the trash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TrashReason {
    /// The topic was deleted.
    TopicDeleted,
    /// An undeleted or adopted topic has taken the topic's name.
    TopicReplaced,

    /// A retention that was lowered recently has removed the records.
    RetentionLowered,
    /// The original segments of a log that was not compacted until recently.
    NewlyCompacted,

    /// A follower has truncated records that may have been acknowledged.
    LossyTruncation,
    /// The records follow a torn write or other damage, which no replica could fill in.
    TornTail,
    /// A reassignment has removed the replica, and the leader may lack its records.
    ReplicaRemoved,
    /// The original segments of a damaged range that the operator has given up.
    DamageDiscarded,

    /// The metadata neither assigns the log to this broker, nor records its deletion.
    Stray,
    /// Another log directory has a log of the same partition.
    Duplicate,
    /// The log lacks the id of the topic that has its name.
    WrongTopicId,
    /// The log had moved to a log directory that is gone.
    OrphanedMove,
    /// The metadata of a disaster recovery does not know the log.
    Kept,
    /// The entry's name is damaged, or was not given by this version.
    Unknown,
}

/// The rule by which an entry leaves the trash. A disk that fills up takes the classes in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TrashClass {
    /// It expires, and yields to a volume that fills up.
    DeletedTopic,
    /// It expires, and yields to a disk that reaches its reserve.
    ChangedRetention,
    /// It expires, and yields only to a disk that would stop writes.
    PossibleLastCopy,
    /// Only an operator's command erases it.
    UntilCommand,
}

impl TrashReason {
    /// The class of the entries with this reason. See also [`TrashEntry::class`].
    #[must_use]
    pub fn class(self) -> TrashClass {
        use TrashReason::*;
        match self {
            TopicDeleted | TopicReplaced => TrashClass::DeletedTopic,
            RetentionLowered | NewlyCompacted => TrashClass::ChangedRetention,
            LossyTruncation | TornTail | ReplicaRemoved | DamageDiscarded => {
                TrashClass::PossibleLastCopy
            }
            Stray | Duplicate | WrongTopicId | OrphanedMove | Kept | Unknown => {
                TrashClass::UntilCommand
            }
        }
    }

    /// Whether an entry with this reason has only a part of its log.
    #[must_use]
    pub fn is_partial(self) -> bool {
        matches!(self, Self::LossyTruncation | Self::TornTail | Self::DamageDiscarded)
            || self.is_growing()
    }

    /// Whether an entry with this reason takes further segments until it is scanned.
    fn is_growing(self) -> bool {
        self.class() == TrashClass::ChangedRetention
    }

    /// The reason in words. Entries' names store them, so they must not change.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::TopicDeleted => "topic deleted",
            Self::TopicReplaced => "topic replaced",
            Self::RetentionLowered => "retention lowered",
            Self::NewlyCompacted => "newly compacted",
            Self::LossyTruncation => "lossy truncation",
            Self::TornTail => "torn tail",
            Self::ReplicaRemoved => "replica removed",
            Self::DamageDiscarded => "damage discarded",
            Self::Stray => "stray log",
            Self::Duplicate => "duplicate log",
            Self::WrongTopicId => "wrong topic id",
            Self::OrphanedMove => "orphaned move",
            Self::Kept => "kept by recovery",
            Self::Unknown => "unknown",
        }
    }
}

impl std::fmt::Display for TrashReason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.as_str())
    }
}

/// A log, or a part of one, in the trash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrashEntry {
    /// Unique in the cluster, and stable across restarts.
    pub id: Uuid,
    /// The entry's directory.
    pub path: PathBuf,
    /// The log's partition. Without a description, a long topic name is shortened. If the entry's
    /// name shows no partition, the topic is that name, and the index is -1.
    pub partition: TopicPartition,
    /// Zero if it is unknown.
    pub topic_id: TopicId,
    /// Why it is in the trash.
    pub reason: TrashReason,
    /// When it entered the trash; `None` if that is not recorded.
    pub time: Option<Timestamp>,
    /// When it got its first records, if later ones have renewed `time`.
    pub opened_at: Option<Timestamp>,
    /// The size of its files.
    pub bytes: u64,
    /// `None` if the log was not open, or a crash or a full disk has cost the description.
    pub extent: Option<LogExtent>,
    /// The transactions that have no marker in it. Unknown without an `extent`.
    pub open_transactions: Vec<OpenTransaction>,
    /// The source of `extent` and `open_transactions`.
    pub certainty: Certainty,
}

/// How far the offsets and the open transactions of an entry can be trusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Certainty {
    /// They are those of the open log.
    Recorded,
    /// They are unknown, or a power loss may have taken records since: see [`LogDir::scan_trash_entry`].
    Unverified,
    /// They are those of the batches. The log may have had more before a crash, so the high
    /// watermark may exceed the end. The last epoch is the highest, also of batches after damage.
    Scanned,
}

impl TrashEntry {
    /// The rule by which it leaves. An entry without a time cannot expire.
    #[must_use]
    pub fn class(&self) -> TrashClass {
        self.time.map_or(TrashClass::UntilCommand, |_| self.reason.class())
    }
}

protocol::wire_struct! {
    /// The offsets of a log or a tail.
    #[derive(Copy, Eq)]
    LogExtent {
        /// The first offset.
        log_start_offset: Offset { 0.. },
        /// The offset after the last record.
        log_end_offset: Offset { 0.. },
        /// The high watermark.
        high_watermark: Offset { 0.. },
        /// The leader epoch of the last record; -1 if there is none.
        last_epoch: LeaderEpoch { 0.. },
        /// The first offset of that epoch in the log.
        last_epoch_start: Offset { 0.. },
        /// Whether the log ends at a torn write, and has intact batches after it.
        is_undecided: bool { 0.., tag 0 },
    }
}

protocol::wire_struct! {
    /// A transaction that is open at the end of a log.
    #[derive(Copy, Eq)]
    OpenTransaction {
        producer_id: ProducerId { 0.. },
        producer_epoch: ProducerEpoch { 0.. },
        first_offset: Offset { 0.. },
    }
}

/// The facts that the owner records about a whole log: see [`LogDir::trash_log`].
#[derive(Clone, Debug)]
pub struct Trashing {
    /// A random id for the entry.
    pub id: Uuid,
    /// Why the log leaves service.
    pub reason: TrashReason,
    /// The time from which the entry expires.
    pub time: Timestamp,
    /// `None` if the log was not open.
    pub extent: Option<LogExtent>,
    /// The transactions that are open at its end.
    pub open_transactions: Vec<OpenTransaction>,
}

impl Trashing {
    /// The facts about a log that was not open.
    #[must_use]
    pub fn new(id: Uuid, reason: TrashReason, time: Timestamp) -> Self {
        Self { id, reason, time, extent: None, open_transactions: Vec::new() }
    }
}

/// A truncation whose records go to the trash: see [`Log::truncate_into_trash`].
#[derive(Clone, Debug)]
pub struct Tail {
    /// The tail starts with the batch that contains this offset.
    pub from: Offset,
    /// Why it is truncated.
    pub reason: TrashReason,
    /// The transactions that are open at its end.
    pub open_transactions: Vec<OpenTransaction>,
    /// Set if the records before the tail are dropped too, and the log restarts at this offset.
    pub restart_at: Option<Offset>,
    /// Whether the log may end up to one segment earlier, because its owner can fetch those records
    /// again. That happens only if the disk has no space to split the segment.
    pub may_refetch: bool,
}

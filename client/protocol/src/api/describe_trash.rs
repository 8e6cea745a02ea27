//! DescribeTrash (key 10102, an Ottla extension): the entries in the trash of a broker's log directories.

use crate::{
    DirectoryId, ErrorCode, LeaderEpoch, Offset, PartitionIndex, ProducerEpoch, ProducerId,
    Timestamp, TopicId, TopicName, Uuid,
};

/// The class of a deleted topic's logs. They expire, and are the first to yield to a volume that fills up.
pub const DELETED_TOPIC: i8 = 0;
/// The class of records that no other replica may have. They expire, and yield only to a full disk.
pub const POSSIBLE_LAST_COPY: i8 = 1;
/// The class of entries that only a command erases.
pub const UNTIL_COMMAND: i8 = 2;
/// The class of records that a lowered retention or a new cleanup policy has removed. They expire, and
/// yield to a full disk or bucket.
pub const CHANGED_RETENTION: i8 = 3;

/// The certainty of offsets and open transactions that are those of the log when it was open.
pub const RECORDED: i8 = 0;
/// The certainty of those that are unknown, or that a power loss may have outdated.
pub const UNVERIFIED: i8 = 1;
/// The certainty of those that were read from the batches. A crash may have cost the log records.
pub const SCANNED: i8 = 2;

crate::api! {
    key DescribeTrash, versions 0..=0, flexible 0..;

    /// Selects entries.
    request DescribeTrashRequest {
        /// Only the entries of these topics; null for all, and empty for the directories' totals alone.
        topic_ids: Option<Vec<TopicId>> { 0.. },
        /// Only these entries, unless it is empty.
        entry_ids: Vec<Uuid> { 0.. },
        /// Whether the broker reads the batches of the selected entries that are [`UNVERIFIED`]. It
        /// responds within a short time, so the client repeats the request while any is.
        scan: bool { 0.. },
    }

    /// The broker's trash.
    response DescribeTrashResponse {
        error_code: ErrorCode { 0.. },
        directories: Vec<TrashDirectory> { 0.. },
    }

    /// The trash of one log directory.
    struct TrashDirectory {
        /// KAFKA_STORAGE_ERROR if the directory is offline.
        error_code: ErrorCode { 0.. },
        log_dir: String { 0.. },
        directory_id: DirectoryId { 0.. },
        /// Whether its volume is too full to keep deleted topics now.
        evicts_deleted_topics: bool { 0.. },
        /// The totals of each class that has entries, also of those that the request does not select.
        totals: Vec<TrashTotal> { 0.. },
        entries: Vec<TrashEntryDescription> { 0.. },
    }

    /// The entries of one class.
    struct TrashTotal {
        class: i8 { 0.. },
        entries: i32 { 0.. },
        bytes: i64 { 0.. },
    }

    /// A whole log or a tail. Values that the broker does not know are -1, zero or empty.
    struct TrashEntryDescription {
        entry_id: Uuid { 0.. },
        /// The entry's directory.
        path: String { 0.. },
        topic: TopicName { 0.. },
        topic_id: TopicId { 0.. },
        partition_index: PartitionIndex { 0.. },
        /// Why it is in the trash, as in "topic deleted".
        reason: String { 0.. },
        class: i8 { 0.. },
        /// Whether it has only the end of a log.
        is_tail: bool { 0.. },
        bytes: i64 { 0.. },
        trashed_at: Timestamp { 0.. },
        /// -1 if it does not expire.
        expires_at: Timestamp { 0.. },
        first_offset: Offset { 0.., default Offset(-1) },
        log_end_offset: Offset { 0.., default Offset(-1) },
        high_watermark: Offset { 0.., default Offset(-1) },
        last_epoch: LeaderEpoch { 0.. },
        open_transactions: Vec<TrashedTransaction> { 0.. },
        /// That of the five fields before it.
        certainty: i8 { 0.. },
    }

    /// A transaction that has no marker in the entry.
    struct TrashedTransaction {
        producer_id: ProducerId { 0.. },
        producer_epoch: ProducerEpoch { 0.. },
        first_offset: Offset { 0.. },
    }
}

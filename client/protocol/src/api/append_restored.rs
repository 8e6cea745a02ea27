//! AppendRestored (key 10112, an Ottla extension): appends a backup's batches, with their offsets and leader epochs, to
//! partitions that are being restored.
//!
//! The leader first waits until the log that it has is committed, and then appends. So one append replicates while the
//! next one arrives, and a request without batches waits for all of them.

use bytes::Bytes;

use crate::{ErrorCode, Offset, PartitionIndex, TopicId, Uuid};

/// The most partitions in one request. A larger one gets INVALID_REQUEST for each, and appends nothing.
pub const PARTITIONS_MAX: usize = 1_000;

crate::api! {
    key AppendRestored, versions 0..=0, flexible 0..;

    /// It needs Alter on the cluster, and Write on each topic.
    request AppendRestoredRequest {
        /// As in ManageRestore.
        restore_id: Uuid { 0.. },
        /// The longest wait for the high watermarks.
        timeout_ms: i32 { 0.. },
        /// Whether the records of data batches stay unread, as in a mirror. A source may have stored invalid ones.
        accepts_unreadable: bool { 0.. },
        /// Each partition at most once, and at most `PARTITIONS_MAX`.
        partitions: Vec<RestoredBatches> { 0.. },
    }

    /// One result for each partition, in the request's order.
    response AppendRestoredResponse {
        throttle_time_ms: i32 { 0.. },
        partitions: Vec<RestoredPartition> { 0.. },
    }

    struct RestoredBatches {
        topic_id: TopicId { 0.. },
        partition: PartitionIndex { 0.. },
        /// Nothing is appended unless the log ends here, so a repeated request is harmless. -1 only asks for the
        /// state, also of a finished topic.
        expected_end_offset: Offset { 0.. },
        /// The backup's log start offset. A log without records skips to it, or to its first batch if that is lower.
        log_start_offset: Offset { 0.. },
        /// Whole batches, or none.
        records: Bytes { 0.. },
    }

    /// OFFSET_OUT_OF_RANGE: the log has another end, which is given. INVALID_RECORD: a batch is refused, and none is
    /// appended. INVALID_TOPIC_EXCEPTION: the topic is not this restore's, or is finished. Retriable errors are those
    /// of Produce.
    struct RestoredPartition {
        topic_id: TopicId { 0.. },
        partition: PartitionIndex { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        log_start_offset: Offset { 0.. },
        /// The end of the restored batches; -1 if retention has made it unknown.
        end_offset: Offset { 0.. },
        /// -1 while a new leader does not know it.
        high_watermark: Offset { 0.. },
        /// The restored transactions that have no marker.
        open_transactions: i32 { 0.. },
    }
}

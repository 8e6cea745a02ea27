//! ScrubReplica (key 10041, an Ottla extension): a broker reads one segment of its replica from the
//! device, and verifies it. The client continues with the next, so the broker keeps no state.

use crate::{ErrorCode, Offset, PartitionIndex, TopicId};

crate::api! {
    key ScrubReplica, versions 0..=0, flexible 0..;

    /// Names the segment that contains `offset`, or the first one if the log starts later.
    request ScrubReplicaRequest {
        topic_id: TopicId { 0.. },
        partition_index: PartitionIndex { 0.. },
        offset: Offset { 0.. },
        /// The limit on the read rate; 0 = none.
        bytes_per_second: i64 { 0.. },
        /// The digest covers the batches that start in this range.
        digest_start_offset: Offset { 0.. },
        digest_end_offset: Offset { 0.. },
    }

    /// The findings. The broker repairs the damage by itself.
    response ScrubReplicaResponse {
        error_code: ErrorCode { 0.. },
        /// The `offset` for the next request; -1 after the last segment.
        next_offset: Offset { 0.., default -1 },
        bytes: i64 { 0.. },
        /// The wrapping sum of a hash of each batch's offset, leader epoch and CRC. The sum over a
        /// log does not depend on its segment boundaries.
        digest: i64 { 0.. },
        /// The first offset that neither retention nor compaction had changed after the segment was
        /// read. Only digests from there on can be compared.
        comparable_from: Offset { 0.. },
        damaged_ranges: Vec<DamagedRange> { 0.. },
        /// The number of damaged indexes, snapshots and checkpoints that were rebuilt.
        rebuilt_files: i32 { 0.. },
    }

    struct DamagedRange {
        start_offset: Offset { 0.. },
        /// The offset after the range.
        end_offset: Offset { 0.. },
    }
}

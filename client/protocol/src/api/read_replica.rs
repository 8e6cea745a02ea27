//! ReadReplica (key 10040, an Ottla extension): a broker reads another replica's batches to repair its
//! own log. Unlike Fetch, any replica serves it up to its log end offset, and it acknowledges nothing.

use bytes::Bytes;

use crate::{ErrorCode, LeaderEpoch, Offset, PartitionIndex, TopicId};

/// The limit on the batches of a response, in bytes. The first batch may exceed it.
pub const BYTES_MAX: usize = 1 << 20;

crate::api! {
    key ReadReplica, versions 0..=0, flexible 0..;

    /// Names a range of one partition.
    request ReadReplicaRequest {
        topic_id: TopicId { 0.. },
        partition_index: PartitionIndex { 0.. },
        start_offset: Offset { 0.. },
        /// The offset after the range.
        end_offset: Offset { 0.. },
    }

    /// The first batches of the range.
    response ReadReplicaResponse {
        /// CORRUPT_MESSAGE if this replica has lost the record at `start_offset`. The other fields are
        /// then valid too.
        error_code: ErrorCode { 0.. },
        records: Bytes { 0.. },
        /// The response has all batches from `start_offset` up to this offset. It is `start_offset`
        /// if this replica cannot read there.
        next_offset: Offset { 0.. },
        /// The first offset from `start_offset` on that this replica can read; -1 if there is none.
        readable_from: Offset { 0.., default -1 },
        /// The leader epoch of the record at `end_offset`; -1 if this replica has none. Two logs with
        /// the same epoch there have the same records before it (KIP-101).
        next_epoch: LeaderEpoch { 0.. },
        /// The end of the part of the log that compaction has changed.
        cleaned_end: Offset { 0.. },
        /// The offset after the last tombstone or transaction marker that compaction has removed.
        tombstones_removed_before: Offset { 0.. },
    }
}

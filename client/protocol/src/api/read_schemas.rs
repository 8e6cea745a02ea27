//! ReadSchemas (key 10069, an Ottla extension): a broker follows the committed records of `_schemas`. Unlike Fetch, it
//! says whether the reader has missed a tombstone, and can prove that its high watermark is current.

use bytes::Bytes;

use crate::{ErrorCode, LeaderEpoch, Offset, TopicId};

crate::api! {
    key ReadSchemas, versions 0..=0, flexible 0..;

    /// The reader's position, for the partition's leader.
    request ReadSchemasRequest {
        topic_id: TopicId { 0.. },
        offset: Offset { 0.. },
        /// The epoch of the batch that ends at `offset`; -1 = unknown.
        last_epoch: LeaderEpoch { 0.. },
        /// From the previous response.
        tombstones_removed_before: Offset { 0.. },
        /// How long to wait for a record.
        max_wait_ms: i32 { 0.. },
        /// The leader confirms its leadership, and returns no records.
        is_barrier: bool { 0.. },
    }

    /// OFFSET_OUT_OF_RANGE means that the reader must discard its state, and start at offset 0.
    response ReadSchemasResponse {
        error_code: ErrorCode { 0.. },
        high_watermark: Offset { 0.. },
        tombstones_removed_before: Offset { 0.. },
        batches: Bytes { 0.. },
    }
}

//! CopyMirrorOffsets (key 10063, an Ottla extension): a broker copies the offsets of the groups that it
//! coordinates once more, before a promotion.
//!
//! The request holds no offsets. The broker reads them from the source, so a late request is harmless.

use super::describe_mirrors::MirrorComparison;
use crate::{ErrorCode, PartitionIndex, TopicId, Uuid};

crate::api! {
    key CopyMirrorOffsets, versions 0..=0, flexible 0..;

    /// The mirror, and the topics that are being promoted.
    request CopyMirrorOffsetsRequest {
        name: String { 0.. },
        mirror_id: Uuid { 0.. },
        topics: Vec<TopicId> { 0.. },
        /// The names of the accepted differences, which are no reason to wait.
        accepted: Vec<String> { 0.., tag 0 },
    }

    /// The result.
    response CopyMirrorOffsetsResponse {
        error_code: ErrorCode { 0.. },
        /// The partitions of `__consumer_offsets` whose groups were all examined.
        shards: Vec<PartitionIndex> { 0.. },
        /// The reasons why the copied offsets may not be final, such as a group with members in the source.
        waits: Vec<String> { 0.. },
        /// Of the groups in these shards.
        comparison: MirrorComparison { 0.., tag 0 },
    }
}

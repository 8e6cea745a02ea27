//! InitializeShareGroupState (key 83): the group coordinator creates or replaces the state of
//! share-partitions at the share coordinator (KIP-932).
//!
//! | version | change |
//! |---|---|
//! | 0 | initial version |

use crate::{ErrorCode, GroupId, Offset, PartitionIndex, TopicId};

crate::api! {
    key InitializeShareGroupState, versions 0..=0, flexible 0..;

    /// Sets the start offsets, and drops all delivery state.
    request InitializeShareGroupStateRequest {
        group_id: GroupId { 0.. },
        topics: Vec<InitializeStateData> { 0.. },
    }

    struct InitializeStateData {
        topic_id: TopicId { 0.. },
        partitions: Vec<PartitionData> { 0.. },
    }

    struct PartitionData {
        partition: PartitionIndex { 0.. },
        state_epoch: i32 { 0.. },
        /// -1 = the partition's leader applies `share.auto.offset.reset`.
        start_offset: Offset { 0.. },
        /// Ottla's extension: orders the group coordinator's changes of a share-partition, so that a
        /// late or repeated request has no effect; -1 = none.
        sequence: i64 { 0.., tag 10000, default -1 },
    }

    /// The result for each partition.
    response InitializeShareGroupStateResponse {
        results: Vec<InitializeStateResult> { 0.. },
    }

    struct InitializeStateResult {
        topic_id: TopicId { 0.. },
        partitions: Vec<PartitionResult> { 0.. },
    }

    struct PartitionResult {
        partition: PartitionIndex { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
    }
}

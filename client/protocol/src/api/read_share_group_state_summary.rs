//! ReadShareGroupStateSummary (key 87): the group coordinator reads the start offsets of share-
//! partitions from the share coordinator (KIP-932).
//!
//! | version | change |
//! |---|---|
//! | 0 | initial version |
//! | 1 | `delivery_complete_count` (KIP-1226) |

use super::read_share_group_state::{PartitionData, StateBatch};
use crate::{ErrorCode, GroupId, LeaderEpoch, Offset, PartitionIndex, TopicId};

crate::api! {
    key ReadShareGroupStateSummary, versions 0..=1, flexible 0..;

    /// Reads without fencing anyone.
    request ReadShareGroupStateSummaryRequest {
        group_id: GroupId { 0.. },
        topics: Vec<ReadStateSummaryData> { 0.. },
    }

    struct ReadStateSummaryData {
        topic_id: TopicId { 0.. },
        partitions: Vec<PartitionData> { 0.. },
    }

    /// The summary of each partition.
    response ReadShareGroupStateSummaryResponse {
        results: Vec<ReadStateSummaryResult> { 0.. },
    }

    struct ReadStateSummaryResult {
        topic_id: TopicId { 0.. },
        partitions: Vec<PartitionResult> { 0.. },
    }

    struct PartitionResult {
        partition: PartitionIndex { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        state_epoch: i32 { 0.. },
        leader_epoch: LeaderEpoch { 0.. },
        /// -1 = not known yet.
        start_offset: Offset { 0.. },
        /// The number of finished offsets above the start offset; -1 = unknown.
        delivery_complete_count: i32 { 1.., default -1 },
        /// Ottla's extension: the records that wait for their dead letters.
        archiving_batches: Vec<StateBatch> { 0.., tag 10000 },
    }
}

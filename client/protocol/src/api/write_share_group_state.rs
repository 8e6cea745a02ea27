//! WriteShareGroupState (key 85): a partition's leader stores the state of share-partitions at the
//! share coordinator (KIP-932).
//!
//! | version | change |
//! |---|---|
//! | 0 | initial version |
//! | 1 | `delivery_complete_count` (KIP-1226) |

use super::{
    initialize_share_group_state::PartitionResult,
    read_share_group_state::{LogEpoch, StateBatch},
};
use crate::{GroupId, LeaderEpoch, Offset, PartitionIndex, TopicId};

crate::api! {
    key WriteShareGroupState, versions 0..=1, flexible 0..;

    /// Merges the start offset and the batches into the stored state.
    request WriteShareGroupStateRequest {
        group_id: GroupId { 0.. },
        topics: Vec<WriteStateData> { 0.. },
    }

    struct WriteStateData {
        topic_id: TopicId { 0.. },
        partitions: Vec<PartitionData> { 0.. },
    }

    struct PartitionData {
        partition: PartitionIndex { 0.. },
        state_epoch: i32 { 0.. },
        leader_epoch: LeaderEpoch { 0.. },
        start_offset: Offset { 0.. },
        /// The number of finished offsets above the start offset; -1 = unknown.
        delivery_complete_count: i32 { 1.., default -1 },
        state_batches: Vec<StateBatch> { 0.. },
        /// Ottla's extension: the latest leader epochs of the partition's log.
        log_epochs: Vec<LogEpoch> { 0.., tag 10000 },
        /// Ottla's extension: drops the state from this offset on, because the log has lost those
        /// records; -1 = none.
        truncate_to: Offset { 0.., tag 10001, default Offset(-1) },
    }

    /// The result for each partition.
    response WriteShareGroupStateResponse {
        results: Vec<WriteStateResult> { 0.. },
    }

    struct WriteStateResult {
        topic_id: TopicId { 0.. },
        partitions: Vec<PartitionResult> { 0.. },
    }
}

//! DeleteShareGroupState (key 86): the group coordinator deletes the state of share-partitions at
//! the share coordinator (KIP-932).
//!
//! | version | change |
//! |---|---|
//! | 0 | initial version |

use super::initialize_share_group_state::PartitionResult;
use crate::{GroupId, PartitionIndex, TopicId};

crate::api! {
    key DeleteShareGroupState, versions 0..=0, flexible 0..;

    /// Deletes the state. A missing one is no error.
    request DeleteShareGroupStateRequest {
        group_id: GroupId { 0.. },
        topics: Vec<DeleteStateData> { 0.. },
    }

    struct DeleteStateData {
        topic_id: TopicId { 0.. },
        partitions: Vec<PartitionData> { 0.. },
    }

    struct PartitionData {
        partition: PartitionIndex { 0.. },
        /// Ottla's extension: orders the group coordinator's changes of a share-partition, so that a
        /// late or repeated request has no effect; -1 = none.
        sequence: i64 { 0.., tag 10000, default -1 },
    }

    /// The result for each partition.
    response DeleteShareGroupStateResponse {
        results: Vec<DeleteStateResult> { 0.. },
    }

    struct DeleteStateResult {
        topic_id: TopicId { 0.. },
        partitions: Vec<PartitionResult> { 0.. },
    }
}

//! ListShareStarts (key 10070, an Ottla extension): a leader asks a share coordinator which records
//! the share groups have finished, before the default retention removes any.

use crate::{ErrorCode, Offset, PartitionIndex, TopicId};

crate::api! {
    key ListShareStarts, versions 0..=0, flexible 0..;

    /// The topics to look up, and where.
    request ListShareStartsRequest {
        /// The partitions of `__share_group_state` to search. The receiver must lead all of them.
        state_partitions: Vec<PartitionIndex> { 0.. },
        topic_ids: Vec<TopicId> { 0.. },
    }

    /// One entry for each group that has state in a partition.
    response ListShareStartsResponse {
        error_code: ErrorCode { 0.. },
        starts: Vec<ShareStart> { 0.. },
    }

    struct ShareStart {
        topic_id: TopicId { 0.. },
        partition: PartitionIndex { 0.. },
        /// -1 if the group has none yet.
        start_offset: Offset { 0.. },
    }
}

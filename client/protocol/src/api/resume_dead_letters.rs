//! ResumeDeadLetters (key 10067, an Ottla extension): the share coordinator has a leader load the
//! share-partitions whose records wait for their dead letters.

use crate::{ErrorCode, GroupId, PartitionIndex, TopicId};

crate::api! {
    key ResumeDeadLetters, versions 0..=0, flexible 0..;

    /// The receiver skips the partitions that it does not lead.
    request ResumeDeadLettersRequest {
        partitions: Vec<ResumedPartition> { 0.. },
    }

    struct ResumedPartition {
        group_id: GroupId { 0.. },
        topic_id: TopicId { 0.. },
        partition: PartitionIndex { 0.. },
    }

    /// It does not wait for the dead letters.
    response ResumeDeadLettersResponse {
        error_code: ErrorCode { 0.. },
    }
}

//! RecordTxnOutcomes (key 10101, an Ottla extension): a transaction coordinator has the controller record the
//! markers that it cannot write, because their topic is deleted. An undelete writes them.

use crate::{ErrorCode, PartitionIndex, ProducerEpoch, ProducerId, TopicId};

/// The most outcomes in one request.
pub const OUTCOMES_PER_REQUEST_MAX: usize = 10_000;

crate::api! {
    key RecordTxnOutcomes, versions 0..=0, flexible 0..;

    /// Outcomes for any number of topics. Only the first one of a producer in a partition counts, so a request
    /// can be repeated. Those of unknown and purged topics are ignored.
    request RecordTxnOutcomesRequest {
        outcomes: Vec<TxnOutcome> { 0.. },
    }

    /// The result.
    response RecordTxnOutcomesResponse {
        error_code: ErrorCode { 0.. },
        /// The topics that exist again. Their leaders may have missed the outcome, and need an ordinary marker.
        undeleted_topics: Vec<TopicId> { 0.. },
    }

    /// The marker of one transaction in one partition.
    struct TxnOutcome {
        topic_id: TopicId { 0.. },
        partition_index: PartitionIndex { 0.. },
        producer_id: ProducerId { 0.. },
        producer_epoch: ProducerEpoch { 0.. },
        is_committed: bool { 0.. },
        coordinator_epoch: i32 { 0.. },
    }
}

//! RecordTxnOutcomes (key 10101, an Ottla extension): a transaction coordinator has the controller record the
//! markers that it cannot write, because their topic is deleted. An undelete writes them.

use crate::{ErrorCode, LeaderEpoch, PartitionIndex, ProducerEpoch, ProducerId, TopicId};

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
    }

    /// The marker of one transaction in one partition.
    struct TxnOutcome {
        topic_id: TopicId { 0.. },
        partition_index: PartitionIndex { 0.. },
        /// The partition's leader epoch at the deletion, so that a late request is not taken for the outcome
        /// of a transaction that was open at a later deletion.
        leader_epoch: LeaderEpoch { 0.. },
        producer_id: ProducerId { 0.. },
        producer_epoch: ProducerEpoch { 0.. },
        is_committed: bool { 0.. },
        coordinator_epoch: i32 { 0.. },
    }
}

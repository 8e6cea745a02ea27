//! TxnOffsetCommit (key 28): commits a group's offsets as part of a transaction.
//!
//! | version | change |
//! |---|---|
//! | 1 | the response is sent before throttling (KIP-219) |
//! | 2 | the leader epoch of the last consumed record (KIP-320) |
//! | 3 | flexible; the group member, so that a zombie is fenced (KIP-447) |
//! | 4 | may return TRANSACTION_ABORTABLE (KIP-890) |
//! | 5 | transaction protocol 2: needs no AddOffsetsToTxn (KIP-890) |
//! | 6 | topics by id; STALE_MEMBER_EPOCH and GROUP_ID_NOT_FOUND (KIP-1319) |

use crate::{
    ErrorCode, GroupId, GroupInstanceId, LeaderEpoch, MemberId, Offset, PartitionIndex,
    ProducerEpoch, ProducerId, TopicId, TopicName, TransactionalId,
};

crate::api! {
    key TxnOffsetCommit, versions 0..=6, flexible 3..;

    /// Sent to the group coordinator. The offsets are pending until the transaction ends.
    request TxnOffsetCommitRequest {
        transactional_id: TransactionalId { 0.. },
        group_id: GroupId { 0.. },
        producer_id: ProducerId { 0.. },
        producer_epoch: ProducerEpoch { 0.. },
        /// A classic group's `GenerationId` or a consumer group's `MemberEpoch`; -1 = not a member.
        generation_id_or_member_epoch: i32 { 3.., default -1 },
        /// Empty = not a member.
        member_id: MemberId { 3.. },
        group_instance_id: Option<GroupInstanceId> { 3.. },
        topics: Vec<TxnOffsetCommitRequestTopic> { 0.. },
    }

    struct TxnOffsetCommitRequestTopic {
        name: TopicName { 0..=5 },
        topic_id: TopicId { 6.. },
        partitions: Vec<TxnOffsetCommitRequestPartition> { 0.. },
    }

    struct TxnOffsetCommitRequestPartition {
        partition_index: PartitionIndex { 0.. },
        /// The offset of the next record to consume.
        committed_offset: Offset { 0.. },
        /// The leader epoch of the last consumed record; -1 = unknown.
        committed_leader_epoch: LeaderEpoch { 2.. },
        /// Opaque client data, returned by OffsetFetch.
        committed_metadata: Option<String> { 0.. },
    }

    /// One result for each partition.
    response TxnOffsetCommitResponse {
        throttle_time_ms: i32 { 0.. },
        topics: Vec<TxnOffsetCommitResponseTopic> { 0.. },
    }

    struct TxnOffsetCommitResponseTopic {
        name: TopicName { 0..=5 },
        topic_id: TopicId { 6.. },
        partitions: Vec<TxnOffsetCommitResponsePartition> { 0.. },
    }

    struct TxnOffsetCommitResponsePartition {
        partition_index: PartitionIndex { 0.. },
        error_code: ErrorCode { 0.. },
    }
}

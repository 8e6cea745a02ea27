//! Types 10 to 15: share groups (KIP-932).

use super::TopicPartitions;
use crate::{
    GroupEpoch, GroupId, MemberEpoch, MemberId, Offset, PartitionIndex, TopicId, TopicName,
};

crate::versioned! {
    versions 10..=10, flexible never;

    message ShareGroupMemberMetadataKey {
        group_id: GroupId { 10.. },
        member_id: MemberId { 10.. },
    }
}

crate::versioned! {
    versions 0..=0, flexible 0..;

    message ShareGroupMemberMetadataValue {
        rack_id: Option<String> { 0.. },
        client_id: String { 0.. },
        client_host: String { 0.. },
        subscribed_topic_names: Vec<TopicName> { 0.. },
    }
}

crate::versioned! {
    versions 11..=11, flexible never;

    message ShareGroupMetadataKey {
        group_id: GroupId { 11.. },
    }
}

crate::versioned! {
    versions 0..=0, flexible 0..;

    message ShareGroupMetadataValue {
        epoch: GroupEpoch { 0.. },
        metadata_hash: i64 { 0.. },
    }
}

crate::versioned! {
    versions 12..=12, flexible never;

    message ShareGroupTargetAssignmentMetadataKey {
        group_id: GroupId { 12.. },
    }
}

crate::versioned! {
    versions 0..=0, flexible 0..;

    message ShareGroupTargetAssignmentMetadataValue {
        assignment_epoch: GroupEpoch { 0.. },
    }
}

crate::versioned! {
    versions 13..=13, flexible never;

    message ShareGroupTargetAssignmentMemberKey {
        group_id: GroupId { 13.. },
        member_id: MemberId { 13.. },
    }
}

crate::versioned! {
    versions 0..=0, flexible 0..;

    message ShareGroupTargetAssignmentMemberValue {
        topic_partitions: Vec<TopicPartitions> { 0.. },
    }
}

crate::versioned! {
    versions 14..=14, flexible never;

    message ShareGroupCurrentMemberAssignmentKey {
        group_id: GroupId { 14.. },
        member_id: MemberId { 14.. },
    }
}

crate::versioned! {
    versions 0..=0, flexible 0..;

    message ShareGroupCurrentMemberAssignmentValue {
        member_epoch: MemberEpoch { 0.. },
        previous_member_epoch: MemberEpoch { 0.. },
        /// Always `MEMBER_STABLE`: a share group revokes nothing.
        state: i8 { 0.. },
        assigned_partitions: Vec<TopicPartitions> { 0.. },
    }
}

crate::versioned! {
    versions 15..=15, flexible never;

    message ShareGroupStatePartitionMetadataKey {
        group_id: GroupId { 15.. },
    }
}

crate::versioned! {
    versions 0..=0, flexible 0..;

    message ShareGroupStatePartitionMetadataValue {
        /// A topic may have several entries, which differ in their tagged fields.
        initializing_topics: Vec<TopicPartitionsInfo> { 0.. },
        initialized_topics: Vec<TopicPartitionsInfo> { 0.. },
        deleting_topics: Vec<DeletingTopic> { 0.. },
        /// Ottla's extension, for mirror topics.
        mirrored_starts: Vec<MirroredStart> { 0.., tag 10460 },
    }

    struct MirroredStart {
        topic_id: TopicId { 0.. },
        partition: PartitionIndex { 0.. },
        /// The start offset that the mirror has copied last; -1 = an administrator has set another since.
        offset: Offset { 0.. },
    }

    struct TopicPartitionsInfo {
        topic_id: TopicId { 0.. },
        topic_name: TopicName { 0.. },
        partitions: Vec<PartitionIndex> { 0.. },
        /// Ottla's extension: the `sequence` of the InitializeShareGroupState request.
        sequence: i64 { 0.., tag 10000, default -1 },
        /// Ottla's extension: its start offset, so that the next coordinator can repeat it.
        start_offset: Offset { 0.., tag 10001, default Offset(-1) },
    }

    struct DeletingTopic {
        topic_id: TopicId { 0.. },
        topic_name: TopicName { 0.. },
        /// Ottla's extension: the `sequence` of the DeleteShareGroupState request.
        sequence: i64 { 0.., tag 10000, default -1 },
        /// Ottla's extension: its partitions, since the topic itself may be gone.
        partitions: Vec<PartitionIndex> { 0.., tag 10001 },
    }
}

//! Type 5: a consumer group member's metadata and subscription (KIP-848).

use bytes::Bytes;

use crate::{GroupId, GroupInstanceId, MemberId, TopicName};

crate::versioned! {
    versions 5..=5, flexible never;

    message ConsumerGroupMemberMetadataKey {
        group_id: GroupId { 5.. },
        member_id: MemberId { 5.. },
    }
}

crate::versioned! {
    versions 0..=0, flexible 0..;

    message ConsumerGroupMemberMetadataValue {
        instance_id: Option<GroupInstanceId> { 0.. },
        rack_id: Option<String> { 0.. },
        client_id: String { 0.. },
        client_host: String { 0.. },
        subscribed_topic_names: Vec<TopicName> { 0.. },
        /// In RE2 syntax.
        subscribed_topic_regex: Option<String> { 0.. },
        rebalance_timeout_ms: i32 { 0.., default -1 },
        /// Null = the coordinator chooses.
        server_assignor: Option<String> { 0.. },
        /// Null = the member uses the consumer protocol.
        classic_member_metadata: Option<ClassicMemberMetadata> { 0.., tag 0 },
    }

    /// The JoinGroup parameters of a member that uses the classic protocol.
    struct ClassicMemberMetadata {
        session_timeout_ms: i32 { 0.. },
        supported_protocols: Vec<ClassicProtocol> { 0.. },
    }

    struct ClassicProtocol {
        name: String { 0.. },
        metadata: Bytes { 0.. },
    }
}

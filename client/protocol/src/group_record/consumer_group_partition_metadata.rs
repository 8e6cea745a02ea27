//! Type 4: the metadata of a consumer group's subscribed topics. Kafka 4.1 replaced it with a hash
//! (KIP-1101), so it is only read and deleted.

use crate::{GroupId, PartitionIndex, TopicId, TopicName};

crate::versioned! {
    versions 4..=4, flexible never;

    message ConsumerGroupPartitionMetadataKey {
        group_id: GroupId { 4.. },
    }
}

crate::versioned! {
    versions 0..=0, flexible 0..;

    message ConsumerGroupPartitionMetadataValue {
        topics: Vec<TopicMetadata> { 0.. },
    }

    struct TopicMetadata {
        topic_id: TopicId { 0.. },
        topic_name: TopicName { 0.. },
        num_partitions: i32 { 0.. },
        partition_metadata: Vec<PartitionMetadata> { 0.. },
    }

    struct PartitionMetadata {
        partition: PartitionIndex { 0.. },
        racks: Vec<String> { 0.. },
    }
}

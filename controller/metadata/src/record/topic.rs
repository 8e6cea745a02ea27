//! Topic records.

use protocol::{TopicId, TopicName};

protocol::stored! {
    /// A new topic. Its partition records follow, starting at partition 0.
    type 10, versions 0..=0;
    TopicRecord {
        name: TopicName { 0.. },
        /// Never reused, even if a topic with the same name is created later. The id of a deleted
        /// topic brings that topic back.
        topic_id: TopicId { 0.. },
    }

    /// Whether a topic gains replicas when the cluster gains brokers. Without this record, only the
    /// coordinators' topics do. It lasts for as long as the topic exists or can be undeleted.
    type 15, versions 0..=0;
    TopicGrowthRecord {
        topic_id: TopicId { 0.. },
        grows: bool { 0.. },
    }

    /// Deletes a topic with its partitions and its configuration.
    type 13, versions 0..=0;
    RemoveTopicRecord {
        topic_id: TopicId { 0.. },
    }
}

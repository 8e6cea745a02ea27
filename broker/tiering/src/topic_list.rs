//! The list of a cluster's topics, from which a restore learns what the bucket lacks. It holds no records, and no
//! topic is created from it.

use protocol::Timestamp;

use crate::{Descent, TopicDescription, Upload};

protocol::stored! {
    /// The users' topics, tiered or not.
    type 9, versions 0..=0;
    TopicsUpload {
        uploaded_at: Timestamp { 0.. },
        /// It has no position in a topic's log.
        descent: Descent { 0.. },
        /// Ascending by name.
        topics: Vec<ListedTopic> { 0.. },
    }
}

impl Upload for TopicsUpload {
    fn descent(&self) -> &Descent {
        &self.descent
    }
}

protocol::wire_struct! {
    /// One topic of the list.
    ListedTopic {
        /// Its configs are the topic's own overrides.
        description: TopicDescription { 0.. },
        /// Whether its `cleanup.policy`, which it may inherit, has `compact`.
        is_compacted: bool { 0.. },
        is_tiered: bool { 0.. },
    }
}

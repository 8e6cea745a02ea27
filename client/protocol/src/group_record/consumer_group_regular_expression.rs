//! Type 16: the topics that match a regular expression in a consumer group's subscriptions
//! (KIP-848).

use crate::{GroupId, Timestamp, TopicName};

crate::versioned! {
    versions 16..=16, flexible never;

    message ConsumerGroupRegularExpressionKey {
        group_id: GroupId { 16.. },
        regular_expression: String { 16.. },
    }
}

crate::versioned! {
    versions 0..=0, flexible 0..;

    message ConsumerGroupRegularExpressionValue {
        topics: Vec<TopicName> { 0.. },
        /// The version of the metadata image that the expression was resolved against.
        version: i64 { 0.. },
        /// When the expression was resolved.
        timestamp: Timestamp { 0.. },
    }
}

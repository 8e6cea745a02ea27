//! The authorization of topics. It precedes every error of a lookup, so that a principal without
//! the right cannot tell whether a topic or a partition exists, or which broker leads it.

use base::security::{Operation, Resource};
use protocol::{ErrorCode, TopicId, TopicName};

use crate::api::{Broker, RequestContext};

/// A topic as a request names it.
#[derive(Clone, Copy, Debug)]
pub(in crate::api) enum TopicRef<'a> {
    Id(TopicId),
    Name(&'a TopicName),
}

/// Errors: TOPIC_AUTHORIZATION_FAILED.
pub(in crate::api) fn authorize(
    broker: &Broker,
    context: &RequestContext,
    operation: Operation,
    topic: &TopicName,
) -> Result<(), ErrorCode> {
    match context.allows(broker, operation, Resource::Topic(topic)) {
        true => Ok(()),
        false => Err(ErrorCode::TopicAuthorizationFailed),
    }
}

/// Like [`authorize`], for a name or an id. As in Kafka, an unknown id gets UNKNOWN_TOPIC_ID from
/// anyone: it has no name to authorize, and ids cannot be guessed.
pub(in crate::api) fn authorize_named(
    broker: &Broker,
    context: &RequestContext,
    operation: Operation,
    topic: TopicRef<'_>,
) -> Result<(), ErrorCode> {
    match topic {
        _ if !broker.authorizer.is_enabled() => Ok(()),
        TopicRef::Name(name) => authorize(broker, context, operation, name),
        TopicRef::Id(id) => {
            let image = broker.image();
            let topic = image.topics().by_id(id).ok_or(ErrorCode::UnknownTopicId)?;
            authorize(broker, context, operation, &topic.name)
        }
    }
}

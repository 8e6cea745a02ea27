//! DeleteTopics: deletes topics by name or id. Forwarded to the active controller.

use std::sync::Arc;

use ::metadata::ClusterImage;
use controller::Controller;
use protocol::{
    ErrorCode, TopicId,
    api::delete_topics::{
        DeletableTopicResult, DeleteTopicState, DeleteTopicsRequest, DeleteTopicsResponse,
    },
};

use crate::{
    api::{Broker, RequestContext, active_controller::decide_or_forward, throttling::mutations},
    security::{Operation, Resource},
};

/// The first version with the `topics` field, whose entries hold a name or an id.
const STATES_FROM: i16 = 6;

/// The first version that supports TOPIC_DELETION_DISABLED.
const DISABLED_FROM: i16 = 3;

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DeleteTopicsRequest,
) -> DeleteTopicsResponse {
    let requested = requested_topics(&request, context.api_version);
    let decide = async |controller: &Controller, mut request: DeleteTopicsRequest| {
        if !broker.config.delete_topic_enable {
            return Err(match context.api_version {
                DISABLED_FROM.. => ErrorCode::TopicDeletionDisabled,
                _ => ErrorCode::InvalidRequest,
            });
        }
        let image = controller.image();
        let (allowed, denied): (Vec<_>, Vec<_>) = requested
            .iter()
            .cloned()
            .partition(|topic| may_delete(&broker, &context, &image, topic));
        // `allowed` includes the entries of `topic_names`, which would otherwise get two results.
        request.topic_names.clear();
        request.topics = allowed;
        let mut response = mutations::delete_topics(&broker, &context, controller, request).await?;
        response.responses.extend(error_results(denied, ErrorCode::TopicAuthorizationFailed));
        Ok(response)
    };
    let is_visible = |image: &ClusterImage, response: &DeleteTopicsResponse| {
        let mut deleted = response.responses.iter().filter(|topic| topic.error_code.is_none());
        deleted.all(|topic| match (&topic.name, topic.topic_id) {
            (Some(name), TopicId::ZERO) => image.topics().get(name.as_str()).is_none(),
            (_, id) => image.topics().by_id(id).is_none(),
        })
    };
    let decided = decide_or_forward(&broker, &context, request, decide, is_visible).await;
    decided.unwrap_or_else(|error_code| DeleteTopicsResponse {
        responses: error_results(requested, error_code).collect(),
        ..DeleteTopicsResponse::default()
    })
}

/// The requested topics, normalized to the form of version 6 and later.
fn requested_topics(request: &DeleteTopicsRequest, version: i16) -> Vec<DeleteTopicState> {
    if version >= STATES_FROM {
        return request.topics.clone();
    }
    let names = request.topic_names.iter().cloned();
    names.map(|name| DeleteTopicState { name: Some(name), ..DeleteTopicState::default() }).collect()
}

/// An unknown topic id passes: the controller responds with UNKNOWN_TOPIC_ID.
fn may_delete(
    broker: &Broker,
    context: &RequestContext,
    image: &ClusterImage,
    topic: &DeleteTopicState,
) -> bool {
    let by_id = || image.topics().by_id(topic.topic_id).map(|topic| &topic.name);
    topic
        .name
        .as_ref()
        .or_else(by_id)
        .is_none_or(|name| context.allows(broker, Operation::Delete, Resource::Topic(name)))
}

fn error_results(
    topics: Vec<DeleteTopicState>,
    error_code: ErrorCode,
) -> impl Iterator<Item = DeletableTopicResult> {
    topics.into_iter().map(move |DeleteTopicState { name, topic_id }| DeletableTopicResult {
        name,
        topic_id,
        error_code,
        ..DeletableTopicResult::default()
    })
}

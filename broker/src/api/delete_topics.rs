//! DeleteTopics: deletes topics by name or id. Forwarded to the active controller.

use std::sync::Arc;

use ::metadata::ClusterImage;
use base::security::{Operation, Resource};
use controller::Controller;
use protocol::{
    ErrorCode, TopicId, TopicName,
    api::delete_topics::{
        DeletableTopicResult, DeleteTopicState, DeleteTopicsRequest, DeleteTopicsResponse,
    },
};

use super::shared::{active_controller::decide_or_forward, throttling::mutations};
use crate::api::{Broker, RequestContext};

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
        let image = controller.image();
        if image.configs().is_turned_off("delete.topic.enable", &broker.config.static_overrides) {
            return Err(match context.api_version {
                DISABLED_FROM.. => ErrorCode::TopicDeletionDisabled,
                _ => ErrorCode::InvalidRequest,
            });
        }
        let (mut allowed, mut refused) = (Vec::new(), Vec::new());
        for topic in &requested {
            match refusal(&broker, &context, &image, topic) {
                Some(result) => refused.push(result),
                None => allowed.push(topic.clone()),
            }
        }
        // `allowed` includes the entries of `topic_names`, which would otherwise get two results.
        request.topic_names.clear();
        request.topics = allowed;
        let mut response = mutations::delete_topics(&broker, &context, controller, request).await?;
        response.responses.extend(refused);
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

/// The result for a topic that the principal may not delete. Without Describe, it tells neither
/// whether a name exists, nor the name of an id.
fn refusal(
    broker: &Broker,
    context: &RequestContext,
    image: &ClusterImage,
    topic: &DeleteTopicState,
) -> Option<DeletableTopicResult> {
    if context.may_see(broker, Operation::Delete, Resource::Cluster) {
        return None;
    }
    let refuse = |name: Option<&TopicName>, error_code| {
        let (name, topic_id) = (name.cloned(), topic.topic_id);
        Some(DeletableTopicResult { name, topic_id, error_code, ..Default::default() })
    };
    let name = match (&topic.name, topic.topic_id) {
        (Some(name), _) => name,
        // The controller refuses an entry without a name and an id.
        (None, TopicId::ZERO) => return None,
        (None, id) => match image.topics().by_id(id) {
            Some(found) => &found.name,
            // The controller decides on a later image, which may have a topic with this id.
            None => return refuse(None, ErrorCode::UnknownTopicId),
        },
    };
    let resource = Resource::Topic(name);
    let may_delete = context.allows(broker, Operation::Delete, resource);
    if !context.may_see(broker, Operation::Describe, resource) {
        refuse(topic.name.as_ref(), ErrorCode::TopicAuthorizationFailed)
    } else if may_delete {
        None
    } else if image.topics().get(name.as_str()).is_none() {
        refuse(Some(name), ErrorCode::UnknownTopicOrPartition)
    } else {
        refuse(Some(name), ErrorCode::TopicAuthorizationFailed)
    }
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

//! CreateTopics: creates topics. Forwarded to the active controller.

use std::sync::Arc;

use ::metadata::ClusterImage;
use base::security::{Operation, Resource};
use controller::Controller;
use protocol::{
    ErrorCode, TopicName,
    api::create_topics::{
        CreatableTopic, CreatableTopicResult, CreateTopicsRequest, CreateTopicsResponse,
        RestoreSource,
    },
};

use super::shared::{active_controller::decide_or_forward, auto_creation, throttling::mutations};
use crate::api::{Broker, RequestContext, metadata::is_internal};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: CreateTopicsRequest,
) -> CreateTopicsResponse {
    let names: Vec<_> = request.topics.iter().map(|topic| topic.name.clone()).collect();
    let validate_only = request.validate_only;
    let decide = async |controller: &Controller, mut request: CreateTopicsRequest| {
        let mut denied = Vec::new();
        request.topics.retain(|topic| {
            let authorized = authorize(&broker, &context, topic);
            authorized
                .map_err(|code| denied.extend(error_results([topic.name.clone()], code)))
                .is_ok()
        });
        let mut response = mutations::create_topics(&broker, &context, controller, request).await?;
        response.topics.iter_mut().for_each(|topic| withhold_configs(&broker, &context, topic));
        response.topics.extend(denied);
        Ok(response)
    };
    let is_visible = |image: &ClusterImage, response: &CreateTopicsResponse| {
        // TOPIC_ALREADY_EXISTS may mean that an earlier attempt created the topic, so wait for it
        // too.
        let exists = |code| matches!(code, ErrorCode::None | ErrorCode::TopicAlreadyExists);
        let mut created = response.topics.iter().filter(|topic| exists(topic.error_code));
        validate_only || created.all(|topic| image.topics().get(topic.name.as_str()).is_some())
    };
    let decided = decide_or_forward(&broker, &context, request, decide, is_visible).await;
    decided.unwrap_or_else(|error_code| CreateTopicsResponse {
        topics: error_results(names, error_code).collect(),
        ..CreateTopicsResponse::default()
    })
}

fn authorize(
    broker: &Broker,
    context: &RequestContext,
    topic: &CreatableTopic,
) -> Result<(), ErrorCode> {
    if !may_create(broker, context, &topic.name) {
        return Err(ErrorCode::TopicAuthorizationFailed);
    }
    // A restore can read, and own, the records of any topic in the bucket.
    let is_restore = topic.restore != RestoreSource::default();
    if is_restore && !context.allows(broker, Operation::Alter, Resource::Cluster) {
        return Err(ErrorCode::ClusterAuthorizationFailed);
    }
    Ok(())
}

fn may_create(broker: &Broker, context: &RequestContext, name: &TopicName) -> bool {
    // A broker creates the coordinators' topics, and needs no right but ClusterAction.
    (is_internal(name) && context.may_see(broker, Operation::ClusterAction, Resource::Cluster))
        || auto_creation::may_create(broker, context, name)
}

/// Leaves only the name and id of a created topic, unless the principal has DescribeConfigs on it.
fn withhold_configs(broker: &Broker, context: &RequestContext, topic: &mut CreatableTopicResult) {
    if topic.error_code.is_none()
        && !context.may_see(broker, Operation::DescribeConfigs, Resource::Topic(&topic.name))
    {
        *topic = CreatableTopicResult {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            topic_config_error_code: ErrorCode::TopicAuthorizationFailed,
            configs: Some(Vec::new()),
            ..CreatableTopicResult::default()
        };
    }
}

fn error_results(
    names: impl IntoIterator<Item = TopicName>,
    error_code: ErrorCode,
) -> impl Iterator<Item = CreatableTopicResult> {
    names.into_iter().map(move |name| CreatableTopicResult {
        name,
        error_code,
        ..CreatableTopicResult::default()
    })
}

//! CreatePartitions: adds partitions to topics. Forwarded to the active controller.

use std::{collections::BTreeSet, sync::Arc};

use ::metadata::ClusterImage;
use base::security::{Operation, Resource};
use controller::Controller;
use protocol::{
    ErrorCode, TopicName,
    api::create_partitions::{
        CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopicResult,
    },
};

use super::shared::{active_controller::decide_or_forward, throttling::mutations};
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: CreatePartitionsRequest,
) -> CreatePartitionsResponse {
    let requested: Vec<_> =
        request.topics.iter().map(|topic| (topic.name.clone(), topic.count)).collect();
    let validate_only = request.validate_only;
    let decide = async |controller: &Controller, mut request: CreatePartitionsRequest| {
        let is_authorized =
            |name: &TopicName| context.allows(&broker, Operation::Alter, Resource::Topic(name));
        let (allowed, denied): (Vec<_>, Vec<_>) = std::mem::take(&mut request.topics)
            .into_iter()
            .partition(|topic| is_authorized(&topic.name));
        request.topics = allowed;
        let mut response =
            mutations::create_partitions(&broker, &context, controller, request).await?;
        let denied = denied.into_iter().map(|topic| topic.name);
        response.results.extend(error_results(denied, ErrorCode::TopicAuthorizationFailed));
        Ok(response)
    };
    let is_visible = |image: &ClusterImage, response: &CreatePartitionsResponse| {
        // INVALID_PARTITIONS may mean that an earlier attempt added the partitions, so wait for
        // those too.
        let exist = |code| matches!(code, ErrorCode::None | ErrorCode::InvalidPartitions);
        let failed = response.results.iter().filter(|result| !exist(result.error_code));
        let failed: BTreeSet<_> = failed.map(|result| &result.name).collect();
        let is_visible = |(name, count): &(TopicName, i32)| {
            failed.contains(name) || has_partitions(image, name, *count)
        };
        validate_only || requested.iter().all(is_visible)
    };
    let decided = decide_or_forward(&broker, &context, request, decide, is_visible).await;
    decided.unwrap_or_else(|error_code| CreatePartitionsResponse {
        results: error_results(requested.into_iter().map(|(name, _)| name), error_code).collect(),
        ..CreatePartitionsResponse::default()
    })
}

/// Whether a topic has at least `count` partitions, or has been deleted.
fn has_partitions(image: &ClusterImage, name: &TopicName, count: i32) -> bool {
    let topic = image.topics().get(name.as_str());
    topic.is_none_or(|topic| {
        usize::try_from(count).is_ok_and(|count| topic.partition_count() >= count)
    })
}

fn error_results(
    names: impl IntoIterator<Item = TopicName>,
    error_code: ErrorCode,
) -> impl Iterator<Item = CreatePartitionsTopicResult> {
    names.into_iter().map(move |name| CreatePartitionsTopicResult {
        name,
        error_code,
        ..CreatePartitionsTopicResult::default()
    })
}

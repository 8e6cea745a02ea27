//! ManageRestore (an Ottla extension): creates the topics for the restore of a backup, or opens them to clients.
//! Forwarded to the active controller.

use std::sync::Arc;

use ::metadata::ClusterImage;
use base::security::{Operation, Resource};
use controller::Controller;
use protocol::{
    ErrorCode, TopicId,
    api::manage_restore::{
        BEGIN, ManageRestoreRequest, ManageRestoreResponse, RestorableTopicResult,
    },
};

use super::shared::{active_controller::decide_or_forward, auto_creation::may_create};
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ManageRestoreRequest,
) -> ManageRestoreResponse {
    let decide = async |controller: &Controller, mut request: ManageRestoreRequest| {
        if !context.allows(&broker, Operation::Alter, Resource::Cluster) {
            return Err(ErrorCode::ClusterAuthorizationFailed);
        }

        // One entry for each topic: its refusal, or `None` if the controller decides it.
        let mut refusals = Vec::with_capacity(request.topics.len());
        request.topics.retain(|topic| {
            let is_allowed = may_create(&broker, &context, &topic.name);
            refusals.push((!is_allowed).then(|| RestorableTopicResult {
                name: topic.name.clone(),
                error_code: ErrorCode::TopicAuthorizationFailed,
                ..RestorableTopicResult::default()
            }));
            is_allowed
        });
        if request.action != BEGIN && request.topics.len() < refusals.len() {
            return Err(ErrorCode::TopicAuthorizationFailed);
        }

        let mut response = controller.manage_restore(request).await?;
        if response.error_code.is_none() {
            let mut decided = std::mem::take(&mut response.topics).into_iter();
            let in_order =
                refusals.into_iter().filter_map(|refusal| refusal.or_else(|| decided.next()));
            response.topics = in_order.collect();
        }
        Ok(response)
    };

    let decided = decide_or_forward(&broker, &context, request, decide, is_visible).await;
    decided.unwrap_or_else(|error_code| ManageRestoreResponse { error_code, ..Default::default() })
}

fn is_visible(image: &ClusterImage, response: &ManageRestoreResponse) -> bool {
    let mut existing = response.topics.iter().filter(|topic| topic.topic_id != TopicId::ZERO);
    existing.all(|topic| {
        let state = image.mirrors().topic(topic.topic_id);
        state.is_some_and(|state| state.is_stopped || !topic.is_finished)
    })
}

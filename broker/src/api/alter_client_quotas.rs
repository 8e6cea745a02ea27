//! AlterClientQuotas: sets and removes quotas. Forwarded to the active controller.

use std::sync::Arc;

use ::metadata::ClusterImage;
use base::security::{Operation, Resource};
use controller::Controller;
use protocol::api::alter_client_quotas::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, EntryResult,
};

use super::shared::active_controller::decide_or_forward;
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: AlterClientQuotasRequest,
) -> AlterClientQuotasResponse {
    let decide = async |controller: &Controller, request: AlterClientQuotasRequest| {
        if !context.allows(&broker, Operation::AlterConfigs, Resource::Cluster) {
            return Err(protocol::ErrorCode::ClusterAuthorizationFailed);
        }
        controller.alter_client_quotas(request).await
    };
    // An image shows the changes once the same request would change nothing in it.
    let is_visible = |image: &ClusterImage, response: &AlterClientQuotasResponse| {
        response.entries.iter().all(|entry| !entry.error_code.is_none())
            || image.alter_client_quotas(&request).records.is_empty()
    };
    let decided = decide_or_forward(&broker, &context, request.clone(), decide, is_visible).await;
    decided.unwrap_or_else(|error_code| {
        let entries = request.entries.into_iter();
        let failed =
            entries.map(|it| EntryResult { error_code, entity: it.entity, ..Default::default() });
        AlterClientQuotasResponse { entries: failed.collect(), ..Default::default() }
    })
}

//! UpdateFeatures: changes finalized feature levels (KIP-584). Forwarded to the active controller.

use std::sync::Arc;

use ::metadata::ClusterImage;
use controller::Controller;
use protocol::{
    ErrorCode,
    api::update_features::{UpdateFeaturesRequest, UpdateFeaturesResponse},
};

use crate::{
    api::{Broker, RequestContext, active_controller::decide_or_forward},
    security::{Operation, Resource},
};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: UpdateFeaturesRequest,
) -> UpdateFeaturesResponse {
    let updates = match request.validate_only {
        true => Vec::new(),
        false => request.feature_updates.clone(),
    };
    let decide = async |controller: &Controller, request: UpdateFeaturesRequest| {
        if !broker.authorize(&context, Operation::Alter, Resource::Cluster) {
            return Err(ErrorCode::ClusterAuthorizationFailed);
        }
        controller.update_features(request, context.api_version).await
    };
    let is_visible = |image: &ClusterImage, response: &UpdateFeaturesResponse| {
        let mut updates = updates.iter();
        !response.error_code.is_none()
            || updates
                .all(|update| image.features().level(&update.feature) == update.max_version_level)
    };
    let decided = decide_or_forward(&broker, &context, request, decide, is_visible).await;
    decided.unwrap_or_else(|error_code| UpdateFeaturesResponse {
        error_code,
        ..UpdateFeaturesResponse::default()
    })
}

//! UpdateFeatures: changes finalized feature levels (KIP-584). Forwarded to the active controller.

use std::sync::Arc;

use ::metadata::{ClusterImage, Feature, MetadataVersion};
use base::security::{Operation, Resource};
use controller::Controller;
use protocol::{
    ErrorCode,
    api::update_features::{UpdateFeaturesRequest, UpdateFeaturesResponse},
};

use super::shared::active_controller::decide_or_forward;
use crate::api::{Broker, RequestContext};

/// The name under which Kafka's tools see `metadata.version`, whose levels are not Kafka's.
pub(super) const METADATA_VERSION_ALIAS: &str = "ottla.metadata.version";

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    mut request: UpdateFeaturesRequest,
) -> UpdateFeaturesResponse {
    // The controller refuses an unauthorized request.
    if let Some(message) = refuse_kafka_release(&request)
        && context.may_see(&broker, Operation::Alter, Resource::Cluster)
    {
        let (error_code, error_message) = (ErrorCode::InvalidUpdateVersion, Some(message));
        return UpdateFeaturesResponse { error_code, error_message, ..Default::default() };
    }
    // The controller knows the feature only by its own name.
    let mut has_alias = false;
    for update in &mut request.feature_updates {
        if update.feature == METADATA_VERSION_ALIAS {
            MetadataVersion::FEATURE.clone_into(&mut update.feature);
            has_alias = true;
        }
    }
    let mut response = update(&broker, &context, request).await;
    for result in &mut response.results {
        if has_alias && result.feature == MetadataVersion::FEATURE {
            METADATA_VERSION_ALIAS.clone_into(&mut result.feature);
        }
    }
    response
}

/// The error for `kafka-features.sh upgrade --release-version`.
fn refuse_kafka_release(request: &UpdateFeaturesRequest) -> Option<String> {
    let Feature { name, min_level, max_level } = Feature::METADATA_VERSION;
    let update = request.feature_updates.iter().find(|update| update.feature == name)?;
    let level = update.max_version_level;
    (level > max_level).then(|| {
        format!(
            "Level {level} of {name} is a release of Apache Kafka. Ottla has its own levels, \
             {min_level} to {max_level}: run `ottla cluster upgrade`, or use \
             --feature {METADATA_VERSION_ALIAS}={max_level}."
        )
    })
}

async fn update(
    broker: &Broker,
    context: &RequestContext,
    request: UpdateFeaturesRequest,
) -> UpdateFeaturesResponse {
    let updates = match request.validate_only {
        true => Vec::new(),
        false => request.feature_updates.clone(),
    };
    let decide = async |controller: &Controller, request: UpdateFeaturesRequest| {
        if !context.allows(broker, Operation::Alter, Resource::Cluster) {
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
    let decided = decide_or_forward(broker, context, request, decide, is_visible).await;
    decided.unwrap_or_else(|error_code| UpdateFeaturesResponse {
        error_code,
        ..UpdateFeaturesResponse::default()
    })
}

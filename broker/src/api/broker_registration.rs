//! BrokerRegistration: a broker registers with the active controller, and gets its broker epoch.

use std::sync::Arc;

use ::metadata::ClusterImage;
use protocol::{
    BrokerId, ErrorCode,
    api::broker_registration::{BrokerRegistrationRequest, BrokerRegistrationResponse, Feature},
};
use tracing::warn;

use super::shared::active_controller::controller_for_cluster_action;
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: BrokerRegistrationRequest,
) -> BrokerRegistrationResponse {
    let (id, features) = (request.broker_id, request.features.clone());
    let result = async {
        let controller = controller_for_cluster_action(&broker, &context)?;
        let result = controller.register_broker(request).await;
        if result
            .as_ref()
            .is_ok_and(|response| response.error_code == ErrorCode::UnsupportedVersion)
        {
            log_feature_mismatch(&controller.image(), id, &features);
        }
        result
    };
    result.await.unwrap_or_else(|error_code| BrokerRegistrationResponse {
        error_code,
        ..BrokerRegistrationResponse::default()
    })
}

/// Logs both feature sets. The response has no field for them, and the rejected broker may be too
/// old to log them itself.
fn log_feature_mismatch(image: &ClusterImage, broker: BrokerId, features: &[Feature]) {
    let finalized = image.features().iter().map(|(name, level)| format!("{name}={level}"));
    let offered = features.iter().map(|feature| {
        format!(
            "{:?} {} to {}",
            feature.name, feature.min_supported_version, feature.max_supported_version
        )
    });
    warn!(
        %broker,
        finalized = finalized.collect::<Vec<_>>().join(", "),
        offered = offered.collect::<Vec<_>>().join(", "),
        "broker registration rejected: it does not support the finalized features; run a \
         version that does"
    );
}

//! UnregisterBroker: removes a broker's registration. Forwarded to the active controller.

use std::sync::Arc;

use ::metadata::ClusterImage;
use base::security::{Operation, Resource};
use controller::Controller;
use protocol::{
    ErrorCode,
    api::unregister_broker::{UnregisterBrokerRequest, UnregisterBrokerResponse},
};

use super::shared::active_controller::decide_or_forward;
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: UnregisterBrokerRequest,
) -> UnregisterBrokerResponse {
    let id = request.broker_id;
    let decide = async |controller: &Controller, request: UnregisterBrokerRequest| {
        if !context.allows(&broker, Operation::Alter, Resource::Cluster) {
            return Err(ErrorCode::ClusterAuthorizationFailed);
        }
        controller.unregister_broker(request).await
    };
    let is_visible = |image: &ClusterImage, response: &UnregisterBrokerResponse| {
        !response.error_code.is_none() || image.brokers().get(id).is_none()
    };
    let decided = decide_or_forward(&broker, &context, request, decide, is_visible).await;
    decided.unwrap_or_else(|error_code| UnregisterBrokerResponse {
        error_code,
        ..UnregisterBrokerResponse::default()
    })
}

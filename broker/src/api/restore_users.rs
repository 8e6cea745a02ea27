//! RestoreUsers (an Ottla extension): creates SCRAM credentials from their stored keys. Forwarded to the active
//! controller.

use std::sync::Arc;

use ::metadata::ClusterImage;
use base::security::{Operation, Resource};
use controller::Controller;
use protocol::{
    ErrorCode, ScramMechanism,
    api::restore_users::{RestoreUsersRequest, RestoreUsersResponse},
};
use tracing::info;

use super::shared::active_controller::decide_or_forward;
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: RestoreUsersRequest,
) -> RestoreUsersResponse {
    let decide = async |controller: &Controller, sent: RestoreUsersRequest| {
        if !context.allows(&broker, Operation::Alter, Resource::Cluster) {
            return Err(ErrorCode::ClusterAuthorizationFailed);
        }
        let response = controller.restore_users(sent).await?;

        let (principal, host) = (&context.principal, context.client_address);
        for (user, mechanism) in restored(&request, &response) {
            info!(?user, mechanism = mechanism.name(), ?principal, %host, "SCRAM credential restored");
        }
        Ok(response)
    };
    let is_visible = |image: &ClusterImage, response: &RestoreUsersResponse| {
        let mut credentials = restored(&request, response).into_iter();
        credentials.all(|(user, mechanism)| image.scram_credential(user, mechanism).is_some())
    };

    let decided = decide_or_forward(&broker, &context, request.clone(), decide, is_visible).await;
    decided.unwrap_or_else(|error_code| RestoreUsersResponse { error_code, ..Default::default() })
}

/// The user and the mechanism of each requested credential that the cluster has now.
fn restored<'a>(
    request: &'a RestoreUsersRequest,
    response: &RestoreUsersResponse,
) -> Vec<(&'a str, ScramMechanism)> {
    let results = request.credentials.iter().zip(&response.results);
    results
        .filter(|(_, result)| !request.validate_only && result.error_code.is_none())
        .filter_map(|(credential, _)| {
            Some((credential.name.as_str(), ScramMechanism::from_code(credential.mechanism)?))
        })
        .collect()
}

//! AlterUserScramCredentials: sets and deletes SCRAM credentials (KIP-554). Forwarded to the active
//! controller.

use std::{collections::BTreeSet, sync::Arc};

use ::metadata::{ClusterImage, scram_credential_record};
use base::security::{Operation, Resource, derive_scram_keys};
use controller::Controller;
use protocol::{
    ErrorCode, ScramMechanism,
    api::alter_user_scram_credentials::{
        AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
        AlterUserScramCredentialsResult,
    },
};
use tracing::info;

use super::shared::active_controller::decide_or_forward;
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: AlterUserScramCredentialsRequest,
) -> AlterUserScramCredentialsResponse {
    let decide = async |controller: &Controller, sent: AlterUserScramCredentialsRequest| {
        if !context.allows(&broker, Operation::Alter, Resource::Cluster) {
            return Err(ErrorCode::ClusterAuthorizationFailed);
        }
        let response = controller.alter_user_scram_credentials(sent, derive_scram_keys).await?;
        log_changes(&context, &request, &response);
        Ok(response)
    };
    let is_visible = |image: &ClusterImage, response: &AlterUserScramCredentialsResponse| {
        is_applied(image, &request, response)
    };
    let decided = decide_or_forward(&broker, &context, request.clone(), decide, is_visible).await;
    decided.unwrap_or_else(|error_code| refuse(&request, error_code))
}

/// The response has no error code of its own, so each user gets the error.
fn refuse(
    request: &AlterUserScramCredentialsRequest,
    error_code: ErrorCode,
) -> AlterUserScramCredentialsResponse {
    let deleted = request.deletions.iter().map(|deletion| &deletion.name);
    let users: BTreeSet<_> = deleted.chain(request.upsertions.iter().map(|it| &it.name)).collect();
    let result = |user: &String| AlterUserScramCredentialsResult {
        user: user.clone(),
        error_code,
        error_message: None,
    };
    let results = users.into_iter().map(result).collect();
    AlterUserScramCredentialsResponse { results, ..Default::default() }
}

fn changed_users(response: &AlterUserScramCredentialsResponse) -> BTreeSet<&String> {
    let changed = response.results.iter().filter(|result| result.error_code.is_none());
    changed.map(|result| &result.user).collect()
}

/// Whether the image shows every change that succeeded.
fn is_applied(
    image: &ClusterImage,
    request: &AlterUserScramCredentialsRequest,
    response: &AlterUserScramCredentialsResponse,
) -> bool {
    let changed = changed_users(response);
    let stored = |name: &str, code| image.scram_credential(name, ScramMechanism::from_code(code)?);
    let mut deletions = request.deletions.iter().filter(|it| changed.contains(&it.name));
    let mut upsertions = request.upsertions.iter().filter(|it| changed.contains(&it.name));
    deletions.all(|it| stored(&it.name, it.mechanism).is_none())
        && upsertions.all(|it| {
            let expected = scram_credential_record(it, derive_scram_keys).ok();
            stored(&it.name, it.mechanism) == expected.as_ref()
        })
}

fn log_changes(
    context: &RequestContext,
    request: &AlterUserScramCredentialsRequest,
    response: &AlterUserScramCredentialsResponse,
) {
    let changed = changed_users(response);
    let deletions = request.deletions.iter().map(|it| (&it.name, it.mechanism, "deleted"));
    let upsertions = request.upsertions.iter().map(|it| (&it.name, it.mechanism, "set"));
    for (user, code, change) in deletions.chain(upsertions).filter(|it| changed.contains(it.0)) {
        let mechanism = ScramMechanism::from_code(code).map(ScramMechanism::name);
        let (principal, host) = (&context.principal, context.client_address);
        info!(?user, mechanism, ?principal, %host, "SCRAM credential {change}");
    }
}

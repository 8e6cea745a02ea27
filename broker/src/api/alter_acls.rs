//! CreateAcls and DeleteAcls. Forwarded to the active controller.

use std::sync::Arc;

use ::metadata::{ACLS_PER_REQUEST_MAX, ClusterImage};
use base::{
    network::ListenerKind,
    security::{Audit, Operation, Resource},
};
use controller::Controller;
use protocol::{
    ErrorCode, Request,
    acl::Acl,
    api::{
        create_acls::{AclCreation, AclCreationResult, CreateAclsRequest, CreateAclsResponse},
        delete_acls::{DeleteAclsFilterResult, DeleteAclsRequest, DeleteAclsResponse},
    },
};
use tokio::time::Instant;

use super::shared::active_controller::decide_or_forward;
use crate::api::{Broker, RequestContext};

pub(super) const NO_AUTHORIZER: &str = "No Authorizer is configured: set authorizer.class.name.";

pub(super) async fn create(
    broker: Arc<Broker>,
    context: RequestContext,
    request: CreateAclsRequest,
) -> CreateAclsResponse {
    let count = request.creations.len();
    let failure = |error_code| {
        let result = AclCreationResult { error_code, error_message: message(error_code, count) };
        CreateAclsResponse { results: vec![result; count], ..CreateAclsResponse::default() }
    };
    let decide = async |controller: &Controller, request: CreateAclsRequest| {
        if let Err(error_code) = check(&broker, &context) {
            return Ok(failure(error_code));
        }
        let creations = request.creations.clone();
        let response = controller.create_acls(request).await?;
        let acls = created(creations, &response);
        Audit::acls_changed(&context.principal, context.client_address, "created", &acls);
        Ok(response)
    };
    let has_success = |response: &CreateAclsResponse| {
        response.results.iter().any(|result| result.error_code.is_none())
    };
    alter(&broker, &context, count, request, decide, has_success).await.unwrap_or_else(failure)
}

pub(super) async fn delete(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DeleteAclsRequest,
) -> DeleteAclsResponse {
    let count = request.filters.len();
    let failure = |error_code| {
        let error_message = message(error_code, count);
        let result = DeleteAclsFilterResult { error_code, error_message, ..Default::default() };
        DeleteAclsResponse { filter_results: vec![result; count], ..DeleteAclsResponse::default() }
    };
    let decide = async |controller: &Controller, request: DeleteAclsRequest| {
        if let Err(error_code) = check(&broker, &context) {
            return Ok(failure(error_code));
        }
        let response = controller.delete_acls(request).await?;
        let acls = deleted(&response);
        Audit::acls_changed(&context.principal, context.client_address, "deleted", &acls);
        Ok(response)
    };
    let has_success = |response: &DeleteAclsResponse| {
        response.filter_results.iter().any(|result| result.error_code.is_none())
    };
    alter(&broker, &context, count, request, decide, has_success).await.unwrap_or_else(failure)
}

fn created(creations: Vec<AclCreation>, response: &CreateAclsResponse) -> Vec<Acl> {
    let results = creations.into_iter().zip(&response.results);
    let created = results.filter(|(_, result)| result.error_code.is_none());
    created.filter_map(|(creation, _)| Acl::try_from(creation).ok()).collect()
}

fn deleted(response: &DeleteAclsResponse) -> Vec<Acl> {
    let matching = response.filter_results.iter().flat_map(|result| &result.matching_acls);
    matching.filter_map(|acl| Acl::try_from(acl.clone()).ok()).collect()
}

fn check(broker: &Broker, context: &RequestContext) -> Result<(), ErrorCode> {
    if !context.allows(broker, Operation::Alter, Resource::Cluster) {
        return Err(ErrorCode::ClusterAuthorizationFailed);
    }
    context.authorizer(broker).is_enabled().then_some(()).ok_or(ErrorCode::SecurityDisabled)
}

/// Decides or forwards a request with `count` items. A change is in force on the forwarding broker
/// before it responds, unless the controller becomes unreachable just then.
async fn alter<R: Request + Sync>(
    broker: &Broker,
    context: &RequestContext,
    count: usize,
    request: R,
    decide: impl AsyncFnOnce(&Controller, R) -> Result<R::Response, ErrorCode>,
    has_success: impl FnOnce(&R::Response) -> bool,
) -> Result<R::Response, ErrorCode> {
    if count > ACLS_PER_REQUEST_MAX {
        return Err(ErrorCode::PolicyViolation);
    }
    // The image cannot show a deletion: it may not have had the ACL yet.
    let is_visible = |_: &ClusterImage, _: &R::Response| true;
    let response = decide_or_forward(broker, context, request, decide, is_visible).await?;
    if context.connection.kind == ListenerKind::Broker && has_success(&response) {
        let _is_current = broker.read_barrier.wait(Instant::now()).await;
    }
    Ok(response)
}

/// The message is repeated for each item, so an oversized request gets none.
fn message(error_code: ErrorCode, count: usize) -> Option<String> {
    let has_message = error_code == ErrorCode::SecurityDisabled && count <= ACLS_PER_REQUEST_MAX;
    has_message.then(|| NO_AUTHORIZER.to_owned())
}

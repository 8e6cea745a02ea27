//! The steps that AlterConfigs and IncrementalAlterConfigs share: authorize each resource, have the
//! active controller decide, and wait until the local image shows the change.

use std::collections::BTreeSet;

use ::metadata::{ClusterImage, ConfigResource, ResourceType, config::Overrides};
use base::security::Operation;
use controller::Controller;
use protocol::{ErrorCode, Request, api::incremental_alter_configs::AlterConfigsResourceResponse};

use super::{active_controller::decide_or_forward, config_access, tls_alteration};
use crate::api::{Broker, RequestContext};

/// A request that alters the configuration of resources.
pub(in crate::api) trait Alteration: Request + Sync {
    type Resource: Clone;

    fn resources(&mut self) -> &mut Vec<Self::Resource>;

    fn validate_only(&self) -> bool;

    /// The resource's type and name.
    fn id(resource: &Self::Resource) -> (i8, &str);

    /// Whether an image shows the requested configuration of a resource.
    fn is_applied(image: &ClusterImage, id: &ConfigResource, resource: &Self::Resource) -> bool;

    /// Applies a resource's SET and DELETE operations to its configuration. Returns the keys that
    /// they name.
    fn apply(resource: &Self::Resource, config: &mut Overrides) -> Vec<String>;

    fn results(response: &Self::Response) -> &[AlterConfigsResourceResponse];

    fn response(results: Vec<AlterConfigsResourceResponse>) -> Self::Response;

    fn decide(
        self,
        controller: &Controller,
    ) -> impl Future<Output = Result<Self::Response, ErrorCode>> + Send;
}

pub(in crate::api) async fn alter<R: Alteration>(
    broker: &Broker,
    context: &RequestContext,
    mut request: R,
) -> R::Response {
    let validate_only = request.validate_only();
    let changes_stores = tls_alteration::check(broker, context, &mut request).await;
    let response = alter_on_controller(broker, context, request).await;
    match changes_stores {
        Ok(true) if !validate_only => broker.tls.reload().await,
        Ok(_) => {}
        Err(refusal) => return R::response([R::results(&response), &[refusal]].concat()),
    }
    response
}

async fn alter_on_controller<R: Alteration>(
    broker: &Broker,
    context: &RequestContext,
    mut request: R,
) -> R::Response {
    let (resources, validate_only) = (request.resources().clone(), request.validate_only());
    let decide = async |controller: &Controller, mut request: R| {
        let mut denied = Vec::new();
        request.resources().retain(|resource| {
            let id = R::id(resource);
            let authorized = config_access::authorize(broker, context, Operation::AlterConfigs, id);
            authorized.map_err(|error| denied.push(failure(id, error))).is_ok()
        });
        let response = request.decide(controller).await?;
        Ok(R::response([R::results(&response), &denied].concat()))
    };
    let is_visible = |image: &ClusterImage, response: &R::Response| {
        validate_only || all_applied::<R>(image, &resources, R::results(response))
    };
    let decided = decide_or_forward(broker, context, request, decide, is_visible).await;
    decided.unwrap_or_else(|error| {
        R::response(resources.iter().map(|resource| failure(R::id(resource), error)).collect())
    })
}

/// Whether an image shows the change of every resource that was altered without an error.
fn all_applied<R: Alteration>(
    image: &ClusterImage,
    resources: &[R::Resource],
    results: &[AlterConfigsResourceResponse],
) -> bool {
    let altered = results.iter().filter(|result| result.error_code.is_none());
    let altered: BTreeSet<_> =
        altered.map(|result| (result.resource_type, result.resource_name.as_str())).collect();
    resources.iter().filter(|resource| altered.contains(&R::id(resource))).all(|resource| {
        let (code, name) = R::id(resource);
        ResourceType::from_code(code).is_none_or(|kind| {
            R::is_applied(image, &ConfigResource { kind, name: name.to_owned() }, resource)
        })
    })
}

pub(in crate::api) fn failure(
    (resource_type, name): (i8, &str),
    error_code: ErrorCode,
) -> AlterConfigsResourceResponse {
    AlterConfigsResourceResponse {
        error_code,
        error_message: None,
        resource_type,
        resource_name: name.to_owned(),
    }
}

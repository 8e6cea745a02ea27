//! The steps that AlterConfigs and IncrementalAlterConfigs share: authorize each resource, have the
//! active controller decide, and wait until the local image shows the change.

use std::{collections::BTreeSet, mem};

use ::metadata::{ClusterImage, ConfigResource, ResourceType, config::Overrides};
use base::{network::ListenerKind, security::Operation};
use controller::Controller;
use protocol::{ErrorCode, Request, api::incremental_alter_configs::AlterConfigsResourceResponse};
use tokio::time::Instant;

use super::{active_controller::decide_or_forward, config_access, tls_alteration};
use crate::api::{Broker, RequestContext};

/// A request that alters the configuration of resources.
pub(in crate::api) trait Alteration: Request + Sync {
    type Resource: Clone;

    fn resources(&mut self) -> &mut Vec<Self::Resource>;

    fn validate_only(&self) -> bool;

    /// This request with `validate_only`.
    fn dry_run(&self) -> Self;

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
    let decided = if context.connection.kind == ListenerKind::Broker && !validate_only {
        forward(broker, context, &request, &resources).await
    } else {
        decide_or_forward(broker, context, request, decide, |_, _| true).await
    };
    decided.unwrap_or_else(|error| {
        R::response(resources.iter().map(|resource| failure(R::id(resource), error)).collect())
    })
}

/// Forwards a change, and waits a limited time until the local image shows it.
///
/// An attempt without a response may have been committed, and a second copy would then undo the
/// changes that other clients have made since. So a retry first reads the current values.
async fn forward<R: Alteration>(
    broker: &Broker,
    context: &RequestContext,
    request: &R,
    resources: &[R::Resource],
) -> Result<R::Response, ErrorCode> {
    let (forwarder, metadata) = (&broker.forwarder, &broker.cluster.metadata);
    let (before, dry_run) = (&metadata.owned_image(), &request.dry_run());
    let attempt = |is_retry: bool| async move {
        let mut request = request;
        if is_retry {
            broker.read_barrier.wait(Instant::now()).await.map_err(|_| ErrorCode::NotController)?;
            let now = metadata.owned_image();
            if resources.iter().any(|it| has_changed::<R>(before, &now, it)) {
                if !resources.iter().all(|it| is_applied::<R>(&now, it)) {
                    return Err(ErrorCode::RequestTimedOut);
                }
                // Nothing is left to write, but the controller must authorize the client.
                request = dry_run;
            }
        }
        forwarder.try_forward(context.requester(), request, context.api_version).await
    };
    let mut is_retry = false;
    let response = forwarder.with_retries(|| attempt(mem::replace(&mut is_retry, true))).await?;
    metadata.wait_until(|image| all_applied::<R>(image, resources, R::results(&response))).await;
    Ok(response)
}

/// Whether two images differ in a key that the request would write.
fn has_changed<R: Alteration>(
    before: &ClusterImage,
    now: &ClusterImage,
    resource: &R::Resource,
) -> bool {
    config_resource(R::id(resource)).is_some_and(|id| {
        let keys = R::apply(resource, &mut now.configs().of(&id).clone());
        keys.iter().any(|key| before.configs().get(&id, key) != now.configs().get(&id, key))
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
    resources.iter().filter(|it| altered.contains(&R::id(it))).all(|it| is_applied::<R>(image, it))
}

fn is_applied<R: Alteration>(image: &ClusterImage, resource: &R::Resource) -> bool {
    config_resource(R::id(resource)).is_none_or(|id| R::is_applied(image, &id, resource))
}

fn config_resource((code, name): (i8, &str)) -> Option<ConfigResource> {
    Some(ConfigResource { kind: ResourceType::from_code(code)?, name: name.to_owned() })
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

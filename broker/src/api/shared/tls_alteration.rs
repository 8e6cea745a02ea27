//! Changes of this broker's key stores and trust stores through AlterConfigs and
//! IncrementalAlterConfigs (KIP-226). Only the broker can check them, since it has the files.

use ::metadata::{
    ConfigResource, ResourceType,
    config::{Overrides, listener_tls_key},
};
use base::security::{Operation, Resource};
use protocol::{ErrorCode, api::incremental_alter_configs::AlterConfigsResourceResponse};

use super::config_alteration::{Alteration, failure};
use crate::api::{Broker, RequestContext};

/// Checks a request's changes of this broker's stores. `Ok(true)` if it has any. A resource with an
/// invalid change is taken out of the request, and its result is the error.
pub(in crate::api) async fn check<R: Alteration>(
    broker: &Broker,
    context: &RequestContext,
    request: &mut R,
) -> Result<bool, AlterConfigsResourceResponse> {
    if !broker.tls.is_used() || !broker.config.roles.broker {
        return Ok(false);
    }
    let is_own = |resource: &R::Resource| {
        let (code, name) = R::id(resource);
        code == ResourceType::Broker.code() && name.parse() == Ok(broker.id().0)
    };
    let Some(resource) = request.resources().iter().find(|it| is_own(it)) else { return Ok(false) };
    let mut desired: Overrides =
        broker.image().configs().of(&ConfigResource::broker(broker.id())).clone();
    let mut named = R::apply(resource, &mut desired);
    named.retain(|key| listener_tls_key(key).is_some());
    if named.is_empty() {
        return Ok(false);
    }
    let mut refusal = failure(R::id(resource), ErrorCode::ClusterAuthorizationFailed);
    // No file is opened for a client without the right (CVE-2026-112375).
    if context.allows(broker, Operation::AlterConfigs, Resource::Cluster) {
        let is_affected = move |prefix: &str| named.iter().any(|key| key.starts_with(prefix));
        let Err(reason) = broker.tls.validate(desired, is_affected).await else { return Ok(true) };
        refusal.error_code = ErrorCode::InvalidConfig;
        refusal.error_message = Some(format!("Invalid TLS configuration: {reason}."));
    }
    request.resources().retain(|it| !is_own(it));
    Err(refusal)
}

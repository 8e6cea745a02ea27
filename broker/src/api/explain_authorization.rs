//! ExplainAuthorization (an Ottla extension): whether this broker allows an access, and why.
//!
//! It needs Describe on the cluster, as DescribeAcls does. Any other client may ask about its own
//! access, and learns only its principal, its address and the result.

use std::{net::IpAddr, sync::Arc};

use base::security::{Operation, Resource, ResourceType};
use protocol::{
    ErrorCode,
    acl::{Access, Explanation, Reason},
    api::explain_authorization::{ExplainAuthorizationRequest, ExplainAuthorizationResponse},
};
use tokio::time::Instant;

use crate::api::{Broker, RequestContext};

type Failure = (ErrorCode, Option<&'static str>);

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ExplainAuthorizationRequest,
) -> ExplainAuthorizationResponse {
    match explain(&broker, &context, request).await {
        Ok(explanation) => ExplainAuthorizationResponse {
            principal: explanation.access.principal,
            host: explanation.access.host.as_ref().map(IpAddr::to_string),
            is_allowed: explanation.is_allowed,
            reason: explanation.reason.code(),
            acls: explanation.acls.into_iter().map(Into::into).collect(),
            ..ExplainAuthorizationResponse::default()
        },
        Err((error_code, message)) => ExplainAuthorizationResponse {
            error_code,
            error_message: message.map(str::to_owned),
            ..ExplainAuthorizationResponse::default()
        },
    }
}

async fn explain(
    broker: &Broker,
    context: &RequestContext,
    request: ExplainAuthorizationRequest,
) -> Result<Explanation, Failure> {
    let authorizer = context.authorizer(broker);
    if request.principal.is_empty() && request.host.is_none() {
        if !context.may_see(broker, Operation::Describe, Resource::Cluster) {
            let access = access(context, request)?;
            let is_allowed =
                authorizer.may_access(&context.principal, context.client_address, &access);
            return Ok(Explanation::new(access, is_allowed, Reason::Withheld));
        }
    } else if !context.allows(broker, Operation::Describe, Resource::Cluster) {
        return Err((ErrorCode::ClusterAuthorizationFailed, None));
    }
    let access = access(context, request)?;
    if authorizer.is_enabled() {
        let _is_current = broker.read_barrier.wait(Instant::now()).await;
    }
    authorizer.explain(access).ok_or((ErrorCode::BrokerNotAvailable, None))
}

fn access(
    context: &RequestContext,
    request: ExplainAuthorizationRequest,
) -> Result<Access, Failure> {
    let invalid = |message| (ErrorCode::InvalidRequest, Some(message));
    let operation = Operation::from_code(request.operation).filter(|it| *it != Operation::All);
    let operation =
        operation.ok_or_else(|| invalid("The operation must be a single known one."))?;
    let of = ResourceType::from_code(request.resource_type);
    let of = of.ok_or_else(|| invalid("The resource type is unknown."))?;
    let host = request.host.as_deref().map(str::parse::<IpAddr>).transpose();
    let host = host.map_err(|_| invalid("The host must be an IP address."))?;
    let (principal, host) = match request.principal.as_str() {
        "" => (context.principal.as_str(), host.or(Some(context.client_address))),
        named if named.contains(':') => (named, host),
        _ => return Err(invalid("The principal needs its type, as in User:alice.")),
    };
    let host = host.map(|host| host.to_canonical());
    Ok(Access::new(principal, operation, of, request.resource_name).with_host(host))
}

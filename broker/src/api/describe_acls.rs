//! DescribeAcls: lists the ACLs that match a filter, from this node's metadata.

use std::sync::Arc;

use base::{
    network::ListenerKind,
    runtime::offload::{self, Lane},
    security::{Operation, Resource},
};
use protocol::{
    ErrorCode,
    acl::AclFilter,
    api::describe_acls::{DescribeAclsRequest, DescribeAclsResource, DescribeAclsResponse},
};
use tokio::time::Instant;

use crate::api::{Broker, RequestContext, alter_acls::NO_AUTHORIZER};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DescribeAclsRequest,
) -> DescribeAclsResponse {
    match describe(&broker, &context, request).await {
        Ok(resources) => DescribeAclsResponse { resources, ..DescribeAclsResponse::default() },
        Err((error_code, error_message)) => {
            DescribeAclsResponse { error_code, error_message, ..DescribeAclsResponse::default() }
        }
    }
}

async fn describe(
    broker: &Broker,
    context: &RequestContext,
    request: DescribeAclsRequest,
) -> Result<Vec<DescribeAclsResource>, (ErrorCode, Option<String>)> {
    if !context.allows(broker, Operation::Describe, Resource::Cluster) {
        return Err((ErrorCode::ClusterAuthorizationFailed, None));
    }
    let authorizer = context.authorizer(broker);
    if !authorizer.is_enabled() {
        return Err((ErrorCode::SecurityDisabled, Some(NO_AUTHORIZER.to_owned())));
    }
    let filter = AclFilter::try_from(request)
        .map_err(|invalid| (ErrorCode::InvalidRequest, Some(invalid.to_string())))?;
    if context.connection.kind == ListenerKind::Broker {
        // Without an active controller, the ACLs in force here are still the best answer.
        let _is_current = broker.read_barrier.wait(Instant::now()).await;
    }

    offload::leave_worker(Lane::Listings).await;
    let resources =
        authorizer.with_acls(|acls| DescribeAclsResource::group(acls.matching(&filter)));
    let not_loaded = "This controller has not loaded the current ACLs yet.";
    resources.ok_or_else(|| (ErrorCode::NotController, Some(not_loaded.to_owned())))
}

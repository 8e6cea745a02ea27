//! DescribeUpgrade (an Ottla extension): when `metadata.version` rises by itself. Forwarded to the
//! active controller.

use std::sync::Arc;

use base::security::{Operation, Resource};
use controller::Controller;
use protocol::{
    ErrorCode,
    api::describe_upgrade::{DescribeUpgradeRequest, DescribeUpgradeResponse},
};

use super::shared::active_controller::decide_or_forward;
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DescribeUpgradeRequest,
) -> DescribeUpgradeResponse {
    let describe = async |controller: &Controller, request: DescribeUpgradeRequest| {
        if !context.allows(&broker, Operation::Describe, Resource::Cluster) {
            return Err(ErrorCode::ClusterAuthorizationFailed);
        }
        controller.describe_upgrade(request).await
    };

    let result = decide_or_forward(&broker, &context, request, describe, |_, _| true).await;
    result.unwrap_or_else(|error_code| DescribeUpgradeResponse {
        error_code,
        ..DescribeUpgradeResponse::default()
    })
}

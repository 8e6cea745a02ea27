//! DescribeBalancer (an Ottla extension): the state of automatic balancing. Forwarded to the active
//! controller.

use std::sync::Arc;

use base::security::{Operation, Resource};
use controller::Controller;
use protocol::{
    ErrorCode,
    api::describe_balancer::{DescribeBalancerRequest, DescribeBalancerResponse},
};

use super::shared::active_controller::decide_or_forward;
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DescribeBalancerRequest,
) -> DescribeBalancerResponse {
    let describe = async |controller: &Controller, request: DescribeBalancerRequest| {
        if !context.allows(&broker, Operation::Describe, Resource::Cluster) {
            return Err(ErrorCode::ClusterAuthorizationFailed);
        }
        controller.describe_balancer(&request).await
    };
    let result = decide_or_forward(&broker, &context, request, describe, |_, _| true).await;
    result.unwrap_or_else(|error_code| DescribeBalancerResponse {
        error_code,
        ..DescribeBalancerResponse::default()
    })
}

//! DescribeClientQuotas: returns the quotas that match a filter, from this broker's image.

use std::sync::Arc;

use base::security::{Operation, Resource};
use protocol::{
    ErrorCode,
    api::describe_client_quotas::{DescribeClientQuotasRequest, DescribeClientQuotasResponse},
};

use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DescribeClientQuotasRequest,
) -> DescribeClientQuotasResponse {
    if !context.allows(&broker, Operation::DescribeConfigs, Resource::Cluster) {
        let error_code = ErrorCode::ClusterAuthorizationFailed;
        return DescribeClientQuotasResponse { error_code, ..Default::default() };
    }
    broker.image().client_quotas().describe(&request)
}

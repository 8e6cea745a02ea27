//! DescribeUserScramCredentials: lists users' mechanisms and iteration counts (KIP-554).

use std::sync::Arc;

use base::{
    runtime::offload::{self, Lane},
    security::{Operation, Resource},
};
use protocol::{
    ErrorCode,
    api::describe_user_scram_credentials::{
        DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
        DescribeUserScramCredentialsResult, UserName,
    },
};
use tokio::time::Instant;

use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    if !context.allows(&broker, Operation::Describe, Resource::Cluster) {
        let error_code = ErrorCode::ClusterAuthorizationFailed;
        let result = |UserName { name }| DescribeUserScramCredentialsResult {
            user: name,
            error_code,
            ..Default::default()
        };
        let results = request.users.into_iter().flatten().map(result).collect();
        return DescribeUserScramCredentialsResponse { error_code, results, ..Default::default() };
    }
    // Includes every acknowledged change. Without an active controller, the local image must do.
    let _ = broker.read_barrier.wait(Instant::now()).await;

    offload::leave_worker(Lane::Listings).await;
    broker.image().describe_user_scram_credentials(&request)
}

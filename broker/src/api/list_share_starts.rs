//! ListShareStarts (an Ottla extension): the lowest start offsets of share groups, for retention.

use std::sync::Arc;

use base::security::{Operation, Resource};
use protocol::{
    ErrorCode,
    api::list_share_starts::{ListShareStartsRequest, ListShareStartsResponse},
};

use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ListShareStartsRequest,
) -> ListShareStartsResponse {
    let listed = match context.allows(&broker, Operation::ClusterAction, Resource::Cluster) {
        true => broker.share_coordinator.list_starts(&request).await,
        false => Err(ErrorCode::ClusterAuthorizationFailed),
    };

    match listed {
        Ok(starts) => ListShareStartsResponse { error_code: ErrorCode::None, starts },
        Err(error_code) => ListShareStartsResponse { error_code, starts: Vec::new() },
    }
}

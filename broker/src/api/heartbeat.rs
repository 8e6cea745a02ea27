//! Heartbeat: a member of a classic group renews its session, and learns whether it must rejoin.

use std::sync::Arc;

use base::security::Operation;
use protocol::{
    ErrorCode,
    api::heartbeat::{HeartbeatRequest, HeartbeatResponse},
};

use super::shared::group_access::coordinator_of;
use crate::{
    api::{Broker, RequestContext},
    coordinators::runtime::Work,
};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: HeartbeatRequest,
) -> HeartbeatResponse {
    let coordinator = coordinator_of(&broker, &context, &request.group_id, Operation::Read);
    let result = async {
        let coordinator = coordinator?;
        coordinator.confirm_leadership().await?;
        coordinator.serve(Work::Short, |shard, now| shard.groups().heartbeat(&request, now)).await
    };
    result.await.unwrap_or_else(|error_code| HeartbeatResponse {
        error_code: match error_code {
            // While the coordinator loads, members are presumed alive and need not act.
            ErrorCode::CoordinatorLoadInProgress => ErrorCode::None,
            error => error,
        },
        ..HeartbeatResponse::default()
    })
}

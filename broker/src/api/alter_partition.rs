//! AlterPartition: a partition leader proposes an ISR change to the active controller (KIP-497).

use std::sync::Arc;

use protocol::api::alter_partition::{AlterPartitionRequest, AlterPartitionResponse};

use super::shared::active_controller::controller_for_cluster_action;
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: AlterPartitionRequest,
) -> AlterPartitionResponse {
    let version = context.api_version;
    let result = async {
        controller_for_cluster_action(&broker, &context)?.alter_partition(request, version).await
    };
    result.await.unwrap_or_else(|error_code| AlterPartitionResponse {
        error_code,
        ..AlterPartitionResponse::default()
    })
}

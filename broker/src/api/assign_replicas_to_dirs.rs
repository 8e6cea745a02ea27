//! AssignReplicasToDirs: a broker reports the log directory of each of its replicas (KIP-858).

use std::sync::Arc;

use protocol::api::assign_replicas_to_dirs::{
    AssignReplicasToDirsRequest, AssignReplicasToDirsResponse,
};

use super::shared::active_controller::controller_for_cluster_action;
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: AssignReplicasToDirsRequest,
) -> AssignReplicasToDirsResponse {
    let result = async {
        controller_for_cluster_action(&broker, &context)?.assign_replicas_to_dirs(request).await
    };
    result.await.unwrap_or_else(|error_code| AssignReplicasToDirsResponse {
        error_code,
        ..AssignReplicasToDirsResponse::default()
    })
}

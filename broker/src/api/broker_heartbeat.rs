//! BrokerHeartbeat: a broker renews its session, reports its metadata offset, and may request a
//! controlled shutdown.

use std::sync::Arc;

use protocol::api::broker_heartbeat::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};

use super::shared::active_controller::controller_for_cluster_action;
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: BrokerHeartbeatRequest,
) -> BrokerHeartbeatResponse {
    let sender = (request.broker_id, request.broker_epoch);
    let result =
        async { controller_for_cluster_action(&broker, &context)?.broker_heartbeat(request).await };
    let result = result.await;
    if result.as_ref().is_ok_and(|response| response.error_code.is_none()) {
        // If this connection closes, the controller probes this broker.
        let mut heartbeat_sender = context.connection_state.heartbeat_sender.lock();
        *heartbeat_sender = Some(sender);
    }
    result.unwrap_or_else(|error_code| BrokerHeartbeatResponse {
        error_code,
        ..BrokerHeartbeatResponse::default()
    })
}

//! BrokerHeartbeat: a broker renews its session, reports its metadata offset, and may request a
//! controlled shutdown.

use std::sync::Arc;

use protocol::api::broker_heartbeat::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};

use crate::api::{Broker, RequestContext, active_controller::controller_for_nodes};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: BrokerHeartbeatRequest,
) -> BrokerHeartbeatResponse {
    let sender = (request.broker_id, request.broker_epoch);
    let answered =
        async { controller_for_nodes(&broker, &context)?.broker_heartbeat(request).await };
    let answered = answered.await;
    if answered.as_ref().is_ok_and(|response| response.error_code.is_none()) {
        // If this connection closes, the controller probes this broker.
        let mut heartbeats_of =
            context.connection_state.heartbeats_of.lock().expect("no panic under this lock");
        *heartbeats_of = Some(sender);
    }
    answered.unwrap_or_else(|error_code| BrokerHeartbeatResponse {
        error_code,
        ..BrokerHeartbeatResponse::default()
    })
}

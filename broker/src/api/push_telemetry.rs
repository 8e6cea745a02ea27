//! PushTelemetry: receives a client's metrics (KIP-714). As in Kafka, it needs no permission.

use std::sync::Arc;

use protocol::{
    ErrorCode,
    api::push_telemetry::{PushTelemetryRequest, PushTelemetryResponse},
};

use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: PushTelemetryRequest,
) -> PushTelemetryResponse {
    let client = context.client_attributes(request.client_instance_id);
    let pushed = broker.metrics.telemetry.push(request, client, broker.config.telemetry_bytes_max);
    let error_code = pushed.await.err().unwrap_or(ErrorCode::None);
    PushTelemetryResponse { error_code, ..PushTelemetryResponse::default() }
}

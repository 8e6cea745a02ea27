//! GetTelemetrySubscriptions: the metrics that a client should push, and how often (KIP-714). As in
//! Kafka, it needs no permission.

use std::sync::Arc;

use protocol::{
    Uuid,
    api::get_telemetry_subscriptions::{
        GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse,
    },
    records::Compression,
};

use crate::api::{Broker, RequestContext};

/// In Kafka's order of preference.
const CODECS: [Compression; 4] =
    [Compression::Zstd, Compression::Lz4, Compression::Gzip, Compression::Snappy];

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: GetTelemetrySubscriptionsRequest,
) -> GetTelemetrySubscriptionsResponse {
    let id = match request.client_instance_id {
        Uuid::ZERO => broker.env.entropy.uuid(),
        id => id,
    };
    match broker.metrics.telemetry.subscribe(id, &context.client_attributes(id)) {
        Ok(matched) => GetTelemetrySubscriptionsResponse {
            client_instance_id: id,
            subscription_id: matched.id,
            accepted_compression_types: CODECS.map(|codec| codec.id().cast_signed()).into(),
            push_interval_ms: matched.interval_ms,
            telemetry_max_bytes: broker.config.telemetry_bytes_max.try_into().unwrap_or(i32::MAX),
            // Kafka asks for differences. Totals survive a lost push, and a change of broker.
            delta_temporality: false,
            requested_metrics: matched.metrics.into_iter().collect(),
            ..Default::default()
        },
        Err(error_code) => GetTelemetrySubscriptionsResponse { error_code, ..Default::default() },
    }
}

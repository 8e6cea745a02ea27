//! GetTelemetrySubscriptions (key 71): the metrics that a client should push, and how often
//! (KIP-714).
//!
//! | version | change |
//! |---|---|
//! | 0 | initial version |

use crate::{ErrorCode, Uuid};

crate::api! {
    key GetTelemetrySubscriptions, versions 0..=0, flexible 0..;

    /// Sent at a client's start, and again when its subscription is empty or out of date.
    request GetTelemetrySubscriptionsRequest {
        /// Zero in the first request.
        client_instance_id: Uuid { 0.. },
    }

    /// The union of the subscriptions that match the client.
    response GetTelemetrySubscriptionsResponse {
        throttle_time_ms: i32 { 0.. },
        error_code: ErrorCode { 0.. },
        client_instance_id: Uuid { 0.. },
        /// Changes with the requested metrics and the interval.
        subscription_id: i32 { 0.. },
        /// Codec ids, in order of preference.
        accepted_compression_types: Vec<i8> { 0.. },
        push_interval_ms: i32 { 0.. },
        telemetry_max_bytes: i32 { 0.. },
        /// Whether sums are pushed as differences instead of totals.
        delta_temporality: bool { 0.. },
        /// Prefixes of metric names, or `*` for all.
        requested_metrics: Vec<String> { 0.. },
    }
}

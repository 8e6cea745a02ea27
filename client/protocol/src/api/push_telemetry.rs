//! PushTelemetry (key 72): a client's metrics (KIP-714).
//!
//! | version | change |
//! |---|---|
//! | 0 | initial version |

use bytes::Bytes;

use crate::{ErrorCode, Uuid};

crate::api! {
    key PushTelemetry, versions 0..=0, flexible 0..;

    /// The current values of the subscribed metrics.
    request PushTelemetryRequest {
        client_instance_id: Uuid { 0.. },
        subscription_id: i32 { 0.. },
        /// Whether this is the client's last push. It may come before the interval has passed.
        terminating: bool { 0.. },
        compression_type: i8 { 0.. },
        /// OpenTelemetry's `MetricsData` message, in protobuf.
        metrics: Bytes { 0.. },
    }

    /// Whether the push was accepted.
    response PushTelemetryResponse {
        throttle_time_ms: i32 { 0.. },
        error_code: ErrorCode { 0.. },
    }
}

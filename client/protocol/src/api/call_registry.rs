//! CallRegistry (key 10068, an Ottla extension): a request of the schema registry's REST API, on a Kafka connection.
//! The commands need no second address or login that way, and brokers forward changes with it.

use bytes::Bytes;

use crate::ErrorCode;

crate::api! {
    key CallRegistry, versions 0..=0, flexible 0..;

    /// Any broker serves it.
    request CallRegistryRequest {
        method: String { 0.. },
        /// The path with the query.
        target: String { 0.. },
        body: Bytes { 0.. },
        /// The user for whom a broker forwards the request, as `TYPE:NAME`. It needs ClusterAction.
        principal: Option<String> { 0.. },
        /// That user's IP address.
        client_host: String { 0.. },
    }

    /// UNSUPPORTED_VERSION means that the registry is off.
    response CallRegistryResponse {
        throttle_time_ms: i32 { 0.. },
        error_code: ErrorCode { 0.. },
        /// The HTTP status.
        status: u16 { 0.. },
        body: Bytes { 0.. },
    }
}

//! UnregisterBroker (key 64): permanently removes a broker's registration (KIP-631).

use crate::{BrokerId, ErrorCode};

crate::api! {
    key UnregisterBroker, versions 0..=0, flexible 0..;

    /// The broker to unregister. Its id stays in the replica assignments.
    request UnregisterBrokerRequest {
        broker_id: BrokerId { 0.. },
    }

    /// The result; an error if the broker is not registered.
    response UnregisterBrokerResponse {
        throttle_time_ms: i32 { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
    }
}

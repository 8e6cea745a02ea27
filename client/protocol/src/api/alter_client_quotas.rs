//! AlterClientQuotas (key 49): sets and removes quotas (KIP-546).
//!
//! | version | change |
//! |---|---|
//! | 1 | flexible |

pub use super::describe_client_quotas::EntityData;
use crate::ErrorCode;

crate::api! {
    key AlterClientQuotas, versions 0..=1, flexible 1..;

    /// The changes of each entity.
    request AlterClientQuotasRequest {
        entries: Vec<EntryData> { 0.. },
        /// Validates the request without applying it.
        validate_only: bool { 0.. },
    }

    struct EntryData {
        entity: Vec<EntityData> { 0.. },
        ops: Vec<OpData> { 0.. },
    }

    struct OpData {
        key: String { 0.. },
        /// Ignored with `remove`.
        value: f64 { 0.. },
        remove: bool { 0.. },
    }

    /// One result for each entity.
    response AlterClientQuotasResponse {
        throttle_time_ms: i32 { 0.. },
        entries: Vec<EntryResult> { 0.. },
    }

    struct EntryResult {
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        entity: Vec<EntityData> { 0.. },
    }
}

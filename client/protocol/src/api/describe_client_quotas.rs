//! DescribeClientQuotas (key 48): returns the quotas of the entities that match a filter (KIP-546).
//!
//! | version | change |
//! |---|---|
//! | 1 | flexible |

use crate::ErrorCode;

/// The `match_type` that selects the name in `match`.
pub const MATCH_EXACT: i8 = 0;
/// The `match_type` that selects the default.
pub const MATCH_DEFAULT: i8 = 1;
/// The `match_type` that selects every name, and the default.
pub const MATCH_SPECIFIED: i8 = 2;

crate::api! {
    key DescribeClientQuotas, versions 0..=1, flexible 1..;

    /// A filter. An entity must match all of its components.
    request DescribeClientQuotasRequest {
        components: Vec<ComponentData> { 0.. },
        /// Excludes entities with a type that no component names.
        strict: bool { 0.. },
    }

    struct ComponentData {
        entity_type: String { 0.. },
        match_type: i8 { 0.. },
        /// Null unless `match_type` is [`MATCH_EXACT`].
        _match: Option<String> { 0.. },
    }

    /// The matching entities.
    response DescribeClientQuotasResponse {
        throttle_time_ms: i32 { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        /// Null after an error.
        entries: Option<Vec<EntryData>> { 0.. },
    }

    struct EntryData {
        entity: Vec<EntityData> { 0.. },
        values: Vec<ValueData> { 0.. },
    }

    /// One part of an entity.
    struct EntityData {
        /// `user`, `client-id` or `ip`.
        entity_type: String { 0.. },
        /// Null for the default.
        entity_name: Option<String> { 0.. },
    }

    struct ValueData {
        key: String { 0.. },
        value: f64 { 0.. },
    }
}

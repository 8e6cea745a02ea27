//! IncrementalAlterConfigs (key 44): changes individual configs of a resource, and leaves the rest
//! unchanged (KIP-339).
//!
//! | version | change |
//! |---|---|
//! | 1 | flexible |

use crate::ErrorCode;

/// A `config_operation`: sets the value.
pub const SET: i8 = 0;
/// A `config_operation`: reverts to the default.
pub const DELETE: i8 = 1;
/// A `config_operation`: adds elements to a list value.
pub const APPEND: i8 = 2;
/// A `config_operation`: removes elements from a list value.
pub const SUBTRACT: i8 = 3;

crate::api! {
    key IncrementalAlterConfigs, versions 0..=1, flexible 1..;

    /// The changes to apply. Those of one resource are atomic.
    request IncrementalAlterConfigsRequest {
        resources: Vec<AlterConfigsResource> { 0.. },
        /// Validates the request without applying it.
        validate_only: bool { 0.. },
    }

    struct AlterConfigsResource {
        /// A `RESOURCE_*` constant of [`describe_configs`](super::describe_configs).
        resource_type: i8 { 0.. },
        resource_name: String { 0.. },
        configs: Vec<AlterableConfig> { 0.. },
    }

    struct AlterableConfig without Debug {
        name: String { 0.. },
        /// [`SET`], [`DELETE`], [`APPEND`] or [`SUBTRACT`].
        config_operation: i8 { 0.. },
        value: Option<String> { 0.. },
    }

    /// One result for each resource.
    response IncrementalAlterConfigsResponse {
        throttle_time_ms: i32 { 0.. },
        responses: Vec<AlterConfigsResourceResponse> { 0.. },
    }

    struct AlterConfigsResourceResponse {
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        resource_type: i8 { 0.. },
        resource_name: String { 0.. },
    }
}

impl std::fmt::Debug for AlterableConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AlterableConfig")
            .field("name", &self.name)
            .field("config_operation", &self.config_operation)
            .field("value", crate::debug_config_value(&self.name, &self.value))
            .finish()
    }
}

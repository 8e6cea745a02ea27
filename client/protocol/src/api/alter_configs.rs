//! AlterConfigs (key 33): replaces the whole configuration of a resource. To change individual
//! values, use [`incremental_alter_configs`](super::incremental_alter_configs).
//!
//! | version | change |
//! |---|---|
//! | 1 | the response is sent before throttling (KIP-219) |
//! | 2 | flexible |

use super::incremental_alter_configs::AlterConfigsResourceResponse;

crate::api! {
    key AlterConfigs, versions 0..=2, flexible 2..;

    /// Sets the configuration of each resource. Keys that are omitted revert to their defaults.
    request AlterConfigsRequest {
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
        value: Option<String> { 0.. },
    }

    /// One result for each resource.
    response AlterConfigsResponse {
        throttle_time_ms: i32 { 0.. },
        responses: Vec<AlterConfigsResourceResponse> { 0.. },
    }
}

impl std::fmt::Debug for AlterableConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AlterableConfig")
            .field("name", &self.name)
            .field("value", crate::debug_config_value(&self.name, &self.value))
            .finish()
    }
}

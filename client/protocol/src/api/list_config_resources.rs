//! ListConfigResources (key 74): the resources that DescribeConfigs can describe.
//!
//! | version | change |
//! |---|---|
//! | 0 | only client metrics subscriptions, under the name ListClientMetricsResources (KIP-1000) |
//! | 1 | resources of any type (KIP-1142) |

use super::describe_configs::RESOURCE_CLIENT_METRICS;
use crate::ErrorCode;

crate::api! {
    key ListConfigResources, versions 0..=1, flexible 0..;

    /// Lists the resources of some types.
    request ListConfigResourcesRequest {
        /// Empty for all types.
        resource_types: Vec<i8> { 1.. },
    }

    /// The resources.
    response ListConfigResourcesResponse {
        throttle_time_ms: i32 { 0.. },
        error_code: ErrorCode { 0.. },
        config_resources: Vec<ConfigResource> { 0.. },
    }

    struct ConfigResource {
        resource_name: String { 0.. },
        resource_type: i8 { 1.., default RESOURCE_CLIENT_METRICS },
    }
}

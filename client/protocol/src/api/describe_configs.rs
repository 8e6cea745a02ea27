//! DescribeConfigs (key 32): the configuration of resources, with the source of each value.
//!
//! | version | change |
//! |---|---|
//! | 1 | sources and synonyms (KIP-226) |
//! | 2 | the response is sent before throttling (KIP-219) |
//! | 3 | types and documentation (KIP-569) |
//! | 4 | flexible |

use crate::ErrorCode;

/// A `resource_type`: a topic, by name.
pub const RESOURCE_TOPIC: i8 = 2;
/// A `resource_type`: a broker, by id. An empty name selects the cluster-wide defaults.
pub const RESOURCE_BROKER: i8 = 4;
/// A `resource_type`: a broker's log levels, by id.
pub const RESOURCE_BROKER_LOGGER: i8 = 8;
/// A `resource_type`: a subscription to client metrics, by name (KIP-714).
pub const RESOURCE_CLIENT_METRICS: i8 = 16;
/// A `resource_type`: a group, by id.
pub const RESOURCE_GROUP: i8 = 32;

/// A `config_source`: a topic override.
pub const SOURCE_TOPIC: i8 = 1;
/// A `config_source`: a dynamic config of this broker.
pub const SOURCE_DYNAMIC_BROKER: i8 = 2;
/// A `config_source`: a dynamic default for all brokers.
pub const SOURCE_DYNAMIC_DEFAULT_BROKER: i8 = 3;
/// A `config_source`: the broker's configuration file.
pub const SOURCE_STATIC_BROKER: i8 = 4;
/// A `config_source`: the built-in default.
pub const SOURCE_DEFAULT: i8 = 5;
/// A `config_source`: a log level of a running broker.
pub const SOURCE_DYNAMIC_BROKER_LOGGER: i8 = 6;
/// A `config_source`: a key of a client metrics subscription.
pub const SOURCE_CLIENT_METRICS: i8 = 7;
/// A `config_source`: a group override.
pub const SOURCE_GROUP: i8 = 8;

crate::api! {
    key DescribeConfigs, versions 1..=4, flexible 4..;

    /// The resources to describe.
    request DescribeConfigsRequest {
        resources: Vec<DescribeConfigsResource> { 1.. },
        include_synonyms: bool { 1.. },
        include_documentation: bool { 3.. },
    }

    struct DescribeConfigsResource {
        /// A `RESOURCE_*` constant.
        resource_type: i8 { 1.. },
        resource_name: String { 1.. },
        /// Null = all keys.
        configuration_keys: Option<Vec<String>> { 1.. },
    }

    /// One result for each resource.
    response DescribeConfigsResponse {
        throttle_time_ms: i32 { 1.. },
        results: Vec<DescribeConfigsResult> { 1.. },
    }

    struct DescribeConfigsResult {
        error_code: ErrorCode { 1.. },
        error_message: Option<String> { 1.. },
        resource_type: i8 { 1.. },
        resource_name: String { 1.. },
        configs: Vec<DescribeConfigsResourceResult> { 1.. },
    }

    struct DescribeConfigsResourceResult {
        name: String { 1.. },
        /// Null if the config is sensitive.
        value: Option<String> { 1.. },
        read_only: bool { 1.. },
        /// A `SOURCE_*` constant.
        config_source: i8 { 1.., default -1 },
        is_sensitive: bool { 1.. },
        /// The value at each source that sets it, in order of precedence.
        synonyms: Vec<DescribeConfigsSynonym> { 1.. },
        /// 1 boolean, 2 string, 3 int, 4 short, 5 long, 6 double, 7 list, 8 class, 9 password; 0 =
        /// unknown.
        config_type: i8 { 3.. },
        documentation: Option<String> { 3.. },
    }

    struct DescribeConfigsSynonym {
        name: String { 1.. },
        value: Option<String> { 1.. },
        source: i8 { 1.. },
    }
}

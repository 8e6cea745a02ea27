//! ApiVersions (key 18): the APIs and versions that a node supports, and the cluster's features.
//!
//! | version | change |
//! |---|---|
//! | 1 | throttle time |
//! | 2 | the response is sent before throttling (KIP-219) |
//! | 3 | flexible, except for the response header; client software; features (KIP-584) |
//! | 4 | a feature's minimum version may be 0 (KAFKA-17011) |
//! | 5 | the client may name the cluster and the node that it expects (KIP-1242) |
//!
//! A node that does not support the requested version responds with a version 0 UNSUPPORTED_VERSION
//! that lists this API's own range, and the client retries (KIP-511).

use crate::{BrokerId, ErrorCode};

crate::api! {
    key ApiVersions, versions 0..=5, flexible 3..;

    /// The first request on a connection.
    request ApiVersionsRequest {
        client_software_name: String { 3.. },
        client_software_version: String { 3.. },
        /// The expected cluster. It is set together with `node_id`, or not at all.
        cluster_id: Option<String> { 5.. },
        /// The expected node, or -1. Any other responds with REBOOTSTRAP_REQUIRED.
        node_id: BrokerId { 5.. },
        /// Ottla's extension, between brokers: the directory ids of the expected quorum's initial voters.
        /// They tell two clusters with the same id apart.
        initial_voters: Vec<crate::Uuid> { 5.., tag 10420 },
    }

    /// The supported APIs and features.
    response ApiVersionsResponse {
        error_code: ErrorCode { 0.. },
        api_keys: Vec<ApiVersion> { 0.. },
        throttle_time_ms: i32 { 1.. },
        /// Up to version 3, features with a minimum version of 0 are omitted.
        supported_features: Vec<SupportedFeatureKey> { 3.., tag 0 },
        /// -1 = unknown.
        finalized_features_epoch: i64 { 3.., tag 1, default -1 },
        /// Valid only if `finalized_features_epoch` is known.
        finalized_features: Vec<FinalizedFeatureKey> { 3.., tag 2 },
        zk_migration_ready: bool { 3.., tag 3 },
        /// Ottla's extension: the node's version. Empty from Kafka and from 69bfdfb.
        software_version: String { 3.., tag 10000 },
        /// Ottla's extension: the commit that the node was built from.
        software_commit: String { 3.., tag 10001 },
    }

    struct ApiVersion {
        /// A raw number, because a newer node may list APIs that this build does not know.
        api_key: i16 { 0.. },
        min_version: i16 { 0.. },
        max_version: i16 { 0.. },
    }

    /// The version range of a feature that this node supports.
    struct SupportedFeatureKey {
        name: String { 3.. },
        min_version: i16 { 3.. },
        max_version: i16 { 3.. },
    }

    /// The cluster-wide finalized level of a feature.
    struct FinalizedFeatureKey {
        name: String { 3.. },
        max_version_level: i16 { 3.. },
        min_version_level: i16 { 3.. },
    }
}

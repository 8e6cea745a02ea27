//! ApiVersions: the APIs that this listener serves, and the supported and finalized features.

use std::sync::Arc;

use metadata::Feature;
use protocol::{
    ErrorCode,
    api::api_versions::{
        ApiVersion, ApiVersionsRequest, ApiVersionsResponse, FinalizedFeatureKey,
        SupportedFeatureKey,
    },
};

use crate::{
    api::{Broker, RequestContext, table::Api},
    build_info,
};

/// The `client_software_name` of Ottla's client library.
const OWN_CLIENT: &str = "ottla";

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ApiVersionsRequest,
) -> ApiVersionsResponse {
    if context.api_version >= 3 && !has_valid_client_software(&request) {
        return ApiVersionsResponse {
            error_code: ErrorCode::InvalidRequest,
            ..ApiVersionsResponse::default()
        };
    }
    let image = broker.image();
    // Clients up to version 3 cannot parse a minimum feature level of 0 (KAFKA-17011).
    let is_advertised = |feature: &Feature| context.api_version > 3 || feature.min_level > 0;
    let supported = |Feature { name, min_level, max_level }| SupportedFeatureKey {
        name: name.to_owned(),
        min_version: min_level,
        max_version: max_level,
    };
    let supported_features =
        Feature::ALL.into_iter().filter(is_advertised).map(supported).collect();
    let finalized_features = image
        .features()
        .iter()
        .map(|(name, level)| FinalizedFeatureKey {
            name: name.to_string(),
            max_version_level: level,
            min_version_level: level,
        })
        .collect();
    // Other clients get no extra tagged fields: one that fails to skip them could not connect.
    let (version, commit) = match request.client_software_name.as_str() {
        OWN_CLIENT => (build_info::VERSION, build_info::commit()),
        _ => ("", ""),
    };
    ApiVersionsResponse {
        error_code: ErrorCode::None,
        api_keys: Api::on(context.connection.kind).map(advertised).collect(),
        supported_features,
        finalized_features_epoch: broker.cluster.metadata.index(),
        finalized_features,
        software_version: version.to_owned(),
        software_commit: commit.to_owned(),
        ..ApiVersionsResponse::default()
    }
}

/// The response to an unsupported version of ApiVersions: it lists only that API (KIP-511).
pub(super) fn unsupported_version(api_versions: &Api) -> ApiVersionsResponse {
    ApiVersionsResponse {
        error_code: ErrorCode::UnsupportedVersion,
        api_keys: vec![advertised(api_versions)],
        ..ApiVersionsResponse::default()
    }
}

fn advertised(api: &Api) -> ApiVersion {
    ApiVersion {
        api_key: api.key as i16,
        min_version: *api.versions.start(),
        max_version: *api.versions.end(),
    }
}

/// Kafka's rule for client software names and versions: letters and digits, with dots and dashes
/// only inside.
fn has_valid_client_software(request: &ApiVersionsRequest) -> bool {
    let is_valid = |name: &str| {
        let inner = |c: char| c.is_ascii_alphanumeric() || c == '.' || c == '-';
        name.chars().all(inner)
            && name.starts_with(|c: char| c.is_ascii_alphanumeric())
            && name.ends_with(|c: char| c.is_ascii_alphanumeric())
    };
    is_valid(&request.client_software_name) && is_valid(&request.client_software_version)
}

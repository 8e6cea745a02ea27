//! ApiVersions: the APIs that this listener serves, and the supported and finalized features.

use std::sync::Arc;

use base::{network::ListenerKind, runtime::build_info};
use metadata::{Feature, MetadataVersion};
use protocol::{
    ApiKey, BrokerId, ErrorCode,
    api::api_versions::{
        ApiVersion, ApiVersionsRequest, ApiVersionsResponse, FinalizedFeatureKey,
        SupportedFeatureKey,
    },
};

use crate::api::{Broker, RequestContext, table::Api, update_features::METADATA_VERSION_ALIAS};

/// The `client_software_name` of Ottla's client library.
const OWN_CLIENT: &str = "ottla";

/// The `client_software_name` of Kafka's Java client, on which Kafka's tools run.
const JAVA_CLIENT: &str = "apache-kafka-java";

/// The longest software name and version that a connection keeps for telemetry subscriptions.
const SOFTWARE_BYTES_MAX: usize = 256;

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ApiVersionsRequest,
) -> ApiVersionsResponse {
    if let Err(error_code) = check(&broker, &context, &request) {
        return ApiVersionsResponse { error_code, ..ApiVersionsResponse::default() };
    }

    if context.api_version >= 3 {
        // Both are ASCII.
        let kept = |text: &str| text[..text.len().min(SOFTWARE_BYTES_MAX)].to_owned();
        let software =
            || (kept(&request.client_software_name), kept(&request.client_software_version));
        context.connection_state.client_software.get_or_init(software);
    }

    let image = broker.image();
    // Clients up to version 3 cannot parse a minimum feature level of 0 (KAFKA-17011).
    let is_advertised = |feature: &Feature| context.api_version > 3 || feature.min_level > 0;
    let supported = |Feature { name, min_level, max_level }| SupportedFeatureKey {
        name: name.to_owned(),
        min_version: min_level,
        max_version: max_level,
    };
    let mut supported_features: Vec<_> =
        Feature::ALL.into_iter().filter(is_advertised).map(supported).collect();
    let mut finalized_features: Vec<_> = image
        .features()
        .iter()
        .map(|(name, level)| FinalizedFeatureKey {
            name: name.to_string(),
            max_version_level: level,
            min_version_level: level,
        })
        .collect();
    if request.client_software_name == JAVA_CLIENT {
        alias_metadata_version(&mut supported_features, &mut finalized_features);
    }

    // Kafka advertises telemetry only if a plugin receives it. Here the admin port does. Without
    // that port, clients send no telemetry requests until someone subscribes.
    let wants_telemetry =
        broker.config.admin_listener.is_some() || broker.metrics.telemetry.has_subscriptions();
    let is_offered = |api: &&Api| match api.key {
        ApiKey::GetTelemetrySubscriptions | ApiKey::PushTelemetry => wants_telemetry,
        ApiKey::Envelope => super::envelope::is_served(&broker, &context),
        _ => true,
    };

    // Other clients get no extra tagged fields: one that fails to skip them could not connect.
    let (version, commit) = match request.client_software_name.as_str() {
        OWN_CLIENT => (build_info::VERSION, build_info::commit()),
        _ => ("", ""),
    };
    ApiVersionsResponse {
        error_code: ErrorCode::None,
        api_keys: Api::on(context.connection.kind).filter(is_offered).map(advertised).collect(),
        supported_features,
        finalized_features_epoch: broker.cluster.metadata.index(),
        finalized_features,
        software_version: version.to_owned(),
        software_commit: commit.to_owned(),
        ..ApiVersionsResponse::default()
    }
}

/// Validates the request, and checks that the client has reached the broker that it expects
/// (KIP-1242). As in Kafka, a controller listener does not check that.
fn check(
    broker: &Broker,
    context: &RequestContext,
    request: &ApiVersionsRequest,
) -> Result<(), ErrorCode> {
    if (context.api_version >= 3 && !has_valid_client_software(request))
        || request.cluster_id.is_some() != (request.node_id != BrokerId(-1))
    {
        return Err(ErrorCode::InvalidRequest);
    }
    let gate = &broker.cluster.generation;
    let is_other = |cluster_id: &String| {
        *cluster_id != broker.cluster.cluster_id
            || request.node_id != broker.id()
            || gate.check_quorum(gate.accepted(), &request.initial_voters).is_err()
    };
    if context.connection.kind == ListenerKind::Broker
        && request.cluster_id.as_ref().is_some_and(is_other)
    {
        return Err(ErrorCode::RebootstrapRequired);
    }
    Ok(())
}

/// `kafka-features.sh` prints each supported feature, and a level of `metadata.version` as the Kafka
/// release with that level. It prints Ottla's levels as numbers only under another name. The
/// finalized level keeps its first name too, for programs that read it.
fn alias_metadata_version(
    supported: &mut [SupportedFeatureKey],
    finalized: &mut Vec<FinalizedFeatureKey>,
) {
    for feature in supported.iter_mut().filter(|it| it.name == MetadataVersion::FEATURE) {
        METADATA_VERSION_ALIAS.clone_into(&mut feature.name);
    }
    let level = finalized.iter().find(|it| it.name == MetadataVersion::FEATURE).cloned();
    let name = METADATA_VERSION_ALIAS.to_owned();
    finalized.extend(level.map(|level| FinalizedFeatureKey { name, ..level }));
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
        min_version: *api.advertised.start(),
        max_version: *api.advertised.end(),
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

//! The first step of the requests of Streams groups.

use base::security::Operation;
use metadata::Feature;
use protocol::{ErrorCode, GroupId};

use super::{group_access, share_access::Failure};
use crate::api::{Broker, RequestContext};

const FEATURE_DISABLED: &str = "Streams groups are disabled, because streams.version is 0. Once every \
                                node runs a release with Streams groups, run `ottla cluster upgrade`.";
const PROTOCOL_DISABLED: &str = "Streams groups are disabled, because \
                                 group.coordinator.rebalance.protocols does not list streams.";

/// Errors: UNSUPPORTED_VERSION while Streams groups are disabled; GROUP_AUTHORIZATION_FAILED.
pub(in crate::api) fn authorize(
    broker: &Broker,
    context: &RequestContext,
    operation: Operation,
    group: &GroupId,
) -> Result<(), Failure> {
    let disabled = |message: &str| Err((ErrorCode::UnsupportedVersion, Some(message.to_owned())));
    if broker.image().features().level(Feature::STREAMS_VERSION.name) == 0 {
        return disabled(FEATURE_DISABLED);
    }
    if !broker.config.groups.streams.is_enabled {
        return disabled(PROTOCOL_DISABLED);
    }
    group_access::authorize(broker, context, operation, group.as_str()).map_err(failure)
}

/// The failure for an error of the group coordinator.
pub(in crate::api) fn failure(error: ErrorCode) -> Failure {
    const NOT_FOUND: &str = "The group id does not exist, or is not that of a Streams group.";
    (error, (error == ErrorCode::GroupIdNotFound).then(|| NOT_FOUND.to_owned()))
}

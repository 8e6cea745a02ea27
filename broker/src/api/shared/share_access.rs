//! The steps that the requests of share groups have in common.

use base::security::Operation;
use protocol::ErrorCode;

use super::{auto_creation, group_access};
use crate::{
    api::{Broker, RequestContext},
    coordinators::share::{SHARE_STATE_TOPIC, share_version},
};

/// An error code and its message.
pub(in crate::api) type Failure = (ErrorCode, Option<String>);

const DISABLED: &str = "Share groups are disabled, because share.version is 0. Once every node runs a \
                        release with share groups, run `ottla cluster upgrade`.";

/// Errors: UNSUPPORTED_VERSION while `share.version` is 0; GROUP_AUTHORIZATION_FAILED.
pub(in crate::api) fn authorize(
    broker: &Broker,
    context: &RequestContext,
    operation: Operation,
    group: &str,
) -> Result<(), Failure> {
    if share_version(&broker.image()) == 0 {
        return Err((ErrorCode::UnsupportedVersion, Some(DISABLED.to_owned())));
    }
    group_access::authorize(broker, context, operation, group).map_err(failure)
}

/// The failure for an error of the group coordinator.
pub(in crate::api) fn failure(error: ErrorCode) -> Failure {
    let message = match error {
        ErrorCode::GroupIdNotFound => {
            "The group id does not exist, or is not that of a share group."
        }
        ErrorCode::NonEmptyGroup => "The group is not empty. Stop its members first.",
        ErrorCode::PolicyViolation => group_access::MIRRORED,
        _ => return (error, None),
    };
    (error, Some(message.to_owned()))
}

/// Creates `__share_group_state` before a group's first partition needs it.
///
/// Errors: COORDINATOR_NOT_AVAILABLE, if the cluster has too few brokers for the topic.
pub(in crate::api) async fn create_state_topic(broker: &Broker) -> Result<(), Failure> {
    const KEY: &str = "share.coordinator.state.topic.replication.factor";
    if broker.image().topics().get(SHARE_STATE_TOPIC).is_none() {
        if let Some(message) = auto_creation::lack_of_brokers(broker, SHARE_STATE_TOPIC, KEY) {
            return Err((ErrorCode::CoordinatorNotAvailable, Some(message)));
        }
        auto_creation::create_internal(broker, SHARE_STATE_TOPIC).await;
    }
    Ok(())
}

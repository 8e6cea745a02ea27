//! DescribeQuorum: the state of the controller quorum. Forwarded to the active controller, the only
//! one that tracks each voter's progress.

use std::sync::Arc;

use ::metadata::ELECTION_KEYS;
use base::{
    network::ListenerKind,
    security::{Operation, Resource},
};
use controller::Controller;
use protocol::{
    ErrorCode,
    api::describe_quorum::{DescribeQuorumRequest, DescribeQuorumResponse, ElectionDefault},
};

use super::shared::active_controller::decide_or_forward;
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DescribeQuorumRequest,
) -> DescribeQuorumResponse {
    let describe = async |controller: &Controller, request: DescribeQuorumRequest| {
        if !context.allows(&broker, Operation::Describe, Resource::Cluster) {
            return Err(ErrorCode::ClusterAuthorizationFailed);
        }
        let mut response = controller.describe_quorum(&request, broker.env.clock.now())?;
        if context.may_see(&broker, Operation::DescribeConfigs, Resource::Cluster) {
            response.election_defaults = Some(election_defaults(&broker));
        }
        Ok(response)
    };
    let described = decide_or_forward(&broker, &context, request, describe, |_, _| true).await;
    described.unwrap_or_else(|error_code| DescribeQuorumResponse {
        error_code: match (error_code, context.connection.kind) {
            // Kafka's standby controllers use this code for the metadata log.
            (ErrorCode::NotController, ListenerKind::Controller) => ErrorCode::NotLeaderOrFollower,
            (other, _) => other,
        },
        ..DescribeQuorumResponse::default()
    })
}

/// The static values that this node's controller uses in elections.
fn election_defaults(broker: &Broker) -> Vec<ElectionDefault> {
    let overrides = broker.config.public_overrides().into_iter();
    let used = overrides.filter(|(name, _)| ELECTION_KEYS.contains(&name.as_str()));
    used.map(|(name, value)| ElectionDefault { name, value }).collect()
}

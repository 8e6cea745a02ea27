//! ElectLeaders: triggers preferred or unclean leader elections. Forwarded to the active
//! controller.

use std::sync::Arc;

use ::metadata::{ClusterImage, Partition};
use base::security::{Operation, Resource};
use controller::Controller;
use protocol::{
    ErrorCode,
    api::elect_leaders::{
        ELECTION_PREFERRED, ElectLeadersPartitionResult, ElectLeadersRequest, ElectLeadersResponse,
        ElectLeadersTopic, ElectLeadersTopicResult,
    },
};

use super::shared::active_controller::decide_or_forward;
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ElectLeadersRequest,
) -> ElectLeadersResponse {
    let requested = request.topic_partitions.clone().unwrap_or_default();
    let is_preferred = request.election_type == ELECTION_PREFERRED;
    let decide = async |controller: &Controller, request: ElectLeadersRequest| {
        if !context.allows(&broker, Operation::Alter, Resource::Cluster) {
            return Err(ErrorCode::ClusterAuthorizationFailed);
        }
        controller.elect_leaders(request).await
    };
    let is_visible = |image: &ClusterImage, response: &ElectLeadersResponse| {
        let has_expected_leader = |partition: &Partition| match is_preferred {
            true => partition.has_preferred_leader(),
            false => partition.leader.is_some(),
        };
        response
            .replica_election_results
            .iter()
            .all(|topic| elections_visible(image, topic, has_expected_leader))
    };
    let decided = decide_or_forward(&broker, &context, request, decide, is_visible).await;
    decided.unwrap_or_else(|error_code| ElectLeadersResponse {
        error_code,
        replica_election_results: requested
            .iter()
            .map(|topic| error_result(topic, error_code))
            .collect(),
        ..ElectLeadersResponse::default()
    })
}

/// Whether each partition with a successful election has the expected leader in the image, or has
/// been deleted.
fn elections_visible(
    image: &ClusterImage,
    topic: &ElectLeadersTopicResult,
    has_expected_leader: impl Fn(&Partition) -> bool,
) -> bool {
    let image_topic = image.topics().get(topic.topic.as_str());
    let mut elected = topic.partition_result.iter().filter(|result| result.error_code.is_none());
    elected.all(|result| {
        let partition = image_topic.and_then(|topic| topic.partition(result.partition_id));
        partition.is_none_or(&has_expected_leader)
    })
}

/// Version 0 has no top-level error code, so each partition carries the error.
fn error_result(topic: &ElectLeadersTopic, error_code: ErrorCode) -> ElectLeadersTopicResult {
    let result = |partition_id| ElectLeadersPartitionResult {
        partition_id,
        error_code,
        ..ElectLeadersPartitionResult::default()
    };
    ElectLeadersTopicResult {
        topic: topic.topic.clone(),
        partition_result: topic.partitions.iter().copied().map(result).collect(),
    }
}

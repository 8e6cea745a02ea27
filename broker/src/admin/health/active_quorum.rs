//! Queries the active controller for the state of the quorum, from a node of any role.

use std::time::Duration;

use base::cluster::ControllerChannel;
use controller::VoterEndpoint;
use protocol::{
    ErrorCode, PartitionIndex,
    api::describe_quorum::{
        DescribeQuorumPartition, DescribeQuorumPartitionResult, DescribeQuorumRequest,
        DescribeQuorumResponse, DescribeQuorumTopic, METADATA_TOPIC,
    },
};
use tokio::time::sleep;

use crate::api::Broker;

/// How long a controller may take to respond, before the next one is tried.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// The backoff after a request that did not reach the active controller.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);

pub(super) struct ActiveQuorum {
    channel: ControllerChannel,
}

impl ActiveQuorum {
    pub(super) fn new(broker: &Broker) -> Self {
        Self { channel: broker.cluster.channels.open(REQUEST_TIMEOUT) }
    }

    /// Retries until an active controller describes the quorum. The caller limits the wait.
    pub(super) async fn describe(&self, broker: &Broker) -> DescribeQuorumPartitionResult {
        let partitions = vec![DescribeQuorumPartition { partition_index: PartitionIndex(0) }];
        let topic = DescribeQuorumTopic { topic_name: METADATA_TOPIC.into(), partitions };
        let request = DescribeQuorumRequest { topics: vec![topic] };
        // A standby controller responds with NOT_LEADER_OR_FOLLOWER.
        let error_of = |response: &DescribeQuorumResponse| match response.error_code {
            ErrorCode::None => ErrorCode::None,
            _ => ErrorCode::NotController,
        };
        loop {
            // A controller-only node has no metadata follower that would pass these on.
            if let Some(local) = broker.controller.as_ref().filter(|_| !broker.config.roles.broker)
            {
                broker.cluster.generation.accept(local.image().generation()).await;
            }
            let leader = broker.controller.as_ref().and_then(|local| local.leader_info());
            if let Some((term, id, VoterEndpoint { host, port })) = leader {
                broker.cluster.active_controller.hint(term, id, &(host, port));
            }
            let response = self.channel.call(&request, error_of).await.ok();
            let described = response
                .and_then(|response| response.topics.into_iter().next())
                .and_then(|topic| topic.partitions.into_iter().next());
            match described {
                Some(described) if described.error_code.is_none() => return described,
                _ => sleep(RETRY_BACKOFF).await,
            }
        }
    }
}
